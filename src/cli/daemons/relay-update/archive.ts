/** An archive format: one line of JSON that lists the files, followed by their contents, compressed as a whole. */
import { mkdir, open, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { gunzip, gzip } from 'node:zlib';

/** The contents by path. The paths are relative, with slashes. */
export type Files = ReadonlyMap<string, Uint8Array>;

export const packFiles = (files: Files): Promise<Uint8Array> => {
  const list = [...files].map(([path, content]) => [path, content.length]);
  return promisify(gzip)(Buffer.concat([Buffer.from(`${JSON.stringify(list)}\n`), ...files.values()]));
};

/** Limits the unpacked size, which is normally far smaller. */
const bytesMax = 512 * 1024 * 1024;

const syncDirectory = async (path: string): Promise<void> => {
  const directory = await open(path);
  try {
    await directory.sync();
  } finally {
    await directory.close();
  }
};

/** Adds the directories above the file, up to the first one that is already in the set. */
const addAncestors = (directories: Set<string>, file: string): void => {
  for (let above = dirname(file); !directories.has(above); above = dirname(above)) directories.add(above);
};

/** Syncs all files and directories, so that a power failure cannot leave an empty file in the new version. */
export const unpackFiles = async (archive: Uint8Array, directory: string): Promise<void> => {
  const unpacked = await promisify(gunzip)(archive, { maxOutputLength: bytesMax });
  const listBytes = unpacked.indexOf('\n') + 1;
  const list = JSON.parse(unpacked.toString('utf8', 0, listBytes)) as [path: string, length: number][];
  // Every directory that gets a new entry must be synced, including the parent of `directory`.
  const directoriesToSync = new Set([dirname(directory), directory]);
  let offset = listBytes;
  for (const [path, length] of list) {
    const file = join(directory, path);
    addAncestors(directoriesToSync, file);
    await mkdir(dirname(file), { recursive: true });
    await writeFile(file, unpacked.subarray(offset, offset + length), { flush: true });
    offset += length;
  }
  for (const path of directoriesToSync) await syncDirectory(path);
};
