/** Starts runs. All other operations that start one end in `launchRun`. */
import { randomBytes } from 'node:crypto';
import {
  bypassProblem,
  planOfWork,
  runIdAt,
  runTitle,
  startRunWrite,
  usesCallerKey,
  withSelectors,
} from '../../plans/index.ts';
import type { KnownNode, Plan, PlanRun, Work, WorkLimits } from '../../plans/index.ts';
import { clusterTime } from '../context.ts';
import type { OperationContext } from '../context.ts';
import { checkPositive, OrchestrationError } from '../errors.ts';
import { refuseUnfitNodes, scheduleLines } from '../nodes/known-nodes.ts';
import type { Targets } from '../nodes/targets.ts';
import { preparePlan } from '../plans/compile.ts';
import type { PlanRequest } from '../plans/compile.ts';
import { withLuggage } from '../work/sent-work.ts';
import type { RunAddress } from './followed-run.ts';

export interface StartedRun extends RunAddress {
  /** See `runTitle`. */
  readonly title: string;
  /** For targets without a relay: when their own schedule runs Puppet next, which explains why the run takes long. */
  readonly delays: readonly string[];
}

export interface LaunchOptions {
  readonly known: readonly KnownNode[];
  /** No node starts later than this after the start of the run. */
  readonly windowMs?: number | undefined;
  /** Called when the nodes have been checked. If it throws, nothing starts. */
  readonly beforeStart?: (() => Promise<void> | void) | undefined;
}

export const launchRun = async (
  context: OperationContext,
  run: PlanRun,
  { known, windowMs, beforeStart }: LaunchOptions,
): Promise<StartedRun> => {
  const { client, timeoutMs } = context;
  if (windowMs !== undefined) checkPositive('windowMs', windowMs);
  refuseUnfitNodes(run.plan, known);
  await beforeStart?.();
  const hasCaller = run.plan.steps.some(({ work }) => usesCallerKey(work));
  const callerKey = hasCaller ? await client.callerKey?.() : undefined;
  const atMs = await clusterTime(context);
  const id = runIdAt(atMs, randomBytes(6));
  await client.batch([startRunWrite(run, { id, atMs, windowMs, callerKey })], { timeoutMs });
  return {
    plan: run.plan.name,
    run: id,
    title: runTitle(run.plan),
    delays: scheduleLines(run.plan, known, atMs),
  };
};

export interface StartRequest extends PlanRequest {
  /** The nodes only report what would change. */
  readonly noop?: boolean | undefined;
  /** Skips all steps before this one. */
  readonly from?: string | undefined;
  readonly skip?: readonly string[] | undefined;
  /** No node starts later than this after the start of the run. */
  readonly windowMs?: number | undefined;
}

/** The names of the steps that are skipped. A sub-plan stands for all of its steps. */
const skippedSteps = ({ steps }: Plan, { from, skip = [] }: StartRequest): readonly string[] => {
  const names = steps.map(({ name }) => name);
  const meant = (wanted: string): readonly string[] => {
    const found = names.filter((name) => name === wanted || name.startsWith(`${wanted}.`));
    if (found.length > 0) return found;
    throw new OrchestrationError(
      'invalid_request',
      `the plan has no step ${wanted}: its steps are ${names.join(', ')}`,
    );
  };
  const [first] = from === undefined ? [] : meant(from);
  const before = first === undefined ? [] : names.slice(0, names.indexOf(first));
  const skipped = new Set([...before, ...skip.flatMap(meant)]);
  if (skipped.size === names.length)
    throw new OrchestrationError(
      'invalid_request',
      'all steps of the plan would be skipped: skip fewer steps',
    );
  return [...skipped];
};

export const startPlan = async (context: OperationContext, request: StartRequest): Promise<StartedRun> => {
  const { noop = false, windowMs } = request;
  const prepared = await preparePlan(context, request);
  const skip = skippedSteps(prepared.plan, request);
  const bypass = bypassProblem({ plan: prepared.plan, skip });
  if (bypass !== undefined) throw new OrchestrationError('approval_required', bypass);
  const plan = await withLuggage(context, prepared);
  return launchRun(context, { plan, noop, skip }, { known: prepared.known, windowMs });
};

export interface WorkRequest extends Pick<LaunchOptions, 'beforeStart'> {
  /** Of the plan and of its only step. */
  readonly name: string;
  readonly work: Work;
  readonly limits?: WorkLimits;
  readonly noop?: boolean;
}

/** Starts a plan of one step. */
export const startWork = (
  context: OperationContext,
  { nodes, known, selectors }: Targets,
  { name, work, limits = {}, noop = false, beforeStart }: WorkRequest,
): Promise<StartedRun> => {
  const plan = withSelectors(planOfWork(name, work, nodes, limits), selectors);
  return launchRun(context, { plan, noop, skip: [] }, { known, beforeStart });
};
