/** Bugs in the client's `lock` and `register`. */
import type { Mutation } from '../mutation.ts';

const faults: readonly Mutation[] = [
  {
    name: 'lock-outlasts-its-ttl',
    rule: 'A holder that is cut off gives up before its key expires.',
    file: 'client/locks.ts',
    find: 'const trustedShare = 0.9;',
    replace: 'const trustedShare = 1.1;',
    needs: ['isolated holder'],
    likelySeed: 2,
  },
  {
    name: 'callers-share-a-lock',
    rule: 'Callers exclude each other, even with one certificate or client.',
    file: 'client/locks.ts',
    find: '`lock ${id}`',
    replace: '`lock ${id.length}`',
    quick: true,
  },
  {
    name: 'equal-values-share-a-lock',
    rule: 'Callers that pass the same value exclude each other.',
    file: 'client/locks.ts',
    find: 'markedAsLock(given.contentType, id)',
    replace: "markedAsLock(given.contentType, '')",
  },
  {
    name: 'renewals-wait-behind-writes',
    rule: "A holder's own writes do not cost it the lock.",
    file: 'client/write-window.ts',
    find: 'this.#unansweredBytes >= this.#windowBytes',
    replace: 'this.#unansweredBytes >= Infinity',
    needs: ['flood'],
  },
  {
    name: 'lock-ignores-a-restore',
    rule: 'A restored cluster hands out no lock that a holder of the old cluster may still have.',
    file: 'client/locks.ts',
    find: 'if (sinceMs === undefined || sinceMs >= call.ttlMs) return;',
    replace: 'if (sinceMs === undefined || sinceMs >= 0) return;',
    needs: ['restore'],
    likelySeed: 4,
  },
  {
    name: 'release-deletes-any-holder',
    rule: 'A release never affects a later holder.',
    file: 'client/renewed-keys.ts',
    find: '[{ ...this.#value, preconditions }, toDelete(key)]',
    replace: '[toDelete(key)]',
    needs: ['paused holder'],
    likelySeed: 1,
  },
  {
    name: 'renewals-end-at-a-failure',
    rule: 'A registration is written again after an outage.',
    file: 'client/renewed-keys.ts',
    find: 'if (!signal.aborted) onOutcome(outcome);',
    replace: 'if (outcome instanceof Error) timers.clear(renewal);\nif (!signal.aborted) onOutcome(outcome);',
    needs: ['all servers down'],
    likelySeed: 5,
  },
];

export const lockMutations = faults.map((fault): Mutation => ({ ...fault, locks: true }));
