/**
 * Tasks of Puppet modules, as their authors describe them: https://github.com/puppetlabs/puppet-specifications, folder tasks. Of revision 6
 * everything counts but `remote`, since each node runs its own tasks.
 */
import { limits } from '../../protocol/index.ts';
import { advice, shown } from './language/problems.ts';
import { anything, jsonOfText, parseType, type ParameterType } from './language/types.ts';
import { taskInputs, type TaskInput, type TaskProgram, type TaskWork } from './order.ts';
import type { ParameterValue } from './parameter-values.ts';
import {
  dataOf,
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

export interface TaskParameter {
  readonly type: ParameterType;
  /** As it is written. */
  readonly typeName: string;
  readonly description?: string;
  readonly isSensitive: boolean;
  readonly byDefault?: ParameterValue;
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

const neverText = /^(?:(?:Optional|Sensitive)\[\s*)*(?:Array|Float|Hash|Integer|Numeric|Struct|Tuple)\b(?!:)/;

/** A type that only Puppet can check, such as that of a module, takes any value. Its beginning can still tell how to read a text. */
const uncheckedType = (typeName: string): ParameterType => ({
  ...anything,
  ...(neverText.test(typeName) && { ofText: jsonOfText }),
  ...(typeName.startsWith('Optional[') && { isOptional: true }),
});

const parameterOf: ReadField<TaskParameter> = (place, json) => {
  const fields = new Fields(place, json);
  const { type: typeName = 'Any' } = fields.given('type', textOf);
  const parsed = parseType(typeName);
  const { default: byDefault } = fields.given('default', dataOf);
  return {
    type: parsed.ok ? parsed.type : uncheckedType(typeName),
    typeName,
    ...fields.given('description', textOf),
    isSensitive: fields.optional('sensitive', yesOrNoOf) === true || /\bSensitive\b/.test(typeName),
    ...(byDefault !== undefined && { byDefault }),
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

const writtenOf = (place: string, json: Json): Written => {
  const fields = new Fields(place, json);
  return {
    ...fields.given('description', textOf),
    ...fields.given('parameters', recordOf(parameterOf)),
    ...fields.given('implementations', listOf(implementationOf)),
    ...fields.given('files', listOf(textOf)),
    ...fields.given('input_method', oneOf(taskInputs)),
    ...fields.given('supports_noop', yesOrNoOf),
    ...fields.given('private', yesOrNoOf),
    ...fields.given('remote', yesOrNoOf),
  };
};

const metadataBytesMax = 1024 * 1024;

/** Well-known modules have a member twice. For Puppet the last one counts. */
const withoutRepeats = (text: string): string => {
  try {
    return JSON.stringify(JSON.parse(text));
  } catch {
    // The reader says what is wrong.
    return text;
  }
};

/** What is in the directory `tasks` of a module. */
export interface TaskSource {
  /** The names of its files. */
  readonly files: readonly string[];
  /** The text of `NAME.json`, if there is one. */
  readonly metadata: string | undefined;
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

export const readTask = (name: string, { files, metadata }: TaskSource): Read<TaskFacts> => {
  const { module, task } = taskPlace(name);
  const read = readJson(
    withoutRepeats(metadata ?? '{}'),
    `the metadata of ${name}`,
    metadataBytesMax,
    writtenOf,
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

export interface TaskValues {
  readonly problems: readonly string[];
  readonly parameters: Readonly<Record<string, ParameterValue>>;
  /** What nobody but the nodes may read. */
  readonly secrets: Readonly<Record<string, ParameterValue>>;
}

/** `isTyped`: the values have their types. Otherwise somebody has typed texts, and they are read as the types say. `later`: get their values when the plan runs. */
export const taskValues = (
  { name: task, parameters: declared }: TaskFacts,
  given: Readonly<Record<string, ParameterValue>>,
  isTyped: boolean,
  later: readonly string[] = [],
): TaskValues => {
  if (declared === undefined) return { problems: [], parameters: given, secrets: {} };
  const problems: string[] = [];
  const parameters: Record<string, ParameterValue> = {};
  const secrets: Record<string, ParameterValue> = {};
  for (const name of [...Object.keys(given), ...later])
    if (!declared.has(name))
      problems.push(
        `the task ${task} has no parameter ${shown(name)}: ${advice(name, [...declared.keys()])}`,
      );
  for (const [name, { type, byDefault, isSensitive }] of declared) {
    const one = Object.hasOwn(given, name) ? given[name] : byDefault;
    if (one === undefined) {
      const takesAnything = type.take === anything.take;
      if (type.isOptional !== true && !takesAnything && !later.includes(name))
        problems.push(`the parameter ${name} of ${task} needs a value: ${type.what}`);
      continue;
    }
    const value = type.take(typeof one === 'string' && !isTyped ? (type.ofText?.(one) ?? one) : one);
    if (value === undefined) problems.push(`the parameter ${name} of ${task} must be ${type.what}`);
    else (isSensitive ? secrets : parameters)[name] = value;
  }
  return { problems, parameters, secrets };
};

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
}

/** The answer to a question about tasks: one of these. */
export interface TaskAnswer {
  readonly task?: TaskDescription;
  readonly tasks?: readonly ListedTask[];
  readonly problem?: string;
}

/** Or what is wrong with it. */
export const knownTaskOf = (name: string, { files, metadata, sums }: TaskDescription): KnownTask | string => {
  const read = readTask(name, { files, metadata });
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
