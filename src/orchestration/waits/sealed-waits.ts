/**
 * Recognises a wait for a sealed value that the waiter cannot open, because it is no reader or has a new key.
 *
 * Its waiting record names only keys that have values. Such a wait ends with the next generation, so it is diagnosed as a wait for that.
 */
import type { Wait } from '../../protocol/waiting/index.ts';
import { isSealed, type WaitContext } from './diagnosis.ts';
import { principalDisplayName } from './phrases.ts';
import type { StoredRecord } from './wait-graph.ts';

type Context = Pick<WaitContext, 'futureOf' | 'nodes'>;

/** Returns the wait itself, unless only sealed values explain why it has not ended. */
export const effectiveWait = (wait: Wait, principal: string, { futureOf, nodes }: Context): Wait => {
  if (wait.kind === 'pattern' || wait.atLeast !== undefined) return wait;
  const hasValue = (key: string): boolean => {
    const future = futureOf(key);
    return future?.state === 'resolved' && future.generation >= (wait.leastGeneration ?? 0);
  };
  const completeSets = wait.sets.filter((set) => set.every(hasValue));
  const waiter = principalDisplayName(principal);
  // An offline node has not seen the values.
  if (completeSets.length === 0 || nodes.stateOf(waiter)?.connection.kind === 'away') return wait;

  const unopenedIn = (set: readonly string[]): readonly string[] => {
    const sealed = set.filter((key) => isSealed(futureOf(key)));
    const forOthers = sealed.filter((key) => futureOf(key)?.sealed?.for.includes(waiter) === false);
    return forOthers.length > 0 ? forOthers : sealed;
  };
  const unopenedSets = completeSets.map(unopenedIn);
  if (unopenedSets.some((set) => set.length === 0)) return wait;
  const generations = unopenedSets.flat().map((key) => futureOf(key)?.generation ?? 0);
  const incompleteSets = wait.sets
    .map((set) => set.filter((key) => !hasValue(key)))
    .filter((set) => set.length > 0);
  return {
    ...wait,
    sets: [...unopenedSets, ...incompleteSets],
    leastGeneration: Math.max(...generations) + 1,
  };
};

export const withEffectiveWaits = (stored: StoredRecord, context: Context): StoredRecord => ({
  ...stored,
  record: {
    ...stored.record,
    waits: stored.record.waits.map((wait) => effectiveWait(wait, stored.principal, context)),
  },
});
