/** The stored result of a finished run: what a resumed run can skip, and which nodes failed or were skipped. */
import {
  isLoop,
  parseStepName,
  isOk,
  isLimited,
  type OrderResult,
  type PlanResult,
  type Step,
  type StepResult,
} from '../model/index.ts';
import { queueStop, unfinishedCleanups } from './cleanups.ts';
import type { RunFacts } from './facts.ts';
import { finalAnswers } from './final-answers.ts';
import { isRecoveryStep, stepsToRepeat } from './rules.ts';
import { runStateOf } from './run-state.ts';
import type { RunState, StepState } from './step-state.ts';
import { isTouched, type TargetState } from './target-state.ts';
import { causeSentence, leftHalfWayAt, withMissedCleanups } from './words.ts';

type OutcomeWithCause = Pick<OrderResult, 'outcome' | 'cause'>;

/** The result of a run that is cancelled now. `cause` names the user and the reason. */
export const cancelledResult = (facts: RunFacts, cause: string): PlanResult =>
  interruptedResult(runStateOf(facts), 'cancelled', cause);

/**
 * The result of a run that a restore cancels. Nothing advances meanwhile, so it is already the final record. But the original cluster went
 * on with the run:
 *
 *     the snapshot is saved      db1 is out of service, and is being migrated
 *     the run continues          db1 is put back in service
 *     the cluster is restored    it still says that db1 is out of service
 *
 * So its steps only show where the run stood. A resumed run takes none of them for done.
 */
export const restoredResult = (facts: RunFacts, atMs: number): PlanResult => ({
  ...cancelledResult(facts, 'cancelled by a restore: the nodes may have done more than is shown'),
  cancelledAtMs: atMs,
  isRestored: true,
});

/** The result of a run that cannot continue. */
export const failedResult = (facts: RunFacts, cause: string): PlanResult =>
  interruptedResult(runStateOf(facts), 'failed', cause);

/** The result of a run that the queue has stopped. Its cause names no rollback for which the stop has left nothing to undo. */
export const stoppedResult = (facts: RunFacts, cause: string): PlanResult => {
  const state = runStateOf(facts);
  const needless = new Set<string>();
  for (const { step, isExcluded } of runStateOf({ ...facts, stop: queueStop }).currentSteps)
    if (isExcluded && isRecoveryStep(step)) needless.add(step.name);
  for (const { step, hasStarted } of state.currentSteps) if (hasStarted) needless.delete(step.name);
  const missed = missedCleanups(state).filter((name) => !needless.has(name));
  const { halfWay: stoppedFor, newerRun } = facts.place ?? {};
  const obstacle = newerRun === undefined ? stoppedFor && { stoppedFor } : { newerRun };
  return resultWithAdvice(state, withMissedCleanups(cause, missed), obstacle);
};

export const resultWithAdvice = (
  state: RunState,
  cause: string,
  obstacle: Pick<PlanResult, 'stoppedFor' | 'newerRun'> = {},
): PlanResult => ({ ...resultOf(state, 'failed', cause), ...obstacle, hasAdvice: true });

/** The result of a run that ends at once. Its cause names the cleanups that this prevents, unless no work has started. */
export const interruptedResult = (
  state: RunState,
  outcome: PlanResult['outcome'],
  cause: string,
): PlanResult => resultOf(state, outcome, withMissedCleanups(cause, missedCleanups(state)));

const iterationOf = ({ iteration }: Step): string => (iteration ? `${iteration.loop}@${iteration.node}` : '');

/** A cleanup inside a loop is due only if work has started for its own node. */
const missedCleanups = (state: RunState): readonly string[] => {
  const work = state.currentSteps.filter(
    ({ step, hasStarted }) => hasStarted && step.work.kind !== 'approve',
  );
  const due = new Set(work.flatMap(({ step }) => ['', iterationOf(step)]));
  return unfinishedCleanups(state).flatMap((step) => (due.has(iterationOf(step)) ? step.name : []));
};

/** The names of the cleanups that a cancellation would prevent now. */
export const cleanupsMissedByCancelling = (facts: RunFacts): readonly string[] =>
  missedCleanups(runStateOf(facts));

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
  const repeated = stepsToRepeat(steps.map(({ step }) => step));
  const stepResults = steps.map((state, index): StepResult => {
    const unordered = unorderedUndoTargets(state);
    const result = {
      ...stepResult(state, unfinished),
      ...(unordered.length > 0 && { unordered }),
      ...(isLoop(state.step) && { halfDone: unfinishedNodes(state) }),
      ...(isLimited(state.step) && state.step.iteration === undefined && halfWayTargets(state)),
    };
    if (state.step.only === undefined) return result;
    return { ...result, ...finalAnswers(state, stepsVisibleTo(steps, index), repeated.has(state.step.name)) };
  });
  if (cause === undefined) return { outcome, steps: stepResults };
  // 'failed' only chooses the wording that replaces a blank cause.
  return { outcome, cause: causeSentence(cause, 'failed'), steps: stepResults };
};

const unorderedUndoTargets = ({ step, targets }: StepState): readonly string[] => {
  if (!isRecoveryStep(step) && step.always !== true) return [];
  return step.targets.filter((node) => {
    const target = targets.get(node);
    return target?.attempt === 0 && (target.outcome === undefined || target.outcome === 'timed_out');
  });
};

const unfinishedNodes = ({ step, targets }: StepState): readonly string[] =>
  step.targets.filter((node) => {
    const { attempt = 0, outcome = 'cancelled' } = targets.get(node) ?? {};
    return attempt > 0 && !isOk(outcome);
  });

const halfWayTargets = ({ step, targets }: StepState): Pick<StepResult, 'interrupted' | 'failed'> => {
  const wasInterrupted = ({ outcome, isInterrupted }: TargetState): boolean =>
    outcome === undefined ||
    (isLoop(step) ? isInterrupted === true : outcome === 'cancelled' || outcome === 'timed_out');
  const interrupted: string[] = [];
  const failed: string[] = [];
  for (const [index, target] of targets.list.entries())
    if (isTouched(target) && !isOk(target.outcome ?? 'cancelled'))
      (wasInterrupted(target) ? interrupted : failed).push(step.targets[index] ?? '');
  return { ...(interrupted.length > 0 && { interrupted }), failed };
};

/** A step inside a loop sees only those of its own iteration, which are listed together. */
const stepsVisibleTo = (steps: readonly StepState[], index: number): readonly StepState[] => {
  const nodeAt = (position: number): string | undefined => steps[position]?.step.iteration?.node;
  const node = nodeAt(index);
  if (node === undefined) return steps;
  let [start, end] = [index, index];
  while (nodeAt(start - 1) === node) start -= 1;
  while (nodeAt(end) === node) end += 1;
  return steps.slice(start, end);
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
    if (target.step !== undefined && isTouched(target))
      leftOut.push([node, withCause(unfinished.outcome, leftHalfWayAt(parseStepName(target.step).shared))]);
    else if (target.outcome === undefined) leftOut.push([node, unfinished]);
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
