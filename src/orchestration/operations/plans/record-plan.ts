/** Collects what the servers need to compile a plan later: its files, and its tasks as the nodes have them. */
import { decodeTextFile, escapeForTerminal } from '../../../lib/text/index.ts';
import { knownTaskOf } from '../../plans/records/index.ts';
import { noScripts, withDefaults, type PlanSources, type PlanHolder } from '../../plans/language/index.ts';
import type { KnownNode, StoredFile, StoredPlan, TaskDescription } from '../../plans/model/index.ts';
import type { OperationContext } from '../context.ts';
import { InvalidPlanError } from '../errors.ts';
import { askAnyNodeAboutTask } from '../work/asked-tasks.ts';
import type { OpenedPlan } from './plan-source.ts';

export interface Recording {
  readonly opened: Pick<OpenedPlan, 'name' | 'read'>;
  /** What will store the plan, for error messages: 'a schedule' or 'a published plan'. */
  readonly holder: PlanHolder;
  /** The nodes that can be asked to describe a task. */
  readonly nodes: readonly KnownNode[];
}

type TaskLookup =
  | { readonly kind: 'found'; readonly description: TaskDescription }
  | { readonly kind: 'failed'; readonly problem: string };

/** The error for a task that no node has described yet. It only fails an attempt to compile whose result is discarded. */
const notLookedUpProblem = 'it is asked for';

/** Asks a node to describe the task. The servers cannot send a task's files, so a stored plan uses the nodes' own copy. */
const askNodeForTask = async (
  context: OperationContext,
  task: string,
  { holder, nodes }: Recording,
): Promise<TaskLookup> => {
  const nodeNames = nodes.map(({ name }) => name);
  const answer = await askAnyNodeAboutTask(context, { nodes: nodeNames, known: nodes }, task);
  if (answer === undefined) return { kind: 'failed', problem: `no node accepts the task ${task}` };
  if (answer.task !== undefined) return { kind: 'found', description: answer.task };
  const capitalisedHolder = holder.charAt(0).toUpperCase() + holder.slice(1);
  const advice = `${capitalisedHolder} sends no files, so the nodes must have the module`;
  return { kind: 'failed', problem: `${escapeForTerminal(answer.node)}: ${answer.problem ?? ''}. ${advice}` };
};

/**
 * Calls `compile`, and returns its result with the files and tasks that it read. The copy states the defaults that it relies on.
 *
 * The compiler reads tasks synchronously, so it cannot wait for a node. The tasks that one attempt lacks are looked up afterwards, and
 * `compile` is called again, until an attempt needs no new task.
 */
export const recordPlan = async <Result extends { readonly ok: boolean }>(
  context: OperationContext,
  recording: Recording,
  compile: (sources: PlanSources) => Promise<Result>,
): Promise<{ readonly stored: StoredPlan; readonly result: Result }> => {
  const { opened, holder } = recording;
  const files = new Map<string, StoredFile>();
  const lookups = new Map<string, TaskLookup>();
  const missingTasks = new Set<string>();
  const sources: PlanSources = {
    fromFiles: context.source.fromFiles,
    fromParamsFile: context.source.fromParamsFile,
    read: (name) => {
      const found = opened.read(name);
      if (found !== undefined)
        files.set(name, { file: found.file, text: decodeTextFile(found.content) ?? '' });
      return found;
    },
    // `script` and `task` report an error by returning its message.
    script: () => noScripts(holder),
    task: (name) => {
      const lookup = lookups.get(name);
      if (lookup === undefined) {
        missingTasks.add(name);
        return notLookedUpProblem;
      }
      return lookup.kind === 'found' ? knownTaskOf(name, lookup.description) : lookup.problem;
    },
  };
  let result = await compile(sources);
  while (missingTasks.size > 0) {
    for (const task of missingTasks) lookups.set(task, await askNodeForTask(context, task, recording));
    missingTasks.clear();
    result = await compile(sources);
  }
  const tasks = new Map<string, TaskDescription>();
  for (const [name, lookup] of lookups) if (lookup.kind === 'found') tasks.set(name, lookup.description);
  const stored = {
    plan: opened.name,
    files: Object.fromEntries(files),
    tasks: Object.fromEntries(tasks),
  };
  if (!result.ok) return { stored, result };
  const copy = withDefaults(stored);
  if (typeof copy === 'string') throw new InvalidPlanError([copy]);
  return { stored: copy, result };
};
