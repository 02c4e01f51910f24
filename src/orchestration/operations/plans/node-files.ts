/** Reads node lists: files with one name or selector per line. */
import { resolve } from 'node:path';
import { readTextFile, UnusableFileError } from '../../../lib/text/index.ts';
import { OrchestrationError } from '../errors.ts';

/** Enough for 50,000 names with comments. Each selector takes a hundred times its length in memory. */
const bytesMax = 4 * 1024 * 1024;

const quotedString = /"[^"]*"|'[^']*'/.source;
/** Takes whole runs, because each repetition uses the stack. */
const anyButHash = /[^#"']+|["']/.source;
const hashInsideWord = /(?<=\S)#/.source;
/** Matches a line up to its comment. In `role="a #1" web#2 # spare`, only the last `#` starts one. */
const withoutComment = new RegExp(`^(?:${quotedString}|${anyButHash}|${hashInsideWord})*`);

/** Lists from spreadsheets end their lines with semicolons, and those from YAML files begin them with a dash. */
const selectorsIn = (text: string): readonly string[] =>
  text
    .split('\n')
    .map((line) => (withoutComment.exec(line)?.[0] ?? '').trim())
    .map((line) => line.replace(/^- +/, '').replace(/(?<![\s;,])[\s;,]+$/, ''))
    .filter((line) => line !== '');

/** The lines that name nodes. Throws an error if the file can't be read. */
export const readNodeFile = (path: string, root: string): readonly string[] => {
  let text: string;
  try {
    text = readTextFile(resolve(root, path), { bytesMax });
  } catch (error) {
    if (error instanceof UnusableFileError)
      throw new OrchestrationError('invalid_request', `${path} ${error.message}`);
    const code = error instanceof Error && 'code' in error ? String(error.code) : String(error);
    throw new OrchestrationError(
      'invalid_request',
      code === 'ENOENT' ? `the node list ${path} does not exist` : `${path} cannot be read (${code})`,
    );
  }
  return selectorsIn(text);
};
