/** Tasks as words of a command line: `package action=status name=nginx`. */
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { readParameter, taskValues, taskWorkOf } from '../../orchestration/plans/index.ts';
import type { KnownTask, ParameterValue, TaskWork } from '../../orchestration/plans/index.ts';
import { modulePathOf, TaskLibrary } from '../../relay/index.ts';
import type { VerbClient } from '../environment.ts';
import { UsageError } from '../exit-codes.ts';
import { takersOf, taskOfNodes } from './asked-tasks.ts';
import type { Chosen } from './order-commands.ts';
import { sendLuggage } from './sent-work.ts';
import type { Luggage } from './sent-work.ts';

const parameterForm = /^([a-z][a-z0-9_]*)(:?=)([^]*)$/;

interface Typed {
  readonly text: string;
  /** Its type stands there already. */
  readonly value?: ParameterValue;
}

/** Behind `=@` stands a file, so that no secret is among the arguments of a process. No message has a value. */
const typedBy = (name: string, sign: string, text: string, workingDirectory: string): Typed => {
  if (sign === ':=') {
    const read = readParameter(text, `the value of ${name}`);
    if (read.ok) return { text, value: read.value };
    throw new UsageError(`${read.problem}. := asks for JSON: for a text write ${name}=TEXT`);
  }
  if (!text.startsWith('@')) return { text };
  try {
    return { text: readFileSync(resolve(workingDirectory, text.slice(1)), 'utf8').replace(/\n$/, '') };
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
}

/** From this machine if the nodes take files. Otherwise they run only what they have themselves. */
const findTask = async (
  client: VerbClient,
  { name, modulepath, workingDirectory }: Wanted,
  chosen: Chosen,
): Promise<{ readonly task: KnownTask; readonly files: Luggage['files'] }> => {
  const own = new TaskLibrary(modulePathOf(modulepath, workingDirectory)).find(name);
  const isOwn = typeof own !== 'string';
  if (isOwn && (takersOf(chosen, 'script').length > 0 || takersOf(chosen, 'task').length === 0))
    return { task: own, files: own.files };
  const asked = await taskOfNodes(client, name, chosen);
  if (typeof asked !== 'string') return { task: asked, files: new Map() };
  throw new UsageError(isOwn ? asked : `${own}; ${asked}`);
};

/** The work of a task, when everything that it needs has been sent. */
export const taskWorkFor = async (client: VerbClient, wanted: Wanted, chosen: Chosen): Promise<TaskWork> => {
  const { task, files } = await findTask(client, wanted, chosen);
  const given = [...wanted.typed].map(([name, { text, value = text }]) => [name, value] as const);
  const { problems, parameters, secrets } = taskValues(task.facts, Object.fromEntries(given), false);
  if (problems.length > 0) throw new UsageError(problems.join('; '));
  return sendLuggage(client, taskWorkOf(task, parameters), { files, secrets }, chosen);
};
