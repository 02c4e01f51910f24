/** Reads the files that a person may have saved with an editor: settings, policies, plans, certificates and keys. */
import { readFileSync } from 'node:fs';
import { decodeTextFile, EncodingError, startsWithNul } from './text-files.ts';

interface TextFileOptions {
  /** Replaces invalid bytes. Only for a file in which other text may surround what is needed, such as a PEM block. */
  readonly isLenient?: boolean;
}

/** The text without a byte-order mark, with \n after each line. Throws the system's error, or EncodingError. */
export const readTextFile = (path: string, { isLenient = false }: TextFileOptions = {}): string => {
  const bytes = readFileSync(path);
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
