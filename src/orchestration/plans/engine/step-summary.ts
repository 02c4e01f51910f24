/** Derives a step's outcome and reason from those of its targets. */
import { isOk, type Outcome } from '../model/index.ts';
import type { PreparedStep } from './prepared-run.ts';
import { outcomeOfStep } from './rules.ts';
import { countsAsFailed, type TargetState } from './target-state.ts';
import * as words from './words.ts';

interface StepSummary {
  readonly hasStarted: boolean;
  /** Set once all targets have finished. */
  readonly outcome?: Outcome;
  readonly reason?: string;
}

/** `states` is in the order of `step.targets`. */
export const summarizeStep = (
  { step, hasChanged: changedBeforeResume }: PreparedStep,
  states: readonly TargetState[],
): StepSummary => {
  let hasStarted = false;
  let hasEnded = true;
  let hasChanged = changedBeforeResume;
  /** The number of targets with each unsuccessful outcome. */
  const bad = new Map<Outcome, number>();
  const failures: words.NodeFailure[] = [];
  for (const [index, state] of states.entries()) {
    const { outcome, attempt, reason = '' } = state;
    hasStarted ||= attempt > 0;
    if (outcome === undefined) hasEnded = false;
    else if (isOk(outcome)) hasChanged ||= outcome === 'changed';
    else if (state.isLeftOut !== true) {
      bad.set(outcome, (bad.get(outcome) ?? 0) + 1);
      if (outcome !== 'skipped') failures.push({ node: step.targets[index] ?? '', reason });
    }
  }
  if (!hasEnded) {
    // Until the step starts, its first target's reason explains what it waits for.
    const reason = states[0]?.reason;
    return hasStarted || reason === undefined ? { hasStarted } : { hasStarted, reason };
  }
  const hasLostAllNodes = states.length > 0 && states.every(({ isLeftOut }) => isLeftOut);
  const outcome = hasLostAllNodes ? 'skipped' : outcomeOfStep(step, { hasChanged, bad });
  if (isOk(outcome)) return { hasStarted, outcome };
  const [first, ...others] = failures;
  // If targets were only skipped, their reason already names the failure that caused it.
  if (first === undefined)
    return { hasStarted, outcome, reason: (states.find(countsAsFailed) ?? states[0])?.reason ?? '' };
  const counts = { skipped: bad.get('skipped') ?? 0, targets: step.targets.length };
  return { hasStarted, outcome, reason: words.failedOn(outcome, { first, others, ...counts }) };
};
