/**
 * `sync --directory`: one file per key. The path is a symbolic link to a version, which is a directory in the state directory and never
 * changes. A reader that has resolved the link therefore sees one state, until that version is removed.
 *
 * Each version has a manifest, VERSION.json, which is written first and lists its files. Only those are ever deleted. The manifest's
 * modification time is when the version was replaced.
 */
import { randomBytes } from 'node:crypto';
import {
  link,
  mkdir,
  readdir,
  readFile,
  readlink,
  rename,
  rm,
  rmdir,
  symlink,
  unlink,
  utimes,
} from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { codeOf, succeeds } from '../../lib/values/index.ts';
import { UsageError } from '../command/exit-codes.ts';
import { isSameFile, setDirectoryAccess, statIfThere, syncDirectory, writeNewFile } from './files.ts';
import type { NamedValues } from './named-values.ts';
import type { Format, Place } from './target.ts';

/** How long readers have to finish with a version that was replaced. */
const keptMs = 30_000;
/** The file for the key `a` if there is also a key `a/b`. No key can have this name. */
const ownValueName = '+value';
/** Concurrent syncs share the file system's journal commits. */
const filesAtOnce = 16;

const manifestName = /^(version-[0-9a-f]{16})\.json$/;

const forEach = async <Item>(items: Iterable<Item>, use: (item: Item) => Promise<unknown>): Promise<void> => {
  const all = [...items];
  for (let at = 0; at < all.length; at += filesAtOnce) {
    const attempts = all.slice(at, at + filesAtOnce).map(use);
    // Nothing may still be writing when a failure is cleaned up.
    await Promise.allSettled(attempts);
    await Promise.all(attempts);
  }
};

/** The directories that these files need, each after its parent. */
const directoriesOf = (files: Iterable<string>): ReadonlySet<string> => {
  const directories = new Set(['.']);
  for (const file of files)
    for (let at = file.indexOf('/'); at >= 0; at = file.indexOf('/', at + 1))
      directories.add(file.slice(0, at));
  return directories;
};

const filesOf = (values: NamedValues): ReadonlyMap<string, Uint8Array> => {
  const directories = directoriesOf(values.keys());
  return new Map(
    [...values].map(([name, bytes]) => [directories.has(name) ? `${name}/${ownValueName}` : name, bytes]),
  );
};

const nameOfFile = (file: string): string => (basename(file) === ownValueName ? dirname(file) : file);

/** The version that the path links to. Undefined if the path is anything else. */
const currentVersion = async ({ path, stateDirectory }: Place): Promise<string | undefined> => {
  if ((await statIfThere(path))?.isSymbolicLink() !== true) return undefined;
  const linked = await readlink(path);
  return dirname(linked) === basename(stateDirectory) ? join(stateDirectory, basename(linked)) : undefined;
};

/** Undefined if the manifest is missing, or a crash has cut it short. */
const listedFiles = async (version: string): Promise<readonly string[] | undefined> => {
  try {
    return JSON.parse(await readFile(`${version}.json`, 'utf8')) as string[];
  } catch (error) {
    if (error instanceof SyntaxError || codeOf(error) === 'ENOENT') return undefined;
    throw error;
  }
};

/** Users tend to create the directory first. */
const removeEmptyDirectory = async (path: string): Promise<void> => {
  if ((await statIfThere(path))?.isDirectory() !== true) return;
  await rmdir(path).catch((error: unknown) => {
    if (codeOf(error) !== 'EBUSY') throw error;
    throw new UsageError(`${path} is a mount point, which sync cannot replace: choose a path inside it`);
  });
};

const removeVersion = async (version: string, report: (text: string) => void): Promise<void> => {
  // A late reader of the version's path then finds no file, instead of some.
  const removed = `${version}.removed`;
  if ((await statIfThere(version)) !== undefined) await rename(version, removed);
  const files = (await listedFiles(version)) ?? [];
  await forEach(files, (file) => succeeds(unlink(join(removed, file))));
  for (const directory of [...directoriesOf(files)].reverse())
    await succeeds(rmdir(join(removed, directory)));
  if ((await statIfThere(removed)) !== undefined)
    report(`${removed} has files that sync did not write or cannot delete: move or delete them`);
  await rm(`${version}.json`);
};

/** `unchanged` has the paths in the current version of those files that stay the same. */
const writeVersion = async (
  version: string,
  files: ReadonlyMap<string, Uint8Array>,
  unchanged: ReadonlyMap<string, string>,
  { group }: Place,
): Promise<void> => {
  await writeNewFile(`${version}.json`, JSON.stringify([...files.keys()]));
  const directories = [...directoriesOf(files.keys())].map((directory) => join(version, directory));
  for (const directory of directories) {
    await mkdir(directory, { mode: 0o700 });
    await setDirectoryAccess(directory, group);
  }
  await forEach(files, async ([file, bytes]) => {
    // A hard link saves the space and the sync, and keeps the modification time. Not every file system has them.
    const existing = unchanged.get(file);
    const isLinked = existing !== undefined && (await succeeds(link(existing, join(version, file))));
    if (!isLinked) await writeNewFile(join(version, file), bytes, group);
  });
  await forEach(directories, syncDirectory);
};

const prepare: Format['prepare'] = async (place, values, next, check) => {
  const { path, stateDirectory, group } = place;
  const files = filesOf(values);
  const current = await currentVersion(place);
  const unchanged = new Map<string, string>();
  if (current !== undefined) {
    await forEach(files, async ([file, bytes]) => {
      const existing = join(current, file);
      if (await isSameFile(existing, bytes, group)) unchanged.set(file, existing);
    });
    const isComplete = unchanged.size === files.size && (await statIfThere(current)) !== undefined;
    if (isComplete && (await listedFiles(current))?.length === files.size) return false;
  }

  const name = `version-${randomBytes(8).toString('hex')}`;
  const version = join(stateDirectory, name);
  try {
    await writeVersion(version, files, unchanged, place);
    await check(version);
    // Relative, so that it also works where the parent directory is mounted or copied.
    await symlink(join(basename(stateDirectory), name), next);
    if (current === undefined) await removeEmptyDirectory(path);
    else await succeeds(utimes(`${current}.json`, new Date(), new Date()));
    return true;
  } catch (error) {
    // The version has failed its check, or may have filled the disk.
    await succeeds(removeVersion(version, () => {}));
    throw error;
  }
};

const read: Format['read'] = async (place, names) => {
  const values = new Map<string, Uint8Array>();
  const current = await currentVersion(place);
  if (current === undefined) return values;
  const files = ((await listedFiles(current)) ?? []).filter((file) => names.has(nameOfFile(file)));
  await forEach(files, async (file) => {
    const path = join(current, file);
    if ((await statIfThere(path))?.isFile() === true) values.set(nameOfFile(file), await readFile(path));
  });
  return values;
};

const removeOldVersions = async (place: Place, report: (text: string) => void): Promise<void> => {
  const current = await currentVersion(place);
  for (const entry of await readdir(place.stateDirectory)) {
    const name = manifestName.exec(entry)?.[1];
    if (name === undefined) continue;
    const version = join(place.stateDirectory, name);
    const replacedAtMs = (await statIfThere(`${version}.json`))?.mtimeMs ?? Date.now();
    // The absolute value, because the clock may have been set back.
    if (version !== current && Math.abs(Date.now() - replacedAtMs) >= keptMs)
      await removeVersion(version, report);
  }
};

export const directoryFormat: Format = {
  isReplaceable: async (place) =>
    (await statIfThere(place.path))?.isDirectory() === true
      ? (await readdir(place.path)).length === 0
      : (await currentVersion(place)) !== undefined,
  names: async (place) => {
    const current = await currentVersion(place);
    const files = current === undefined ? undefined : await listedFiles(current);
    return (files ?? []).map(nameOfFile);
  },
  read,
  prepare,
  removeOldVersions,
};
