/** The state of one node's pass through a loop's sub-plan (`model/loops.ts`): that of its steps, and their sum as a target of the loop. */
import { parseStepName } from '../model/index.ts';
import { wasStoppedFor } from './cleanups.ts';
import type { OrderFacts, StateFacts } from './facts.ts';
import { wasNeverBegun } from './order-state.ts';
import type { PreparedIteration, PreparedStep } from './prepared-run.ts';
import { isUncaughtFailure } from './rules.ts';
import type { StepState } from './step-state.ts';
import {
  countsAsFailed,
  isActive,
  isTouched,
  noTargets,
  TargetStates,
  type TargetState,
} from './target-state.ts';
import { unchangedState } from './unstarted-targets.ts';
import * as words from './words.ts';

/** Why the steps inside a loop leave out the node: a step above the loop has tolerated its failure. */
export type WhyLeftOut = (node: string) => string | undefined;

export interface IterationContext {
  readonly whyLeftOut: WhyLeftOut;
  /** It may learn about the steps above the loop only from its arguments, because the cache records only those. */
  readonly statesOf: (
    facts: StateFacts,
    steps: readonly PreparedStep[],
    whyLeftOut: WhyLeftOut,
  ) => readonly StepState[];
}

export interface IterationState {
  readonly steps: readonly StepState[];
  /** The node's state as a target of the loop. */
  readonly target: TargetState;
  /** It has an order that was not withdrawn. */
  readonly hasEntered: boolean;
  /** A node has started one of its orders. */
  readonly hasBegun: boolean;
  /** It has failed, or is certain to. */
  readonly hasFailed: boolean;
}

interface FinishedIteration {
  readonly state: IterationState;
  /** The orders that were looked up to derive the state, and what was found. */
  readonly orders: readonly (readonly [string, OrderFacts | undefined])[];
  /** The same for `whyLeftOut`. */
  readonly leftOut: readonly (readonly [string, string | undefined])[];
  readonly otherFacts: string;
}

/** Deriving thousands of finished steps again for each order would make a loop's cost quadratic. */
const finishedIterations = new WeakMap<PreparedIteration, FinishedIteration>();

/** All that the state of a finished iteration depends on, apart from those lookups. */
const otherFactsOf = ({ stop, approvals, rerunWaits }: StateFacts, { steps }: PreparedIteration): string => {
  let text = stop?.outcome ?? '';
  for (const { step } of steps)
    if (step.targets.length === 0)
      text += JSON.stringify([approvals.get(step.name), rerunWaits?.get(step.name)]);
  return text;
};

export const iterationState = (
  facts: StateFacts,
  iteration: PreparedIteration,
  { statesOf, whyLeftOut }: IterationContext,
): IterationState => {
  const finished = finishedIterations.get(iteration);
  const otherFacts = otherFactsOf(facts, iteration);
  if (
    finished?.otherFacts === otherFacts &&
    finished.orders.every(([key, order]) => facts.orders.get(key) === order) &&
    finished.leftOut.every(([node, reason]) => whyLeftOut(node) === reason)
  )
    return finished.state;

  const orders = new Map<string, OrderFacts | undefined>();
  const get = (key: string): OrderFacts | undefined => {
    const order = facts.orders.get(key);
    orders.set(key, order);
    return order;
  };
  const leftOut = new Map<string, string | undefined>();
  // The window decides only whether a node enters the loop.
  const steps = statesOf({ ...facts, window: undefined, orders: { get } }, iteration.steps, (node) =>
    leftOut.getOrInsertComputed(node, whyLeftOut),
  );
  const found = [...orders.values()].filter((order) => order !== undefined);
  const state: IterationState = {
    steps,
    target: summaryOf(facts, steps),
    hasEntered: found.some(({ kind }) => kind !== 'withdrawn'),
    hasBegun: found.some((order) => order.kind !== 'offered' && !wasNeverBegun(order)),
    hasFailed: steps.some(isCertainToFail),
  };
  if (state.target.outcome !== undefined) {
    finishedIterations.set(iteration, { state, orders: [...orders], leftOut: [...leftOut], otherFacts });
    idleIterations.delete(iteration);
  }
  return state;
};

const isCertainToFail = ({ step, targets, outcome, isExcluded, mayBeExcluded }: StepState): boolean => {
  if (outcome !== undefined)
    return mayBeExcluded !== true && isUncaughtFailure(step, { outcome, isExcluded });
  const failed = targets.list.filter(countsAsFailed);
  return !step.catchErrors && failed.length > (step.maxFailures ?? 0);
};

const summaryOf = ({ run }: StateFacts, steps: readonly StepState[]): TargetState => {
  const targets = steps.flatMap((state) => state.targets.list);
  const times = targets.flatMap(({ sinceMs }) => sinceMs ?? []);
  const sinceMs = times.length === 0 ? undefined : times.reduce((a, b) => Math.max(a, b));
  const attempt = targets.some((target) => target.attempt > 0) ? 1 : 0;
  const isUntouched = attempt > 0 && !targets.some(isTouched);
  const common = { attempt, sinceMs, runs: [], ...(isUntouched && { isUntouched }) };

  const unfinished = steps.filter(({ outcome }) => outcome === undefined);
  const [firstUnfinished] = unfinished;
  if (firstUnfinished !== undefined) {
    const { step } =
      unfinished.find((one) => one.asks !== undefined || one.targets.list.some(isActive)) ?? firstUnfinished;
    const reason = words.isAtStep(parseStepName(step.name).shared);
    return { ...common, status: 'working', step: step.name, reason };
  }

  const failed = steps.filter(isCertainToFail);
  // A skipped step is only a consequence, so prefer the step that actually failed.
  const cause = failed.find(({ outcome }) => outcome !== 'skipped') ?? failed[0];
  if (cause?.outcome === undefined) {
    const outcome = steps.some((one) => one.outcome === 'changed') ? 'changed' : 'unchanged';
    return { ...common, status: outcome, outcome };
  }
  const { step, outcome, reason = '' } = cause;
  // `skipped` would mean that the node has not started.
  const status = outcome === 'skipped' ? 'failed' : outcome;
  const sharedStep = { ...step, name: parseStepName(step.name).shared };
  const isInterrupted =
    outcome === 'cancelled' || wasStoppedFor(words.planTimedOut(run.plan.timeoutMs), cause);
  return {
    ...common,
    status,
    outcome: status,
    reason: words.stepFailed(sharedStep, outcome, reason),
    ...(isInterrupted && { isInterrupted }),
  };
};

type WhyIdle = { readonly state: TargetState } | { readonly excludedBecause: string };

/** Most nodes of a large loop are queued, and stay so from one view of the run to the next. */
const idleIterations = new WeakMap<
  PreparedIteration,
  { readonly why: string; readonly steps: readonly StepState[] }
>();

/** The queued nodes share one state, which is therefore serialised once, and not for each of them. */
const stateTexts = new WeakMap<TargetState, string>();
const jsonOf = (data: object): string => JSON.stringify(data);

/** The steps of a node that is outside the loop. They share the node's `state`, unless they are not part of the run. */
export const idleSteps = (iteration: PreparedIteration, why: WhyIdle): readonly StepState[] => {
  const cached = idleIterations.get(iteration);
  const whyText = 'state' in why ? stateTexts.getOrInsertComputed(why.state, jsonOf) : jsonOf(why);
  if (cached !== undefined && cached.why === whyText) return cached.steps;
  const steps = newIdleSteps(iteration, why);
  idleIterations.set(iteration, { why: whyText, steps });
  return steps;
};

const newIdleSteps = ({ steps }: PreparedIteration, why: WhyIdle): readonly StepState[] =>
  steps.map((prepared): StepState => {
    const { step, done } = prepared;
    const idle = { step, needs: [], hasStarted: false, hasQueue: false };
    if (!('state' in why) || prepared.isSkipped) {
      const reason = 'state' in why ? words.skippedByOperator : why.excludedBecause;
      return { ...idle, targets: noTargets, isExcluded: true, outcome: 'skipped', reason };
    }
    const { outcome, reason } = why.state;
    const states = step.targets.map((node) => (done.has(node) ? unchangedState : why.state));
    return {
      ...idle,
      targets: new TargetStates(prepared, states),
      isExcluded: false,
      ...(outcome !== undefined && { outcome }),
      ...(reason !== undefined && { reason }),
    };
  });
