/** Parses a task's parameters from the command line: `package action=status name=nginx`. */
import { resolve } from 'node:path';
import {
  decodeText,
  encodingProblem,
  readWholeFile,
  readWholeStream,
  UnusableFileError,
} from '../../lib/text/index.ts';
import { isObject } from '../../lib/values/index.ts';
import type { TaskArgument } from '../../orchestration/operations/index.ts';
import { readTaskJson, taskJsonProblem } from '../../orchestration/plans/model/index.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { UsageError } from '../command/exit-codes.ts';
import { standardInput } from '../command/standard-input.ts';
import { namesFile, valueInFile } from './value-files.ts';

const parameterName = /^[a-z][a-z0-9_]*$/;
/** `name=text` or `name:=JSON`. Captures the name, the operator and the value. */
const parameterForm = /^([a-z][a-z0-9_]*)(:?=)([^]*)$/;

/** Parses one value. `=@FILE` reads a file, which keeps a secret off the command line. Error messages never quote a value. */
const parseArgument = (
  name: string,
  operator: string,
  text: string,
  environment: CommandEnvironment,
): TaskArgument => {
  if (operator === ':=') {
    const value = readTaskJson(text);
    if (value !== undefined) return { value };
    throw new UsageError(
      `the value of ${name} is not JSON: ${taskJsonProblem(text)}. := requires JSON: for a string, write ${name}=TEXT`,
    );
  }
  // With `isBare`, the parameter's declared type later decides whether the text is parsed as JSON.
  if (!text.startsWith('@')) return { value: text, isBare: true };
  if (namesFile(environment, text.slice(1)))
    return { value: valueInFile(environment, name, text.slice(1)), isFromFile: true };
  throw new UsageError(
    `the file for ${name} cannot be read: for a string that starts with @, write ${name}:=JSON`,
  );
};

export const parseTaskArguments = (
  words: readonly string[],
  environment: CommandEnvironment,
): ReadonlyMap<string, TaskArgument> => {
  const found = new Map<string, TaskArgument>();
  for (const word of words) {
    const [, name, operator = '', text = ''] = parameterForm.exec(word) ?? [];
    if (name === undefined)
      throw new UsageError('a task parameter must have the form name=text or name:=JSON');
    if (found.has(name)) throw new UsageError(`the parameter ${name} is given twice`);
    found.set(name, parseArgument(name, operator, text, environment));
  }
  return found;
};

/** Whether the value of `--params` names a file or standard input. */
export const readsFile = (option: string): boolean => option === '-' || option.startsWith('@');

const paramsText = async (option: string, environment: CommandEnvironment): Promise<string> => {
  if (!readsFile(option)) return option;
  let bytes: Uint8Array;
  try {
    bytes =
      option === '-'
        ? await readWholeStream(standardInput(environment))
        : readWholeFile(resolve(environment.workingDirectory, option.slice(1)));
  } catch (error) {
    if (error instanceof UnusableFileError) throw new UsageError(`--params ${option} ${error.message}`);
    throw new UsageError(`--params ${option} cannot be read: check that it exists`);
  }
  const text = decodeText(bytes);
  if (text === undefined) throw new UsageError(`--params ${option} ${encodingProblem(bytes)}`);
  return text;
};

/** More than an order can hold. */
const paramsValuesMax = 1_000_000;

/** Bolt's `--params`: a JSON object, `@FILE`, or `-` for standard input. */
export const jsonParameters = async (
  option: string,
  environment: CommandEnvironment,
): Promise<ReadonlyMap<string, TaskArgument>> => {
  const text = await paramsText(option, environment);
  if (!text.trimStart().startsWith('{'))
    throw new UsageError('--params requires a JSON object, such as {"name":"nginx"}');
  const parameters = readTaskJson(text, paramsValuesMax);
  if (!isObject(parameters)) {
    const source = option.startsWith('@') ? `--params ${option}` : '--params';
    throw new UsageError(`${source} is not valid JSON: ${taskJsonProblem(text, paramsValuesMax)}`);
  }
  if (!Object.keys(parameters).every((name) => parameterName.test(name)))
    throw new UsageError(
      'a name in --params must start with a lowercase letter, followed by lowercase letters, digits or _',
    );
  const origin = readsFile(option) && ({ isFromFile: true } as const);
  return new Map(Object.entries(parameters).map(([name, value]) => [name, { value, ...origin }]));
};
