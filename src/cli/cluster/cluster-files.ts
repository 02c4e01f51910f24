/** Reads and writes the files of a cluster's directory. */
import { existsSync } from 'node:fs';
import { chmod, mkdir, readdir, rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import process from 'node:process';
import { readTextFile, UnusableFileError } from '../../lib/text/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import type { Credentials } from '../../lib/issuing/index.ts';

/** Writes a temporary file and renames it, so that nobody can read half a file, or read it before its mode is set. */
export const writeAtomically = async (path: string, text: string, mode: number): Promise<void> => {
  const temporary = `${path}.${process.pid}.new`;
  await writeFile(temporary, text, { mode, flag: 'w' });
  await chmod(temporary, mode);
  await rename(temporary, path);
};
export const writePublic = (path: string, text: string): Promise<void> => writeAtomically(path, text, 0o644);
export const writePrivate = (path: string, text: string): Promise<void> => writeAtomically(path, text, 0o600);

export const writeCredentials = async (
  directory: string,
  name: string,
  credentials: Credentials,
): Promise<void> => {
  await writePrivate(join(directory, `${name}.key`), credentials.privateKey);
  await writePublic(join(directory, `${name}.pem`), credentials.certificate);
};

export const makeDirectory = async (path: string): Promise<void> => {
  await mkdir(path, { recursive: true, mode: 0o700 });
};

/** Reads a file that `init` created. Throws CONFIGURATION_INVALID. */
export const readClusterFile = async (path: string): Promise<string> => {
  try {
    return readTextFile(path, { isLenient: true });
  } catch (error) {
    if (error instanceof UnusableFileError)
      throw new FuturestoreError('CONFIGURATION_INVALID', `${path} ${error.message}`);
    throw new FuturestoreError(
      'CONFIGURATION_INVALID',
      `cannot read ${path}: specify the directory that futurestore init created (with --dir, or with --authorities for a restore)`,
      { cause: error },
    );
  }
};

export const adminProfileOf = (directory: string): string => join(directory, 'admin.yaml');

/** The directory that `init` and `member add` make for the server with this id. */
export const serverDirectoryOf = (directory: string, member: number): string =>
  join(directory, `server-${member}`);

/** The directory of a server that has left the cluster; undefined if it is not on this machine. */
export const obsoleteDirectoryOf = (directory: string, member: number): string | undefined => {
  const path = serverDirectoryOf(directory, member);
  return existsSync(path) ? path : undefined;
};

/** The ids of all servers with a directory, including removed ones. The highest, which is the newest, comes first. */
export const serverIdsIn = async (directory: string): Promise<number[]> =>
  (await readdir(directory))
    .flatMap((name) => /^server-([1-9][0-9]{0,9})$/.exec(name)?.[1] ?? [])
    .map(Number)
    .sort((a, b) => b - a);
