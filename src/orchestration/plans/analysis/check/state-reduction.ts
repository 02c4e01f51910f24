/**
 * Finds out which differences between the states of a simulated run matter, so that `plan check` has fewer states to visit.
 *
 * The simulation has a job for each step and target, and stores a state of the run as an array of bytes, the snapshot.
 */
import { dependenciesOf, limitsOf, voteOf } from '../../engine/index.ts';
import { isLoop, type Plan, type Step } from '../../model/index.ts';
import { stepsThatShareTurns } from './turns.ts';
import type { PlanValues, SupplyNeed, TargetValues } from './values.ts';

/** Where jobs of different steps can block each other. */
export interface Contention {
  /** The nodes that are in several steps and await a value in one. A node runs one job at a time. */
  readonly sharedNodes: ReadonlySet<string>;
  /** The steps that compete with other steps for a turn, a semaphore across nodes. */
  readonly stepsSharingTurn: ReadonlySet<string>;
}

export const contentionOf = (plan: Plan, values: PlanValues): Contention => {
  const awaitsValues = ({ name, targets }: Step): boolean =>
    targets.some((node) => values.ofTarget(name, node).needs.length > 0);
  return {
    sharedNodes: values.nodesBlockedByWaits(plan),
    stepsSharingTurn: stepsThatShareTurns(plan, awaitsValues),
  };
};

/** The steps for which some condition distinguishes `changed` from `unchanged`. */
export const stepsTestedForChanges = (steps: readonly Step[]): ReadonlySet<string> => {
  const byName = new Map(steps.map((step) => [step.name, step]));
  const tested = new Set<string>();
  for (const condition of steps.flatMap(({ when }) => when))
    for (const name of condition.steps) {
      const step = byName.get(name);
      if (step === undefined) continue;
      const ifChanged = voteOf(condition, step, { outcome: 'changed', isExcluded: false });
      const ifUnchanged = voteOf(condition, step, { outcome: 'unchanged', isExcluded: false });
      if (ifChanged !== ifUnchanged) tested.add(name);
    }
  for (const { name, iteration } of steps)
    if (iteration !== undefined && tested.has(iteration.loop)) tested.add(name);
  return tested;
};

/** Whether the step's limits can keep a target from starting, because too many of the others are running or have failed. */
const hasEffectiveLimits = (step: Step): boolean => {
  const { atOnce, failuresMaxToContinue } = limitsOf(step);
  const otherTargetCount = step.targets.length - 1;
  return atOnce < step.targets.length || failuresMaxToContinue < otherTargetCount;
};

/** The steps in which the order of events matters, and all steps that they depend on. */
export const timingSensitiveSteps = (
  steps: readonly Step[],
  { sharedNodes, stepsSharingTurn }: Contention,
): ReadonlySet<string> => {
  const sensitive = new Set<string>();
  // Steps depend on earlier ones, so a backward pass also finds the indirect dependencies.
  for (const step of steps.toReversed()) {
    const hasSharedNode = step.targets.some((node) => sharedNodes.has(node));
    // Whether a loop admits another node depends on all steps inside it.
    const isPartOfLoop = isLoop(step) || step.iteration !== undefined;
    if (isPartOfLoop || hasEffectiveLimits(step) || stepsSharingTurn.has(step.name) || hasSharedNode)
      sensitive.add(step.name);
    if (sensitive.has(step.name)) for (const earlier of dependenciesOf(step)) sensitive.add(earlier);
  }
  return sensitive;
};

const needSignature = ({ supply, atLeast }: SupplyNeed): object => ({ supply: supply.name, atLeast });

/** A string that is equal for the jobs of one step that wait for, and publish to, the same supplies (sets of awaited keys). */
export const jobSignature = (step: Step, { needs, publishes }: TargetValues): string =>
  JSON.stringify({
    step: step.name,
    needs: needs.map(needSignature),
    publishes: publishes.map(({ supplies, after }) => ({
      supplies: supplies.map(({ name }) => name),
      after: after.map(needSignature),
    })),
  });

/** Where a job's state is in a snapshot: the offset of its status byte, then one for each key that it publishes. */
export type JobOffsets = readonly number[];

/**
 * Reassigns the states of interchangeable jobs in sorted order, so that it no longer matters which job was in which state. For example,
 * two jobs with the bytes `3,1` and `2,0` get `2,0` and `3,1`.
 */
export const sortJobStates = (snapshot: Uint8Array, jobs: readonly JobOffsets[]): void => {
  const stateTextOf = (offsets: JobOffsets): string =>
    offsets.map((offset) => snapshot[offset] ?? 0).join(',');
  const sortedStates = jobs.map(stateTextOf).sort();
  for (const [jobIndex, offsets] of jobs.entries()) {
    const bytes = sortedStates[jobIndex]?.split(',') ?? [];
    for (const [byteIndex, offset] of offsets.entries()) snapshot[offset] = Number(bytes[byteIndex]);
  }
};
