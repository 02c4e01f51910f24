/**
 * Chooses the nodes that are slow in a trial, so that the failing step stays open after its first failures.
 *
 * Example: `deploy` fails on web1, which stops `smoke`, so `report` after it is free to start. `report` also targets lb, which needs all of
 * `deploy`. If the other nodes end together, lb is skipped at once, and that stops `report`. While web9 is slow, `report` runs on the rest.
 */
import { groupBy } from '../../../lib/collections/index.ts';
import { limitsOf } from '../engine/rules.ts';
import type { Step } from '../plan.ts';
import { failureLimitsOf } from './fold.ts';
import type { Job } from './simulation.ts';
import type { TrialRun } from './trial-runs.ts';

const letsPlanPassFailure = ({ when, after, catchErrors }: Step): boolean =>
  when.length > 0 || after.length > 0 || catchErrors;

/** Whether a step that has started in none of the runs could start after a failure, before its own limit stops it. */
export const couldSlowNodeMatter = (laterSteps: readonly Step[], runs: readonly TrialRun[]): boolean => {
  const first = laterSteps.findIndex(letsPlanPassFailure);
  const isHeldBack = ({ name }: Step): boolean =>
    runs.some(({ endings }) => endings.get(name) === 'skipped') &&
    runs.every(({ endings }) => ['skipped', 'left out', undefined].includes(endings.get(name)));
  return (
    first >= 0 &&
    laterSteps
      .slice(first)
      .some((step) => limitsOf(step).failuresMaxToContinue < Infinity && isHeldBack(step))
  );
};

/** The failing jobs beyond those that exceed a later step's limit, or one other job of each kind. */
export const slowSetsOf = (
  jobs: readonly Job[],
  failing: readonly Job[],
  laterSteps: readonly Step[],
): readonly (readonly Job[])[] => {
  const earlyCounts = new Set([0, ...failureLimitsOf(laterSteps)].map((limit) => limit + 1));
  const others = jobs.filter((job) => !failing.includes(job));
  const kinds = groupBy(others, ({ node }) => laterSteps.map(({ targets }) => targets.includes(node)).join());
  return [
    ...[...earlyCounts].map((count) => failing.slice(count)).filter((rest) => rest.length > 0),
    ...[...kinds.values()].map((ofKind) => ofKind.slice(-1)),
  ];
};
