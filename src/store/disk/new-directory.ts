import { randomBytes } from 'node:crypto';
import { readdir, rename, rm } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import { codeOf } from '../../lib/values/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import { openStorage } from './open.ts';
import type { StorageOptions } from './open.ts';
import { syncDirectory } from './sync-directory.ts';
import type { Storage } from './types.ts';

const notNew = (directory: string, cause?: unknown): FuturestoreError =>
  new FuturestoreError(
    'CONFIGURATION_INVALID',
    `The directory ${directory} exists and is not empty. Choose a new directory, or move this one aside.`,
    cause === undefined ? undefined : { cause },
  );

const checkNew = async (directory: string): Promise<void> => {
  let names: string[];
  try {
    names = await readdir(directory);
  } catch (error) {
    if (codeOf(error) === 'ENOENT') return;
    throw codeOf(error) === 'ENOTDIR' ? notNew(directory, error) : error;
  }
  if (names.length > 0) throw notNew(directory);
};

/**
 * Creates a data directory with content. It is filled under a temporary name, "….partial", and renamed when everything
 * is on disk. So a crash leaves nothing that a server could start with. `fill` writes to the storage and must not close
 * it.
 *
 * Throws CONFIGURATION_INVALID if the directory cannot be created, or exists and is not empty. Errors of `fill` are
 * passed on after everything has been removed.
 */
export const makeDataDirectory = async <Result>(
  { directory, identity }: StorageOptions,
  fill: (storage: Storage) => Promise<Result>,
): Promise<Result> => {
  const target = resolve(directory);
  await checkNew(target);
  const temporary = `${target}.${randomBytes(4).toString('hex')}.partial`;
  try {
    const storage = await openStorage({ directory: temporary, identity });
    let result: Result;
    try {
      result = await fill(storage);
    } finally {
      await storage.close();
    }
    await syncDirectory(temporary);
    await rename(temporary, target).catch((error: unknown) => {
      throw ['ENOTEMPTY', 'EEXIST', 'ENOTDIR'].includes(String(codeOf(error)))
        ? notNew(target, error)
        : error;
    });
    await syncDirectory(dirname(target));
    return result;
  } catch (error) {
    await rm(temporary, { recursive: true, force: true });
    throw error;
  }
};
