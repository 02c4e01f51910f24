/** The states of targets that have no order in a step: they are waiting, are about to get their first order, or finish without one. */
import { isNodeWork, type Step } from '../model/index.ts';
import type { PreparedStep } from './prepared-run.ts';
import {
  failedComparison,
  omittedValueProblem,
  unknownResult,
  withComparisonsToRecheck,
  withValues,
  type EarlierTargets,
} from './step-values.ts';
import { noPuppetRuns, type TargetState } from './target-state.ts';
import type { WithheldBy } from './unknown-results.ts';
import * as words from './words.ts';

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

export const failedState = (reason: string): TargetState => ({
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

/** A dry run counts a target that may have work as `changed`, like a command that it does not run. Real work never rests on a guess. */
const stateWithUnknownResult = (source: string, by: WithheldBy, isDryRun: boolean): TargetState => {
  if (by === 'window') return skippedState(words.windowClosed);
  if (by === 'skip' || !isDryRun) return failedState(words.resultUnknown(source));
  return { ...unchangedState, status: 'changed', outcome: 'changed', reason: words.mayRun(source) };
};

/**
 * For a target that succeeded before the run was resumed. Undefined if it must repeat the step, because a comparison above it has become
 * true, and the target has done that work since.
 */
export const stateOfDoneTarget = (
  { recomparedIn }: PreparedStep,
  earlier: EarlierTargets,
  node: string,
): TargetState | undefined => {
  for (const name of recomparedIn?.get(node) ?? []) {
    const target = earlier(name)?.targets.get(node);
    if (target === undefined) continue;
    if (target.outcome === undefined) return waitingState(words.waitsForStepOnNode(name));
    if (target.attempt > 0 && target.outcome !== 'unchanged') return undefined;
  }
  return unchangedState;
};

/**
 * Checks the results of earlier steps that this step uses. The target finishes as `unchanged` if one of the step's `only` comparisons is
 * false, and as `failed` if a value is missing or too large. It gets no order either if a result is unknown.
 * Undefined if the target has to do the work.
 */
export const finalStateWithoutOrder = (
  { step, passedBeforeResume, isDryRun }: PreparedStep,
  earlier: EarlierTargets,
  node: string,
): TargetState | undefined => {
  const problem = omittedValueProblem(step.only ?? [], earlier, node);
  if (problem !== undefined) return failedState(problem);

  // If the target passed its comparisons before the run was resumed, test only those that read a step which has been repeated since.
  const stepToTest = passedBeforeResume.has(node) ? withComparisonsToRecheck(step, earlier) : step;
  const mismatch = failedComparison(stepToTest, earlier, node);
  if (mismatch !== undefined) {
    const reason = words.skippedByComparison(mismatch.comparison, mismatch.actual);
    return { ...unchangedState, reason, isUnselected: true };
  }
  const valueProblem = omittedValueProblem(step.values ?? [], earlier, node);
  if (valueProblem !== undefined) return failedState(valueProblem);
  const unknown = unknownResult(stepToTest, earlier, node);
  if (unknown !== undefined) return stateWithUnknownResult(unknown.source, unknown.by, isDryRun);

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
