/** Describes one task, or lists all of them. Local modules take precedence over a Puppet server. */
import { allTasks } from '../../protocol/keys/index.ts';
import { nearestName, type TaskDescription } from '../plans/model/index.ts';
import type { ListedTask, TaskAnswer } from '../plans/records/index.ts';
import type { TaskLibrary } from './task-library.ts';

interface TaskServer {
  /** Undefined if the server has no such task. */
  task(name: string): Promise<TaskDescription | undefined>;
  tasks(): Promise<readonly ListedTask[]>;
}

/** A local task replaces the server's task of the same name. */
const mergeTasks = (
  serverTasks: readonly ListedTask[] | undefined,
  library: TaskLibrary,
): readonly ListedTask[] => {
  const byName = new Map<string, ListedTask>();
  for (const task of serverTasks ?? []) byName.set(task.name, task);
  for (const task of library.list) byName.set(task.name, task);
  return [...byName.values()];
};

/** `name` is a task's name, or `allTasks` for the list. */
export const answerAboutTask = async (
  name: string,
  library: TaskLibrary,
  server?: TaskServer,
): Promise<TaskAnswer> => {
  if (name === allTasks) {
    const tasks = mergeTasks(await server?.tasks(), library);
    return { tasks: tasks.toSorted((a, b) => (a.name < b.name ? -1 : 1)) };
  }

  const localTaskOrProblem = library.find(name);
  if (typeof localTaskOrProblem !== 'string') return { task: localTaskOrProblem.description };
  const serverTask = await server?.task(name);
  if (serverTask !== undefined) return { task: library.withAliases(name, serverTask) };

  const existsButIsInvalid = library.names.includes(name);
  if (existsButIsInvalid) return { problem: localTaskOrProblem };
  const names = mergeTasks(await server?.tasks(), library).map((task) => task.name);
  const suggestion = nearestName(name, names);
  return { problem: `there is no task ${name}: ${suggestion}` };
};
