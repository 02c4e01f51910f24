/**
 * Computes the completions for a partial command line.
 *
 * The `Outlined…` types describe the commands, options and arguments as plain data.
 */
import type { OutlinedCommand, OutlinedOption, OutlinedValue } from './outline.ts';

interface Completions {
  readonly words: readonly { readonly word: string; readonly description: string }[];
  /** A path may come next. */
  readonly files: boolean;
}

const noCompletions: Completions = { words: [], files: false };

/** Judges by the placeholder that `--help` shows, as in `--config <file>`. */
const isPath = (name: string): boolean => /^(file|dirs?|path)$/.test(name);

const valueCompletions = ({ name, choices }: OutlinedValue): Completions =>
  choices === undefined
    ? { words: [], files: isPath(name) }
    : { words: choices.map((word) => ({ word, description: '' })), files: false };

interface ParseState {
  readonly command: OutlinedCommand;
  /** How many arguments the command has already. */
  readonly argumentCount: number;
  /** The option whose value comes next. */
  readonly pendingOption: OutlinedOption | undefined;
  readonly usedOptions: ReadonlySet<OutlinedOption>;
  /** After `--` there are no options. */
  readonly isAfterDoubleDash: boolean;
}

const consumeWord = (state: ParseState, word: string): ParseState => {
  const { command, pendingOption, usedOptions, isAfterDoubleDash } = state;
  if (pendingOption !== undefined) {
    if (!pendingOption.value.variadic) return { ...state, pendingOption: undefined };
    // A list of values ends with the next option.
    return word.startsWith('-') ? consumeWord({ ...state, pendingOption: undefined }, word) : state;
  }
  if (isAfterDoubleDash) return { ...state, argumentCount: state.argumentCount + 1 };
  if (word === '--') return { ...state, isAfterDoubleDash: true };
  if (word.startsWith('-')) {
    const option = command.options.find(({ names }) => names.includes(word));
    if (option === undefined) return state;
    const isFlag = option.value.name === '';
    return {
      ...state,
      pendingOption: isFlag ? undefined : option,
      usedOptions: new Set([...usedOptions, option]),
    };
  }
  const subcommand = command.commands.find(({ name }) => name === word);
  if (subcommand !== undefined && state.argumentCount === 0)
    return { ...state, command: subcommand, usedOptions: new Set() };
  return { ...state, argumentCount: state.argumentCount + 1 };
};

const optionCompletions = ({ command, usedOptions }: ParseState): Completions => ({
  words: [
    ...command.options
      .filter((option) => !usedOptions.has(option) || option.repeats)
      .map(({ names: [word = ''], description }) => ({ word, description })),
    { word: '--help', description: 'print this help' },
  ],
  files: false,
});

const operandCompletions = ({ command, argumentCount: count }: ParseState): Completions => {
  const subcommands =
    count === 0 ? command.commands.map(({ name, description }) => ({ word: name, description })) : [];
  const argument = command.arguments[count] ?? command.arguments.find(({ variadic }) => variadic);
  const { words, files } = argument === undefined ? noCompletions : valueCompletions(argument);
  return { words: [...subcommands, ...words], files };
};

/** bash splits `--profile=file` into three words. This drops each `=`. After a final one, the word to complete is an empty value. */
const withoutEqualsSigns = (line: readonly string[]): readonly string[] => {
  const words = line.filter((word) => word !== '=');
  return line.at(-1) === '=' ? [...words, ''] : words;
};

/** Everything that may come next. `prefix` only decides whether the user is typing an option. */
const candidatesFor = (state: ParseState, prefix: string): Completions => {
  const { pendingOption, isAfterDoubleDash } = state;
  const looksLikeOption = prefix.startsWith('-') && !isAfterDoubleDash;
  if (pendingOption === undefined)
    return looksLikeOption ? optionCompletions(state) : operandCompletions(state);
  // A list of values ends with the next option.
  if (pendingOption.value.variadic && looksLikeOption) return optionCompletions(state);
  return valueCompletions(pendingOption.value);
};

/** `line`: the words after `futurestore`. The last one is incomplete, and can be empty. */
const nextWords = (program: OutlinedCommand, line: readonly string[]): Completions => {
  const words = withoutEqualsSigns(line);
  const start: ParseState = {
    command: program,
    argumentCount: 0,
    pendingOption: undefined,
    usedOptions: new Set(),
    isAfterDoubleDash: false,
  };
  const state = words.slice(0, -1).reduce(consumeWord, start);
  const prefix = words.at(-1) ?? '';
  const all = candidatesFor(state, prefix);
  return { ...all, words: all.words.filter(({ word }) => word.startsWith(prefix)) };
};

/** A line `WORD<tab>DESCRIPTION` for each word, and a tab alone where a path may come next. */
export const completion = (program: OutlinedCommand, line: readonly string[]): string => {
  const { words, files } = nextWords(program, line);
  const lines = words.map(({ word, description }) => `${word}\t${description}\n`);
  if (files) lines.push('\t\n');
  return lines.join('');
};
