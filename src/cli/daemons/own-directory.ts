/** Checks that no other user can modify a directory whose contents this program executes, usually as root. */
import { lstatSync, readdirSync, realpathSync, statSync } from 'node:fs';
import type { Stats } from 'node:fs';
import { dirname, join } from 'node:path';
import process from 'node:process';

const groupMayWrite = 0o020;
const allMayWrite = 0o002;
/** In a sticky directory, such as `/tmp`, only an entry's owner can rename or remove it. */
const sticky = 0o1000;

const ancestorsOf = (path: string): readonly string[] => {
  const parent = dirname(path);
  return parent === path ? [] : [parent, ...ancestorsOf(parent)];
};

const ownershipProblem = (path: string, { uid }: Stats): string | undefined =>
  uid === 0 || uid === process.geteuid?.() ? undefined : `${path} is owned by user ${uid}`;

/** Whether other users can replace the entries of a directory. Root's group and this user's own group are trusted. */
const othersMayReplaceEntries = ({ mode, gid }: Stats): boolean => {
  if ((mode & sticky) !== 0) return false;
  if ((mode & allMayWrite) !== 0) return true;
  const isTrustedGroup = gid === 0 || gid === process.getegid?.();
  return (mode & groupMayWrite) !== 0 && !isTrustedGroup;
};

/** How another user could modify the directory's contents. Undefined if only this user and root can, or if it does not exist. */
export const unsafeDirectoryProblem = (directory: string): string | undefined => {
  const found = statSync(directory, { throwIfNoEntry: false });
  if (found === undefined) return undefined;
  if (!found.isDirectory()) return `${directory} is not a directory`;
  const real = realpathSync(directory);
  for (const path of [real, ...readdirSync(real).map((name) => join(real, name))]) {
    const stats = lstatSync(path, { throwIfNoEntry: false });
    if (stats === undefined) continue;
    if (stats.isSymbolicLink()) return `${path} is a symbolic link`;
    if ((stats.mode & (groupMayWrite | allMayWrite)) !== 0) return `other users can write to ${path}`;
    const problem = ownershipProblem(path, stats);
    if (problem !== undefined) return problem;
  }
  // Anyone who can write to an ancestor can replace the directory.
  for (const path of new Set([...ancestorsOf(real), ...ancestorsOf(directory)])) {
    const stats = statSync(path);
    if (othersMayReplaceEntries(stats)) return `other users can write to ${path}`;
    const problem = ownershipProblem(path, stats);
    if (problem !== undefined) return problem;
  }
  return undefined;
};
