/** Computes the completions for a partial command line. */
import type { OutlinedCommand, OutlinedOption, OutlinedValue } from './outline.ts';

interface NextWords {
  readonly words: readonly { readonly word: string; readonly description: string }[];
  /** A path may come next. */
  readonly files: boolean;
}

const nothing: NextWords = { words: [], files: false };

/** By the names that `--help` shows, such as `--config <file>`. */
const isPath = (name: string): boolean => /^(file|dirs?|path)$/.test(name);

const wordsOf = ({ name, choices }: OutlinedValue): NextWords =>
  choices === undefined
    ? { words: [], files: isPath(name) }
    : { words: choices.map((word) => ({ word, description: '' })), files: false };

interface Position {
  readonly command: OutlinedCommand;
  /** How many arguments the command has already. */
  readonly arguments: number;
  /** The option whose value comes next. */
  readonly awaiting: OutlinedOption | undefined;
  readonly used: ReadonlySet<OutlinedOption>;
  /** After `--` there are no options. */
  readonly ended: boolean;
}

const after = (position: Position, word: string): Position => {
  const { command, awaiting, used, ended } = position;
  if (awaiting !== undefined) {
    if (!awaiting.value.variadic) return { ...position, awaiting: undefined };
    // A list of values ends with the next option.
    return word.startsWith('-') ? after({ ...position, awaiting: undefined }, word) : position;
  }
  if (ended) return { ...position, arguments: position.arguments + 1 };
  if (word === '--') return { ...position, ended: true };
  if (word.startsWith('-')) {
    const option = command.options.find(({ names }) => names.includes(word));
    if (option === undefined) return position;
    return {
      ...position,
      awaiting: option.value.name === '' ? undefined : option,
      used: new Set([...used, option]),
    };
  }
  const inner = command.commands.find(({ name }) => name === word);
  if (inner !== undefined && position.arguments === 0)
    return { ...position, command: inner, used: new Set() };
  return { ...position, arguments: position.arguments + 1 };
};

const optionsAfter = ({ command, used }: Position): NextWords => ({
  words: [
    ...command.options
      .filter((option) => !used.has(option) || option.repeats)
      .map(({ names: [word = ''], description }) => ({ word, description })),
    { word: '--help', description: 'print this help' },
  ],
  files: false,
});

const operandsAfter = ({ command, arguments: count }: Position): NextWords => {
  const subcommands =
    count === 0 ? command.commands.map(({ name, description }) => ({ word: name, description })) : [];
  const argument = command.arguments[count] ?? command.arguments.find(({ variadic }) => variadic);
  const { words, files } = argument === undefined ? nothing : wordsOf(argument);
  return { words: [...subcommands, ...words], files };
};

/** `line`: the words behind `futurestore`. The last one is unfinished, and perhaps empty. */
const nextWords = (program: OutlinedCommand, line: readonly string[]): NextWords => {
  // bash makes three words of --profile=file.
  const words = line.flatMap((word, at) => (word === '=' ? (at === line.length - 1 ? [''] : []) : [word]));
  const start: Position = {
    command: program,
    arguments: 0,
    awaiting: undefined,
    used: new Set(),
    ended: false,
  };
  const position = words.slice(0, -1).reduce(after, start);
  const begun = words.at(-1) ?? '';
  const { awaiting, ended } = position;
  // A list of values ends with the next option.
  const isOption = begun.startsWith('-') && !ended && (awaiting === undefined || awaiting.value.variadic);
  const all = isOption
    ? optionsAfter(position)
    : awaiting !== undefined
      ? wordsOf(awaiting.value)
      : operandsAfter(position);
  return { ...all, words: all.words.filter(({ word }) => word.startsWith(begun)) };
};

/** A line `WORD<tab>DESCRIPTION` for each word, and a tab alone where a path may come next. */
export const completion = (program: OutlinedCommand, line: readonly string[]): string => {
  const { words, files } = nextWords(program, line);
  const lines = words.map(({ word, description }) => `${word}\t${description}\n`);
  return [...lines, ...(files ? ['\t\n'] : [])].join('');
};
