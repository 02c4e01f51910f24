/**
 * The root causes of waits, each with all the clients that it blocks, directly or indirectly.
 *
 * A client is blocked indirectly if it awaits a key that a blocked client would publish after its own wait. Each client reports its waits,
 * and the keys that it still has to publish (`owes`), in a waiting record.
 */
import {
  principalDisplayName,
  type JudgedWaiter,
  type MissingKey,
} from '../../../orchestration/waits/index.ts';
import type { WaitFacts } from '../facts/facts.ts';

export interface WaitCause {
  /** The root cause: an awaited key that has no value. */
  readonly missing: MissingKey;
  /** Two groups: the direct waiters, then the indirect ones. Several causes can share the same object for the second group. */
  readonly waiters: readonly Waiters[];
}

interface Waiters {
  readonly list: readonly JudgedWaiter[];
  readonly names: ReadonlySet<string>;
}

export const waitCauses = (
  missing: readonly MissingKey[],
  byKey: ReadonlyMap<string, MissingKey>,
  facts: Pick<WaitFacts, 'records' | 'states'>,
): readonly WaitCause[] => {
  const search = new WaiterSearch(byKey, facts);
  // `root` is the key at the end of a missing key's chain of waits.
  const roots = new Set(missing.map((missingKey) => byKey.get(missingKey.rootCauseKey) ?? missingKey));
  return [...roots].map((root) => search.causeOf(root));
};

class WaiterSearch {
  readonly #byKey: ReadonlyMap<string, MissingKey>;
  readonly #facts: Pick<WaitFacts, 'records' | 'states'>;
  /**
   * Caches the indirect waiters by the keys that the direct ones owe. If one node awaits a thousand missing keys, these are the same for
   * all thousand causes.
   */
  readonly #indirectCache = new Map<string, Waiters>();

  constructor(byKey: ReadonlyMap<string, MissingKey>, facts: Pick<WaitFacts, 'records' | 'states'>) {
    this.#byKey = byKey;
    this.#facts = facts;
  }

  causeOf(missing: MissingKey): WaitCause {
    const isDeadlock = missing.cause === 'circle';
    const direct = withNames(missing.waiters.filter((waiter) => isBlocked(waiter, isDeadlock)));
    const blockedKeys = new Set(direct.list.flatMap((waiter) => this.#keysBlockedBy(waiter)));
    const cacheKey = `${isDeadlock} ${[...blockedKeys].join(' ')}`;
    let indirect = this.#indirectCache.get(cacheKey);
    if (indirect === undefined) {
      indirect = withNames(this.#transitiveWaitersFor(blockedKeys, isDeadlock));
      this.#indirectCache.set(cacheKey, indirect);
    }
    return { missing, waiters: [direct, indirect] };
  }

  /** The waiters for these keys, then the waiters for the keys that those owe, and so on. */
  #transitiveWaitersFor(firstKeys: ReadonlySet<string>, isDeadlock: boolean): readonly JudgedWaiter[] {
    // The loop also visits the keys that it adds to this set.
    const keys = new Set(firstKeys);
    const found = new Map<string, JudgedWaiter>();
    for (const key of keys)
      for (const waiter of this.#byKey.get(key)?.waiters ?? []) {
        const id = idOfWait(waiter);
        if (found.has(id) || !isBlocked(waiter, isDeadlock)) continue;
        found.set(id, waiter);
        for (const blockedKey of this.#keysBlockedBy(waiter)) keys.add(blockedKey);
      }
    return [...found.values()];
  }

  /** The keys that the waiter can publish only after this wait. */
  #keysBlockedBy({ record: recordKey, index: waitIndex, principal }: JudgedWaiter): readonly string[] {
    const owes = this.#facts.records.get(recordKey)?.stored.record.owes ?? [];
    return owes.flatMap(({ key, after }) => {
      // `after` has the indexes of the waits that the key depends on. Without it, the key depends on all of them.
      if (after !== undefined && !after.includes(waitIndex)) return [];
      const future = this.#facts.states.get(key);
      // Believe the record only if this client has really declared the key, and not settled it yet.
      return future?.state === 'pending' && future.producer === principal ? [key] : [];
    });
  }
}

/** A deadlock blocks only the waiters that have no alternative (`isStuck`). Any other cause blocks all of its waiters. */
const isBlocked = ({ isStuck }: JudgedWaiter, isDeadlock: boolean): boolean => (isDeadlock ? isStuck : true);

const withNames = (list: readonly JudgedWaiter[]): Waiters => ({
  list,
  names: new Set(list.map(({ principal }) => principalDisplayName(principal))),
});

/** Identifies a wait by the key of its waiting record, and its index in that record. */
export const idOfWait = ({ record, index }: JudgedWaiter): string => `${record} ${index}`;
