/**
 * Finds steps that can block each other through a shared turn: a named permit that `atMost` nodes can hold at once. A node that fails keeps
 * its turn. This is part of checking a plan before it runs.
 *
 * A step lists the steps that must succeed first in `require`, those that must merely finish in `after`, and its conditions in `when`.
 */
import { advancesPerTarget, limitsOf, toleratesFailures } from '../../engine/index.ts';
import {
  listedSteps,
  sharedNameOf,
  isLoop,
  type ListedStep,
  type Plan,
  type PlanRun,
  type Step,
  type StepTurn,
} from '../../model/index.ts';

/** By step name: the names of the steps that have succeeded before any of its targets starts. */
type SucceededBefore = ReadonlyMap<string, ReadonlySet<string>>;

interface StepOrder {
  readonly succeededBefore: SucceededBefore;
  /** The steps that succeed only after one of their targets has started. */
  readonly certainToStart: readonly Step[];
}

interface TurnUser extends ListedStep {
  /** Set inside a loop. */
  readonly failuresElsewhereMax?: number;
}

/** A dry run needs no turn. */
const turnOf = ({ turn, noop }: Step): StepTurn | undefined => (noop ? undefined : turn);

/** All steps that use this step's turn, including the step itself. */
const stepsWithSameTurn = ({ steps }: Plan, step: Step): readonly Step[] => {
  const name = turnOf(step)?.name;
  return name === undefined ? [] : steps.filter((other) => turnOf(other)?.name === name);
};

/** The names of all steps whose turn is used by several steps, at least one of which may wait for a value while holding it. */
export const stepsThatShareTurns = (
  plan: Plan,
  waitsForValue: (step: Step) => boolean,
): ReadonlySet<string> => {
  const waiting = new Set(plan.steps.filter((step) => turnOf(step) !== undefined && waitsForValue(step)));
  const sharing = plan.steps.filter((step) => {
    const turnUsers = stepsWithSameTurn(plan, step);
    return turnUsers.length > 1 && turnUsers.some((turnUser) => waiting.has(turnUser));
  });
  return new Set(sharing.map(({ name }) => name));
};

/**
 * The steps that can be blocked because a failed node keeps its turn. That is intended, and an operator can release the turn, so
 * the check does not report the plan as stuck.
 */
export const stepsBlockableByKeptTurns = (plan: Plan): readonly string[] => [
  ...turnKeepersOf({ plan, noop: false, skip: [] }).keys(),
];

/** For each such step, by shared name: the steps whose failed nodes can block it, which may include the step itself. */
export const turnKeepersOf = ({
  plan,
  noop,
  skip,
  resumes,
}: PlanRun): ReadonlyMap<string, readonly string[]> => {
  const keepersByStep = new Map<string, readonly string[]>();
  if (noop || plan.steps.every((step) => turnOf(step) === undefined)) return keepersByStep;
  const listed = { ...plan, steps: withLoopsAsSteps(listedSteps(plan.steps)) };
  const skipped = new Set(skip.map(sharedNameOf));
  const mayBeBypassed = ({ name, when }: Step): boolean =>
    when.length > 0 || skipped.has(name) || resumes !== undefined;
  const succeededBefore = stepsSucceededBefore(listed, mayBeBypassed);
  const certainToStart = listed.steps.filter(
    (step) => !mayBeBypassed(step) && limitsOf(step).failuresMaxToSucceed !== Infinity,
  );
  for (const step of listed.steps) {
    const keepers = keepersOf(listed, step, { succeededBefore, certainToStart }).map(({ name }) => name);
    if (keepers.length > 0)
      keepersByStep.set(step.name, [...(keepersByStep.get(step.name) ?? []), ...keepers]);
  }
  return keepersByStep;
};

/** Each step of a loop gets the loop's dependencies and its tolerance for failures, and the loop then requires its steps. */
const withLoopsAsSteps = (steps: readonly ListedStep[]): readonly TurnUser[] =>
  steps.flatMap((step): readonly TurnUser[] => {
    if (!isLoop(step)) return step.iteration === undefined ? [step] : [];
    const inner = steps
      .filter(({ iteration }) => iteration?.loop === step.name)
      .map((one) => ({
        ...one,
        failuresElsewhereMax: failuresElsewhereMaxOf(one, step),
        require: [...step.require, ...one.require],
        after: [...step.after, ...one.after],
        when: [...step.when, ...one.when],
        waitForAll: one.waitForAll === true || one.runsOnLoopNode === true || one.require.length === 0,
        ...(step.maxFailures !== 0 && { maxFailures: one.targets.length }),
      }));
    return [...inner, { ...step, require: [...step.require, ...inner.map(({ name }) => name)] }];
  });

/** How many of the step's targets can have failed in other iterations, while one of this iteration has yet to start. */
const failuresElsewhereMaxOf = (step: ListedStep, loop: Step): number => {
  if (step.catchErrors || toleratesFailures(step)) return Infinity;
  // A node that is inside the loop continues although the others have failed.
  const iterations = (loop.maxFailures ?? 0) + (loop.concurrency ?? 1) - 1;
  return step.runsOnLoopNode === true || iterations === 0 ? iterations : Infinity;
};

/** Empty unless failed nodes can keep all permits of the step's turn while one of its targets has yet to start. */
const keepersOf = (plan: Plan, step: TurnUser, order: StepOrder): readonly Step[] => {
  const turn = turnOf(step);
  if (turn === undefined) return [];
  const rivals = stepsWithSameTurn(plan, step).filter(
    (other) => other !== step && canBlock(other, step, order),
  );
  // Only another node can block a node.
  if (countNodes([step, ...rivals]) <= 1) return [];
  // In the worst case, all targets of the rivals fail, and as many of the step's own as it tolerates, except for the one that waits.
  const failuresHere = step.runsOnLoopNode === true ? 0 : limitsOf(step).failuresMaxToContinue;
  const ownFailuresMax = Math.min(failuresHere + (step.failuresElsewhereMax ?? 0), step.targets.length - 1);
  // If the steps disagree, the lowest limit applies.
  const atMost = Math.min(turn.atMost, ...rivals.map((rival) => rival.turn?.atMost ?? Infinity));
  if (countNodes(rivals) + ownFailuresMax < atMost) return [];
  return ownFailuresMax > 0 ? [step, ...rivals] : rivals;
};

/** Whether a node can fail in `other`, and so keep its turn, while `step` still has targets to start. */
const canBlock = (other: TurnUser, step: Step, order: StepOrder): boolean => {
  if (other.failuresElsewhereMax === Infinity && other.iteration?.loop === step.iteration?.loop) return true;
  if (startsAfterEndOf(other, step, order)) return false;
  const stepRequiresOther = order.succeededBefore.get(step.name)?.has(other.name) === true;
  // `step` then starts only if `other` succeeds, so `other` must be able to succeed despite a failed node.
  if (stepRequiresOther) return limitsOf(other).failuresMaxToSucceed !== 0;
  return true;
};

/** Whether no target of `step` starts until `earlier` has finished, because of `require`, `when` or `after`. */
const startsAfterEndOf = (
  step: Step,
  earlier: Step,
  { succeededBefore, certainToStart }: StepOrder,
): boolean => {
  const succeeded = succeededBefore.get(step.name) ?? new Set();
  const isOrHasEarlier = (name: string): boolean => name === earlier.name || name === earlier.iteration?.loop;
  const waitsForEnd = (one: Step): boolean =>
    one.when.some(({ steps }) => steps.some(isOrHasEarlier)) ||
    (one.after.includes(earlier.name) && waitsForWhole(one, earlier));
  return (
    succeeded.has(earlier.name) ||
    waitsForEnd(step) ||
    certainToStart.some((one) => succeeded.has(one.name) && waitsForEnd(one))
  );
};

/** Whether every target of `step` waits for all targets of `earlier`. A node that is in both steps normally waits only for itself. */
const waitsForWhole = (step: Step, earlier: Step): boolean => {
  if (!advancesPerTarget(step)) return true;
  const targets = new Set(step.targets);
  const haveCommonNode = earlier.targets.some((node) => targets.has(node));
  return !haveCommonNode;
};

/**
 * Follows `require` transitively. One pass is enough, because a step can require only steps that are listed before it.
 *
 * A step that tolerates all its targets succeeds whatever has happened above it. One that is bypassed passes its needs on, and the later step
 * then waits for them at its own pace.
 */
const stepsSucceededBefore = ({ steps }: Plan, mayBeBypassed: (step: Step) => boolean): SucceededBefore => {
  const stepsByName = Map.groupBy(steps, ({ name }) => name);
  const succeededBefore = new Map<string, ReadonlySet<string>>();
  for (const step of steps) {
    const waitsFor = (name: string): boolean =>
      (stepsByName.get(name) ?? []).every((one) => waitsForWhole(step, one));
    const names = new Set<string>();
    for (const earlier of step.require.flatMap((name) => stepsByName.get(name) ?? [])) {
      if (waitsForWhole(step, earlier)) names.add(earlier.name);
      if (limitsOf(earlier).failuresMaxToSucceed === Infinity) continue;
      for (const name of succeededBefore.get(earlier.name) ?? [])
        if (!names.has(name) && (!mayBeBypassed(earlier) || waitsFor(name))) names.add(name);
    }
    succeededBefore.set(step.name, names);
  }
  return succeededBefore;
};

/** The number of distinct nodes that these steps target. */
const countNodes = (steps: readonly Step[]): number => new Set(steps.flatMap(({ targets }) => targets)).size;
