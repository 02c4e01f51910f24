/** Reads node lists: files with one name or selector per line. */
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { decodeTextFile, encodingProblem } from '../../../lib/text/index.ts';
import { OrchestrationError } from '../errors.ts';

const quotedString = /"[^"]*"|'[^']*'/.source;
const anyButHash = /[^#]/.source;
const hashInsideWord = /(?<=\S)#/.source;
/** Matches a line up to its comment. In `role="a #1" web#2 # spare`, only the last `#` starts one. */
const withoutComment = new RegExp(`^(?:${quotedString}|${anyButHash}|${hashInsideWord})*`);

/** Lists from spreadsheets end their lines with semicolons, and those from YAML files begin them with a dash. */
const selectorsIn = (text: string): readonly string[] =>
  text
    .split('\n')
    .map((line) => (withoutComment.exec(line)?.[0] ?? '').trim())
    .map((line) => line.replace(/^- +/, '').replace(/[\s;,]+$/, ''))
    .filter((line) => line !== '');

/** The lines that name nodes. Throws an error if the file can't be read. */
export const readNodeFile = (path: string, root: string): readonly string[] => {
  let bytes: Uint8Array;
  try {
    bytes = readFileSync(resolve(root, path));
  } catch (error) {
    const code = error instanceof Error && 'code' in error ? String(error.code) : String(error);
    throw new OrchestrationError(
      'invalid_request',
      code === 'ENOENT' ? `the node list ${path} does not exist` : `${path} cannot be read (${code})`,
    );
  }
  const text = decodeTextFile(bytes);
  if (text === undefined)
    throw new OrchestrationError('invalid_request', `${path} ${encodingProblem(bytes)}`);
  return selectorsIn(text);
};
