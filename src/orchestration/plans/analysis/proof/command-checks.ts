/**
 * Guards against shell injection by a requester, the user who starts a published plan. A requester's value may reach a program only as an
 * argument without special characters (a plain word), and never as an option.
 *
 * This file checks that rule for the shell commands of a published plan, in which placeholders stand for the requester's values.
 * For example, `deploy VALUE` passes if the parameter's type allows only safe values, but `sh -c VALUE` and `deploy --VALUE` never do.
 */
import { forMessage } from '../../model/index.ts';
import type { Domain } from './domains.ts';
import {
  hasPlaceholder,
  parametersIn,
  placeholderPattern,
  withReadablePlaceholders,
} from './placeholders.ts';
import { enumAdvice, type Handover, type ProofFindings } from './review.ts';
import { isCodeOption, isInterpreter, isLauncher, isRunner } from './runners.ts';
import { shellCommands, unknownExpansion, type ShellCommands, type SimpleCommand } from './shell-commands.ts';

/** A violation of the rule. */
export interface Fault {
  readonly parameter: string;
  readonly problem: string;
  readonly fix: string;
}

const suggestedType = String.raw`Pattern[/\A[0-9a-z][0-9a-z._-]*\z/]`;
const patternAdvice = `declare it as ${suggestedType} or as an Enum`;
const simpleCommandAdvice = `call the program directly in a simple command, or ${enumAdvice}`;

/** The characters of a plain word. No shell gives them a meaning, in any context. */
const plainCharacter = /[\w@%+=:,./-]/;
const safeFirstCharacter = /[\w./]/;

const characterText = (character: string): string =>
  character > '\x7f' ? 'characters that are not ASCII' : JSON.stringify(character);

/** Why the values that the parameter's type allows (its domain) are not all plain words. Undefined if they are. */
export const wordFault = (parameter: string, { text, isUnanchored }: Domain): Fault | undefined => {
  if (isUnanchored)
    return {
      parameter,
      problem:
        'can be any text, because its pattern matches a part of the string, and ^ and $ match at every line',
      fix: String.raw`start the pattern with \A and end it with \z`,
    };
  const unsafeCharacters = [...text.characters].filter((character) => !plainCharacter.test(character));
  // `;` shows the danger best.
  const example = unsafeCharacters.includes(';') ? ';' : unsafeCharacters[0];
  if (example !== undefined)
    return { parameter, problem: `can contain ${characterText(example)}`, fix: patternAdvice };
  return text.canBeEmpty ? { parameter, problem: 'can be empty', fix: patternAdvice } : undefined;
};

/** Like `wordFault`, for a value in a shell line, which must also be a scalar. */
const shellValueFault = (parameter: string, domain: Domain): Fault | undefined => {
  const fault = wordFault(parameter, domain);
  if (fault !== undefined) return { ...fault, problem: `reaches a shell, and ${fault.problem}` };
  if (domain.kinds.has('null') || domain.kinds.has('collection'))
    return { parameter, problem: 'reaches a shell, and can be absent, a list or a map', fix: patternAdvice };
  return undefined;
};

/** The start of an option's name, such as `-`, `--log-` or `+x`. */
const unfinishedOption = /^[-+][\w-]*$/;

/** Checks one placeholder. `prefix` is the text that precedes it in its word. */
const optionFault = (parameter: string, prefix: string, findings: ProofFindings): Fault | undefined => {
  if (unfinishedOption.test(prefix))
    return {
      parameter,
      problem: 'could choose an option',
      fix: 'write it behind = or as an argument of its own',
    };
  const { text, kinds } = findings.domainOf(parameter);
  // The value's first character matters only at the start of a word.
  if (prefix !== '') return undefined;
  const unsafeCharacters = [...text.first].filter((character) => !safeFirstCharacter.test(character));
  const example = unsafeCharacters.includes('-') ? '-' : unsafeCharacters[0];
  if (example === undefined) return undefined;
  return {
    parameter,
    problem: `can start with ${characterText(example)}, so the program could read it as an option`,
    fix: kinds.has('string') ? patternAdvice : 'give it a minimum, such as Integer[0]',
  };
};

/** Reports placeholders that could turn the argument into an option. Their values must already be known to be plain words. */
export const optionFaults = (argument: string, findings: ProofFindings): readonly Fault[] =>
  [...argument.matchAll(placeholderPattern)].flatMap((placeholder) => {
    const [, parameter = ''] = placeholder;
    const startOfWord = argument.slice(0, placeholder.index).split(/\s/).at(-1) ?? '';
    // `unknownExpansion` stands for text that only the node knows, such as `$HOME`. In the worst case, that text is empty.
    const prefix = startOfWord.replaceAll(unknownExpansion, '');
    return optionFault(parameter, prefix, findings) ?? [];
  });

/** `NAME=` or `NAME+=`. */
const assignment = /^[A-Za-z_]\w*\+?=/;

const leadingAssignments = ({ words }: SimpleCommand): readonly string[] => {
  const programAt = words.findIndex((word) => !assignment.test(word));
  return programAt < 0 ? words : words.slice(0, programAt);
};

/** True for `deploy.sh` and `/opt/deploy`. False for `-c`, `deploy` and `/dev/stdin`. */
const isScriptFile = (word: string): boolean => {
  const isLiteralPath = /^[\w./][\w./-]*$/.test(word);
  const hasDotOrSlash = /[./]/.test(word);
  const isSpecialFile = word.startsWith('/dev/') || word.startsWith('/proc/');
  return isLiteralPath && hasDotOrSlash && !isSpecialFile;
};

/** For `LANG=C sh /opt/deploy.sh VALUE`, this is `/opt/deploy.sh VALUE`: the interpreter only passes the value on to the script. */
const programAndArguments = (command: SimpleCommand): readonly string[] => {
  const words = command.words.slice(leadingAssignments(command).length);
  const [program = '', firstArgument = ''] = words;
  return isInterpreter(program) && isScriptFile(firstArgument) ? words.slice(1) : words;
};

/** Undefined for a command without a program, such as `NAME=1`. */
const programOf = (command: SimpleCommand): string | undefined => programAndArguments(command)[0];

/** Splits an argument such as `--rsh=ssh -v` into `--rsh`, `ssh` and `-v`. */
const piecesOf = (argument: string): readonly string[] => argument.split(/[\s=]/);

/**
 * Finds a runner: a program that could execute the words after it. Most runners, such as `find`, count only as the first word. Those
 * called launchers also count within the arguments, such as `sh` in `docker exec web sh -c`.
 */
const runnerIn = (words: readonly string[]): string | undefined => {
  const [program = '', ...args] = words;
  return isRunner(program) ? program : args.flatMap(piecesOf).find(isLauncher);
};

/** One fault for each parameter that has a placeholder in `where`: a string, or arrays and objects that contain strings at any depth. */
const faultsAt = (where: unknown, problem: string, fix = simpleCommandAdvice): readonly Fault[] =>
  parametersIn(where).map((parameter) => ({ parameter, problem, fix }));

const userSwitchingProgram = /(?:^|\/)(?:sudo|su|doas|runuser)$/;

/** Reports values in the argument that could be executed, or be read as an option. `earlierWords` starts with the program. */
const argumentFaults = (
  argument: string,
  earlierWords: readonly string[],
  findings: ProofFindings,
): readonly Fault[] => {
  const runner = runnerIn([...earlierWords, argument]);
  if (runner !== undefined) {
    const problem = `is given to ${forMessage(withReadablePlaceholders(runner))}, which could run it or act on it`;
    const fix = userSwitchingProgram.test(runner) ? 'use run_as instead' : simpleCommandAdvice;
    return faultsAt(argument, problem, fix);
  }
  // Finds both `--exec VALUE` and `--exec=VALUE`.
  const previousWord = earlierWords.at(-1) ?? '';
  const option = [previousWord, ...piecesOf(argument)].find(isCodeOption);
  if (option !== undefined)
    return faultsAt(argument, `is given to the option ${option}, which could run it`, enumAdvice);
  return optionFaults(argument, findings);
};

/** Reports values in unsafe positions of one command: a redirection, an assignment, the program, or an argument that may be executed. */
const faultsOfCommand = (command: SimpleCommand, findings: ProofFindings): readonly Fault[] => {
  const words = programAndArguments(command);
  const faultsInWords = words.flatMap((word, at) => {
    if (at === 0) return faultsAt(word, 'could choose the program', enumAdvice);
    return hasPlaceholder(word) ? argumentFaults(word, words.slice(0, at), findings) : [];
  });
  return [
    ...faultsAt(command.files, 'could choose the file of a redirection', enumAdvice),
    ...faultsAt(leadingAssignments(command), 'is assigned to a shell variable', 'pass it in env_vars'),
    ...faultsInWords,
  ];
};

/**
 * Reports values that could be piped into a runner, as in `echo VALUE | sh`. Either side of a pipe can be a loop or a condition with
 * several commands. So every command before the last pipe counts as a writer, and every command after the first pipe as a reader.
 */
const pipeFaults = (commands: readonly SimpleCommand[]): readonly Fault[] => {
  const firstPipeAt = commands.findIndex(({ feedsPipe }) => feedsPipe);
  if (firstPipeAt < 0) return [];
  const lastPipeAt = commands.findLastIndex(({ feedsPipe }) => feedsPipe);
  const writers = commands.slice(0, lastPipeAt + 1);
  const readers = commands.slice(firstPipeAt + 1);
  for (const reader of readers) {
    const runner = runnerIn(programAndArguments(reader));
    if (runner === undefined) continue;
    const problem = `can reach ${forMessage(withReadablePlaceholders(runner))} through a pipe, which could run it`;
    return faultsAt(writers, problem);
  }
  return [];
};

/** An environment variable that has a placeholder. */
type Variable = readonly [name: string, value: string];

/** How often the name occurs in the line as a whole word, with or without a `$`. */
const mentionCount = (line: string, name: string): number => {
  const wholeWord = new RegExp(`(?<!\\w)${name}(?!\\w)`);
  return line.split(wholeWord).length - 1;
};

/** A variable that the line mentions more often than it expands it may be read by other code, as in `sh -c 'echo $NAME'`. */
const isPassedByName = (name: string, line: string, parsed: ShellCommands): boolean => {
  const expansionCount = parsed.variables.filter((expandedName) => expandedName === name).length;
  return mentionCount(line, name) > expansionCount;
};

/** A program gets the values in the environment and in its own words. After a pipe, it may also get those of all earlier commands. */
const handoversOf = (
  commands: readonly SimpleCommand[],
  environment: readonly Variable[],
): readonly Handover[] => {
  const environmentParameters = parametersIn(environment);
  return commands.flatMap((command, at) => {
    const program = programOf(command);
    if (program === undefined) return [];
    const readsPipe = commands[at - 1]?.feedsPipe === true;
    const sourceCommands = readsPipe ? commands.slice(0, at + 1) : [command];
    const parameters = [...environmentParameters, ...parametersIn(sourceCommands)];
    return parameters.map((parameter) => ({ receiver: `the program ${program}`, parameter }));
  });
};

export interface CheckedLine {
  readonly faults: readonly Fault[];
  /** Which program gets which parameter's value, for the plan's publisher to review. */
  readonly handovers: readonly Handover[];
}

const refused = (faults: readonly Fault[]): CheckedLine => ({ faults, handovers: [] });

/**
 * Checks a shell line: first that the values are plain words, then that the line can be analysed, and then each of its commands.
 *
 * `variables`: the environment variables that have a placeholder. Only those that the line mentions must be plain words.
 */
export const checkShellLine = (
  line: string,
  variables: ReadonlyMap<string, string>,
  findings: ProofFindings,
): CheckedLine => {
  const environment: readonly Variable[] = [...variables];
  const mentionedVariables = environment.filter(([name]) => mentionCount(line, name) > 0);
  const valueFaults = parametersIn([line, mentionedVariables]).flatMap(
    (parameter) => shellValueFault(parameter, findings.domainOf(parameter)) ?? [],
  );
  if (valueFaults.length > 0) return refused(valueFaults);

  const refuseAllParameters = (problem: string): CheckedLine =>
    refused(faultsAt([line, environment], problem));
  const parsed = shellCommands(line, variables);
  if (typeof parsed === 'string') {
    // The parser has returned the text at which it gave up.
    const where = forMessage(withReadablePlaceholders(parsed).slice(0, 20));
    return refuseAllParameters(`is in a command whose syntax cannot be analysed, at ${where}`);
  }
  const passedByName = mentionedVariables.filter(([name]) => isPassedByName(name, line, parsed));
  if (passedByName.length > 0)
    return refused(
      faultsAt(passedByName, 'is in a variable that the command passes to other code by its name'),
    );
  const { commands } = parsed;
  if (commands.some((command) => programOf(command)?.includes(unknownExpansion) === true))
    return refuseAllParameters('is in a command whose program is known only on the node');

  return {
    faults: [...commands.flatMap((command) => faultsOfCommand(command, findings)), ...pipeFaults(commands)],
    handovers: handoversOf(commands, environment),
  };
};
