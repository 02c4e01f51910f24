/** Checks that no other user can modify a directory whose contents this program executes, usually as root. */
import { lstatSync, readdirSync, realpathSync, statSync } from 'node:fs';
import type { Stats } from 'node:fs';
import { dirname, join } from 'node:path';
import process from 'node:process';

const groupMayWrite = 0o020;
const allMayWrite = 0o002;
/** Only its owner may rename or remove what is in such a directory. `/tmp` is one. */
const sticky = 0o1000;

const above = (path: string): readonly string[] => {
  const parent = dirname(path);
  return parent === path ? [] : [parent, ...above(parent)];
};

/** Why somebody else could change what is in the directory. Undefined: only this user and root can, or there is no directory. */
export const strangersIn = (directory: string): string | undefined => {
  const belongsToOthers = (path: string, { uid }: Stats): string | undefined =>
    uid === 0 || uid === process.geteuid?.() ? undefined : `${path} is owned by user ${uid}`;
  const found = statSync(directory, { throwIfNoEntry: false });
  if (found === undefined) return undefined;
  if (!found.isDirectory()) return `${directory} is not a directory`;
  const real = realpathSync(directory);
  for (const path of [real, ...readdirSync(real).map((name) => join(real, name))]) {
    const seen = lstatSync(path, { throwIfNoEntry: false });
    if (seen === undefined) continue;
    if (seen.isSymbolicLink()) return `${path} is a symbolic link`;
    if ((seen.mode & (groupMayWrite | allMayWrite)) !== 0) return `other users can write to ${path}`;
    const owner = belongsToOthers(path, seen);
    if (owner !== undefined) return owner;
  }
  // Whoever can rename a directory above can put another one in its place.
  for (const path of new Set([...above(real), ...above(directory)])) {
    const seen = statSync(path);
    // Many users have a group of their own, which may write wherever they may.
    const ofStrangers = seen.gid !== 0 && seen.gid !== process.getegid?.() ? groupMayWrite : 0;
    if ((seen.mode & sticky) === 0 && (seen.mode & (allMayWrite | ofStrangers)) !== 0)
      return `other users can write to ${path}`;
    const owner = belongsToOthers(path, seen);
    if (owner !== undefined) return owner;
  }
  return undefined;
};
