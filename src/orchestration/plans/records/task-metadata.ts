/**
 * Reads the metadata of Puppet tasks. Implements revision 6 of https://github.com/puppetlabs/puppet-specifications (folder tasks),
 * except `remote`, since each node runs its own tasks.
 */
import type { RecordReadResult, Schema } from '../../../protocol/schemas/index.ts';
import {
  aliasesIn,
  typeInScope,
  jsonText,
  readJson,
  encodeValidated,
  readTaskJson,
  type ParameterType,
  type TypeScope,
  type ParameterValue,
  type TaskProgram,
  type TaskWork,
  type TaskDescription,
} from '../model/index.ts';
import { taskAnswer, taskMetadata } from './tasks.ts';

export interface TaskParameter {
  readonly type: ParameterType;
  /** The type as written in the metadata. */
  readonly typeName: string;
  readonly description?: string;
  readonly isSensitive: boolean;
  readonly byDefault?: ParameterValue;
  /** Why the type, or a part of it, cannot be checked. */
  readonly unchecked?: string;
}

/** A task's parsed metadata. */
export interface TaskFacts {
  readonly name: string;
  readonly description?: string;
  /** Undefined if the task accepts any parameters. */
  readonly parameters?: ReadonlyMap<string, TaskParameter>;
  /** The task's alternative implementations. In their lists of files, a name that ends with `/` stands for a whole directory. */
  readonly programs: readonly TaskProgram[];
  readonly supportsNoop: boolean;
  /** Hidden from task listings. */
  readonly isPrivate: boolean;
}

/** The definitions of the Puppet type aliases that these types refer to, directly or through other aliases. */
export const aliasesFor = (
  types: readonly string[],
  definitionOf: (name: string) => string | undefined,
): TypeScope['aliases'] => {
  const found = new Map<string, string>();
  const names = new Set(types.flatMap(aliasesIn));
  // The loop also visits the names that it adds.
  for (const name of names) {
    const definition = definitionOf(name);
    if (definition === undefined) continue;
    found.set(name, definition);
    for (const other of aliasesIn(definition)) names.add(other);
  }
  return Object.fromEntries(found);
};

interface ParameterMetadata {
  readonly type?: string;
  readonly default?: ParameterValue | undefined;
  readonly description?: string;
  readonly sensitive?: boolean;
}

const parameterOf = (
  { type: typeName = 'Any', default: byDefault, description, sensitive }: ParameterMetadata,
  aliases: TypeScope['aliases'],
): TaskParameter => {
  let unchecked: string | undefined;
  const keepFirstProblem = (problem: string): void => {
    unchecked ??= problem;
  };
  const type = typeInScope(typeName, { aliases, onUnchecked: keepFirstProblem });
  const usedAliases = aliasesFor([typeName], (name) => aliases[name]);
  const hasSensitiveType = [typeName, ...Object.values(usedAliases)].some((text) =>
    /\bSensitive\b/.test(text),
  );
  return {
    type,
    typeName,
    ...(description !== undefined && { description }),
    isSensitive: sensitive === true || hasSensitiveType,
    ...(byDefault !== undefined && {
      byDefault: typeof byDefault === 'string' ? type.ofText(byDefault) : byDefault,
    }),
    ...(unchecked !== undefined && { unchecked }),
  };
};

const metadataBytesMax = 1024 * 1024;

/**
 * Repairs an empty file and duplicate keys, which Puppet accepts and popular modules contain. Text with other errors is returned unchanged,
 * so that `readJson` reports them.
 */
const asStandardJson = (text: string): string => {
  const value = text === '' ? {} : readTaskJson(text);
  return value === undefined ? text : jsonText(value);
};

/** What is in the directory `tasks` of a module. */
export interface TaskSource {
  /** The names of its files. */
  readonly files: readonly string[];
  /** The text of `NAME.json`, if there is one. */
  readonly metadata: string | undefined;
  readonly aliases?: TypeScope['aliases'];
}

/** 'package' is the task `init` of the module `package`. */
export const splitTaskName = (name: string): { readonly module: string; readonly task: string } => {
  const [module = '', task = 'init'] = name.split('::');
  return { module, task };
};

/** A task's name with at most one extension, such as `init` or `init.sh`. Files that end in `.md` or `.conf` define no task. */
const taskFileName = /^(?<task>[a-z][a-z0-9_]*)(?:\.(?!md$|conf$)[^.]+)?$/;

/** The names of the tasks that these files define. */
export const taskNamesInFiles = (module: string, files: readonly string[]): readonly string[] => {
  const names = files.flatMap((file) => taskFileName.exec(file)?.groups?.['task'] ?? []);
  return [...new Set(names)].toSorted().map((name) => (name === 'init' ? module : `${module}::${name}`));
};

/** The candidate executables of a task. A backup such as `init.sh.bak` is ignored if `init.sh` exists. */
const executablesOf = (task: string, files: readonly string[]): readonly string[] => {
  const candidates = files.filter((file) => file.split('.')[0] === task && !/\.(?:json|md|conf)$/.test(file));
  const withoutBackups = candidates.filter((file) => file.split('.').length <= 2);
  return withoutBackups.length > 0 ? withoutBackups : candidates;
};

/** The content of a task's JSON file. */
type TaskMetadata = typeof taskMetadata extends Schema<infer Value> ? Value : never;
type Implementation = NonNullable<TaskMetadata['implementations']>[number];

/** The implementations that can run on nodes. If the metadata lists none, the task must have exactly one executable. */
const implementationsOf = (
  name: string,
  metadata: TaskMetadata,
  files: readonly string[],
): RecordReadResult<readonly Implementation[]> => {
  const executables = executablesOf(splitTaskName(name).task, files);
  const candidates: readonly Implementation[] =
    metadata.implementations ?? executables.map((file) => ({ name: file }));
  const implementations = candidates.filter(({ remote }) => (remote ?? metadata.remote) !== true);
  const missing = implementations.find((entry) => !files.includes(entry.name));
  if (missing !== undefined)
    return { ok: false, problem: `${name} refers to the file ${missing.name}, which does not exist` };
  if (implementations.length === 0 && metadata.remote === true)
    return { ok: false, problem: `${name} is a remote task for devices, and cannot run on nodes` };
  if (implementations.length === 0) return { ok: false, problem: `${name} has no executable` };
  if (metadata.implementations === undefined && executables.length > 1)
    return {
      ok: false,
      problem: `${name} could be any of ${executables.join(', ')}: its metadata must name implementations`,
    };
  return { ok: true, value: implementations };
};

const programOf = (module: string, implementation: Implementation, metadata: TaskMetadata): TaskProgram => {
  // `both` passes the parameters on standard input and in the environment.
  const defaultInput = implementation.name.endsWith('.ps1') ? 'powershell' : 'both';
  return {
    file: `${module}/tasks/${implementation.name}`,
    needs: implementation.requirements ?? [],
    input: implementation.input_method ?? metadata.input_method ?? defaultInput,
    files: [...(metadata.files ?? []), ...(implementation.files ?? [])],
  };
};

const parametersOf = (
  parameters: Readonly<Record<string, ParameterMetadata>>,
  aliases: TypeScope['aliases'],
): ReadonlyMap<string, TaskParameter> =>
  new Map(Object.entries(parameters).map(([name, metadata]) => [name, parameterOf(metadata, aliases)]));

export const readTask = (
  name: string,
  { files, metadata: text = '', aliases = {} }: TaskSource,
): RecordReadResult<TaskFacts> => {
  const read = readJson(asStandardJson(text), `the metadata of ${name}`, taskMetadata, metadataBytesMax);
  if (!read.ok) return read;
  const metadata = read.value;
  const implementations = implementationsOf(name, metadata, files);
  if (!implementations.ok) return implementations;
  const { module } = splitTaskName(name);
  const { description, parameters } = metadata;
  return {
    ok: true,
    value: {
      name,
      ...(description !== undefined && { description }),
      ...(parameters !== undefined && { parameters: parametersOf(parameters, aliases) }),
      programs: implementations.value.map((implementation) => programOf(module, implementation, metadata)),
      supportsNoop: metadata.supports_noop === true,
      isPrivate: metadata.private === true,
    },
  };
};

/** The built-in task that patches a node. Its content depends on the Futurestore version, which can differ between nodes. */
export const patchTask = 'futurestore::patch';

export interface KnownTask {
  readonly facts: TaskFacts;
  /** The SHA-256 of each file, by a path that starts with the module's name. */
  readonly sums: Readonly<Record<string, string>>;
}

export const taskWorkOf = ({ facts, sums }: KnownTask, parameters: TaskWork['parameters']): TaskWork => ({
  kind: 'task',
  name: facts.name,
  parameters,
  programs: facts.programs,
  sums,
  ...(facts.supportsNoop && { supportsNoop: true }),
});

export interface ListedTask {
  readonly name: string;
  readonly description: string;
}

/** A node's answer to a question about tasks. Exactly one field is set. */
export interface TaskAnswer {
  readonly task?: TaskDescription;
  readonly tasks?: readonly ListedTask[];
  readonly problem?: string;
}

/** Parses a task description, and expands its directories into files. Returns an error message if it is invalid. */
export const knownTaskOf = (
  name: string,
  { files, metadata, sums, aliases = {} }: TaskDescription,
): KnownTask | string => {
  const read = readTask(name, { files, metadata, aliases });
  if (!read.ok) return read.problem;
  const filesAt = (path: string): readonly string[] => {
    const isFile = Object.hasOwn(sums, path);
    if (isFile) return [path];
    const directory = path.endsWith('/') ? path : `${path}/`;
    return Object.keys(sums).filter((file) => file.startsWith(directory));
  };
  const programs = read.value.programs.map((program) => ({
    ...program,
    files: program.files.flatMap(filesAt),
  }));
  return { facts: { ...read.value, programs }, sums };
};

export const readTaskAnswer = (value: Uint8Array): RecordReadResult<TaskAnswer> =>
  readJson(value, 'the answer', taskAnswer);

export const writeTaskAnswer = (answer: TaskAnswer): Uint8Array =>
  encodeValidated('answer', answer, readTaskAnswer);
