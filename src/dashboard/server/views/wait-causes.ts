/** The root causes of waits, each with all the clients that it blocks, directly or indirectly. */
import { nameOf, type JudgedWaiter, type MissingKey } from '../../../orchestration/waits/index.ts';
import type { WaitFacts } from '../facts/facts.ts';

export interface WaitCause {
  readonly missing: MissingKey;
  /** Who waits for it directly, and who waits for them. Causes can share these objects. */
  readonly waiters: readonly Waiters[];
}

interface Waiters {
  readonly list: readonly JudgedWaiter[];
  readonly names: ReadonlySet<string>;
}

export const waitCauses = (
  missing: readonly MissingKey[],
  byKey: ReadonlyMap<string, MissingKey>,
  known: Pick<WaitFacts, 'records' | 'states'>,
): readonly WaitCause[] => {
  const search = new Search(byKey, known);
  const roots = new Set(missing.map((one) => byKey.get(one.root) ?? one));
  return [...roots].map((root) => search.causeOf(root));
};

class Search {
  readonly #byKey: ReadonlyMap<string, MissingKey>;
  readonly #known: Pick<WaitFacts, 'records' | 'states'>;
  /** Thousands can wait for a node that lacks a thousand values. They are looked up once for all of these. */
  readonly #later = new Map<string, Waiters>();

  constructor(byKey: ReadonlyMap<string, MissingKey>, known: Pick<WaitFacts, 'records' | 'states'>) {
    this.#byKey = byKey;
    this.#known = known;
  }

  causeOf(missing: MissingKey): WaitCause {
    const isCircle = missing.cause === 'circle';
    const direct = waitersOf(missing.waiters.filter((waiter) => isHeld(waiter, isCircle)));
    const keys = new Set(direct.list.flatMap((waiter) => this.#keysAfter(waiter)));
    const id = `${isCircle} ${[...keys].join(' ')}`;
    const later = this.#later.get(id) ?? waitersOf(this.#waitersFor(keys, isCircle));
    this.#later.set(id, later);
    return { missing, waiters: [direct, later] };
  }

  /** Also those who wait for what these publish, and so on. `keys` grows while it is visited. */
  #waitersFor(keys: Set<string>, isCircle: boolean): readonly JudgedWaiter[] {
    const found = new Map<string, JudgedWaiter>();
    for (const key of keys)
      for (const waiter of this.#byKey.get(key)?.waiters ?? []) {
        const id = idOfWait(waiter);
        if (found.has(id) || !isHeld(waiter, isCircle)) continue;
        found.set(id, waiter);
        for (const later of this.#keysAfter(waiter)) keys.add(later);
      }
    return [...found.values()];
  }

  /** What the waiter can publish only after this wait. */
  #keysAfter({ record, index, principal }: JudgedWaiter): readonly string[] {
    const owes = this.#known.records.get(record)?.stored.record.owes ?? [];
    return owes.flatMap(({ key, after }) => {
      if (after !== undefined && !after.includes(index)) return [];
      const future = this.#known.states.get(key);
      return future?.state === 'pending' && future.producer === principal ? [key] : [];
    });
  }
}

/** Whoever waits for one of several values can go on without the circle. */
const isHeld = ({ isStuck }: JudgedWaiter, isCircle: boolean): boolean => isStuck || !isCircle;

const waitersOf = (list: readonly JudgedWaiter[]): Waiters => ({
  list,
  names: new Set(list.map(({ principal }) => nameOf(principal))),
});

export const idOfWait = ({ record, index }: JudgedWaiter): string => `${record} ${index}`;
