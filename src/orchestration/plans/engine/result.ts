/** The stored result of a finished run: what a resumed run can skip, and which nodes failed or were skipped. */
import { shortened } from '../../../lib/values/index.ts';
import { limits } from '../../../protocol/index.ts';
import { isOk, type OrderResult } from '../orders/order.ts';
import type { PlanResult, StepResult } from '../plan.ts';
import type { RunFacts } from './facts.ts';
import { dueTargets } from './resume.ts';
import { runStateOf, type RunState, type StepState } from './run-state.ts';
import { causeSentence, tooManyFailuresToList } from './words.ts';

type OutcomeWithCause = Pick<OrderResult, 'outcome' | 'cause'>;

/** The result that cancels a run when it is written to the run's result key. `cause` names the user and the reason. */
export const cancelledResult = (facts: RunFacts, cause: string): PlanResult =>
  resultOf(runStateOf(facts), 'cancelled', cause);

/** The result of a run that cannot continue. */
export const failedResult = (facts: RunFacts, cause: string): PlanResult =>
  resultOf(runStateOf(facts), 'failed', cause);

/** The outcome given to all steps and targets that are still unfinished when the run ends. */
export const outcomeOfUnfinished = (
  outcome: PlanResult['outcome'],
  cause: string | undefined,
): OutcomeWithCause => {
  const stepOutcome = outcome === 'timed_out' ? 'timed_out' : 'cancelled';
  return { outcome: stepOutcome, cause: causeSentence(cause, stepOutcome) };
};

export const resultOf = (
  { steps }: RunState,
  outcome: PlanResult['outcome'],
  cause: string | undefined,
): PlanResult => {
  const unfinished = outcomeOfUnfinished(outcome, cause);
  const stepResults = steps.map((state): StepResult => {
    const result = stepResult(state, unfinished);
    if (state.step.only === undefined) return result;
    // A step with `only` runs on the targets whose earlier results pass a test. Half-done work could make a target fail that test when the
    // run is resumed, so `due` records the targets that must then run without being tested again.
    return { ...result, due: dueTargets(state, steps) };
  });
  if (cause === undefined) return shrinkToFit({ outcome, steps: stepResults });
  // 'failed' only chooses the wording that replaces a blank cause.
  return shrinkToFit({ outcome, cause: causeSentence(cause, 'failed'), steps: stepResults });
};

/** Sorts the step's targets into `done` (succeeded) and `leftOut` (failed, skipped or unfinished). */
export const stepResult = (
  { step, outcome, reason, targets }: StepState,
  unfinished: OutcomeWithCause,
): StepResult => {
  const done: string[] = [];
  const unchanged: string[] = [];
  const leftOut: [string, OutcomeWithCause][] = [];
  for (const [index, target] of targets.list.entries()) {
    const node = step.targets[index] ?? '';
    if (target.outcome === undefined) leftOut.push([node, unfinished]);
    else if (!isOk(target.outcome)) leftOut.push([node, withCause(target.outcome, target.reason)]);
    else {
      done.push(node);
      if (target.outcome === 'unchanged') unchanged.push(node);
    }
  }
  return {
    name: step.name,
    ...(outcome === undefined ? unfinished : withCause(outcome, reason)),
    done,
    ...(unchanged.length > 0 && { unchanged }),
    leftOut: Object.fromEntries(leftOut),
  };
};

const withCause = (outcome: OutcomeWithCause['outcome'], cause: string | undefined): OutcomeWithCause => ({
  outcome,
  ...(cause !== undefined && { cause }),
});

/** Leaves space for the key and the rest of the write. */
const bytesMax = limits.valueBytesMax - 16 * 1024;

const isTooLong = (result: PlanResult): boolean =>
  new TextEncoder().encode(JSON.stringify(result)).length > bytesMax;

/** With ten thousand targets, the result can exceed the value limit. Shortens the causes until it fits. */
const shrinkToFit = (result: PlanResult): PlanResult => {
  if (!isTooLong(result)) return result;
  for (const length of [100, 30]) {
    const shorter = { ...result, steps: result.steps.map((step) => withShortCauses(step, length)) };
    if (!isTooLong(shorter)) return shorter;
  }
  // Keep only what a resumed run needs. That is never larger than the plan, so it fits.
  return { ...result, steps: result.steps.map(withoutFailedTargets) };
};

const withShortCauses = (step: StepResult, length: number): StepResult => ({
  ...step,
  leftOut: Object.fromEntries(
    Object.entries(step.leftOut).map(([node, { outcome, cause = '' }]) => [
      node,
      { outcome, cause: shortened(cause, length) },
    ]),
  ),
});

const withoutFailedTargets = ({ name, outcome, cause, done, due, leftOut }: StepResult): StepResult => {
  const count = Object.keys(leftOut).length;
  const shortCause = cause && shortened(cause, 30);
  const summary = count === 0 ? shortCause : tooManyFailuresToList(shortCause, count);
  return {
    name,
    outcome,
    ...(summary !== undefined && { cause: summary }),
    done,
    ...(due && { due }),
    leftOut: {},
  };
};
