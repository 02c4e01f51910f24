/** Reads the shell lines that Bolt builds with Ruby's Shellwords. */

/** Shellwords puts a backslash before a special character. It uses single quotes only for a newline and for the empty word. */
const escapes = /\\(.)|'(\n?)'/gs;
/** A sequence of characters that need no escaping, and of those two kinds of escape. For example `echo\ \$HOME`. */
const escapedWord = /(?:[\w\-.,:+/@=]|\\[^\n]|'\n?')+/g;

export const unescaped = (word: string): string =>
  word.replaceAll(
    escapes,
    (_, afterBackslash?: string, inQuotes?: string) => afterBackslash ?? inQuotes ?? '',
  );

export const quoted = (word: string): string => `'${word.replaceAll("'", `'\\''`)}'`;

/** Splits a line into unescaped words. Undefined if it has any other shell syntax, such as quotes, variables or redirections. */
export const wordsOf = (line: string): readonly string[] | undefined => {
  const words = line.match(escapedWord) ?? [];
  const hasOnlyWords = words.join(' ') === line;
  return hasOnlyWords ? words.map(unescaped) : undefined;
};

export interface InnerCommand {
  /** The line without the `sudo`, `env` and `sh -c` that Bolt puts around it for run-as and environment variables. */
  readonly line: string;
  /** The variable `PT__task`, which Bolt sets unless the task reads only standard input. */
  readonly task?: string | undefined;
}

const taskVariable = 'PT__task=';
/** With run-as, Bolt prints a mark when sudo has finished, and changes to the home directory: `echo UUID 1>&2; cd; `. */
const runAsPreamble = /^(?:echo [\da-f-]{36} 1>&2; )?(?:cd; )?/;

/** Unwraps a line of the form `WRAPPER… sh -c COMMAND`. Any other line is returned as it is. */
export const innerCommand = (line: string): InnerCommand => {
  const words = wordsOf(line) ?? [];
  const [shell, option, inner] = words.slice(-3);
  const isWrapped = words.length > 3 && shell === 'sh' && option === '-c';
  if (!isWrapped || inner === undefined) return { line };
  return {
    line: inner.replace(runAsPreamble, ''),
    task: words.findLast((word) => word.startsWith(taskVariable))?.slice(taskVariable.length),
  };
};
