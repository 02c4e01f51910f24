/** Rules of `lockstep`, `for_each` and `always`, broken in src/orchestration/plans. */
import type { Mutation } from '../mutation.ts';

export const loopMutations: readonly Mutation[] = [
  {
    name: 'loop-without-slots',
    rule: 'At most `concurrency` nodes are inside a loop.',
    file: 'orchestration/plans/engine/loop-progress.ts',
    find: 'if (state.target.outcome === undefined) counts.running = inside.push([iteration, state]);',
    replace:
      'if (state.target.outcome === undefined && inside.push([iteration, state]) && !state.hasBegun) counts.running += 1;',
    relays: 'interrupted-loops',
  },
  {
    name: 'loop-ignores-failures',
    rule: 'No node enters a loop after more than `max_failures` have failed.',
    file: 'orchestration/plans/engine/loop-progress.ts',
    find: 'if (state.hasFailed) counts.failed += 1;',
    replace: 'if (state.hasFailed) counts.failed += 0;',
    relays: 'interrupted-loops',
  },
  {
    name: 'loop-in-reverse',
    rule: 'Nodes enter a loop in the listed order.',
    file: 'orchestration/plans/engine/prepared-run.ts',
    find: 'rankOf(a) - rankOf(b)',
    replace: 'rankOf(a) - rankOf(b) || b.index - a.index',
    relays: 'interrupted-loops',
  },
  {
    name: 'resumed-loop-starts-over',
    rule: 'A resumed run repeats no node that has finished a loop.',
    file: 'orchestration/plans/engine/resume.ts',
    find: '[...done].filter((node) => !recoveredNodes.has(node)),',
    replace: '[...done].filter((node) => !recoveredNodes.has(node) && step.halfDone === undefined),',
    relays: 'interrupted-loops',
  },
  {
    name: 'half-way-node-forgotten',
    rule: 'A run fails if no loop takes a node that was left half-way.',
    file: 'orchestration/plans/engine/passed-over.ts',
    find: "return laterLoop === undefined ? 'stranded' : 'deferred';",
    replace: "return laterLoop === undefined ? 'taken' : 'deferred';",
    relays: 'interrupted-loops',
  },
  {
    name: 'half-way-node-waits',
    rule: 'A node that was left half-way goes first.',
    file: 'orchestration/plans/engine/half-way.ts',
    find: 'return { first: [...new Set(first)], byNode };',
    replace: 'return { first: first.slice(0, 0), byNode };',
    relays: 'interrupted-loops',
  },
  {
    name: 'lockstep-at-own-pace',
    rule: 'In lockstep, a step starts only when those above have ended on all nodes.',
    file: 'orchestration/plans/language/lockstep.ts',
    find: '...(waitsForAll && { waitForAll: true }),',
    replace: '...(waitsForAll && {}),',
    relays: 'interrupted-loops',
  },
  {
    name: 'cleanup-without-patience',
    rule: 'A cleanup starts only when the steps above have ended on all nodes.',
    file: 'orchestration/plans/language/outline.ts',
    find: 'item.always === true ? namesAbove(item, items) : [];',
    replace: 'item.always === true ? namesAbove(item, items).slice(1) : [];',
    relays: 'interrupted-loops',
  },
  {
    name: 'timeout-without-cleanup',
    rule: "A cleanup runs after the plan's timeout.",
    file: 'orchestration/plans/engine/decide.ts',
    find: 'hasCleanups ? cleanupTimeMs : 0',
    replace: 'hasCleanups ? 0 * cleanupTimeMs : 0',
    relays: 'interrupted-loops',
  },
];
