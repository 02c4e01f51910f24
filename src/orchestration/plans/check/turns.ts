/**
 * Finds steps that can block each other through a shared turn: a named permit that `atMost` nodes can hold at once. A node that fails keeps
 * its turn. This is part of checking a plan before it runs.
 *
 * A step lists the steps that must succeed first in `require`, those that must merely finish in `after`, and its conditions in `when`.
 */
import { advancesPerTarget, limitsOf } from '../engine/rules.ts';
import { listedSteps, type ListedStep } from '../listed-steps.ts';
import { isLoop } from '../loops.ts';
import type { Plan, Step, StepTurn } from '../plan.ts';

/** By step name: the names of the steps that have succeeded before any of its targets starts. */
type SucceededBefore = ReadonlyMap<string, ReadonlySet<string>>;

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
export const stepsBlockableByKeptTurns = (plan: Plan): readonly string[] => {
  if (plan.steps.every((step) => turnOf(step) === undefined)) return [];
  const steps = withLoopsAsSteps(listedSteps(plan.steps));
  const listed = { ...plan, steps };
  const succeededBefore = stepsSucceededBefore(listed);
  return steps.filter((step) => isBlockable(listed, step, succeededBefore)).map(({ name }) => name);
};

/** Each step of a loop gets the loop's dependencies and its tolerance for failures, and the loop then requires its steps. */
const withLoopsAsSteps = (steps: readonly ListedStep[]): readonly ListedStep[] =>
  steps.flatMap((step) => {
    if (!isLoop(step)) return step.iteration === undefined ? [step] : [];
    const inner = steps
      .filter(({ iteration }) => iteration?.loop === step.name)
      .map((one) => ({
        ...one,
        require: [...step.require, ...one.require],
        after: [...step.after, ...one.after],
        when: [...step.when, ...one.when],
        waitForAll: one.waitForAll === true || one.runsOnLoopNode === true || one.require.length === 0,
        ...(step.maxFailures !== 0 && { maxFailures: one.targets.length }),
      }));
    return [...inner, { ...step, require: inner.map(({ name }) => name) }];
  });

/** How many of the step's own targets can have failed while another has yet to start. */
const ownFailuresMaxOf = ({ steps }: Plan, step: ListedStep): number => {
  const loop = steps.find(({ name }) => name === step.iteration?.loop);
  if (loop === undefined || step.runsOnLoopNode !== true || step.catchErrors)
    return limitsOf(step).failuresMaxToContinue;
  // A node that is inside the loop continues although the others have failed.
  return (loop.maxFailures ?? 0) + (loop.concurrency ?? 1) - 1;
};

/** Whether failed nodes can keep all permits of the step's turn while one of its targets has yet to start. */
const isBlockable = (plan: Plan, step: Step, succeededBefore: SucceededBefore): boolean => {
  const turn = turnOf(step);
  if (turn === undefined) return false;
  const rivals = stepsWithSameTurn(plan, step).filter(
    (other) => other !== step && canBlock(other, step, succeededBefore),
  );
  // Only another node can block a node.
  if (countNodes([step, ...rivals]) <= 1) return false;
  // In the worst case, all targets of the rivals fail, and as many of the step's own as it tolerates, except for the one that waits.
  const ownFailuresMax = Math.min(ownFailuresMaxOf(plan, step), step.targets.length - 1);
  return countNodes(rivals) + ownFailuresMax >= turn.atMost;
};

/** Whether a node can fail in `other`, and so keep its turn, while `step` still has targets to start. */
const canBlock = (other: Step, step: Step, succeededBefore: SucceededBefore): boolean => {
  if (startsAfterEndOf(other, step, succeededBefore)) return false;
  const stepRequiresOther = succeededBefore.get(step.name)?.has(other.name) === true;
  // `step` then starts only if `other` succeeds, so `other` must be able to succeed despite a failed node.
  if (stepRequiresOther) return limitsOf(other).failuresMaxToSucceed !== 0;
  return true;
};

/** Whether no target of `step` starts until `earlier` has finished, because of `require`, `when` or `after`. */
const startsAfterEndOf = (step: Step, earlier: Step, succeededBefore: SucceededBefore): boolean =>
  succeededBefore.get(step.name)?.has(earlier.name) === true ||
  step.when.some(({ steps }) => steps.includes(earlier.name)) ||
  (step.after.includes(earlier.name) && waitsForWhole(step, earlier));

/** Whether every target of `step` waits for all targets of `earlier`. A node that is in both steps normally waits only for itself. */
const waitsForWhole = (step: Step, earlier: Step): boolean => {
  if (!advancesPerTarget(step)) return true;
  const targets = new Set(step.targets);
  const haveCommonNode = earlier.targets.some((node) => targets.has(node));
  return !haveCommonNode;
};

/** Follows `require` transitively. One pass is enough, because a step can require only steps that are listed before it. */
const stepsSucceededBefore = ({ steps }: Plan): SucceededBefore => {
  const succeededBefore = new Map<string, ReadonlySet<string>>();
  for (const step of steps) {
    const names = new Set<string>();
    const requiredSteps = steps.filter(({ name }) => step.require.includes(name));
    for (const earlier of requiredSteps) {
      for (const name of succeededBefore.get(earlier.name) ?? []) names.add(name);
      if (waitsForWhole(step, earlier)) names.add(earlier.name);
    }
    succeededBefore.set(step.name, names);
  }
  return succeededBefore;
};

/** The number of distinct nodes that these steps target. */
const countNodes = (steps: readonly Step[]): number => new Set(steps.flatMap(({ targets }) => targets)).size;
