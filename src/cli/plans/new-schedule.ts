/** Makes a schedule from the file of a plan, and checks it as the servers do when they begin it. */
import { compilePlan, knownTaskOf, planProblemText } from '../../orchestration/plans/index.ts';
import type {
  FurtherFacts,
  KnownNode,
  Plan,
  Schedule,
  ScheduledFile,
  TaskDescription,
} from '../../orchestration/plans/index.ts';
import { scheduledPlan } from '../../orchestration/schedules/index.ts';
import { decodeTextFile } from '../../protocol/index.ts';
import type { CommandEnvironment, VerbClient } from '../environment.ts';
import { EndedWith, exitCodes } from '../exit-codes.ts';
import { visible } from '../output.ts';
import { askTasks, takersOf } from './asked-tasks.ts';
import { parametersOf } from './compiled-plan.ts';
import { withWanted } from './further-facts.ts';
import { refuseUnfitNodes } from './known-nodes.ts';
import { findPlan } from './plan-files.ts';

interface NewSchedule extends Pick<Schedule, 'noop' | 'begins' | 'zone' | 'windowMs'> {
  /** The path of the plan, or its name. */
  readonly text: string;
  /** The parameters, as `name=value`. */
  readonly words: readonly string[];
}

/** What a node says about the task, since the servers can't send its files. */
const askedTask = async (
  client: VerbClient,
  task: string,
  known: readonly KnownNode[],
  timeoutMs: number,
): Promise<TaskDescription | string> => {
  const [node] = takersOf({ nodes: known.map(({ name }) => name), known }, 'task');
  if (node === undefined) return `no node takes the task ${task}`;
  const answer = await askTasks(client, node, task, timeoutMs);
  const problem = `${visible(node)}: ${answer.problem ?? ''}. A schedule sends no files, so the nodes must have the module`;
  return answer.task ?? problem;
};

const refuse = (environment: CommandEnvironment, problems: readonly string[]): never => {
  for (const problem of problems) environment.stderr.write(`${problem}\n`);
  throw new EndedWith(exitCodes.usage);
};

export const newSchedule = async (
  environment: CommandEnvironment,
  client: VerbClient,
  { text, words, ...rest }: NewSchedule,
  { known, timeoutMs }: { readonly known: readonly KnownNode[]; readonly timeoutMs: number },
): Promise<Schedule> => {
  const parameters = parametersOf(words);
  const { name: plan, sources } = findPlan(text, environment.workingDirectory);
  const files = new Map<string, ScheduledFile>();
  const tasks = new Map<string, TaskDescription | string>();
  /** Notes which files and tasks the plan needs. */
  const compiled = (): { readonly result: ReturnType<typeof compilePlan>; readonly unknown: Set<string> } => {
    const unknown = new Set<string>();
    const noting = {
      read: (wanted: string) => {
        const found = sources.read(wanted);
        if (found !== undefined)
          files.set(wanted, { file: found.file, text: decodeTextFile(found.content) ?? '' });
        return found;
      },
      // The check below says that a schedule has none.
      script: () => ({ name: 'script', sum: '0'.repeat(64) }),
      task: (wanted: string) => {
        const found = tasks.get(wanted);
        if (found === undefined) unknown.add(wanted);
        return typeof found === 'object' ? knownTaskOf(wanted, found) : (found ?? 'it is asked for');
      },
    };
    return { result: compilePlan(noting, plan, { parameters, nodes: known, further }), unknown };
  };
  const asking = { client, timeoutMs, workingDirectory: environment.workingDirectory };
  let further: FurtherFacts = {};
  let { result, unknown } = compiled();
  while (unknown.size > 0 || (!result.ok && result.wanted.length > 0)) {
    if (!result.ok) further = await withWanted(asking, further, result.wanted);
    for (const task of unknown) tasks.set(task, await askedTask(client, task, known, timeoutMs));
    ({ result, unknown } = compiled());
  }
  if (!result.ok) return refuse(environment, result.problems.map(planProblemText));
  for (const warning of result.warnings) environment.stderr.write(`${planProblemText(warning)}\n`);
  const schedule: Schedule = {
    plan,
    files: Object.fromEntries(files),
    tasks: Object.fromEntries(
      [...tasks].flatMap(([task, found]) => (typeof found === 'string' ? [] : [[task, found] as const])),
    ),
    parameters,
    ...rest,
  };
  await plannedNow(environment, client, schedule, { known, timeoutMs });
  return schedule;
};

/**
 * The plan with the present nodes and the tasks that they have now, since an update of their module changes them. As with the servers, a task without an
 * answer stays as the schedule knows it.
 */
export const plannedWithPresentTasks = async (
  environment: CommandEnvironment,
  client: VerbClient,
  schedule: Schedule,
  facts: { readonly known: readonly KnownNode[]; readonly timeoutMs: number },
): Promise<Plan> => {
  const plan = await plannedNow(environment, client, schedule, facts);
  const present = new Map<string, TaskDescription>();
  for (const { work, targets } of plan.steps) {
    if (work.kind !== 'task' || present.has(work.name)) continue;
    const [node] = takersOf({ nodes: targets, known: facts.known }, 'task');
    const answer = node === undefined ? undefined : await askTasks(client, node, work.name, facts.timeoutMs);
    if (answer?.task !== undefined) present.set(work.name, answer.task);
  }
  if (present.size === 0) return plan;
  const tasks = { ...schedule.tasks, ...Object.fromEntries(present) };
  return plannedNow(environment, client, { ...schedule, tasks }, facts);
};

/** The plan with the present nodes. Ends the command if it can't run. */
const plannedNow = async (
  environment: CommandEnvironment,
  client: VerbClient,
  schedule: Schedule,
  { known, timeoutMs }: { readonly known: readonly KnownNode[]; readonly timeoutMs: number },
): Promise<Plan> => {
  const { workingDirectory } = environment;
  let further: FurtherFacts = {};
  let made = scheduledPlan(schedule, known, further);
  while ('wanted' in made) {
    further = await withWanted({ client, timeoutMs, workingDirectory }, further, made.wanted);
    made = scheduledPlan(schedule, known, further);
  }
  if ('problems' in made) return refuse(environment, made.problems);
  refuseUnfitNodes(made.plan, known);
  return made.plan;
};
