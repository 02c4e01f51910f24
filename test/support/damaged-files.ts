/** Damages the files of a LevelDB database, as a disk or a cleanup job does. */
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

export const filesOf = (directory: string, ending: '.ldb' | '.log'): string[] =>
  readdirSync(directory)
    .filter((name) => name.endsWith(ending))
    .map((name) => join(directory, name));

/** In place, so that a running process sees it. */
export const flipBit = (path: string, at: number, bit = 0): void => {
  const bytes = readFileSync(path);
  bytes.writeUInt8(bytes.readUInt8(at) ^ (1 << bit), at);
  writeFileSync(path, bytes, { flag: 'r+' });
};

/** Flips a bit of the text's last character, in each file that has the text. */
export const flipText = (directory: string, ending: '.ldb' | '.log', text: string): void => {
  const paths = filesOf(directory, ending).filter((path) => readFileSync(path).includes(text));
  if (paths.length === 0) throw new Error(`no ${ending} file of ${directory} has ${text}`);
  for (const path of paths) flipBit(path, readFileSync(path).indexOf(text) + text.length - 1);
};

export const deleteLogs = (directory: string): void => {
  for (const path of filesOf(directory, '.log')) rmSync(path);
};
