/** Picks the part of a failed program's output that explains the failure. */
import { stripVTControlCharacters } from 'node:util';

/** What follows the indentation in a line of a backtrace. */
const backtraceFormats = [
  // Ruby: from app.rb:12:in 'run'
  /from .*:\d+.*/,
  // Node.js and Java: at run (app.js:12:5)
  /at .*:\d+.*/,
  // Omitted frames: ... 7 more
  /\.\.\. \d+ .*/,
  // Python, with the indented source lines that follow: File "app.py", line 12, in run
  /File ".*", line \d+.*(?:\n {4}.*)*/,
];
const anyBacktraceFormat = backtraceFormats.map(({ source }) => source).join('|');
const backtraceLine = new RegExp(`^[ \\t]+(?:${anyBacktraceFormat})$`, 'gm');

/** As a terminal would show it, without colours. A carriage return overwrites a line. */
export const lastLineOf = (text: string): string =>
  stripVTControlCharacters(text)
    .trim()
    .split(/[\r\n]/)
    .at(-1) ?? '';

interface Printed {
  /** Where a program explains an ordinary failure: a task's stdout, or another program's last line on either stream. */
  readonly text: string;
  readonly stderr: string;
  /** The order's directory, which is stripped from paths to shorten them. */
  readonly directory: string;
}

/** Normally the last line of `text`. If the program has crashed, or `text` is empty, it is stderr without the backtrace. */
export const causeIn = ({ text, stderr, directory }: Printed, lengthMax: number): string => {
  const plainStderr = stripVTControlCharacters(stderr);
  const withoutBacktrace = plainStderr.replaceAll(backtraceLine, '');
  const hasCrashed = withoutBacktrace !== plainStderr;
  const lastLine = lastLineOf(text);
  if (!hasCrashed && lastLine !== '') return lastLine.slice(0, lengthMax);
  const cause = withoutBacktrace
    .replaceAll(`${directory}/`, '')
    .split('\n')
    .map((line) => line.trim())
    .filter((line) => line !== '')
    .join('; ');
  if (cause.length <= lengthMax) return cause;
  // Keep both ends, because Ruby prints the exception first and Python prints it last.
  const half = lengthMax / 2;
  return `${cause.slice(0, half)} … ${cause.slice(-half)}`;
};
