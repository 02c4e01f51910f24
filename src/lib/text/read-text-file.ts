/** Reads the files that a person may have saved with an editor: settings, policies, plans, certificates and keys. */
import { closeSync, openSync, readFileSync, readSync, statSync } from 'node:fs';
import { amountOfBytes } from './amounts.ts';
import { decodeTextFile, EncodingError, startsWithNul, UnusableFileError } from './text-files.ts';

/** Above every limit for what a file holds, so it only keeps a wrong path from filling the memory. */
const fileBytesMax = 32 * 1024 * 1024;

const endlessInput = (bytesMax: number): UnusableFileError =>
  new UnusableFileError(
    `has more than the limit of ${amountOfBytes(bytesMax)}: check that it is the right input`,
  );

/** A pipe or a device has no size, and may never end. */
const readUnsized = (path: string, bytesMax: number): Buffer => {
  const descriptor = openSync(path, 'r');
  try {
    // Only the pages that are written use memory.
    const bytes = Buffer.allocUnsafe(bytesMax + 1);
    for (let length = 0; length <= bytesMax;) {
      const count = readSync(descriptor, bytes.subarray(length));
      if (count === 0) return Buffer.from(bytes.subarray(0, length));
      length += count;
    }
    throw endlessInput(bytesMax);
  } finally {
    closeSync(descriptor);
  }
};

/** Throws the system's error, or UnusableFileError. */
export const readWholeFile = (path: string, bytesMax = fileBytesMax): Buffer => {
  const stats = statSync(path);
  if (!stats.isFile()) return readUnsized(path, bytesMax);
  if (stats.size <= bytesMax) return readFileSync(path);
  throw new UnusableFileError(
    `has ${amountOfBytes(stats.size)}, more than the limit of ${amountOfBytes(bytesMax)}: check that it is the right file`,
  );
};

/** For standard input in the place of a file. Throws the stream's error, or UnusableFileError. */
export const readWholeStream = async (stream: AsyncIterable<Uint8Array>): Promise<Buffer> => {
  const chunks: Uint8Array[] = [];
  let length = 0;
  for await (const chunk of stream) {
    length += chunk.length;
    if (length > fileBytesMax) throw endlessInput(fileBytesMax);
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
};

interface TextFileOptions {
  /** Replaces invalid bytes. Only for a file in which other text may surround what is needed, such as a PEM block. */
  readonly isLenient?: boolean;
  readonly bytesMax?: number;
}

/** The text without a byte-order mark, with \n after each line. Throws the system's error, or UnusableFileError. */
export const readTextFile = (path: string, { isLenient = false, bytesMax }: TextFileOptions = {}): string => {
  const bytes = readWholeFile(path, bytesMax);
  const text = decodeTextFile(bytes);
  if (text !== undefined) return text;
  const withReplacements = bytes.toString();
  if (isLenient && !startsWithNul(withReplacements)) return withReplacements;
  throw new EncodingError(bytes);
};

/** For a search among files, which one that is not text must not end. Throws only the system's error. */
export const searchableTextOf = (path: string): string => {
  const bytes = readFileSync(path);
  return decodeTextFile(bytes) ?? bytes.toString();
};
