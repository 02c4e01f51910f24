/** Parses a plan's parameters from the command line: `version=2.4`, `password=@FILE`, or `--params`. Messages never quote a value. */
import { Option } from 'commander';
import { planDirectory } from '../../orchestration/operations/index.ts';
import type { OfflineContext, OperationContext } from '../../orchestration/operations/index.ts';
import {
  jsonText,
  parseType,
  readTaskJson,
  type ParameterValue,
} from '../../orchestration/plans/model/index.ts';
import {
  readPlanHeader,
  selectorParameters,
  type DeclaredParameter,
} from '../../orchestration/plans/language/index.ts';
import { warningPrinter } from '../command/command-options.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { UsageError } from '../command/exit-codes.ts';
import { jsonParameters, readsFile } from './task-words.ts';
import { namesFile, valueInFile } from './value-files.ts';

export interface ParameterOptions {
  readonly params?: string;
}

export const parametersHelp = 'the parameters of the plan, as name=value or name=@FILE';

export const paramsOption = (): Option =>
  new Option('--params <json>', 'all parameters as a JSON object, @FILE, or - for standard input');

interface Declarations {
  readonly parameters: readonly Pick<DeclaredParameter, 'name' | 'type'>[];
  /** The names of those that select nodes. */
  readonly selectors: ReadonlySet<string>;
}

/** Those of local plans. */
export const declarationsOf = (
  { workingDirectory }: CommandEnvironment,
  paths: readonly string[],
): Declarations => {
  const source = planDirectory(workingDirectory);
  const plans = paths.map((path) => source.open(path));
  return {
    parameters: plans.flatMap((opened) => {
      const file = opened.read(opened.name);
      return file === undefined ? [] : readPlanHeader(file).parameters;
    }),
    selectors: new Set(
      plans.flatMap((opened) => [...selectorParameters((plan) => opened.read(plan), opened.name)]),
    ),
  };
};

type Values = Readonly<Record<string, ParameterValue>>;

/** The value of `name=@path`. */
type AtSignRule = (name: string, path: string) => string;

const parametersOf = async (
  environment: CommandEnvironment,
  words: readonly string[],
  { params }: ParameterOptions,
  valueWithAtSign: AtSignRule,
): Promise<Values> => {
  if (params !== undefined) {
    if (words.length > 0)
      throw new UsageError('give the parameters either with --params or as name=VALUE, not both');
    const given = await jsonParameters(params, environment);
    if (params.startsWith('@'))
      warningPrinter(environment)(`read the parameters from the file ${params.slice(1)}`);
    return Object.fromEntries([...given].map(([name, { value }]) => [name, value]));
  }
  const parameters = new Map<string, string>();
  for (const word of words) {
    const [, name, text] = /^([\w-]+)=([^]*)$/.exec(word) ?? [];
    if (name === undefined || text === undefined)
      throw new UsageError('a plan parameter must have the form name=value');
    if (parameters.has(name)) throw new UsageError(`the parameter ${name} is given twice`);
    parameters.set(name, text.startsWith('@') ? valueWithAtSign(name, text.slice(1)) : text);
  }
  return Object.fromEntries(parameters);
};

/** For a request to start a published plan, which cannot hold a secret. Pipelines pass it other people's text, so no value is a file. */
export const requestParameters = (
  environment: CommandEnvironment,
  words: readonly string[],
  options: ParameterOptions,
): Promise<Values> =>
  parametersOf(environment, words, options, (name) => {
    throw new UsageError(
      `the value of ${name} starts with @, but a published plan gets no value from a file: pass the file's content, or the text with its @, as JSON with --params`,
    );
  });

/** Ends lines with LF, and drops empty lines after a single one, such as a password. */
const withPlainLines = (text: string): string => text.replaceAll(/\r\n?/g, '\n').replace(/^(.*)\n\s*$/, '$1');

const valueOfFile = (environment: CommandEnvironment, name: string, path: string): string => {
  if (namesFile(environment, path)) return valueInFile(environment, name, path, withPlainLines);
  throw new UsageError(
    `the file for ${name} does not exist: check its path; for a string that starts with @, use --params`,
  );
};

/** Whether a selector's `@path` comes from the value. The plan may complete a path that the value begins. */
const mentionsFile = (value: unknown, path: string): boolean => {
  if (typeof value === 'object' && value !== null)
    return Object.values(value).some((member) => mentionsFile(member, path));
  if (typeof value !== 'string') return false;
  // A string can hold a list as JSON, with escapes.
  if (value.trimStart().startsWith('[') && mentionsFile(readTaskJson(value), path)) return true;
  return [...value.matchAll(/(?:^|[\s,(])@["']?/g)]
    .map((match) => value.slice(match.index + match[0].length))
    .some((rest) => rest.startsWith(path) || path.startsWith(rest));
};

interface GivenParameters {
  readonly parameters: Values;
  /** The context to compile with. Only the compiler knows which values become selectors, and so name lists of nodes. */
  readonly within: <Context extends OperationContext | OfflineContext>(context: Context) => Context;
}

/** `plan` is a local plan, or returns the declarations of several. */
export const planParameters = async (
  environment: CommandEnvironment,
  plan: string | (() => Declarations),
  words: readonly string[],
  options: ParameterOptions,
): Promise<GivenParameters> => {
  const declarations = (): Declarations =>
    typeof plan === 'string' ? declarationsOf(environment, [plan]) : plan();
  const fromFiles: string[] = [];
  const parameters = await parametersOf(environment, words, options, (name, path) => {
    // The compiler reads it, as a list of nodes.
    if (declarations().selectors.has(name)) return `@${path}`;
    fromFiles.push(name);
    return valueOfFile(environment, name, path);
  });
  const fromParamsFile =
    options.params !== undefined && readsFile(options.params) ? Object.keys(parameters) : [];
  const within: GivenParameters['within'] = (context) => {
    const { source } = context;
    const nodeList = (path: string): readonly string[] => {
      const { selectors: selecting } = declarations();
      const name = Object.keys(parameters).find(
        (one) => selecting.has(one) && mentionsFile(parameters[one], path),
      );
      if (name === undefined) return source.nodeList(path);
      if (options.params !== undefined)
        throw new UsageError(
          `${name} selects the nodes in a file, but a value in --params is never a file: list the nodes, or write ${name}=@FILE`,
        );
      const selectors = source.nodeList(path);
      warningPrinter(environment)(`read the nodes of ${name} from the file ${path}`);
      return selectors;
    };
    return { ...context, source: { ...source, nodeList, fromFiles, fromParamsFile } };
  };
  return { parameters, within };
};

/** A schedule stores strings, which the declared types convert. Throws if another value would not survive that. */
export const asStrings = (
  parameters: Values,
  declared: Declarations['parameters'],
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
