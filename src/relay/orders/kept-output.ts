/**
 * An order's output on the node's disk: the last 12 to 16 MiB, in files named by the offset of their first byte. An order can
 * therefore print any amount.
 */
import { createHash } from 'node:crypto';
import {
  closeSync,
  existsSync,
  fstatSync,
  mkdirSync,
  openSync,
  readSync,
  rmSync,
  statSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { join } from 'node:path';
import { systemFiles } from '../files.ts';
import type { Files } from '../files.ts';

/** The subdirectory of an order's directory that holds the output. */
export const outputName = 'output';
/** The subdirectory for the JSON of a task's result. It has one file, in the same layout. */
export const resultName = 'result';
/** The subdirectory for the JSON of the result's `_sensitive`. */
export const sensitiveName = 'sensitive';

const fileBytesMax = 4 * 1024 * 1024;
const filesMax = 4;

export class OutputWriter {
  readonly #directory: string;
  readonly #fileOffsets: number[] = [];
  readonly #hash = createHash('sha256');
  #file: number | undefined;
  /** The number of bytes printed, including discarded ones. */
  size = 0;

  /** Creates `directory`. */
  constructor(directory: string) {
    this.#directory = directory;
    mkdirSync(directory, { mode: 0o700 });
    // Without a file, an empty output would look like one that is not kept any more.
    this.#startNextFile();
  }

  write(bytes: Uint8Array): void {
    this.repair();
    const isFull = this.size - this.#currentFileOffset >= fileBytesMax;
    const file = this.#file === undefined || isFull ? this.#startNextFile() : this.#file;
    let writtenBytes = 0;
    while (writtenBytes < bytes.length) writtenBytes += writeSync(file, bytes, writtenBytes);
    this.size += bytes.length;
    this.#hash.update(bytes);
  }

  /** The checksum of all bytes printed, including discarded ones. */
  get sum(): string {
    return this.#hash.copy().digest('hex');
  }

  /**
   * Keeps the output readable if the relay's state directory is restored from a copy while the order runs. A restore either replaces the
   * open file or truncates it.
   */
  repair(): void {
    if (this.#file === undefined) return;
    const path = join(this.#directory, String(this.#currentFileOffset));
    const openFile = fstatSync(this.#file);
    const isReplaced = statSync(path, { throwIfNoEntry: false })?.ino !== openFile.ino;
    if (isReplaced) {
      if (!existsSync(this.#directory)) return;
      // The open descriptor still refers to the original file. Copy its content to the path that readers use.
      const content = Buffer.alloc(openFile.size);
      readSync(this.#file, content, 0, content.length, 0);
      this.close();
      this.#file = openSync(path, 'w+', 0o600);
      writeFileSync(this.#file, content);
    }
    // Truncated bytes are lost. Continuing in a new file keeps later offsets correct, and leaves a gap that readers report.
    const isTruncated = this.#currentFileOffset + openFile.size < this.size;
    if (isTruncated) this.#startNextFile();
  }

  close(): void {
    if (this.#file !== undefined) closeSync(this.#file);
    this.#file = undefined;
  }

  get #currentFileOffset(): number {
    return this.#fileOffsets.at(-1) ?? 0;
  }

  /** Returns the new file's descriptor. Deletes the oldest file if there are too many. */
  #startNextFile(): number {
    this.close();
    this.#file = openSync(join(this.#directory, String(this.size)), 'w+', 0o600);
    this.#fileOffsets.push(this.size);
    if (this.#fileOffsets.length > filesMax)
      rmSync(join(this.#directory, String(this.#fileOffsets.shift())), { force: true });
    return this.#file;
  }
}

/** Stores the JSON as one file at offset 0, so that `readOutput` can read it. */
export const writeResultFile = (directory: string, json: string): void => {
  mkdirSync(directory, { mode: 0o700 });
  writeFileSync(join(directory, '0'), json, { mode: 0o600 });
};

export interface OutputPart {
  /** The offset of its first byte. Later than the requested offset if bytes were discarded or lost. */
  readonly at: number;
  readonly bytes: Uint8Array;
  /** Nothing comes after it, as far as is known now. */
  readonly isLast: boolean;
}

/** At most `bytesMax` bytes starting at `from`. Undefined if the directory has no output. */
export const readOutput = (
  directory: string,
  from: number,
  bytesMax: number,
  files: Files = systemFiles,
): OutputPart | undefined => {
  const fileOffsets = files
    .list(directory)
    .map(Number)
    .toSorted((a, b) => a - b);
  const [oldestOffset] = fileOffsets;
  if (oldestOffset === undefined) return undefined;
  const at = Math.max(from, oldestOffset);
  const fileOffset = fileOffsets.findLast((offset) => offset <= at) ?? oldestOffset;
  const positionInFile = at - fileOffset;
  const part = files.readPart(join(directory, String(fileOffset)), positionInFile, bytesMax);
  // The writer has deleted this file since it was listed, to make room for newer output.
  if (part === undefined) return { at, bytes: new Uint8Array(), isLast: false };

  const { bytes, size: fileSize } = part;
  const reachesEndOfFile = positionInFile + bytes.length >= fileSize;
  const nextFileOffset = fileOffsets.find((offset) => offset > fileOffset);
  if (nextFileOffset === undefined) return { at, bytes, isLast: reachesEndOfFile };
  // A truncated file ends before the next one starts. Skip the gap between them.
  const isInGap = reachesEndOfFile && bytes.length === 0;
  if (isInGap) return readOutput(directory, nextFileOffset, bytesMax, files);
  return { at, bytes, isLast: false };
};

/** If text is cut in the middle of a UTF-8 character, its first bytes decode as U+FFFD. */
const leadingPartialCharacter = /^\uFFFD+/;

/** The last `bytesMax` bytes of an output of `size` bytes, as text that starts with a whole character. */
export const endOfOutput = (directory: string, size: number, bytesMax: number): string => {
  const parts: Uint8Array[] = [];
  for (let at = Math.max(0, size - bytesMax); at < size;) {
    const part = readOutput(directory, at, bytesMax);
    if (part === undefined || part.bytes.length === 0) break;
    parts.push(part.bytes);
    at = part.at + part.bytes.length;
  }
  const text = Buffer.concat(parts).toString();
  return size > bytesMax ? text.replace(leadingPartialCharacter, '') : text;
};
