/** Reads the files that a person may have saved with an editor: settings, policies, plans, certificates and keys. */
import { readFileSync, statSync } from 'node:fs';
import { amountOfBytes } from './amounts.ts';
import { decodeTextFile, EncodingError, startsWithNul, UnusableFileError } from './text-files.ts';

/** Above every limit for what a file holds, so it only keeps a wrong path from filling the memory. */
const fileBytesMax = 32 * 1024 * 1024;

/** Throws the system's error, or UnusableFileError. */
export const readWholeFile = (path: string): Buffer => {
  const { size } = statSync(path);
  if (size <= fileBytesMax) return readFileSync(path);
  throw new UnusableFileError(
    `has ${amountOfBytes(size)}, more than the limit of ${amountOfBytes(fileBytesMax)}: check that it is the right file`,
  );
};

interface TextFileOptions {
  /** Replaces invalid bytes. Only for a file in which other text may surround what is needed, such as a PEM block. */
  readonly isLenient?: boolean;
}

/** The text without a byte-order mark, with \n after each line. Throws the system's error, or UnusableFileError. */
export const readTextFile = (path: string, { isLenient = false }: TextFileOptions = {}): string => {
  const bytes = readWholeFile(path);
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
