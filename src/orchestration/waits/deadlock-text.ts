/**
 * The error message for a deadlock, such as "these wait for each other: web1 waits for A, which db1 publishes after a wait for B, which
 * web1 publishes after that wait".
 *
 * In each step of the cycle, `principal` waits for `key` at the source location `at`. The next step's principal publishes that key at the
 * location `by`. `record` is the key of the record that reports the wait. A wait can also be for a turn: a permit that other nodes hold,
 * and release instead of publishing.
 */
import { parseTurnKey } from '../../protocol/keys/index.ts';
import { hiddenKey, principalDisplayName, placeText, sentenceWithinLimit } from './phrases.ts';
import type { CanSeeKey } from './phrases.ts';
import type { CycleStep } from './wait-graph.ts';

/**
 * Describes the cycle in one sentence, for the waiter in its first step (the reader). The sentence says "after" and not "needs", because
 * a Puppet resource may follow another merely through catalog order.
 *
 * For a key that the reader may not see, the producer and the location are omitted too, since they often contain the key.
 */
export function deadlockText(fullCycle: readonly CycleStep[], canSeeKey: CanSeeKey): string {
  const cycle = mergeQueueSteps(fullCycle);
  const first = cycle[0];
  const last = cycle.at(-1);
  if (first === undefined || last === undefined) return 'this wait is no longer known';

  // The reader may also see all keys of a turn that it awaits or holds.
  const awaitedTurn = turnOf(first.key);
  const heldTurn = turnOf(last.key);
  const canSee: CanSeeKey = (key) => {
    const turn = turnOf(key);
    const isReadersTurn = turn !== undefined && (turn === awaitedTurn || turn === heldTurn);
    return isReadersTurn || canSeeKey(key);
  };

  const clauseAt = (index: number): string => {
    const step = cycle[index];
    const next = cycle[index + 1];
    if (step !== undefined && next !== undefined) return linkingClause(step, next, canSee);
    return closingClause(last, first, canSee);
  };
  // The clauses are built lazily, because those in the middle of a long cycle are omitted.
  return sentenceWithinLimit(openingClause(first, canSee), { length: cycle.length, at: clauseAt });
}

/** The name of the turn to which the key belongs, if any. */
const turnOf = (key: string): string | undefined => parseTurnKey(key)?.turn;

/** Whether the step's waiter is a turn's queue, and not a node. */
const isQueueStep = ({ record }: CycleStep): boolean => turnOf(record) !== undefined;

/** A wait for a turn has two steps: a node waits for the turn's queue, which waits for another node. This merges them into one. */
const mergeQueueSteps = (cycle: readonly CycleStep[]): readonly CycleStep[] => {
  const merged: CycleStep[] = [];
  for (const [index, step] of cycle.entries()) {
    if (isQueueStep(step)) continue;
    const next = cycle[index + 1];
    if (next !== undefined && isQueueStep(next)) merged.push({ ...step, key: next.key, by: next.by });
    else merged.push(step);
  }
  return merged;
};

/** "these wait for each other: web1 waits for A" */
const openingClause = (first: CycleStep, canSee: CanSeeKey): string => {
  const waiter = principalDisplayName(first.principal);
  const place = visibleWaitPlace(first, canSee);
  return `these wait for each other: ${waiter} waits${atPlace(place)} for ${keyText(first.key, canSee)}`;
};

/** ", which db1 publishes after a wait for B" */
const linkingClause = (step: CycleStep, next: CycleStep, canSee: CanSeeKey): string => {
  const publishes = publishedBy(step, next.principal, canSee);
  // The next wait is in the code of this key's producer, so its location is hidden if this key is.
  const place = canSee(step.key) ? visibleWaitPlace(next, canSee) : undefined;
  const nextKey = keyText(next.key, canSee);
  if (place === undefined) return `, ${publishes} after a wait for ${nextKey}`;
  return `, ${publishes} after ${place}, which waits for ${nextKey}`;
};

/** ", which web1 publishes after that wait" */
const closingClause = (last: CycleStep, first: CycleStep, canSee: CanSeeKey): string => {
  const publishes = publishedBy(last, first.principal, canSee);
  const firstWait = visibleWaitPlace(first, canSee) ?? 'that wait';
  return `, ${publishes} after ${firstWait}`;
};

const publishedBy = ({ key, by }: CycleStep, producer: string, canSee: CanSeeKey): string => {
  if (!canSee(key)) return 'which is published';
  if (turnOf(key) !== undefined) return `which ${principalDisplayName(producer)} releases`;
  return `which ${principalDisplayName(producer)} publishes${atPlace(placeText(by))}`;
};

const visibleWaitPlace = ({ key, at }: CycleStep, canSee: CanSeeKey): string | undefined =>
  canSee(key) ? placeText(at) : undefined;

const atPlace = (place: string | undefined): string => (place === undefined ? '' : ` at ${place}`);

const keyText = (key: string, canSee: CanSeeKey): string => {
  if (!canSee(key)) return hiddenKey;
  const turn = turnOf(key);
  return turn === undefined ? key : `turn ${turn}`;
};
