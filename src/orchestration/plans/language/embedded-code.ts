/** Finds the places in a shell line where a value becomes part of the code of another program. Shell quoting cannot protect it there. */
import { invocationsIn } from './invocations.ts';
import type { Invocation } from './invocations.ts';
import { languages, programMatcher, shells } from './programs.ts';
import { contextAfter } from './shell-context.ts';
import type { OpenCommand, ShellContext } from './shell-context.ts';

/** A shell, or a program that starts one, with or without its directory. */
const isShell = programMatcher(`${shells} su runuser flock`);
const isSu = programMatcher('su runuser');
const isSsh = programMatcher('ssh');
const sshOptionWithValue = /^-[46AaCfGgKkMNnqsTtVvXxYy]*[BbcDEeFIiJLlmOoPpQRSWw]$/;
const sshFlagsOrEnd = /^-(?:[46AaCfGgKkMNnqsTtVvXxYy]+|-)$/;
/** `-c`, also after other flags as in `-ec`. */
const scriptOption = /^-[a-z]*c$/;

/** True for `sh -c "deploy $version"`. False if the value is all of the code, as in `sh -c "$command"`, which is meant as code. */
export const isEmbeddedInCodeForAnotherShell = (
  { quoting, command }: ShellContext,
  textAfter: string,
): boolean => {
  const { words: wordsBefore, word: startOfWord, redirection } = command;
  const { invocations } = invocationsIn(wordsBefore);
  if (quoting === 'document') return invocations.some(runsItsInput);
  // The target of a redirection is not passed to the program.
  if (redirection !== undefined) return false;
  const isWholeWord = isAloneInWord(startOfWord, textAfter);
  const joiner = invocations.find(({ program }) => program === 'eval' || isSsh(program));
  if (joiner !== undefined) {
    // These join their arguments into one line. The value can be all of it, as in `eval "$command"` and `ssh HOST "$command"`.
    if (joiner.program === 'eval') return !isWholeWord || joiner.arguments.length > 0;
    const operands = sshOperands(joiner.arguments);
    if (operands.length > 0) return !isWholeWord || operands.length > 1;
    // A quoted value is now the host or belongs to an option. Of these, only `-o` can have a command in it.
    return quoting === 'none' || /^-\w*o$/.test(joiner.arguments.at(-1) ?? '') || /^["']?-/.test(startOfWord);
  }
  const isInScript = wordsBefore.some(isShell) && scriptOption.test(wordsBefore.at(-1) ?? '');
  return isInScript && !isWholeWord;
};

/** `ssh HOST <<END`, `bash -e <<END` and `su app <<END` run the here-document. `bash script.sh <<END` only reads it as input. */
const runsItsInput = ({ program, arguments: words }: Invocation): boolean => {
  if (isSsh(program)) return true;
  const operandsMax = isSu(program) && !words.some((word) => scriptOption.test(word)) ? 1 : 0;
  return isShell(program) && words.filter((word) => !word.startsWith('-')).length <= operandsMax;
};

/** The host, and the words of the remote command. */
const sshOperands = (words: readonly string[]): readonly string[] => {
  const hostAt = words.findIndex(
    (word, index) => !word.startsWith('-') && !sshOptionWithValue.test(words[index - 1] ?? ''),
  );
  if (hostAt < 0) return [];
  // ssh also reads options after the host, as in `ssh db1 -- "$command"`.
  return words.slice(hostAt).filter((word) => !sshFlagsOrEnd.test(word));
};

/** Whether the value's word has nothing else in it, except perhaps a pair of quotes. */
const isAloneInWord = (startOfWord: string, textAfter: string): boolean => {
  const endOfWord = /^(?:[\s;&|)]|$)/;
  if (startOfWord === '') return endOfWord.test(textAfter);
  const isBetweenQuotes = (startOfWord === '"' || startOfWord === "'") && textAfter.startsWith(startOfWord);
  return isBetweenQuotes && endOfWord.test(textAfter.slice(1));
};

/** Removes one level of quotes from a word, whose last quote may be open. */
const unquoted = (word: string): string =>
  word.replaceAll(
    /\\([^])|'([^']*)'?|"((?:[^"\\]|\\[^])*)"?/g,
    (_, escaped?: string, single?: string, double?: string) =>
      escaped ?? single ?? double?.replaceAll(/\\(["$`\\])/g, '$1') ?? '',
  );

/** For a value in the code for another shell: whether that shell finds it outside quotes, unlike in `sh -c "deploy '$version'"`. */
export const isBareForOtherShell = ({ quoting, command, document }: ShellContext): boolean =>
  contextAfter(quoting === 'document' ? (document?.line ?? '') : unquoted(command.word)).quoting === 'none';

/** The options whose value is code. In `-Atc`, other flags precede the option. */
const codeOptions: readonly (readonly [isProgram: (word: string) => boolean, option: RegExp])[] = [
  [programMatcher(languages), /^(?:-\w*[ceEr]|-p|--eval|--print)$/],
  [programMatcher('psql su runuser flock script sg'), /^(?:-[A-Za-z]*c|--command)$/],
  [programMatcher('mysql mariadb puppet'), /^(?:-[A-Za-z]*e|--execute)$/],
  [programMatcher('mongo(?:sh)?'), /^--eval$/],
  [programMatcher('sed'), /^(?:-[nErsz]*e|--expression)$/],
];
/** An option at the start of its value's word, such as `--command=` or `-e`. Captures the quote before it, and its name. */
const attachedOption = /^(["']?)(?:(--[a-z]+)=|(-[A-Za-z]))/;

const isAwk = programMatcher('[gmn]?awk');
const isSed = programMatcher('sed');
const isSqlite = programMatcher('sqlite3');
const runsItsOperands = programMatcher('watch trap');
const isLanguage = programMatcher(languages);
const alwaysRunsItsInput = programMatcher(
  'psql mysql mariadb sqlite3 mongo(?:sh)? redis-cli ed ex at batch crontab',
);
const isEcho = programMatcher('echo');
const isPrintf = programMatcher('printf');

const operandsIn = (words: readonly string[]): readonly string[] =>
  words.filter((word) => !word.startsWith('-'));

/** Whether the program would run its next argument, if that is not an option. */
const runsNextOperand = ({ program, arguments: words }: Invocation): boolean => {
  if (isAwk(program)) {
    const isOptionValue = (index: number): boolean => /^-[vF]$/.test(words[index - 1] ?? '');
    const hasProgram = words.some((word, index) => !word.startsWith('-') && !isOptionValue(index));
    return !hasProgram && !isOptionValue(words.length) && words.at(-1) !== '-f';
  }
  if (isSed(program))
    return words.every(
      (word) => word.startsWith('-') && !/^(?:-[nErsz]*[ef]|--expression|--file)/.test(word),
    );
  return isSqlite(program) ? operandsIn(words).length > 0 : runsItsOperands(program);
};

/** In `python3 manage.py -e TEXT`, the option is the script's. */
const runsScript = (program: string, firstArgument = '-'): boolean =>
  isLanguage(program) && /^[\w./][^$]*\.(?:py|pl|rb|php|lua|[cm]?js)$/.test(firstArgument);

/** The program that runs the unfinished word as code, unless the value is all of that code. */
const runnerOfArgument = ({ words, word }: OpenCommand, textAfter: string): string | undefined => {
  const runnerOfOption = (option: string): string | undefined =>
    words.findLast(
      (one, at) =>
        !runsScript(one, words[at + 1]) &&
        codeOptions.some(([isProgram, form]) => isProgram(one) && form.test(option)),
    );
  const [attached, quote = '', longOption, shortOption] = attachedOption.exec(word) ?? [];
  const startOfCode = attached === undefined ? word : quote + word.slice(attached.length);
  const runnerOfAttached = runnerOfOption(longOption ?? shortOption ?? '');
  if (runnerOfAttached !== undefined)
    return isAloneInWord(startOfCode, textAfter) ? undefined : runnerOfAttached;
  if (isAloneInWord(word, textAfter)) return undefined;
  return (
    runnerOfOption(words.at(-1) ?? '') ??
    (attached === undefined ? invocationsIn(words).invocations.find(runsNextOperand)?.program : undefined)
  );
};

const runsInputAsCode = (invocation: Invocation): boolean => {
  const { program, arguments: words } = invocation;
  if (isSsh(program)) return sshOperands(words).length <= 1;
  if (isLanguage(program)) return words.includes('-') || operandsIn(words).length === 0;
  return alwaysRunsItsInput(program) || runsItsInput(invocation);
};

const runnerOfInput = (commands: readonly (readonly string[])[]): string | undefined =>
  commands.flatMap((words) => invocationsIn(words).invocations).find(runsInputAsCode)?.program;

/** The words of the commands that follow in the pipeline that `line` ends in. */
const laterCommandsOfPipeline = (line: string, rest: string): readonly (readonly string[])[] => {
  const commands: (readonly string[])[] = [];
  for (const { 0: separator, index } of `${rest};`.matchAll(/\|\||\|\s*|[<>]&|[;&\n)]/g)) {
    const { quoting, command } = contextAfter(line + rest.slice(0, index));
    if (quoting !== 'none' || /^[<>]/.test(separator)) continue;
    commands.push([...command.words, command.word].filter((word) => word !== ''));
    if (separator.trim() !== '|') break;
  }
  return commands.slice(1);
};

/** Whether the command prints the value with other text, unlike `echo "$sql"` and `printf '%s\n' "$sql"`. */
const printsInsideText = ({ words, word }: OpenCommand, textAfter: string): boolean => {
  const { program = '', arguments: earlier = [] } = invocationsIn(words).invocations.at(-1) ?? {};
  if (!isEcho(program) && !isPrintf(program)) return false;
  const otherText = operandsIn(earlier).filter((one) => !/^%s(?:\\n)?$/.test(unquoted(one)));
  return otherText.length > 0 || !isAloneInWord(word, textAfter) || !/^["']?\s*\|/.test(textAfter);
};

/**
 * The program whose code a value would be a part of, as in `psql -c "… '$name'"`, in a here-document, or in text that is printed into a
 * pipe. `line` is the text before the value, `context` the context at its end, and `rest` all that follows the value.
 */
export const runnerOfSurroundingCode = (
  { quoting, command, document }: ShellContext,
  line: string,
  rest: string,
): string | undefined => {
  if (quoting === 'document') {
    const isWholeLine = document?.line.trim() === '' && /^[ \t]*\n/.test(rest);
    return isWholeLine ? undefined : runnerOfInput([command.words, ...(document?.pipedTo ?? [])]);
  }
  if (command.redirection === '<<<')
    return isAloneInWord(command.word, rest) ? undefined : runnerOfInput([command.words]);
  if (command.redirection !== undefined) return undefined;
  return printsInsideText(command, rest)
    ? runnerOfInput(laterCommandsOfPipeline(`${line}x`, rest))
    : runnerOfArgument(command, rest);
};
