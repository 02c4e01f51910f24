/**
 * Chooses the nodes that are slow in a trial, so that the failing step stays open after its first failures.
 *
 * Example: `deploy` fails on web1, which stops `smoke`, so `report` after it is free to start. `report` also targets lb, which needs all of
 * `deploy`. If the other nodes end together, lb is skipped at once, and that stops `report`. While web9 is slow, `report` runs on the rest.
 */
import { groupBy } from '../../../lib/collections/index.ts';
import { advancesPerTarget, limitsOf } from '../engine/rules.ts';
import type { Step } from '../plan.ts';
import { failureLimitsOf } from './fold.ts';
import type { Job } from './simulation.ts';
import type { StepEnding, TrialRun } from './trial-runs.ts';

const canFollowFailure = ({ when, after }: Step): boolean => when.length > 0 || after.length > 0;

const followsPerNode = (step: Step, earlier: Step): boolean => {
  const nodes = new Set(earlier.targets);
  return advancesPerTarget(step) && step.targets.some((node) => nodes.has(node));
};

const canStop = (step: Step): boolean => limitsOf(step).failuresMaxToContinue < Infinity;

/**
 * The later steps, up to the last that a slow node could let start: it has started in none of the runs, a failure can release it, and
 * only its own limit may have stopped it. Usually empty, which saves many trials.
 */
export const stepsForSlowNodes = (
  failed: Step,
  laterSteps: readonly Step[],
  runs: readonly TrialRun[],
): readonly Step[] => {
  const first = laterSteps.findIndex(canFollowFailure);
  if (first < 0) return [];
  const endsOnlyAs = ({ name }: Step, ...allowed: readonly StepEnding[]): boolean =>
    runs.every(({ endings }) => allowed.includes(endings.get(name) ?? 'skipped'));
  const blocks = (required: Step, step: Step): boolean =>
    limitsOf(required).failuresMaxToSucceed < Math.max(required.targets.length, 1) &&
    (endsOnlyAs(required, 'skipped') ||
      (endsOnlyAs(required, 'skipped', 'failed') && !followsPerNode(step, required)));
  const isHeldBack = (step: Step): boolean =>
    canStop(step) &&
    endsOnlyAs(step, 'skipped', 'left out') &&
    !endsOnlyAs(step, 'left out') &&
    ![failed, ...laterSteps].some((other) => step.require.includes(other.name) && blocks(other, step));
  const last = laterSteps.findLastIndex(isHeldBack);
  return last < first ? [] : laterSteps.slice(0, last + 1);
};

/** The failure limits of the steps that can end before the failed one, and so release another. */
export const releasingLimitsOf = (failed: Step, laterSteps: readonly Step[]): readonly number[] => {
  const awaited = new Set(
    laterSteps.flatMap(({ when, after }) => [...after, ...when.flatMap(({ steps }) => steps)]),
  );
  const upstream = laterSteps.slice(0, laterSteps.findLastIndex(({ name }) => awaited.has(name)) + 1);
  return failureLimitsOf(upstream.filter((step) => followsPerNode(step, failed)));
};

/** The failing jobs beyond those that release a step, or a single job of each kind. */
export const slowSetsOf = (
  failed: Step,
  laterSteps: readonly Step[],
  { jobs, failing }: { readonly jobs: readonly Job[]; readonly failing: readonly Job[] },
): readonly (readonly Job[])[] => {
  const rests = releasingLimitsOf(failed, laterSteps)
    .map((limit) => failing.slice(limit + 1))
    .filter((rest) => rest.length > 0);
  // A single job only delays the skipping of targets that wait for a whole step.
  const nodes = new Set(failed.targets);
  if (!laterSteps.some((step) => canStop(step) && step.targets.some((node) => !nodes.has(node))))
    return rests;
  const kindOf = (job: Job): string =>
    [failing.includes(job), ...laterSteps.map(({ targets }) => targets.includes(job.node))].join();
  return [...rests, ...[...groupBy(jobs, kindOf).values()].map((ofKind) => ofKind.slice(-1))];
};
