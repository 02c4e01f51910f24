/**
 * Cleanups are the steps with `always`. If one is unfinished at the plan's timeout, the run does not end at once: all other steps are
 * stopped, and the cleanups then get some more time.
 */
import type { Step } from '../plan.ts';
import type { StateFacts } from './facts.ts';
import type { PreparedStep } from './prepared-run.ts';
import type { RunState, StepState } from './step-state.ts';
import { summarizeStep } from './step-summary.ts';
import { TargetStates, type TargetState } from './target-state.ts';
import * as words from './words.ts';

/** How long after the plan's timeout the run ends, even if a cleanup has not finished. */
export const cleanupTimeMs = 3_600_000;

const hasOpenOrder = ({ outcome, attempt, next, status }: TargetState): boolean =>
  outcome === undefined && attempt > 0 && next === undefined && status !== 'sleeping';

/** The step's state after the plan's timeout. A target with an open order remains unfinished until the run has ended that order. */
export const stoppedByTimeout = (
  { run }: StateFacts,
  prepared: PreparedStep,
  state: StepState,
): StepState => {
  const { step, needs, withheldBy, hasStarted, outcome, loop } = state;
  if (step.always === true || outcome !== undefined || loop !== undefined) return state;
  const reason = words.planTimedOut(run.plan.timeoutMs);
  const states = state.targets.list.map((target): TargetState => {
    if (target.outcome !== undefined || hasOpenOrder(target)) return target;
    const { attempt, sinceMs, runs, last } = target;
    return { status: 'timed_out', outcome: 'timed_out', reason, attempt, sinceMs, runs, last };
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
  return { ...stopped, hasStarted, outcome: 'timed_out', reason };
};

/** The cleanups that have yet to finish. Those inside a loop count only for the nodes that have started it. */
export const unfinishedCleanups = ({ currentSteps }: RunState): readonly Step[] => {
  const unfinished = currentSteps.filter(
    ({ step, outcome }) => step.always === true && outcome === undefined,
  );
  const loops = new Set(unfinished.map(({ step }) => step.name));
  return unfinished.map(({ step }) => step).filter(({ iteration }) => !loops.has(iteration?.loop ?? ''));
};
