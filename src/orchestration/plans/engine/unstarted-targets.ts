/** The states of targets that have no order in a step: they are waiting, are about to get their first order, or finish without one. */
import { isNodeWork, type Step } from '../plan.ts';
import type { PreparedStep } from './prepared-run.ts';
import {
  failedComparison,
  omittedValueProblem,
  withComparisonsToRecheck,
  withValues,
  type EarlierTargets,
} from './step-values.ts';
import type { TargetState } from './target-state.ts';
import * as words from './words.ts';

const noPuppetRuns: readonly string[] = [];

export const waitingState = (reason: string): TargetState => ({
  status: 'waiting',
  reason,
  attempt: 0,
  runs: noPuppetRuns,
});

export const skippedState = (reason: string): TargetState => ({
  status: 'skipped',
  outcome: 'skipped',
  reason,
  attempt: 0,
  runs: noPuppetRuns,
});

const failedState = (reason: string): TargetState => ({
  status: 'failed',
  outcome: 'failed',
  reason,
  attempt: 0,
  runs: noPuppetRuns,
});

export const unchangedState: TargetState = {
  status: 'unchanged',
  outcome: 'unchanged',
  attempt: 0,
  runs: noPuppetRuns,
};

export const aboutToStart = waitingState(words.aboutToBegin);

/** The state of a target whose first order is due at once, under `key`. */
export const stateWithFirstOrder = ({ work }: Step, key: string): TargetState =>
  isNodeWork(work) ? { ...aboutToStart, next: { key, work, atMs: 0 } } : aboutToStart;

/**
 * Checks the results of earlier steps that this step uses. The target finishes as `unchanged` if one of the step's `only` comparisons is
 * false, and as `failed` if a value is missing or too large. Undefined if the target has to do the work.
 */
export const finalStateWithoutOrder = (
  { step, passedBeforeResume }: PreparedStep,
  earlier: EarlierTargets,
  node: string,
): TargetState | undefined => {
  const problem = omittedValueProblem(step, earlier, node);
  if (problem !== undefined) return failedState(problem);

  // If the target passed its comparisons before the run was resumed, test only those that read a step which has been repeated since.
  const stepToTest = passedBeforeResume.has(node) ? withComparisonsToRecheck(step, earlier) : step;
  const mismatch = failedComparison(stepToTest, earlier, node);
  if (mismatch !== undefined)
    return { ...unchangedState, reason: words.skippedByComparison(mismatch.comparison, mismatch.actual) };

  if (!isNodeWork(step.work)) return undefined;
  const workOrProblem = withValues(step.work, step, earlier, node);
  return typeof workOrProblem === 'string' ? failedState(workOrProblem) : undefined;
};

/** Fills this node's values from earlier steps into the step's parameters. If that fails, it returns the step unchanged. */
export const stepWithValues = (step: Step, earlier: EarlierTargets, node: string): Step => {
  if (step.values === undefined || !isNodeWork(step.work)) return step;
  const workOrProblem = withValues(step.work, step, earlier, node);
  return typeof workOrProblem === 'string' ? step : { ...step, work: workOrProblem };
};
