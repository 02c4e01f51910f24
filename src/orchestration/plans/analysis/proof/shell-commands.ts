/**
 * Splits a shell line into simple commands. It accepts only a subset on which all POSIX shells agree: words, quotes, variables,
 * redirections to files, pipes, lists, `if` and `while`.
 */
import { placeholderStart } from './placeholders.ts';

/** Marks a part of a word whose expansion is unknown, and may be empty. */
export const unknownExpansion = '\0';

export interface SimpleCommand {
  /** Without their quotes, and without reserved words such as `if`. */
  readonly words: readonly string[];
  /** The targets of its redirections. */
  readonly files: readonly string[];
  /** A `|` follows it. */
  readonly feedsPipe: boolean;
}

export interface ShellCommands {
  readonly commands: readonly SimpleCommand[];
  /** The name of each variable that is expanded, once for each place. */
  readonly variables: readonly string[];
}

const lineContinuation = String.raw`\\\n`;
const backtick = '`';
const variableName = String.raw`[A-Za-z]\w*`;
/**
 * What would extend an unbraced variable name. That includes a placeholder, which marks where the value of a plan's parameter will be
 * inserted.
 */
const moreOfName = String.raw`\w|${placeholderStart}|${lineContinuation}`;
/** `${NAME}` or `$NAME`. */
const variable = String.raw`\$(?:\{${variableName}\}|${variableName}(?!${moreOfName}))`;
/** A backslash and the next character, which must not start a placeholder. */
const escape = String.raw`\\[^${placeholderStart}]`;
const singleQuoted = "'[^']*'";
const doubleQuoted = String.raw`"(?:[^"${backtick}$\\]|${escape}|${variable})*"`;
const ordinaryCharacter = String.raw`[^ \t\n;&|<>()'"$\\${backtick}]`;
const wordPiece = [ordinaryCharacter, singleQuoted, doubleQuoted, escape, variable].join('|');

const blankOrComment = String.raw`[ \t]+|${lineContinuation}|#[^\n]*`;
/** `&&`, `||`, `;`, a line break or `|`. */
const commandSeparator = String.raw`&&|\|\||[;\n|]`;
/** `>>`, `>&`, `>` or `<`, after an optional file descriptor. The `<<` of a here-document is not supported. */
const redirectionOperator = String.raw`\d?(?:>>|>&|>|<(?!<))`;
const token = new RegExp(
  `${blankOrComment}|(${commandSeparator})|(${redirectionOperator})|((?:${wordPiece})+)`,
  'y',
);
const reservedWord = /^(?:if|then|elif|else|fi|while|until|do|done|!)$/;

/** Removes the word's quotes and escapes, and replaces its variables. */
const expandWord = (word: string, expandVariable: (name: string) => string): string => {
  // A lone `[` is the test command, not a glob.
  if (word === '[') return word;
  const expandEscapeOrVariable = (text: string): string => {
    if (text.startsWith('$')) return expandVariable(text.replaceAll(/[${}]/g, ''));
    const escapedCharacter = text.slice(1);
    return escapedCharacter === '\n' ? '' : escapedCharacter;
  };
  return word.replaceAll(new RegExp(wordPiece, 'g'), (piece) => {
    if (piece.startsWith("'")) return piece.slice(1, -1);
    if (piece.startsWith('"'))
      return piece.slice(1, -1).replaceAll(new RegExp(`${escape}|${variable}`, 'g'), expandEscapeOrVariable);
    if (piece.startsWith('$') || piece.startsWith('\\')) return expandEscapeOrVariable(piece);
    // Globs, braces and `~` are expanded on the node.
    return /[*?[{~]/.test(piece) ? unknownExpansion : piece;
  });
};

/**
 * `values` has the variables whose values are known. With F=log, `cat "$F" | wc > out` gives these commands:
 *
 *     { words: ['cat', 'log'], files: [], feedsPipe: true }
 *     { words: ['wc'], files: ['out'], feedsPipe: false }
 *
 * At unsupported syntax, parsing stops and the result is a string: the rest of the line.
 */
export const shellCommands = (line: string, values: ReadonlyMap<string, string>): ShellCommands | string => {
  const variables: string[] = [];
  const recordAndLookUp = (name: string): string => {
    variables.push(name);
    return values.get(name) ?? unknownExpansion;
  };
  const commands: SimpleCommand[] = [];
  let words: string[] = [];
  let files: string[] = [];
  let expectsFileName = false;
  for (let at = 0; at < line.length; at = token.lastIndex) {
    token.lastIndex = at;
    const match = token.exec(line);
    if (match === null) return line.slice(at);
    const [, separator, redirection, word] = match;
    if (separator !== undefined) {
      if (expectsFileName) return line.slice(at);
      // Add no empty command for a line break, so that a pipe at the end of a line feeds the command on the next.
      if (separator === '\n' && words.length === 0 && files.length === 0) continue;
      commands.push({ words, files, feedsPipe: separator === '|' });
      words = [];
      files = [];
    } else if (redirection !== undefined) {
      expectsFileName = true;
    } else if (word !== undefined) {
      const isKeyword = words.length === 0 && reservedWord.test(word);
      if (expectsFileName) files.push(expandWord(word, recordAndLookUp));
      else if (!isKeyword) words.push(expandWord(word, recordAndLookUp));
      expectsFileName = false;
    }
  }
  commands.push({ words, files, feedsPipe: false });
  return { commands, variables };
};
