/**
 * Finds the mounts in a directory, and removes a directory without entering them. A recursive `rmSync` deletes the files of every share
 * that is mounted below its path.
 */
import { lstatSync, readdirSync, readFileSync, realpathSync, rmSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';

/** Undefined on a system without Linux's table. Only the table reveals a bind mount, which can have its parent's device number. */
const mountTable = (): readonly string[] | undefined => {
  let text: string;
  try {
    text = readFileSync('/proc/self/mountinfo', 'utf8');
  } catch (error) {
    if (error instanceof Error && 'code' in error && error.code === 'ENOENT') return undefined;
    throw error;
  }
  // The fifth field is the mount point. White space and backslashes are octal escapes, such as \040.
  return text
    .split('\n')
    .flatMap((line) => line.split(' ')[4] ?? [])
    .map((field) =>
      field.replaceAll(/\\([0-7]{3})/g, (_, octal: string) => String.fromCharCode(Number.parseInt(octal, 8))),
    );
};

const mountsByDevice = (path: string, parentDevice: number): readonly string[] => {
  const stats = lstatSync(path, { throwIfNoEntry: false });
  if (stats?.isDirectory() !== true) return [];
  if (stats.dev !== parentDevice) return [path];
  return readdirSync(path).flatMap((name) => mountsByDevice(join(path, name), parentDevice));
};

/** A link at the end of the path is not followed, because a removal or a rename does not follow it either. */
const withRealParent = (path: string): string => join(realpathSync.native(dirname(path)), basename(path));

/** The real paths of the mount points at or below `path`, whose parent must exist. */
export const mountsIn = (path: string): readonly string[] => {
  const real = withRealParent(path);
  const table = mountTable();
  if (table === undefined) return mountsByDevice(real, lstatSync(dirname(real)).dev);
  return [...new Set(table.filter((mount) => `${mount}/`.startsWith(`${real}/`)))].toSorted();
};

/** Removes a file or a directory, if it exists. Mounts stay untouched, and so the directories above them remain. */
export const removeExceptMounts = (path: string): void => {
  const stats = lstatSync(path, { throwIfNoEntry: false });
  if (stats === undefined) return;
  const mounts = stats.isDirectory() ? mountsIn(path) : [];
  if (mounts.length === 0) rmSync(path, { recursive: true, force: true });
  else removeAround(path, withRealParent(path), mounts);
};

const removeAround = (path: string, real: string, mounts: readonly string[]): void => {
  if (mounts.includes(real)) return;
  if (mounts.some((mount) => mount.startsWith(`${real}/`)))
    for (const name of readdirSync(path)) removeAround(join(path, name), join(real, name), mounts);
  else rmSync(path, { recursive: true, force: true });
};
