/** Tasks as words of a command line: `package action=status name=nginx`. */
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import {
  knownTaskOf,
  patchTask,
  readTaskJson,
  taskValues,
  taskWorkOf,
  valueOfText,
} from '../../orchestration/plans/index.ts';
import type { KnownTask, ParameterValue, TaskParameter, TaskWork } from '../../orchestration/plans/index.ts';
import type { VerbClient } from '../environment.ts';
import { UsageError } from '../exit-codes.ts';
import { ownTasks, patchOfOlderRelays, takersOf, taskOfNodes } from './asked-tasks.ts';
import type { Chosen } from './order-commands.ts';
import { sendLuggage } from './sent-work.ts';
import type { Luggage } from './sent-work.ts';

const parameterForm = /^([a-z][a-z0-9_]*)(:?=)([^]*)$/;

interface Typed {
  readonly value: ParameterValue;
  /** Written as `name=text`, so the parameter's type decides whether it is JSON. */
  readonly isBare?: true;
}

/** Behind `=@` stands a file, so that no secret is among the arguments of a process. No message has a value. */
const typedBy = (name: string, sign: string, text: string, workingDirectory: string): Typed => {
  if (sign === ':=') {
    const value = readTaskJson(text);
    if (value !== undefined) return { value };
    throw new UsageError(`the value of ${name} is not JSON. := asks for JSON: for a text write ${name}=TEXT`);
  }
  if (!text.startsWith('@')) return { value: text, isBare: true };
  try {
    return { value: readFileSync(resolve(workingDirectory, text.slice(1)), 'utf8').replace(/\n$/, '') };
  } catch {
    throw new UsageError(`the file for ${name} cannot be read: for a text with @ write ${name}:=JSON`);
  }
};

export const typedParameters = (
  words: readonly string[],
  workingDirectory: string,
): ReadonlyMap<string, Typed> => {
  const found = new Map<string, Typed>();
  for (const word of words) {
    const [, name, sign = '', text = ''] = parameterForm.exec(word) ?? [];
    if (name === undefined)
      throw new UsageError('a parameter of a task must look like name=text or name:=JSON');
    if (found.has(name)) throw new UsageError(`the parameter ${name} is given twice`);
    found.set(name, typedBy(name, sign, text, workingDirectory));
  }
  return found;
};

interface Wanted {
  readonly name: string;
  readonly typed: ReadonlyMap<string, Typed>;
  readonly modulepath: string | undefined;
  readonly workingDirectory: string;
  readonly noop: boolean;
}

/** From this machine if the nodes take files. Otherwise they run only what they have themselves. */
const findTask = async (
  client: VerbClient,
  { name, modulepath, workingDirectory }: Wanted,
  chosen: Chosen,
): Promise<{ readonly task: KnownTask; readonly luggage: Luggage }> => {
  const library = ownTasks(modulepath, workingDirectory);
  const own = library.find(name);
  const isOwn = typeof own !== 'string';
  const older = name === patchTask ? await patchOfOlderRelays(client, chosen) : undefined;
  if (
    older === undefined &&
    isOwn &&
    (takersOf(chosen, 'script').length > 0 || takersOf(chosen, 'task').length === 0)
  )
    return { task: own, luggage: { files: own.files, modes: own.modes } };
  const asked = older ?? (await taskOfNodes(client, name, chosen));
  const task = typeof asked === 'string' ? asked : knownTaskOf(name, library.withAliases(name, asked));
  if (typeof task !== 'string') return { task, luggage: { files: new Map() } };
  throw new UsageError(isOwn ? task : `${own}; ${task}`);
};

/** The content of a file stays a string wherever the type allows it: a password can look like a number. */
const valueOf = (parameter: TaskParameter | undefined, { value, isBare }: Typed): ParameterValue => {
  if (typeof value !== 'string') return value;
  return isBare === true ? valueOfText(parameter, value) : (parameter?.type.ofText(value) ?? value);
};

/** The work of a task, when everything that it needs has been sent. */
export const taskWorkFor = async (client: VerbClient, wanted: Wanted, chosen: Chosen): Promise<TaskWork> => {
  const { task, luggage } = await findTask(client, wanted, chosen);
  const { facts } = task;
  const given = Object.fromEntries(
    [...wanted.typed].map(([name, typed]) => [name, valueOf(facts.parameters?.get(name), typed)]),
  );
  const { problems, warnings, parameters, secrets } = taskValues(facts, given);
  if (problems.length > 0) throw new UsageError(problems.join('; '));
  if (wanted.noop && !facts.supportsNoop)
    throw new UsageError(`the task ${facts.name} does not support --noop: its metadata has no supports_noop`);
  for (const warning of warnings)
    chosen.warn(`${warning}. A number stays a string unless it is written as name:=4`);
  return sendLuggage(client, taskWorkOf(task, parameters), { ...luggage, secrets }, chosen);
};
