/** Parses a plan's parameters from the command line: `version=2.4`, `password=@FILE`, or `--params`. Messages never quote a value. */
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { Option } from 'commander';
import { planDirectory } from '../../orchestration/operations/index.ts';
import { jsonText, parseType, readPlanHeader, selectorParameters } from '../../orchestration/plans/index.ts';
import type { DeclaredParameter, ParameterValue } from '../../orchestration/plans/index.ts';
import { warningPrinter } from '../command/command-options.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { UsageError } from '../command/exit-codes.ts';
import { jsonParameters } from './task-words.ts';

export interface ParameterOptions {
  readonly params?: string;
}

export const parametersHelp = 'the parameters of the plan, as name=value or name=@FILE';

export const paramsOption = (): Option =>
  new Option('--params <json>', 'all parameters as a JSON object, @FILE, or - for standard input');

interface Declarations {
  readonly parameters: readonly DeclaredParameter[];
  /** The names of those that select nodes. */
  readonly selectors: ReadonlySet<string>;
}

/** Empty without a local plan file: for a published plan, or a directory of plans. */
export const declarationsOf = (
  { workingDirectory }: CommandEnvironment,
  planFile: string | undefined,
): Declarations => {
  const source = planDirectory(workingDirectory);
  if (planFile === undefined || source.plansIn?.(planFile) !== undefined)
    return { parameters: [], selectors: new Set() };
  const opened = source.open(planFile);
  const file = opened.read(opened.name);
  return {
    parameters: file === undefined ? [] : readPlanHeader(file).parameters,
    selectors: selectorParameters((plan) => opened.read(plan), opened.name),
  };
};

/** Unlike `@oncall` or `@scope/package`, this is hardly meant as a string. */
const pathPattern = /^[./~]|\.\w+$/;

/** The value of `name=@path`. */
const valueOfFile = (
  environment: CommandEnvironment,
  name: string,
  path: string,
  { parameters, selectors }: Declarations,
): string => {
  if (selectors.has(name)) return `@${path}`;
  try {
    const bytes = readFileSync(resolve(environment.workingDirectory, path));
    return new TextDecoder('utf-8', { fatal: true }).decode(bytes).replace(/\n$/, '');
  } catch (error) {
    const isMissing =
      error instanceof Error && 'code' in error && (error.code === 'ENOENT' || error.code === 'EISDIR');
    const isSensitive = parameters.some((one) => one.name === name && /\bSensitive\b/.test(one.type));
    const advice = 'for a string that starts with @, use --params';
    if (!isMissing || isSensitive || pathPattern.test(path))
      throw new UsageError(
        `the file for ${name} cannot be read: check that it exists and is UTF-8; ${advice}`,
      );
    warningPrinter(environment)(`the value of ${name} names no file, so it is used as written: ${advice}`);
    return `@${path}`;
  }
};

/** `planFile` is undefined for a published plan. */
export const planParameters = async (
  environment: CommandEnvironment,
  planFile: string | undefined,
  words: readonly string[],
  { params }: ParameterOptions,
): Promise<Readonly<Record<string, ParameterValue>>> => {
  if (params !== undefined) {
    if (words.length > 0)
      throw new UsageError('give the parameters either with --params or as name=VALUE, not both');
    const given = await jsonParameters(params, environment);
    return Object.fromEntries([...given].map(([name, { value }]) => [name, value]));
  }
  const parameters = new Map<string, string>();
  for (const word of words) {
    const [, name, text] = /^([\w-]+)=([^]*)$/.exec(word) ?? [];
    if (name === undefined || text === undefined)
      throw new UsageError('a plan parameter must have the form name=value');
    if (parameters.has(name)) throw new UsageError(`the parameter ${name} is given twice`);
    parameters.set(
      name,
      text.startsWith('@')
        ? valueOfFile(environment, name, text.slice(1), declarationsOf(environment, planFile))
        : text,
    );
  }
  return Object.fromEntries(parameters);
};

/** A schedule stores strings, which the declared types convert. Throws if another value would not survive that. */
export const asStrings = (
  parameters: Readonly<Record<string, ParameterValue>>,
  declared: readonly DeclaredParameter[],
): Readonly<Record<string, string>> => {
  const entries = Object.entries(parameters).map(([name, value]): [string, string] => {
    if (typeof value === 'string') return [name, value];
    const text = jsonText(value);
    // The compiler reports an unknown parameter and an invalid type.
    const parsed = parseType(declared.find((one) => one.name === name)?.type ?? '');
    if (parsed.ok && typeof parsed.type.ofText(text) === 'string')
      throw new UsageError(
        `a schedule would pass ${name} as a string, because its type allows one: give a string, or declare a type such as Integer or Array[String]`,
      );
    return [name, text];
  });
  return Object.fromEntries(entries);
};
