/** Rules for several runs of one plan, broken in src/orchestration. */
import type { Mutation } from '../mutation.ts';

const queue = 'orchestration/orchestrator/runs/run-queue.ts';

export const secondRunMutations: readonly Mutation[] = [
  {
    name: 'only-limited-steps-wait',
    rule: 'A waiting run gives no order at all.',
    file: 'orchestration/plans/engine/run-state.ts',
    find: "iteration !== undefined || work.kind === 'approve' ||",
    replace: "iteration !== undefined || work.kind === 'approve' || name === 'probe' ||",
    relays: 'second-runs',
  },
  {
    name: 'run-passes-waiting-run',
    rule: 'A run never passes an older one that is itself waiting.',
    file: queue,
    find: 'return isInLine(state) && !isGoing &&',
    replace: 'return isInLine(state) && rival.records.place === undefined && !isGoing &&',
    relays: 'second-runs',
  },
  {
    name: 'approved-run-does-not-rejoin',
    rule: 'A run that has stood aside for an approval queues again.',
    file: queue,
    find: "{ decision: noWrites, place: withState('rejoined', place) }",
    replace: '{ decision, place }',
    relays: 'second-runs',
  },
  {
    name: 'waiting-run-ignores-half-way-node',
    rule: 'A run that has waited stops if the last run on one of its nodes has left that node half-way.',
    file: queue,
    find: 'if (obstacles.length > 0)',
    replace: 'if (obstacles.length < 0)',
    relays: 'second-runs',
  },
  {
    name: 'stopped-run-does-not-clean-up',
    rule: 'A run that stops for a half-way node cleans up after the work that it has done.',
    file: queue,
    find: 'cleanupsMissedByCancelling(held).length > 0',
    replace: 'cleanupsMissedByCancelling(held).length < 0',
    relays: 'second-runs',
    likelySeed: 731_100_099,
  },
  {
    name: 'second-run-waits-for-ever',
    rule: 'A run that waits for another continues when that one has ended.',
    file: queue,
    find: ': !loaded.has(rival) || !this.#isAhead(rival, run, nowMs);',
    replace: ': loaded.has(rival) && !loaded.has(run);',
    relays: 'second-runs',
  },
];
