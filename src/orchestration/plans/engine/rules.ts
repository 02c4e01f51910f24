/**
 * The basic rules of a plan, each defined once: what a step needs from earlier steps, whether it takes part, when its targets start, and
 * its outcome. The engine (`run-state.ts`), `plan check` and the Petri net drawing all call these functions.
 *
 * A run's window is the period in which its targets may start. A step's turn is a cluster-wide semaphore that each target must hold.
 *
 * docs/internals/orchestration.md explains how to add a keyword.
 */
import {
  isOk,
  resultReferenceText,
  concurrencyOf,
  type Outcome,
  type Comparison,
  type Condition,
  type Step,
} from '../model/index.ts';
import type { ClosedWindow } from './facts.ts';
import * as words from './words.ts';

/** A step's dependency on an earlier step. */
export interface Need {
  readonly step: string;
  /** True if the earlier step must have succeeded; false if it merely must have finished. */
  readonly ok: boolean;
}

export const needsOf = ({ require, after }: Step): readonly Need[] => [
  ...require.map((step) => ({ step, ok: true })),
  ...after.map((step) => ({ step, ok: false })),
];

/** Whether a target may start as soon as it has finished the earlier steps itself, without waiting for their other targets. */
export const advancesPerTarget = ({ waitForAll = false }: Pick<Step, 'waitForAll'>): boolean => !waitForAll;

/** The steps whose outcomes this step depends on, through needs or conditions. */
export const dependenciesOf = (step: Step): readonly string[] => [
  ...needsOf(step).map((need) => need.step),
  ...step.when.flatMap((condition) => condition.steps),
];

/** Whether the outcome of an earlier step, or of the same target in that step, satisfies the need. */
export const isMetBy = ({ ok: mustSucceed }: Pick<Need, 'ok'>, outcome: Outcome): boolean =>
  !mustSucceed || isOk(outcome);

export interface StepEnd {
  readonly outcome: Outcome;
  /** The operator skipped the step, or its condition is false. The outcome is then `skipped`, but this is not a failure. */
  readonly isExcluded: boolean;
}

/** A condition such as `when: deploy.ok` refers to one earlier step, or to all steps of a sub-plan. Each of these steps casts a vote. */
export type Vote = 'for' | 'against' | 'neither';

/** Evaluates one condition. A step runs only if all of its conditions hold. */
export const conditionHolds = (votes: readonly Vote[]): boolean =>
  votes.includes('for') && !votes.includes('against');

/** The vote of one finished step. `caught` lists the steps whose failures are caught inside their sub-plan. */
export const voteOf = (
  { is: wantedOutcome, caught = [] }: Condition,
  { name }: Pick<Step, 'name'>,
  { outcome, isExcluded }: StepEnd,
): Vote => {
  const hasFailed = !isOk(outcome) && !isExcluded && !caught.includes(name);
  switch (wantedOutcome) {
    case 'ok':
      // No step may have failed, and at least one must have run.
      if (hasFailed) return 'against';
      return outcome === 'skipped' ? 'neither' : 'for';
    case 'failed':
      return hasFailed ? 'for' : 'neither';
    default:
      return outcome === wantedOutcome ? 'for' : 'neither';
  }
};

/** The answer to `comparison`, if it follows from `known` being true. */
export const impliedAnswer = (comparison: Comparison, known: Comparison): boolean | undefined => {
  if (resultReferenceText(comparison) !== resultReferenceText(known)) return undefined;
  if (known.text === comparison.text) return comparison.isEqual === known.isEqual;
  return known.isEqual ? !comparison.isEqual : undefined;
};

/** Whether the step runs only after a failure, such as a rollback. */
export const isRecoveryStep = ({ when }: Step): boolean =>
  when.some(({ is }) => is === 'failed' || is === 'skipped');

/** The names of the steps that a resumed run repeats even where they have succeeded. */
export const stepsToRepeat = (steps: readonly Step[]): ReadonlySet<string> => {
  const names = new Set<string>();
  for (const { name, repeatOnResume, only = [], values = [] } of steps) {
    if (repeatOnResume) names.add(name);
    // A step whose result is compared or used as a parameter must run again, because results are deleted with their orders.
    for (const reference of [...only, ...values]) names.add(reference.step);
  }
  return names;
};

/**
 * Whether a pass through `other` makes up for one that `loop` has left half-way. A later loop may be for something else, such as a check,
 * so it must have the same sub-plan.
 */
export const canTakeOver = ({ work: other }: Step, { work: own }: Step, isEarlier: boolean): boolean =>
  isEarlier || (other.kind === 'for_each' && own.kind === 'for_each' && other.plan === own.plan);

/**
 * Whether the run's window prevents the step from starting. A window that has passed is `closing` until the running targets have finished.
 * Recovery steps are exempt during that time, so that a bad version can still be rolled back. Cleanups are always exempt.
 */
export const isBlockedByWindow = (step: Step, window: ClosedWindow | undefined): boolean =>
  step.always !== true && (window === 'closed' || (window === 'closing' && !isRecoveryStep(step)));

/** How many of a step's targets are running, and how many finished without success. */
export interface TargetCounts {
  readonly running: number;
  readonly failed: number;
}

/** Whether the step's limits let another target start. `later`: after running targets have finished. */
export type Admission =
  { readonly kind: 'now' } | { readonly kind: 'later' | 'never'; readonly reason: string };

const now: Admission = { kind: 'now' };

/** How many targets may fail or be overtaken, because their nodes do not start their orders, before the others must keep the listed order. */
export const overtakenMaxOf = ({ keepsOrder, maxFailures = 0 }: Step): number =>
  keepsOrder === true ? maxFailures : Infinity;

/** Decides whether one more target may start. `window` is undefined unless the run's window has passed. */
export const admissionOf = (
  step: Step,
  { running, failed }: TargetCounts,
  window?: ClosedWindow,
): Admission => {
  const concurrency = concurrencyOf(step);
  // Without `max_failures`, all targets are tried, although the first failure already fails the step.
  const { maxFailures } = step;
  if (maxFailures !== undefined && failed > maxFailures)
    return { kind: 'never', reason: words.tooManyFailed(maxFailures) };
  if (isBlockedByWindow(step, window)) {
    // A step that has already failed finishes without waiting for `closed`, so that its recovery steps can still start.
    const hasStepFailed = failed > (maxFailures ?? 0);
    return { kind: window === 'closed' || hasStepFailed ? 'never' : 'later', reason: words.windowClosed };
  }
  return running < concurrency ? now : { kind: 'later', reason: words.waitsForSlot(concurrency) };
};

/** Replaces the step's turn with the equivalent concurrency limit, assuming that nothing else uses the turn. */
export const withTurnAsLimit = (step: Step): Step => {
  const { turn, ...rest } = step;
  return turn === undefined ? step : { ...rest, concurrency: concurrencyOf(step) };
};

/** The outcome of a step whose targets have all finished. `bad` counts the unsuccessful targets by outcome. */
export const outcomeOfStep = (
  { targets, maxFailures = 0 }: Step,
  { hasChanged, bad }: { readonly hasChanged: boolean; readonly bad: ReadonlyMap<Outcome, number> },
): Outcome => {
  let failures = 0;
  for (const count of bad.values()) failures += count;
  // `max_failures` never overrides a refused approval.
  const failuresTolerated = targets.length > 0 ? maxFailures : 0;
  if (failures <= failuresTolerated) return hasChanged ? 'changed' : 'unchanged';
  // Targets are skipped as a consequence of other problems. If all other bad outcomes agree, such as `timed_out`, the step has that outcome.
  const causes = [...bad.keys()].filter((outcome) => outcome !== 'skipped');
  if (causes.length > 1) return 'failed';
  return causes[0] ?? 'skipped';
};

/** Passes the step's `concurrency` (as 'work') and `maxFailures` (as 'failures') through `change`. Undefined removes a limit. */
export const withLimits = (
  { concurrency, maxFailures, ...rest }: Step,
  change: (limit: number, kind: 'work' | 'failures') => number | undefined,
): Step => {
  const newConcurrency = concurrency && change(concurrency, 'work');
  const newMaxFailures = maxFailures === undefined ? undefined : change(maxFailures, 'failures');
  return {
    ...rest,
    ...(newConcurrency !== undefined && { concurrency: newConcurrency }),
    ...(newMaxFailures !== undefined && { maxFailures: newMaxFailures }),
  };
};

/**
 * The thresholds of `admissionOf` and `outcomeOfStep`, for the Petri net and `plan check`. Infinity means that no limit is
 * reached.
 */
export interface Limits {
  /** How many targets can run at the same time. */
  readonly atOnce: number;
  /** With more failed targets than this, no further target starts. */
  readonly failuresMaxToContinue: number;
  /** With more failed targets than this, the step fails. */
  readonly failuresMaxToSucceed: number;
}

const limitsCache = new WeakMap<Step, Limits>();

/** Derives the limits by probing the rules above, so the two cannot disagree. */
export const limitsOf = (step: Step): Limits => {
  const cached = limitsCache.get(step);
  if (cached !== undefined) return cached;
  const canRunAtOnce = (count: number): boolean =>
    count === 0 || admissionOf(step, { running: count - 1, failed: 0 }).kind === 'now';
  const continuesAfter = (failed: number): boolean =>
    admissionOf(step, { running: 0, failed }).kind !== 'never';
  const succeedsDespite = (failed: number): boolean =>
    isOk(outcomeOfStep(step, { hasChanged: false, bad: new Map([['failed', failed]]) }));
  // An approval step has no targets, and is treated as one.
  const targetCount = Math.max(step.targets.length, 1);
  const limits = {
    atOnce: largestWhere(targetCount, canRunAtOnce),
    failuresMaxToContinue: largestWhere(targetCount, continuesAfter),
    failuresMaxToSucceed: largestWhere(targetCount, succeedsDespite),
  };
  limitsCache.set(step, limits);
  return limits;
};

/** Binary search for the largest number that satisfies `holdsFor`. Infinity if even `count` does. */
const largestWhere = (count: number, holdsFor: (number: number) => boolean): number => {
  if (holdsFor(count)) return Infinity;
  let most = 0;
  let tooMany = count;
  while (tooMany - most > 1) {
    const middle = Math.floor((most + tooMany) / 2);
    if (holdsFor(middle)) most = middle;
    else tooMany = middle;
  }
  return most;
};

export const toleratesFailures = (step: Step): boolean => limitsOf(step).failuresMaxToSucceed > 0;

/** Whether the step can succeed without one of its nodes. */
export const maySpareNodes = (step: Step): boolean =>
  toleratesFailures(step) || step.leavesOutFailed === true;

/** A limit that is given as a share of the targets. */
export const percentOf = (percent: number, targetCount: number): number =>
  Math.floor((percent * targetCount) / 100);

/** Whether the step's outcome is a failure that nothing catches. Inside a loop, it is a failure of that node. */
export const isUncaughtFailure = ({ catchErrors }: Step, { outcome, isExcluded }: StepEnd): boolean =>
  !isOk(outcome) && !isExcluded && !catchErrors;

/** Whether the step's outcome makes the whole plan fail. For the steps inside a loop, the loop's own outcome decides. */
export const failsPlan = (step: Step, end: StepEnd): boolean =>
  step.iteration === undefined && isUncaughtFailure(step, end);
