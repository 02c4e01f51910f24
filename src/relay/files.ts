/** The files in the relay's state directory. The simulation replaces them with a disk that can fail. */
import {
  closeSync,
  fstatSync,
  linkSync,
  mkdirSync,
  openSync,
  readdirSync,
  readSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { removeExceptMounts } from '../lib/mounts/index.ts';
import { readFileIfThere } from './orders/task.ts';

export interface Files {
  /** Undefined if there is no such file. */
  read(path: string): string | undefined;
  /** Reads up to `lengthMax` bytes at `offset`, and returns the file's size after the read. Undefined if it cannot be opened. */
  readPart(
    path: string,
    offset: number,
    lengthMax: number,
  ): { readonly bytes: Uint8Array; readonly size: number } | undefined;
  /** `exclusive`: throws if the file exists. */
  write(
    path: string,
    content: string | Uint8Array,
    options?: { readonly mode?: number; readonly exclusive?: boolean },
  ): void;
  link(existing: string, path: string): void;
  /** Also creates its parents. Only this user gets access. */
  makeDirectory(path: string): void;
  /** Empty if the directory cannot be read. */
  list(directory: string): readonly string[];
  stat(path: string): { readonly size: number; readonly mtimeMs: number };
  /** Recursive. A missing path is ignored. */
  remove(path: string): void;
}

export const systemFiles: Files = {
  read: (path) => readFileIfThere(path),
  readPart: (path, offset, lengthMax) => {
    let file: number;
    try {
      file = openSync(path, 'r');
    } catch {
      return undefined;
    }
    try {
      const bytes = Buffer.alloc(Math.min(lengthMax, Math.max(0, fstatSync(file).size - offset)));
      const length = readSync(file, bytes, 0, bytes.length, offset);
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
  remove: removeExceptMounts,
};
