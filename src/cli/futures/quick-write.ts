/**
 * A fast path for `declare`, `resolve`, `reject`, `delete` and `touch` through a relay. It loads neither the parser of
 * the command line nor the client library. Other options are left to the full program.
 */
import type { Operation } from '../../protocol/index.ts';
import { timeoutOf } from '../command/command-options.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { exitCodes, reportError } from '../command/exit-codes.ts';
import { writeToRelay } from '../command/relay-http.ts';
import {
  declareOperation,
  deleteOperation,
  printWritten,
  rejectOperation,
  resolveOperation,
  touchOperation,
} from './writes.ts';
import type { DeclareOptions, RejectOptions, ResolveOptions, TouchOptions } from './writes.ts';

/** The options of all writes. A command reads only its own, and the parser ensures that the required ones are present. */
type Options = DeclareOptions & ResolveOptions & RejectOptions & TouchOptions;

interface Verb {
  /** How many arguments it takes. */
  readonly arity: number;
  readonly options: readonly (keyof Options)[];
  readonly required?: keyof Options;
  readonly operation: (
    words: readonly string[],
    options: Options,
    environment: CommandEnvironment,
  ) => Operation | Promise<Operation>;
}

const commonOptions = ['profile', 'json', 'ifRevision'] as const;
const flags = new Set<keyof Options>(['json', 'renew', 'supersede', 'sensitive']);

const verbs: Readonly<Record<string, Verb>> = {
  declare: {
    arity: 1,
    options: [...commonOptions, 'deadline', 'renew'],
    operation: ([key = ''], options) => declareOperation(key, options),
  },
  resolve: {
    arity: 2,
    options: [...commonOptions, 'ttl', 'supersede', 'sensitive', 'contentType'],
    operation: ([key = '', value = ''], options, environment) =>
      resolveOperation(environment, key, value, options),
  },
  reject: {
    arity: 1,
    options: [...commonOptions, 'ttl', 'supersede', 'message', 'code'],
    required: 'message',
    operation: ([key = ''], options) => rejectOperation(key, options),
  },
  delete: {
    arity: 1,
    options: commonOptions,
    operation: ([key = ''], options) => deleteOperation(key, options),
  },
  touch: {
    arity: 1,
    options: [...commonOptions, 'ttl'],
    required: 'ttl',
    operation: ([key = ''], options) => touchOperation(key, options),
  },
};

/** For example `--if-revision` for `ifRevision`. */
const spellingOf = (option: string): string => `--${option.replace(/[A-Z]/, '-$&').toLowerCase()}`;

const looksLikeOption = (word: string): boolean => word.startsWith('-') && word !== '-';

/** Undefined for anything unusual or wrong, such as `--ttl=5s`, a value that starts with a dash, or a missing argument. */
const parse = (
  verb: Verb,
  commandLine: readonly string[],
): { readonly words: readonly string[]; readonly options: Options } | undefined => {
  const words: string[] = [];
  const options: Partial<Record<keyof Options, unknown>> = {};
  const rest = commandLine.values();
  for (const word of rest) {
    if (!looksLikeOption(word)) {
      words.push(word);
      continue;
    }
    const option = verb.options.find((one) => spellingOf(one) === word);
    if (option === undefined) return undefined;
    const value: string | true | undefined = flags.has(option) || rest.next().value;
    if (value === undefined || (value !== true && looksLikeOption(value))) return undefined;
    options[option] = value;
  }
  const isComplete = words.length === verb.arity && (verb.required === undefined || verb.required in options);
  return isComplete ? { words, options: options as Options } : undefined;
};

/** Returns the exit code. Undefined, having read and printed nothing, if the full program must handle the command. */
export const quickWrite = async (
  [name = '', ...commandLine]: readonly string[],
  socket: string,
  environment: CommandEnvironment,
): Promise<number | undefined> => {
  const verb = Object.hasOwn(verbs, name) ? verbs[name] : undefined;
  const parsed = verb && parse(verb, commandLine);
  if (verb === undefined || parsed === undefined) return undefined;
  try {
    const operation = await verb.operation(parsed.words, parsed.options, environment);
    const result = await writeToRelay(socket, operation, await timeoutOf(parsed.options));
    await printWritten(environment, parsed.options, operation, result);
    return exitCodes.done;
  } catch (error) {
    return reportError(environment, error, {
      isClient: true,
      takesSecret: verb.options.includes('sensitive'),
    });
  }
};
