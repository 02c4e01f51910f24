/** Nodes that are queued for a turn each await a `granted` key of their own, but are listed together, under a pattern. */
import type { JudgedWaiter, MissingKey } from '../../../orchestration/waits/index.ts';
import { parseTurnKey, turnGrantedKey } from '../../../protocol/keys/index.ts';
import type { WaitsSnapshot } from './waits-snapshot.ts';

/** The turn that a key or such a pattern grants. Undefined for any other key. */
export const turnGrantedBy = (key: string): string | undefined => {
  const parsed = parseTurnKey(key);
  return parsed?.kind === 'granted' ? parsed.turn : undefined;
};

const keysAwaitedBy = ({ wait }: JudgedWaiter): readonly string[] =>
  wait.kind === 'sets' ? wait.sets.flat() : [];

/** The key whose page explains the wait. For a turn, that of its longest waiter. Undefined if a pattern is awaited. */
export const keyToExplain = ({ key, waiters: [first] }: MissingKey): string | undefined => {
  if (first?.wait.kind !== 'sets') return undefined;
  const turn = turnGrantedBy(key);
  return turn === undefined ? key : keysAwaitedBy(first).find((awaited) => turnGrantedBy(awaited) === turn);
};

/** The entry that lists the key's waiters: for a turn, together with those of the other nodes. Undefined if no client awaits the key. */
export const entryOfKey = (waits: WaitsSnapshot, key: string): MissingKey | undefined => {
  const turn = turnGrantedBy(key);
  if (turn === undefined) return waits.byKey.get(key);
  const entry = waits.byKey.get(turnGrantedKey('*', turn));
  return entry?.waiters.some((waiter) => keysAwaitedBy(waiter).includes(key)) === true ? entry : undefined;
};

/** The clients that await this very key. */
export const waitersOfKey = (waits: WaitsSnapshot, key: string): readonly JudgedWaiter[] => {
  const waiters = entryOfKey(waits, key)?.waiters ?? [];
  return turnGrantedBy(key) === undefined
    ? waiters
    : waiters.filter((waiter) => keysAwaitedBy(waiter).includes(key));
};
