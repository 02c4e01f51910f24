/** Adds a schedule, or runs an existing one immediately. Both operations compile the plan as the servers do. */
import { compilePlan, type SelectorData } from '../../plans/language/index.ts';
import {
  listedSteps,
  planProblemText,
  type KnownNode,
  type Plan,
  type Schedule,
  type StoredPlan,
  type TaskDescription,
} from '../../plans/model/index.ts';
import {
  calendarProblem,
  parameterProblems,
  scheduledPlan,
  timeText,
  zoneProblem,
} from '../../schedules/index.ts';
import { principalDisplayName } from '../../waits/index.ts';
import { warn } from '../context.ts';
import type { OperationContext } from '../context.ts';
import { checkPositive, compileError, InvalidPlanError, OrchestrationError } from '../errors.ts';
import { knownNodes, refuseUnfitNodes } from '../nodes/known-nodes.ts';
import { fetchSelectorData } from '../nodes/selection.ts';
import { recordPlan } from '../plans/record-plan.ts';
import { stepSummary } from '../plans/step-summary.ts';
import type { StepSummary } from '../plans/step-summary.ts';
import { besideIsPublishers, findPublication } from '../publications/known-publications.ts';
import { previewPublished, startPublished } from '../publications/request.ts';
import { ifAllowed } from '../reads.ts';
import { launchRun } from '../runs/start.ts';
import type { StartedRun } from '../runs/start.ts';
import { askAnyNodeAboutTask } from '../work/asked-tasks.ts';
import { checkScheduleName, findSchedule, storeSchedule } from './known-schedules.ts';
import { outdatedRulesProblem } from './zone-rules.ts';

export interface ScheduleRequest {
  readonly name: string;
  /** A name or a path, as the plan source understands it. */
  readonly plan: string;
  /** `plan` is the name of a published plan. Each run uses the version that is published then. */
  readonly published?: boolean;
  readonly parameters?: Schedule['parameters'];
  /** When runs start: once at `atMs`, or repeatedly (the kind 'again') according to a calendar. */
  readonly begins: Schedule['begins'];
  /** The time zone of the calendar, such as Europe/Berlin. */
  readonly zone: string;
  /** No node starts later than this after the scheduled time. */
  readonly windowMs?: number;
  readonly noop?: boolean;
  /** Its runs do not queue. For a published plan, the publisher decides that. */
  readonly beside?: boolean;
  /** It may replace a schedule of the same name. */
  readonly replace?: boolean;
}

const invalidRequest = (message: string): OrchestrationError =>
  new OrchestrationError('invalid_request', message);

const checkTimes = ({ begins, zone, windowMs }: ScheduleRequest, nowMs: number): void => {
  const problemOfZone = zoneProblem(zone);
  if (problemOfZone !== undefined)
    throw invalidRequest(`the zone ${JSON.stringify(zone)} is ${problemOfZone}`);
  if (windowMs !== undefined) checkPositive('windowMs', windowMs);
  if (begins.kind === 'again') {
    const problem = calendarProblem(begins.calendar, zone, nowMs);
    if (problem !== undefined)
      throw invalidRequest(`the calendar ${JSON.stringify(begins.calendar)} is invalid: ${problem}`);
    const outdated = outdatedRulesProblem(zone, nowMs);
    if (outdated !== undefined) throw invalidRequest(outdated);
    return;
  }
  checkPositive('atMs', begins.atMs);
  if (begins.atMs <= nowMs)
    throw invalidRequest(`${timeText(begins.atMs, zone)} is in the past: it is now ${timeText(nowMs, zone)}`);
};

/** Validates and stores a schedule, whose runs will have the caller's rights. `nowMs` is cluster time. */
export const addSchedule = async (
  context: OperationContext,
  request: ScheduleRequest,
  nowMs: number,
): Promise<Schedule> => {
  const { name, replace = false } = request;
  checkScheduleName(name);
  checkTimes(request, nowMs);
  const schedule = await newSchedule(context, request);
  await storeSchedule(context, { name, schedule, replaces: replace }, nowMs);
  return schedule;
};

const newSchedule = async (context: OperationContext, request: ScheduleRequest): Promise<Schedule> => {
  const { parameters = {}, noop = false, begins, zone, windowMs } = request;
  const settings = { parameters, noop, begins, zone, ...(windowMs !== undefined && { windowMs }) };
  if (request.published === true) {
    if (request.beside === true) throw besideIsPublishers(request.plan);
    const reference = await publishedPlanReference(context, request);
    return { ...reference, ...settings };
  }
  const allNodes = await knownNodes(context.client, context.timeoutMs);
  const copy = await copiedPlan(context, request, allNodes);
  const schedule = {
    ...copy,
    ...settings,
    ...(request.beside === true && { beside: true as const }),
  };
  // Only to verify that the stored copy can run.
  await compileSchedule(context, schedule, allNodes);
  return schedule;
};

/** Refers to a published plan by name. The author's permission to start it is checked each time that the schedule is due. */
const publishedPlanReference = async (
  context: OperationContext,
  { plan, parameters = {} }: ScheduleRequest,
): Promise<Pick<Schedule, keyof StoredPlan | 'published' | 'requires'>> => {
  const { publication } = await findPublication(context, plan);
  const problems = parameterProblems(publication, parameters);
  if (problems.length > 0) throw new InvalidPlanError(problems);
  return {
    plan,
    files: {},
    tasks: {},
    published: true,
  };
};

/** Compiles the plan to find the files and tasks that it uses, and returns copies of them to store in the schedule. */
const copiedPlan = async (
  context: OperationContext,
  { plan, parameters = {} }: ScheduleRequest,
  nodes: readonly KnownNode[],
): Promise<StoredPlan> => {
  const opened = context.source.open(plan);
  let selectorData: SelectorData = {};
  // `recordPlan` runs the callback, and copies whatever the compiler reads from `sources` into `stored`.
  const { stored, result } = await recordPlan(
    context,
    { opened, holder: 'a schedule', nodes },
    async (sources) => {
      // The compiler does no I/O. It lists the data that selectors need as `wanted`, such as groups, and runs again once that is fetched.
      for (;;) {
        const compiled = compilePlan(sources, opened.name, { parameters, nodes, further: selectorData });
        if (compiled.ok || compiled.wanted.length === 0) return compiled;
        selectorData = await fetchSelectorData(context, selectorData, compiled.wanted);
      }
    },
  );
  if (!result.ok) throw compileError(result.problems);
  for (const warning of result.warnings)
    context.notify({ kind: 'plan_warning', text: planProblemText(warning) });
  return stored;
};

export interface SchedulePreview {
  readonly writtenBy: string;
  /** The caller has written the schedule. */
  readonly isOwn: boolean;
  readonly steps: readonly StepSummary[];
}

/** Starts the schedule's plan now, with the caller's rights. `confirm` is called after all checks; if it throws, nothing starts. */
export const runSchedule = async (
  context: OperationContext,
  name: string,
  confirm?: (preview: SchedulePreview) => Promise<void> | void,
): Promise<StartedRun> => {
  const { client, timeoutMs } = context;
  const { schedule, principal } = await findSchedule(context, name);
  const author = {
    writtenBy: principalDisplayName(principal),
    isOwn: principal === client.state.server?.principal,
  };
  if (schedule.published === true) {
    if (confirm === undefined) return startPublished(context, schedule);
    const shown = await ifAllowed(findPublication(context, schedule.plan));
    const once = withoutRepeatedNotices(context);
    await confirmPublished(once, schedule, (steps) => confirm({ ...author, steps }));
    return startPublished(once, schedule, { publishedAtMs: shown?.publication.publishedAtMs });
  }
  const allNodes = await knownNodes(client, timeoutMs);
  const plan = await compileWithCurrentTasks(context, schedule, allNodes);
  const { noop, beside, windowMs } = schedule;
  const preview = { ...author, steps: listedSteps(plan.steps).map(stepSummary) };
  return launchRun(
    context,
    { plan, noop, skip: [], ...(beside && { beside }) },
    { known: allNodes, windowMs, beforeStart: () => confirm?.(preview) },
  );
};

/** The preview and the start give the same warnings. */
const withoutRepeatedNotices = (context: OperationContext): OperationContext => {
  const given = new Set<string>();
  return {
    ...context,
    notify: (notice) => {
      if (!given.has(notice.text)) context.notify(notice);
      given.add(notice.text);
    },
  };
};

/** Only the servers can compile a published plan, so the steps come from their preview. */
const confirmPublished = async (
  context: OperationContext,
  schedule: Schedule,
  confirm: (steps: readonly StepSummary[]) => Promise<void> | void,
): Promise<void> => {
  const { plan } = schedule;
  const { steps, isShortened, stepCount, nodeCount } = await previewPublished(context, schedule);
  if (isShortened)
    warn(
      context,
      `the preview of ${plan} is shortened: the run has ${stepCount} steps on ${nodeCount} nodes`,
    );
  await confirm(steps.map(({ name, targets, work }) => ({ name, targets, work })));
};

/**
 * Compiles the plan with the task definitions that the nodes have now, which a module update may have changed. As on the servers, the
 * stored definition is used if no node answers.
 */
const compileWithCurrentTasks = async (
  context: OperationContext,
  schedule: Schedule,
  allNodes: readonly KnownNode[],
): Promise<Plan> => {
  const plan = await compileSchedule(context, schedule, allNodes);
  const currentTasks = new Map<string, TaskDescription>();
  for (const { work, targets } of plan.steps) {
    if (work.kind !== 'task' || currentTasks.has(work.name)) continue;
    const answer = await askAnyNodeAboutTask(context, { nodes: targets, known: allNodes }, work.name);
    if (answer?.task !== undefined) currentTasks.set(work.name, answer.task);
  }
  if (currentTasks.size === 0) return plan;
  const tasks = { ...schedule.tasks, ...Object.fromEntries(currentTasks) };
  return compileSchedule(context, { ...schedule, tasks }, allNodes);
};

/** Compiles the plan for the current nodes. Throws if it cannot run. */
export const compileSchedule = async (
  context: OperationContext,
  schedule: Schedule,
  allNodes: readonly KnownNode[],
  isStored = true,
): Promise<Plan> => {
  let selectorData: SelectorData = {};
  let compiled = scheduledPlan(schedule, allNodes, selectorData, isStored);
  while ('wanted' in compiled) {
    selectorData = await fetchSelectorData(context, selectorData, compiled.wanted);
    compiled = scheduledPlan(schedule, allNodes, selectorData, isStored);
  }
  if ('problems' in compiled) throw new InvalidPlanError(compiled.problems, compiled.reason);
  refuseUnfitNodes(compiled.plan, allNodes);
  return compiled.plan;
};
