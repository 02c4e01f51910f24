/**
 * Starts runs. Every operation that writes a new run does so through `launchRun`.
 *
 * Most runs need only the servers once they have started. A step that transfers files, input or raw output is attached: its nodes exchange
 * that data with this process, the caller. A `LocalEnd` holds the caller's side of such a step (its local paths and streams), and a
 * `ServedRun` carries out the exchanges.
 */
import { randomBytes } from 'node:crypto';
import {
  bypassProblem,
  needsCaller,
  parseStepName,
  runIdAt,
  runTitle,
  usesCallerKey,
  withSelectors,
  type KnownNode,
  type Plan,
  type PlanRun,
  type Step,
  type Work,
} from '../../plans/model/index.ts';
import {
  planOfWork,
  settledTargets,
  unknownResultProblem,
  type WorkLimits,
} from '../../plans/engine/index.ts';
import { startRunWrite } from '../../plans/records/index.ts';
import { attachStep } from '../attached/attached-work.ts';
import type { LocalEnd } from '../attached/local-end.ts';
import { ServedRun } from '../attached/served-run.ts';
import { clusterTime } from '../context.ts';
import type { OperationContext } from '../context.ts';
import { checkPositive, OrchestrationError } from '../errors.ts';
import { refuseUnfitNodes, relaylessTargetNotices } from '../nodes/known-nodes.ts';
import type { Targets } from '../nodes/targets.ts';
import { preparePlan } from '../plans/compile.ts';
import type { PlanRequest } from '../plans/compile.ts';
import { withPayloads } from '../work/sent-work.ts';
import type { RunAddress } from './followed-run.ts';

export interface StartedRun extends RunAddress {
  /** The run's name for display. */
  readonly title: string;
  /** One message for each target without a relay, saying when its own schedule next runs Puppet. The run has to wait for that. */
  readonly delays: readonly string[];
  /** The compiler's warnings, if the run was started from a plan file. */
  readonly warnings?: readonly string[];
  /** Present if the run has attached steps. This process must then stay connected until the run finishes. */
  readonly served?: ServedRun;
}

export interface LaunchOptions {
  /** The cluster's nodes, to check that the targets accept their work. */
  readonly known: readonly KnownNode[];
  /** No node starts later than this after the start of the run. */
  readonly windowMs?: number | undefined;
  /** Asks for confirmation, after the nodes have been checked. If it throws, nothing starts. */
  readonly beforeStart?: (() => Promise<void> | void) | undefined;
  /** The local end of a one-step run, if the caller has already prepared it. */
  readonly end?: LocalEnd | undefined;
  /** The plan was just compiled from this machine's files, so its local paths are trusted. Those of a stored plan are not. */
  readonly isLocal?: true;
}

/** The attached steps that will run, each without the targets that a resumed run has already completed. */
const attachedSteps = (run: PlanRun): readonly Step[] => {
  if (run.noop) return [];
  const completedNodesByStep = settledTargets(run);
  const steps: Step[] = [];
  for (const step of run.plan.steps) {
    if (!needsCaller(step.work) || step.noop || run.skip.includes(step.name)) continue;
    const completedNodes = new Set(completedNodesByStep.get(step.name));
    const targets = step.targets.filter((node) => !completedNodes.has(node));
    if (targets.length > 0) steps.push({ ...step, targets });
  }
  return steps;
};

/**
 * Prepares the local end of each attached step, and returns these by step name. In the returned run, the work of those steps also has the
 * caller's public key and the checksums of uploads.
 */
const prepareAttachedSteps = async (
  context: OperationContext,
  run: PlanRun,
  { end: preparedEnd, isLocal }: LaunchOptions,
): Promise<{ readonly run: PlanRun; readonly localEnds: ReadonlyMap<string, LocalEnd> }> => {
  const localEnds = new Map<string, LocalEnd>();
  const workByStep = new Map<string, Work>();
  for (const step of attachedSteps(run)) {
    if (preparedEnd !== undefined) localEnds.set(step.name, preparedEnd);
    else {
      // The paths in a stored plan are not trusted.
      const onlyProjectFiles = isLocal !== true;
      const attached = await attachStep(context, step, onlyProjectFiles);
      localEnds.set(step.name, attached.end);
      workByStep.set(step.name, attached.work);
    }
  }
  const steps = run.plan.steps.map((step) => ({ ...step, work: workByStep.get(step.name) ?? step.work }));
  return { run: { ...run, plan: { ...run.plan, steps } }, localEnds };
};

const refuseUnknownResults = (run: PlanRun): void => {
  const problem = unknownResultProblem(run);
  if (problem !== undefined) throw new OrchestrationError('invalid_request', problem);
};

/** Checks the targets, writes the run to the store, and starts the exchanges of its attached steps. Does not wait for the result. */
export const launchRun = async (
  context: OperationContext,
  planned: PlanRun,
  options: LaunchOptions,
): Promise<StartedRun> => {
  const { known, windowMs, beforeStart } = options;
  const { client, timeoutMs } = context;
  if (windowMs !== undefined) checkPositive('windowMs', windowMs);
  refuseUnknownResults(planned);
  refuseUnfitNodes(planned.plan, known, planned.skip);
  // Confirm before reading any local file: when another user's run is repeated, that user has chosen the paths.
  await beforeStart?.();
  const { run, localEnds } = await prepareAttachedSteps(context, planned, options);
  // A run with tasks records the caller's public key, so that only this client can fetch their sensitive results.
  const needsCallerKey = run.plan.steps.some(({ work }) => usesCallerKey(work));
  const callerKey = needsCallerKey ? await client.callerKey?.() : undefined;
  const atMs = await clusterTime(context);
  const id = runIdAt(atMs, randomBytes(6));
  context.beforeStart?.();
  await client.batch([startRunWrite(run, { id, atMs, windowMs, callerKey })], { timeoutMs });
  return {
    plan: run.plan.name,
    run: id,
    title: runTitle(run.plan),
    delays: relaylessTargetNotices(run.plan, known, atMs),
    ...(localEnds.size > 0 && {
      served: new ServedRun(context, { plan: run.plan.name, run: id }, attachedSteps(run), localEnds),
    }),
  };
};

export interface StartRequest extends PlanRequest {
  /** The nodes only report what would change. */
  readonly noop?: boolean | undefined;
  /** Skips all steps before this one. */
  readonly from?: string | undefined;
  readonly skip?: readonly string[] | undefined;
  /** The run stays outside the queue: it neither waits for other runs, nor holds them up. */
  readonly beside?: boolean | undefined;
  /** No node starts later than this after the start of the run. */
  readonly windowMs?: number | undefined;
}

/** The names of the steps that are skipped. A sub-plan stands for all of its steps, and a step of a loop for that of every node. */
const skippedSteps = ({ steps }: Plan, { from, skip = [] }: StartRequest): readonly string[] => {
  const names = steps.map(({ name }) => name);
  const sharedName = (name: string): string => parseStepName(name).shared;
  const stepsNamed = (given: string): readonly string[] => {
    const found = names.filter((name) => name === given || `${sharedName(name)}.`.startsWith(`${given}.`));
    if (found.length > 0) return found;
    throw new OrchestrationError(
      'invalid_request',
      `the plan has no step ${given}: its steps are ${[...new Set(names.map(sharedName))].join(', ')}`,
    );
  };
  const firstToRun = from === undefined ? undefined : stepsNamed(from)[0];
  const loop = steps.find(({ name }) => name === firstToRun)?.iteration?.loop;
  if (loop !== undefined)
    throw new OrchestrationError(
      'invalid_request',
      `step ${from} is inside the for_each of ${loop}: start from ${loop}, and use --skip for steps inside it`,
    );
  const stepsBeforeFrom = firstToRun === undefined ? [] : names.slice(0, names.indexOf(firstToRun));
  const skipped = new Set([...stepsBeforeFrom, ...skip.flatMap(stepsNamed)]);
  if (skipped.size === names.length)
    throw new OrchestrationError(
      'invalid_request',
      'all steps of the plan would be skipped: skip fewer steps',
    );
  return [...skipped];
};

/** Compiles a plan, stores its scripts and task files for the nodes, and starts it. */
export const startPlan = async (context: OperationContext, request: StartRequest): Promise<StartedRun> => {
  const { noop = false, windowMs } = request;
  const prepared = await preparePlan(context, request, (plan) => skippedSteps(plan, request));
  const skip = skippedSteps(prepared.plan, request);
  const approvalProblem = bypassProblem({ plan: prepared.plan, skip });
  if (approvalProblem !== undefined) throw new OrchestrationError('approval_required', approvalProblem);
  // Before anything is stored for the nodes.
  refuseUnknownResults({ plan: prepared.plan, noop, skip });
  const plan = await withPayloads(context, prepared);
  const { known, warnings } = prepared;
  const run = { plan, noop, skip, ...(request.beside === true && { beside: true as const }) };
  return {
    ...(await launchRun(context, run, { known, windowMs, isLocal: true })),
    warnings,
  };
};

export interface WorkRequest extends Pick<LaunchOptions, 'beforeStart' | 'end'> {
  /** The name of both the plan and its only step. */
  readonly name: string;
  readonly description?: string | undefined;
  readonly work: Work;
  readonly check?: Step['check'] | undefined;
  readonly limits?: WorkLimits;
  readonly noop?: boolean;
}

/** Starts a plan of one step. */
export const startWork = (
  context: OperationContext,
  { nodes, known, selectors }: Targets,
  { name, description, work, check, limits = {}, noop = false, beforeStart, end }: WorkRequest,
): Promise<StartedRun> => {
  const plan = {
    ...withSelectors(planOfWork(name, work, nodes, limits, check), selectors),
    ...(description !== undefined && { description }),
  };
  return launchRun(context, { plan, noop, skip: [] }, { known, beforeStart, end });
};
