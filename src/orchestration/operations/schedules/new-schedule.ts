/** Adds schedules and runs them at once. Both compile the plan as the servers do. */
import { decodeTextFile, visible } from '../../../lib/text/index.ts';
import { isSegment } from '../../../protocol/scopes/index.ts';
import { compilePlan, knownTaskOf, planProblemText } from '../../plans/index.ts';
import type {
  FurtherFacts,
  KnownNode,
  Plan,
  Schedule,
  ScheduledFile,
  Step,
  TaskDescription,
} from '../../plans/index.ts';
import { calendarProblem, scheduledPlan, timeText, zoneProblem } from '../../schedules/index.ts';
import { nameOf } from '../../waits/index.ts';
import type { OperationContext, StoreClient } from '../context.ts';
import { checkPositive, InvalidPlanError, OrchestrationError } from '../errors.ts';
import { knownNodes, refuseUnfitNodes } from '../nodes/known-nodes.ts';
import { withWanted } from '../nodes/selection.ts';
import { launchRun } from '../runs/start.ts';
import type { StartedRun } from '../runs/start.ts';
import { askTasks, takersOf } from '../work/asked-tasks.ts';
import { findSchedule, storeSchedule } from './known-schedules.ts';

export interface ScheduleRequest {
  readonly name: string;
  /** A name or a path, as the plan source understands it. */
  readonly plan: string;
  readonly parameters?: Schedule['parameters'];
  readonly begins: Schedule['begins'];
  /** The time zone of the calendar, such as Europe/Berlin. */
  readonly zone: string;
  /** No node starts later than this after the scheduled time. */
  readonly windowMs?: number;
  readonly noop?: boolean;
  /** It may replace a schedule of the same name. */
  readonly replace?: boolean;
}

export const checkScheduleName = (name: string): void => {
  if (!isSegment(name))
    throw new OrchestrationError(
      'invalid_request',
      `${name} is not a valid schedule name: use letters, digits and dashes`,
    );
};

const checkTimes = ({ begins, zone, windowMs }: ScheduleRequest, nowMs: number): void => {
  const refuse = (what: string, problem: string | undefined): void => {
    if (problem !== undefined) throw new OrchestrationError('invalid_request', `${what} is ${problem}`);
  };
  refuse(`the zone ${JSON.stringify(zone)}`, zoneProblem(zone));
  if (windowMs !== undefined) checkPositive('windowMs', windowMs);
  if (begins.kind === 'again') {
    const problem = calendarProblem(begins.calendar, zone, nowMs);
    refuse(`the calendar ${JSON.stringify(begins.calendar)}`, problem && `invalid: ${problem}`);
    return;
  }
  checkPositive('atMs', begins.atMs);
  if (begins.atMs <= nowMs)
    refuse(timeText(begins.atMs, zone), `in the past: it is now ${timeText(nowMs, zone)}`);
};

/** Its runs have the caller's rights. `nowMs`: cluster time. */
export const addSchedule = async (
  context: OperationContext,
  request: ScheduleRequest,
  nowMs: number,
): Promise<Schedule> => {
  const { name, replace = false } = request;
  checkScheduleName(name);
  checkTimes(request, nowMs);
  const schedule = await newSchedule(context, request, await knownNodes(context.client, context.timeoutMs));
  await storeSchedule(context, { name, schedule, replaces: replace }, nowMs);
  return schedule;
};

export interface SchedulePreview {
  readonly writtenBy: string;
  /** The caller has written the schedule. */
  readonly isOwn: boolean;
  readonly steps: readonly Step[];
}

/** Starts the schedule's plan now, with the caller's rights. `confirm` is called after all checks; if it throws, nothing starts. */
export const runSchedule = async (
  context: OperationContext,
  name: string,
  confirm?: (preview: SchedulePreview) => Promise<void> | void,
): Promise<StartedRun> => {
  const { client, timeoutMs } = context;
  const { schedule, principal } = await findSchedule(context, name);
  const known = await knownNodes(client, timeoutMs);
  const plan = await plannedWithPresentTasks(context, schedule, known);
  const { noop, windowMs } = schedule;
  const preview = {
    writtenBy: nameOf(principal),
    isOwn: principal === client.state.server?.principal,
    steps: plan.steps,
  };
  return launchRun(
    context,
    { plan, noop, skip: [] },
    { known, windowMs, beforeStart: () => confirm?.(preview) },
  );
};

/** What a node says about the task, since the servers can't send its files. */
const askedTask = async (
  client: StoreClient,
  task: string,
  known: readonly KnownNode[],
  timeoutMs: number,
): Promise<TaskDescription | string> => {
  const [node] = takersOf({ nodes: known.map(({ name }) => name), known }, 'task');
  if (node === undefined) return `no node accepts the task ${task}`;
  const answer = await askTasks(client, node, task, timeoutMs);
  const problem = `${visible(node)}: ${answer.problem ?? ''}. A schedule sends no files, so the nodes must have the module`;
  return answer.task ?? problem;
};

const newSchedule = async (
  context: OperationContext,
  { plan: text, parameters = {}, noop = false, begins, zone, windowMs }: ScheduleRequest,
  known: readonly KnownNode[],
): Promise<Schedule> => {
  const { client, timeoutMs, source, notify } = context;
  const opened = source.open(text);
  const plan = opened.name;
  const files = new Map<string, ScheduledFile>();
  const tasks = new Map<string, TaskDescription | string>();
  /** Notes which files and tasks the plan needs. */
  const compiled = (): { readonly result: ReturnType<typeof compilePlan>; readonly unknown: Set<string> } => {
    const unknown = new Set<string>();
    const noting = {
      read: (wanted: string) => {
        const found = opened.read(wanted);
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
  let further: FurtherFacts = {};
  let { result, unknown } = compiled();
  while (unknown.size > 0 || (!result.ok && result.wanted.length > 0)) {
    if (!result.ok) further = await withWanted(context, further, result.wanted);
    for (const task of unknown) tasks.set(task, await askedTask(client, task, known, timeoutMs));
    ({ result, unknown } = compiled());
  }
  if (!result.ok) throw new InvalidPlanError(result.problems.map(planProblemText));
  for (const warning of result.warnings) notify({ kind: 'plan_warning', text: planProblemText(warning) });
  const schedule: Schedule = {
    plan,
    files: Object.fromEntries(files),
    tasks: Object.fromEntries(
      [...tasks].flatMap(([task, found]) => (typeof found === 'string' ? [] : [[task, found] as const])),
    ),
    parameters,
    noop,
    begins,
    zone,
    ...(windowMs !== undefined && { windowMs }),
  };
  await plannedNow(context, schedule, known);
  return schedule;
};

/**
 * The plan with the present nodes and the tasks that they have now, since an update of their module changes them. As with the servers, a task without an
 * answer stays as the schedule knows it.
 */
const plannedWithPresentTasks = async (
  context: OperationContext,
  schedule: Schedule,
  known: readonly KnownNode[],
): Promise<Plan> => {
  const { client, timeoutMs } = context;
  const plan = await plannedNow(context, schedule, known);
  const present = new Map<string, TaskDescription>();
  for (const { work, targets } of plan.steps) {
    if (work.kind !== 'task' || present.has(work.name)) continue;
    const [node] = takersOf({ nodes: targets, known }, 'task');
    const answer = node === undefined ? undefined : await askTasks(client, node, work.name, timeoutMs);
    if (answer?.task !== undefined) present.set(work.name, answer.task);
  }
  if (present.size === 0) return plan;
  const tasks = { ...schedule.tasks, ...Object.fromEntries(present) };
  return plannedNow(context, { ...schedule, tasks }, known);
};

/** The plan with the present nodes. Throws if it can't run. */
const plannedNow = async (
  context: OperationContext,
  schedule: Schedule,
  known: readonly KnownNode[],
): Promise<Plan> => {
  let further: FurtherFacts = {};
  let made = scheduledPlan(schedule, known, further);
  while ('wanted' in made) {
    further = await withWanted(context, further, made.wanted);
    made = scheduledPlan(schedule, known, further);
  }
  if ('problems' in made) throw new InvalidPlanError(made.problems);
  refuseUnfitNodes(made.plan, known);
  return made.plan;
};
