/** Detects files that are replaced while the process runs, by polling. */
import { statSync } from 'node:fs';
import { readTextFile, UnusableFileError } from '../../lib/text/index.ts';

/** The part of the file system that is needed here, so that tests can replace it. */
export interface FileReader {
  /** A string that changes whenever the file is written or replaced; undefined if there is no readable file. */
  version(path: string): string | undefined;
  /** Throws if the file cannot be read. */
  read(path: string): string;
}

/** Events of the file system are not used: they get lost with renames and on network mounts. */
export const fileReader: FileReader = {
  version: (path) => {
    try {
      const { ino, size, mtimeMs, ctimeMs } = statSync(path);
      return `${ino}:${size}:${mtimeMs}:${ctimeMs}`;
    } catch {
      return undefined;
    }
  },
  read: (path) => {
    try {
      return readTextFile(path);
    } catch (error) {
      throw error instanceof UnusableFileError ? new Error(`${path} ${error.message}`) : error;
    }
  },
};

export const filePollMs = 5_000;
