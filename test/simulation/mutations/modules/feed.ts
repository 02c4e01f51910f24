/** Rules broken in src/store/feed: waits and subscriptions. */
import type { Mutation } from '../mutation.ts';

export const feedMutations: readonly Mutation[] = [
  {
    name: 'one-change-skipped-on-resume',
    rule: 'A resumed subscription continues right after its position.',
    file: 'store/feed/subscription.ts',
    find: '? { cursor: position.revision, base: 0, reset: false }',
    replace: '? { cursor: position.revision + 1, base: 0, reset: false }',
    quick: true,
  },
  {
    name: 'what-does-not-fit-is-lost',
    rule: 'A change that does not fit into the buffer is read again from the cursor.',
    file: 'store/feed/live.ts',
    find: 'subscription.cursor = revision - 1;',
    replace: 'subscription.cursor = revision;',
    needs: ['answerBufferedBytesMax'],
  },
  {
    name: 'served-too-early',
    rule: 'A heartbeat of the feed only reports a revision that all subscriptions have been sent.',
    file: 'store/feed/feed.ts',
    find: 'return this.behind(gateway, id) ? undefined : this.#subscriptions.revision;',
    replace: 'return this.#subscriptions.revision + 1;',
    needs: ['connectionMaxAgeMs'],
  },
  {
    name: 'waiter-not-woken',
    rule: 'A change of a key wakes the awaits of that key.',
    file: 'store/feed/waits.ts',
    find: 'if (wait.evaluate(source, nowMs) === undefined) this.#route(wait);',
    replace: 'if (wait.evaluate(source, nowMs) === undefined) return;',
    quick: true,
  },
  {
    name: 'await-given-a-passed-value',
    rule: 'An await is answered with a value that is fresh at that moment.',
    file: 'store/feed/wait.ts',
    find: 'const future = present === undefined ? undefined : source.fresh(present, nowMs);',
    replace: 'const future = present;',
  },
  {
    name: 'enough-keys-not-noticed',
    rule: 'A change that gives a pattern enough values wakes the awaits of that pattern.',
    file: 'store/feed/pattern-waits.ts',
    find: 'if (tally.seemsComplete) this.#enqueue(tally);\n      });',
    replace: '});',
  },
  {
    name: 'only-some-of-many-shown',
    rule: 'An await for many is answered with all keys that have values, and not only with as many as it needs.',
    file: 'store/feed/pattern-waits.ts',
    find: ": ({ kind: 'awaited', alternative: 0, futures } as const);",
    replace: ": ({ kind: 'awaited', alternative: 0, futures: futures.slice(0, 4) } as const);",
    needs: ['manyAwaits'],
  },
  {
    name: 'fewer-than-asked-for',
    rule: 'An await for a number of alternatives ends when that many are complete at the same moment.',
    file: 'store/feed/wait.ts',
    find: 'if (first !== undefined && complete.length >= atLeast) {',
    replace: 'if (first !== undefined) {',
    needs: ['manyAwaits'],
  },
];
