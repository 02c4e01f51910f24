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
    name: 'asking-run-leaves-its-node',
    rule: 'A run with a half-way node does not stand aside at an approval.',
    file: queue,
    find: ' && !isMidway(facts);',
    replace: ';',
    relays: 'second-runs',
  },
  {
    name: 'runs-without-limit-overlap',
    rule: 'Runs of a plan without a limit queue if they have the same nodes.',
    file: 'orchestration/plans/engine/queue.ts',
    find: 'nodes.size >= (hasLimit ? 1 : 2)',
    replace: 'nodes.size > 0 && hasLimit',
    relays: 'second-runs',
  },
  {
    name: 'schedules-wait-for-any-node',
    rule: 'Runs of different schedules queue only if they roll a common node.',
    file: 'orchestration/plans/engine/queue.ts',
    find: 'areOfTwoSchedules ? rolloutsOf(run).nodes :',
    replace: 'areOfTwoSchedules ? nodesOfRun(run) :',
    relays: 'second-runs',
  },
  {
    name: 'offline-node-is-half-way',
    rule: 'A node that has begun no order stops no waiting run.',
    file: 'orchestration/plans/engine/target-state.ts',
    find: 'if (mayBegin(latestOrder)) isUntouched = false;',
    replace: 'isUntouched = false;',
    relays: 'second-runs',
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
