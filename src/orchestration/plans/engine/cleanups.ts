/**
 * Cleanups are the steps with `always`. If one is unfinished at the plan's timeout, or when the queue stops a run that has done some work,
 * the run does not end at once: all other steps are stopped, and the cleanups then get some more time.
 */
import { parseStepName, isLimited, type Step } from '../model/index.ts';
import type { StateFacts, Stop } from './facts.ts';
import type { PreparedStep } from './prepared-run.ts';
import type { ResolvedNeed, RunState, StepState } from './step-state.ts';
import { summarizeStep } from './step-summary.ts';
import { TargetStates, type TargetState } from './target-state.ts';
import * as words from './words.ts';

/** How the queue stops a run. */
export const queueStop: Stop = { outcome: 'cancelled', reason: words.stoppedByQueue };

/** How long after the plan's timeout the run ends, even if a cleanup has not finished. */
export const cleanupTimeMs = 3_600_000;

const hasOpenOrder = ({ outcome, attempt, next, status }: TargetState): boolean =>
  outcome === undefined && attempt > 0 && next === undefined && status !== 'sleeping';

export const isPlainCleanup = (step: Step): boolean => step.always === true && !isLimited(step);

/** Beside a half-way node, not even a cleanup may take other nodes out of service. */
const continuesAfter = ({ outcome }: Stop, step: Step): boolean =>
  outcome === 'timed_out' ? step.always === true : isPlainCleanup(step);

export const stopOfLoop = ({ stop }: StateFacts, step: Step): Stop | undefined =>
  stop !== undefined && continuesAfter(stop, step) ? undefined : stop;

export const wasStoppedFor = (cause: string, state: StepState): boolean =>
  [state, ...state.targets.list].some(({ reason }) => reason?.includes(cause));

/** The step's state after the stop. A target with an open order remains unfinished until the run has ended that order. */
export const stoppedBy = (stop: Stop, prepared: PreparedStep, state: StepState): StepState => {
  const { step, needs, withheldBy, hasStarted, outcome, loop } = state;
  if (continuesAfter(stop, step) || outcome !== undefined || loop !== undefined) return state;
  const states = state.targets.list.map((target): TargetState => {
    if (target.outcome !== undefined || hasOpenOrder(target)) return target;
    const { attempt, sinceMs, runs, last, isUntouched } = target;
    return { status: stop.outcome, ...stop, attempt, sinceMs, runs, last, isUntouched };
  });
  const stopped = {
    step,
    needs,
    withheldBy,
    isExcluded: false,
    hasQueue: false,
    targets: new TargetStates(prepared, states),
  };
  if (states.length > 0) return { ...stopped, ...summarizeStep(prepared, states) };
  return { ...stopped, hasStarted, ...stop };
};

/**
 * Whether the queue has kept the step from giving any order: by a stop, or by a wait that has used up the window. Such a step has not
 * failed, and there is nothing to roll back.
 */
export const wasKeptBackByQueue = (
  { stop, place }: StateFacts,
  { hasStarted, reason }: StepState,
): boolean => {
  const hasWaited = place !== undefined && (place.state === 'waiting' || place.waitedMs > 0);
  return !hasStarted && (stop === queueStop || (hasWaited && reason === words.windowClosed));
};

/**
 * For a cleanup in a sub-plan, once its needs have ended: the reason if the window or a stop has kept that sub-plan from starting. The
 * steps of a sub-plan share the start of their names. If they are all cleanups, the whole sub-plan is a cleanup of the plan around it.
 */
export const whySubPlanNeverStarted = (
  { name }: Step,
  needs: readonly ResolvedNeed[],
  stop: Stop | undefined,
): string | undefined => {
  const isStopped = ({ outcome, reason = '' }: StepState | TargetState): boolean =>
    outcome === 'timed_out' || reason === words.windowClosed || reason === stop?.reason;
  const above = needs.map(({ state }) => state).filter(({ step }) => step.always !== true);
  const path = parseStepName(name).shared.split('.');
  for (let depth = path.length - 1; depth > 0; depth -= 1) {
    const prefix = `${path.slice(0, depth).join('.')}.`;
    const siblings = above.filter(({ step }) => step.name.startsWith(prefix));
    if (siblings.length === 0) continue;
    const targets = siblings.flatMap((sibling) => sibling.targets.list);
    const isUntouched = targets.every(
      (target) => target.attempt === 0 && (target.outcome === 'skipped' || isStopped(target)),
    );
    return isUntouched ? [...siblings, ...targets].find(isStopped)?.reason : undefined;
  }
  return undefined;
};

/** The cleanups that have yet to finish. Those inside a loop count only for the nodes that have started it. */
export const unfinishedCleanups = ({ currentSteps }: RunState): readonly Step[] => {
  const unfinished = currentSteps.filter(
    ({ step, outcome }) => step.always === true && outcome === undefined,
  );
  const loops = new Set(unfinished.map(({ step }) => step.name));
  return unfinished.map(({ step }) => step).filter(({ iteration }) => !loops.has(iteration?.loop ?? ''));
};
