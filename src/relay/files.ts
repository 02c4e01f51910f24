/** The files in the relay's state directory. The simulation replaces them with a disk that can fail. */
import {
  closeSync,
  fstatSync,
  linkSync,
  mkdirSync,
  openSync,
  readdirSync,
  readSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { readFileIfThere } from './orders/task.ts';

export interface Files {
  /** Undefined if there is no such file. */
  read(path: string): string | undefined;
  /** At most `most` bytes from `at` on, and the size of the file after the read. Undefined if it cannot be opened. */
  readPart(
    path: string,
    at: number,
    most: number,
  ): { readonly bytes: Uint8Array; readonly size: number } | undefined;
  /** `exclusive`: throws if the file exists. */
  write(
    path: string,
    content: string | Uint8Array,
    options?: { readonly mode?: number; readonly exclusive?: boolean },
  ): void;
  link(existing: string, path: string): void;
  /** With its parents, for this user only. */
  makeDirectory(path: string): void;
  /** Empty if the directory cannot be read. */
  list(directory: string): readonly string[];
  stat(path: string): { readonly size: number; readonly mtimeMs: number };
  /** With everything below it. A missing path is no error. */
  remove(path: string): void;
}

export const systemFiles: Files = {
  read: (path) => readFileIfThere(path),
  readPart: (path, at, most) => {
    let file: number;
    try {
      file = openSync(path, 'r');
    } catch {
      return undefined;
    }
    try {
      const bytes = Buffer.alloc(Math.min(most, Math.max(0, fstatSync(file).size - at)));
      const length = readSync(file, bytes, 0, bytes.length, at);
      return { bytes: bytes.subarray(0, length), size: fstatSync(file).size };
    } finally {
      closeSync(file);
    }
  },
  write: (path, content, { mode = 0o666, exclusive = false } = {}) =>
    writeFileSync(path, content, { mode, flag: exclusive ? 'wx' : 'w' }),
  link: (existing, path) => linkSync(existing, path),
  makeDirectory: (path) => void mkdirSync(path, { recursive: true, mode: 0o700 }),
  list: (directory) => {
    try {
      return readdirSync(directory);
    } catch {
      return [];
    }
  },
  stat: (path) => statSync(path),
  remove: (path) => rmSync(path, { recursive: true, force: true }),
};
