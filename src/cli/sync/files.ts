/** File operations for `futurestore sync`. Modes are exact whatever the umask is, and what is written is on disk on return. */
import type { Stats } from 'node:fs';
import { chmod, chown, lstat, mkdir, open, readFile, realpath } from 'node:fs/promises';
import { dirname } from 'node:path';
import { codeOf } from '../../lib/values/index.ts';

/** The ID of the group that may read the files. Undefined: only the owner may. */
export type Group = number | undefined;

const unchangedOwner = -1;

const fileMode = (group: Group): number => (group === undefined ? 0o600 : 0o640);

export const statIfThere = (path: string): Promise<Stats | undefined> =>
  lstat(path).catch((error: unknown) => {
    if (codeOf(error) === 'ENOENT' || codeOf(error) === 'ENOTDIR') return undefined;
    throw error;
  });

/** Whether the file is as `writeNewFile` would leave it. */
export const isSameFile = async (path: string, bytes: Uint8Array, group: Group): Promise<boolean> => {
  const stat = await statIfThere(path);
  if (stat?.isFile() !== true || stat.size !== bytes.length) return false;
  if ((stat.mode & 0o777) !== fileMode(group) || (group !== undefined && stat.gid !== group)) return false;
  return (await readFile(path)).equals(bytes);
};

export const writeNewFile = async (
  path: string,
  content: string | Uint8Array,
  group?: Group,
): Promise<void> => {
  const file = await open(path, 'wx', 0o600);
  try {
    await file.writeFile(content);
    if (group !== undefined) await file.chown(unchangedOwner, group);
    await file.chmod(fileMode(group));
    await file.sync();
  } finally {
    await file.close();
  }
};

export const setDirectoryAccess = async (path: string, group: Group): Promise<void> => {
  if (group !== undefined) await chown(path, unchangedOwner, group);
  await chmod(path, group === undefined ? 0o700 : 0o750);
};

/** Creates the missing directories of a path. With a group, they are open to all: other groups' files may follow. */
export const makeParents = async (path: string, group: Group): Promise<void> => {
  const first = await mkdir(dirname(path), { recursive: true, mode: 0o755 });
  if (first === undefined || group === undefined) return;
  for (let made = dirname(path); made.length >= first.length; made = dirname(made)) await chmod(made, 0o755);
};

/** A directory above the path whose mode keeps the group out. Its members may still get in, such as by an ACL. */
export const parentClosedTo = async (group: number, path: string): Promise<string | undefined> => {
  for (let parent = await realpath(dirname(path)); parent !== dirname(parent); parent = dirname(parent)) {
    const { mode, gid } = await lstat(parent);
    if ((mode & (gid === group ? 0o010 : 0o001)) === 0) return parent;
  }
  return undefined;
};

/** The members of the JSON object in a file. None if the file is missing, cut short or edited into something else. */
export const readMembers = async (path: string): Promise<readonly [string, unknown][]> => {
  try {
    return Object.entries((JSON.parse(await readFile(path, 'utf8')) as object | null) ?? {});
  } catch (error) {
    if (error instanceof SyntaxError || codeOf(error) === 'ENOENT') return [];
    throw error;
  }
};

export const syncDirectory = async (path: string): Promise<void> => {
  const directory = await open(path, 'r');
  try {
    await directory.sync();
  } finally {
    await directory.close();
  }
};
