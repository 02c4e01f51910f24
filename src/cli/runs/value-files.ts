/** Reads the file of a parameter that is written as `name=@FILE`. */
import { statSync } from 'node:fs';
import { resolve } from 'node:path';
import { decodeText, encodingProblem, readWholeFile, UnusableFileError } from '../../lib/text/index.ts';
import { warningPrinter } from '../command/command-options.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { UsageError } from '../command/exit-codes.ts';

const codeOf = (error: unknown): string =>
  error instanceof Error && 'code' in error ? String(error.code) : 'unknown error';

/** Also true for a pipe, such as /dev/stdin or that of `<(command)`. */
export const namesFile = ({ workingDirectory }: CommandEnvironment, path: string): boolean => {
  try {
    return !statSync(resolve(workingDirectory, path)).isDirectory();
  } catch (error) {
    // The file may exist in a directory that this user cannot enter.
    return codeOf(error) === 'EACCES';
  }
};

/** The text of a file that exists, without a byte-order mark and the last line ending. Nobody should send a file unawares, so it is named. */
export const valueInFile = (
  environment: CommandEnvironment,
  name: string,
  path: string,
  tidy = (text: string): string => text,
): string => {
  let bytes: Uint8Array;
  try {
    bytes = readWholeFile(resolve(environment.workingDirectory, path));
  } catch (error) {
    if (error instanceof UnusableFileError)
      throw new UsageError(`${path}, the file for ${name}, ${error.message}`);
    throw new UsageError(`the file for ${name} cannot be read (${codeOf(error)}): check its permissions`);
  }
  const text = decodeText(bytes);
  if (text === undefined) throw new UsageError(`${path}, the file for ${name}, ${encodingProblem(bytes)}`);
  const value = tidy(text).replace(/(?:\r\n?|\n)$/, '');
  const note = /\s$/.test(value) ? ', with the space or empty line at its end' : '';
  warningPrinter(environment)(`read ${name} from the file ${path}${note}`);
  return value;
};
