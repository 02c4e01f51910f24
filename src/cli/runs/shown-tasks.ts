/** Prints the list of tasks, or the description of one. */
import { allTasks } from '../../protocol/keys/index.ts';
import {
  knownTaskOf,
  type KnownTask,
  type ListedTask,
  type TaskAnswer,
} from '../../orchestration/plans/records/index.ts';
import { writeJson } from '../command/command-options.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { UsageError } from '../command/exit-codes.ts';
import { Table, escapeForTerminal } from '../command/output.ts';

/** `lookUp` looks up a task, either in this machine's modules or on a node. */
export const writeTasks = async (
  environment: CommandEnvironment,
  name: string | undefined,
  lookUp: (name: string) => Promise<TaskAnswer>,
  isJson: boolean,
): Promise<void> => {
  const { task, tasks = [], problem } = await lookUp(name ?? allTasks);
  if (problem !== undefined) throw new UsageError(problem);
  if (name === undefined) return writeList(environment, tasks, isJson);
  const taskOrProblem = task === undefined ? `there is no task ${name}` : knownTaskOf(name, task);
  if (typeof taskOrProblem === 'string') throw new UsageError(taskOrProblem);
  return writeTask(environment, taskOrProblem, isJson);
};

const writeList = async (
  environment: CommandEnvironment,
  tasks: readonly ListedTask[],
  isJson: boolean,
): Promise<void> => {
  if (isJson) return writeJson(environment, { tasks });
  if (tasks.length === 0)
    environment.stdout.write(
      'No tasks found. Specify a module directory with --modulepath, or a node with --node.\n',
    );
  else
    new Table(environment.stdout, ['TASK', 'DESCRIPTION']).write(
      tasks.map(({ name, description }) => [escapeForTerminal(name), escapeForTerminal(description)]),
    );
};

const writeTask = async (
  environment: CommandEnvironment,
  { facts }: KnownTask,
  isJson: boolean,
): Promise<void> => {
  const { name, description = '', supportsNoop, programs } = facts;
  const parameters = [...(facts.parameters ?? [])].map(([parameter, { type, ...rest }]) => ({
    name: parameter,
    isNeeded: !type.isOptional && rest.byDefault === undefined,
    ...rest,
  }));
  if (isJson) return writeJson(environment, { name, description, supportsNoop, parameters, programs });
  const { stdout } = environment;
  stdout.write(
    `${escapeForTerminal(name)}${description === '' ? '' : `: ${escapeForTerminal(description)}`}\n`,
  );
  if (supportsNoop) stdout.write('Supports --noop.\n');
  if (facts.parameters === undefined) stdout.write('Accepts any parameters.\n');
  if (parameters.length === 0) return;
  stdout.write('\n');
  new Table(stdout, ['PARAMETER', 'TYPE', 'DESCRIPTION']).write(
    parameters.map((one) => [
      `${escapeForTerminal(one.name)}${one.isNeeded ? ' (needed)' : ''}`,
      escapeForTerminal(one.typeName),
      escapeForTerminal(one.description ?? ''),
    ]),
  );
};
