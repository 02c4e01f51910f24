/** Finds out which steps can be in progress at the same time, because their nodes advance at their own pace. */
import { advancesPerTarget, needsOf } from '../../engine/rules.ts';
import type { Step } from '../../plan.ts';

interface Predecessors {
  /** All steps that it depends on, directly or not. */
  readonly all: Set<Step>;
  /** Those that have finished on all their nodes when its first node starts. */
  readonly beforeStart: Set<Step>;
  /** Those that have finished on all their nodes when its last node has finished. */
  readonly beforeEnd: Set<Step>;
}

export const sharedNodeCount = (one: Step, other: Step): number => {
  const nodes = new Set(one.targets);
  return other.targets.filter((node) => nodes.has(node)).length;
};

const addAll = (set: Set<Step>, steps: Iterable<Step>): void => {
  for (const step of steps) set.add(step);
};

/** For each step, in the order of the plan: the steps that it depends on, but that may still be running on other nodes when it starts. */
export const overlappedSteps = (steps: readonly Step[]): ReadonlyMap<Step, readonly Step[]> => {
  const earlier = new Map<string, readonly [Step, Predecessors]>();
  const overlapped = new Map<Step, readonly Step[]>();
  for (const step of steps) {
    const own: Predecessors = { all: new Set(), beforeStart: new Set(), beforeEnd: new Set() };
    const dependOn = (name: string, isPerNode: boolean): void => {
      const [other, its] = earlier.get(name) ?? [];
      if (other === undefined || its === undefined || own.beforeStart.has(other)) return;
      const shared = isPerNode && other.targets.length > 1 ? sharedNodeCount(step, other) : 0;
      const finished = [other, ...its.beforeEnd];
      // A node that is not in the other step waits for all of it.
      const waitsForEveryNode =
        shared === 0 || shared === other.targets.length || shared < step.targets.length;
      addAll(own.all, [other, ...its.all]);
      addAll(own.beforeStart, shared === 0 ? finished : its.beforeStart);
      addAll(own.beforeEnd, waitsForEveryNode ? finished : its.beforeStart);
    };
    for (const name of step.when.flatMap((condition) => condition.steps)) dependOn(name, false);
    for (const need of needsOf(step).toReversed()) dependOn(need.step, advancesPerTarget(step));
    earlier.set(step.name, [step, own]);
    overlapped.set(
      step,
      steps.filter((other) => own.all.has(other) && !own.beforeStart.has(other)),
    );
  }
  return overlapped;
};
