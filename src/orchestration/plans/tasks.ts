/**
 * Tasks of Puppet modules, as their authors describe them: https://github.com/puppetlabs/puppet-specifications, folder tasks. Of revision 6
 * everything counts but `remote`, since each node runs its own tasks.
 */
import { limits } from '../../protocol/index.ts';
import { aliasesIn } from './language/type-syntax.ts';
import { typeInScope, type ParameterType, type TypeScope } from './language/types.ts';
import { taskInputs, type TaskInput, type TaskProgram, type TaskWork } from './order.ts';
import { jsonText, type ParameterValue } from './parameter-values.ts';
import {
  exactDataOf,
  Fields,
  listOf,
  oneOf,
  readJson,
  recordOf,
  textOf,
  yesOrNoOf,
  type Json,
  type Read,
  type ReadField,
} from './records/json-fields.ts';
import { written } from './records/orders.ts';
import { readTaskJson } from './records/task-json.ts';

export interface TaskParameter {
  readonly type: ParameterType;
  /** As it is written. */
  readonly typeName: string;
  readonly description?: string;
  readonly isSensitive: boolean;
  readonly byDefault?: ParameterValue;
  /** Why the type, or a part of it, cannot be checked. */
  readonly unchecked?: string;
}

export interface TaskFacts {
  readonly name: string;
  readonly description?: string;
  /** Undefined: it takes any. */
  readonly parameters?: ReadonlyMap<string, TaskParameter>;
  /** A file that ends with `/` is a directory with all that is in it. */
  readonly programs: readonly TaskProgram[];
  readonly supportsNoop: boolean;
  /** Lists do not show it. */
  readonly isPrivate: boolean;
}

interface Written {
  readonly description?: string;
  readonly parameters?: Readonly<Record<string, TaskParameter>>;
  readonly implementations?: readonly Implementation[];
  readonly files?: readonly string[];
  readonly input_method?: TaskInput;
  readonly supports_noop?: boolean;
  readonly private?: boolean;
  readonly remote?: boolean;
}

interface Implementation extends Pick<Written, 'files' | 'input_method' | 'remote'> {
  readonly name: string;
  readonly requirements?: readonly string[];
}

/** The definitions of the aliases that these types refer to, directly or through other aliases. */
export const aliasesFor = (
  types: readonly string[],
  definitionOf: (name: string) => string | undefined,
): TypeScope['aliases'] => {
  const found = new Map<string, string>();
  const names = new Set(types.flatMap(aliasesIn));
  for (const name of names) {
    const definition = definitionOf(name);
    if (definition === undefined) continue;
    found.set(name, definition);
    for (const other of aliasesIn(definition)) names.add(other);
  }
  return Object.fromEntries(found);
};

const parameterIn =
  (aliases: TypeScope['aliases']): ReadField<TaskParameter> =>
  (place, json) => {
    const fields = new Fields(place, json);
    const { type: typeName = 'Any' } = fields.given('type', textOf);
    let unchecked: string | undefined;
    const type = typeInScope(typeName, { aliases, onUnchecked: (problem) => (unchecked ??= problem) });
    const definitions = [typeName, ...Object.values(aliasesFor([typeName], (name) => aliases[name]))];
    const byDefault =
      json instanceof Map && json.has('default') ? fields.get('default', exactDataOf) : undefined;
    return {
      type,
      typeName,
      ...fields.given('description', textOf),
      isSensitive:
        fields.optional('sensitive', yesOrNoOf) === true ||
        definitions.some((one) => /\bSensitive\b/.test(one)),
      ...(byDefault !== undefined && {
        byDefault: typeof byDefault === 'string' ? type.ofText(byDefault) : byDefault,
      }),
      ...(unchecked !== undefined && { unchecked }),
    };
  };

const implementationOf: ReadField<Implementation> = (place, json) => {
  const fields = new Fields(place, json);
  return {
    name: fields.get('name', textOf),
    ...fields.given('requirements', listOf(textOf)),
    ...fields.given('files', listOf(textOf)),
    ...fields.given('input_method', oneOf(taskInputs)),
    ...fields.given('remote', yesOrNoOf),
  };
};

const writtenOf = (place: string, json: Json, aliases: TypeScope['aliases']): Written => {
  const fields = new Fields(place, json);
  return {
    ...fields.given('description', textOf),
    ...fields.given('parameters', recordOf(parameterIn(aliases))),
    ...fields.given('implementations', listOf(implementationOf)),
    ...fields.given('files', listOf(textOf)),
    ...fields.given('input_method', oneOf(taskInputs)),
    ...fields.given('supports_noop', yesOrNoOf),
    ...fields.given('private', yesOrNoOf),
    ...fields.given('remote', yesOrNoOf),
  };
};

const metadataBytesMax = 1024 * 1024;

/** Puppet accepts an empty file, and well-known modules have a member twice. The reader reports anything else that is wrong. */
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
export const taskPlace = (name: string): { readonly module: string; readonly task: string } => {
  const [module = '', task = 'init'] = name.split('::');
  return { module, task };
};

/** The names of the tasks whose files these are. */
export const tasksAmong = (module: string, files: readonly string[]): readonly string[] => {
  const names = files.flatMap((file) => /^([a-z][a-z0-9_]*)(?:\.(?!md$|conf$)[^.]+)?$/.exec(file)?.[1] ?? []);
  return [...new Set(names)].toSorted().map((name) => (name === 'init' ? module : `${module}::${name}`));
};

/** The files that can be the program of a task. Beside `init.sh`, a copy such as `init.sh.bak` does not count. */
const programsOf = (task: string, files: readonly string[]): readonly string[] => {
  const named = files.filter((file) => file.split('.')[0] === task && !/\.(?:json|md|conf)$/.test(file));
  const plain = named.filter((file) => file.split('.').length <= 2);
  return plain.length > 0 ? plain : named;
};

export const readTask = (name: string, { files, metadata, aliases = {} }: TaskSource): Read<TaskFacts> => {
  const { module, task } = taskPlace(name);
  const read = readJson(
    asStandardJson(metadata ?? ''),
    `the metadata of ${name}`,
    metadataBytesMax,
    (place, json) => writtenOf(place, json, aliases),
  );
  if (!read.ok) return read;
  const written = read.value;
  const own = programsOf(task, files);
  const implementations = (
    written.implementations ?? own.map((file): Implementation => ({ name: file }))
  ).filter(({ remote = written.remote }) => remote !== true);
  const missing = implementations.find((one) => !files.includes(one.name));
  if (missing !== undefined)
    return { ok: false, problem: `${name} names ${missing.name}, and there is no such file` };
  if (implementations.length === 0)
    return {
      ok: false,
      problem:
        written.remote === true ? `${name} is for devices, and not for nodes` : `${name} has no program`,
    };
  if (written.implementations === undefined && own.length > 1)
    return {
      ok: false,
      problem: `${name} could be any of ${own.join(', ')}: its metadata must name implementations`,
    };
  return {
    ok: true,
    value: {
      name,
      ...(written.description !== undefined && { description: written.description }),
      ...(written.parameters !== undefined && { parameters: new Map(Object.entries(written.parameters)) }),
      programs: implementations.map((one) => ({
        file: `${module}/tasks/${one.name}`,
        needs: one.requirements ?? [],
        input:
          one.input_method ?? written.input_method ?? (one.name.endsWith('.ps1') ? 'powershell' : 'both'),
        files: [...(written.files ?? []), ...(one.files ?? [])],
      })),
      supportsNoop: written.supports_noop === true,
      isPrivate: written.private === true,
    },
  };
};

/** The task that comes with Futurestore. Its file differs between versions, which run beside each other. */
export const patchTask = 'futurestore::patch';

export interface KnownTask {
  readonly facts: TaskFacts;
  /** SHA-256 of each file, by its path from the module on. */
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

/** What a node says about a task that it has. */
export interface TaskDescription extends Pick<KnownTask, 'sums'> {
  /** The names of the files in the directory `tasks` of the module. */
  readonly files: readonly string[];
  /** The text of its JSON file. */
  readonly metadata?: string;
  /** The definitions of the type aliases that its parameters use, by their names in lower case. Absent if the relay is older. */
  readonly aliases?: TypeScope['aliases'];
}

/** The answer to a question about tasks: one of these. */
export interface TaskAnswer {
  readonly task?: TaskDescription;
  readonly tasks?: readonly ListedTask[];
  readonly problem?: string;
}

/** Or what is wrong with it. */
export const knownTaskOf = (
  name: string,
  { files, metadata, sums, aliases = {} }: TaskDescription,
): KnownTask | string => {
  const read = readTask(name, { files, metadata, aliases });
  if (!read.ok) return read.problem;
  const filesAt = (file: string): readonly string[] =>
    Object.hasOwn(sums, file)
      ? [file]
      : Object.keys(sums).filter((one) => one.startsWith(file.endsWith('/') ? file : `${file}/`));
  const programs = read.value.programs.map((program) => ({
    ...program,
    files: program.files.flatMap(filesAt),
  }));
  return { facts: { ...read.value, programs }, sums };
};

const listedOf: ReadField<ListedTask> = (place, json) => {
  const fields = new Fields(place, json);
  return { name: fields.get('name', textOf), description: fields.get('description', textOf) };
};

export const descriptionOf: ReadField<TaskDescription> = (place, json) => {
  const fields = new Fields(place, json);
  return {
    files: fields.get('files', listOf(textOf)),
    ...fields.given('metadata', textOf),
    ...fields.given('aliases', recordOf(textOf)),
    sums: fields.get('sums', recordOf(textOf)),
  };
};

export const readTaskAnswer = (value: Uint8Array): Read<TaskAnswer> =>
  readJson(value, 'the answer', limits.valueBytesMax, (place, json) => {
    const fields = new Fields(place, json);
    return {
      ...fields.given('task', descriptionOf),
      ...fields.given('tasks', listOf(listedOf)),
      ...fields.given('problem', textOf),
    };
  });

export const writeTaskAnswer = (answer: TaskAnswer): Uint8Array => written('answer', answer, readTaskAnswer);
