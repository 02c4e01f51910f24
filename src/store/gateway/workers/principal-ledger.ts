/**
 * Counts the connections of each principal over all gateway threads of a server. It runs in the main thread. If a
 * principal has connections at several threads, each thread admits a share of its requests per second, in proportion
 * to its connections.
 */

import { CounterAssignment } from '../quotas/principal-memory.ts';

export interface LedgerOwner {
  /** Tells the thread its share of the principal's requests. */
  tellShare(thread: number, principal: string, share: number): void;
  /**
   * Makes the thread close the connection of a principal that may have only one, because another thread has a newer connection, made at
   * `sinceMs`.
   */
  tellReplaced(thread: number, principal: string, sinceMs: number): void;
}

export class PrincipalLedger {
  readonly #owner: LedgerOwner;
  /** By principal: the number of its connections at each thread that has any. */
  readonly #connectionCounts = new Map<string, Map<number, number>>();
  /**
   * For principals that may have only one connection: when the one at each thread was made. A thread may be missing
   * here, because each finds out by itself that policies have changed.
   */
  readonly #onlyConnectionSinceMs = new Map<string, Map<number, number>>();

  /** By principal: the index of the counter, in shared memory, to which all threads add the memory that it uses. */
  readonly #memoryCounterIndexes = new Map<string, number>();
  readonly #memoryCounterPool: CounterAssignment;

  /** `counters`: how many shared counters there are. */
  constructor(owner: LedgerOwner, counters: number) {
    this.#owner = owner;
    this.#memoryCounterPool = new CounterAssignment(counters);
  }

  /**
   * Counts a new connection, or returns false if the principal already has `max`. After an admission, call `sendRateShares`.
   *
   * With a `max` of 1, the new connection is always admitted, and replaces the old one: call `closeOlderElsewhere` as well.
   */
  enter(thread: number, principal: string, max: number, nowMs: number): boolean {
    const counts = this.#connectionCounts.get(principal) ?? new Map<number, number>();
    if (max > 1 && sumOf(counts) >= max) return false;
    counts.set(thread, (counts.get(thread) ?? 0) + 1);
    this.#connectionCounts.set(principal, counts);
    if (!this.#memoryCounterIndexes.has(principal))
      this.#memoryCounterIndexes.set(principal, this.#memoryCounterPool.take());
    if (max === 1) this.#recordOnlyConnection(thread, principal, nowMs);
    return true;
  }

  /**
   * Called for each thread that finds that new policies allow the principal only one connection. `sinceMs` is when that thread's connection
   * was made. Of the connections reported so far, only the newest stays.
   */
  keepOnlyNewest(thread: number, principal: string, sinceMs: number): void {
    if (this.#connectionCounts.get(principal)?.has(thread) !== true) return;
    const sinceMsByThread = this.#recordOnlyConnection(thread, principal, sinceMs);
    for (const [otherThread, otherSinceMs] of sinceMsByThread) {
      if (otherThread === thread) continue;
      const isOtherNewer = otherSinceMs >= sinceMs;
      if (isOtherNewer) {
        this.#owner.tellReplaced(thread, principal, otherSinceMs);
        return;
      }
      this.#owner.tellReplaced(otherThread, principal, sinceMs);
    }
  }

  #recordOnlyConnection(thread: number, principal: string, sinceMs: number): ReadonlyMap<number, number> {
    const sinceMsByThread = this.#onlyConnectionSinceMs.get(principal) ?? new Map<number, number>();
    sinceMsByThread.set(thread, sinceMs);
    this.#onlyConnectionSinceMs.set(principal, sinceMsByThread);
    return sinceMsByThread;
  }

  #forgetOnlyConnection(thread: number, principal: string): void {
    const sinceMsByThread = this.#onlyConnectionSinceMs.get(principal);
    sinceMsByThread?.delete(thread);
    if (sinceMsByThread?.size === 0) this.#onlyConnectionSinceMs.delete(principal);
  }

  leave(thread: number, principal: string): void {
    const counts = this.#connectionCounts.get(principal);
    const count = counts?.get(thread);
    if (counts === undefined || count === undefined)
      throw new Error(`gateway thread ${thread} has no connection of ${principal} that could leave`);
    const hadSeveralThreads = counts.size > 1;
    if (count > 1) counts.set(thread, count - 1);
    else {
      counts.delete(thread);
      this.#forgetOnlyConnection(thread, principal);
    }
    if (counts.size === 0) this.#forget(principal);
    else if (hadSeveralThreads) this.#sendShares(principal, counts);
  }

  /** The principal must have a connection. */
  memoryCounterOf(principal: string): number {
    const counter = this.#memoryCounterIndexes.get(principal);
    if (counter === undefined) throw new Error(`${principal} has no connection, so no memory counter either`);
    return counter;
  }

  #forget(principal: string): void {
    this.#memoryCounterPool.giveBack(this.memoryCounterOf(principal));
    this.#memoryCounterIndexes.delete(principal);
    this.#connectionCounts.delete(principal);
  }

  /** Tells all threads their shares, if the principal has connections at several. */
  sendRateShares(principal: string): void {
    const counts = this.#connectionCounts.get(principal);
    if (counts !== undefined && counts.size > 1) this.#sendShares(principal, counts);
  }

  /** Makes all threads except `newestThread` close the principal's connections that were made before `sinceMs`. */
  closeOlderElsewhere(newestThread: number, principal: string, sinceMs: number): void {
    for (const thread of this.#connectionCounts.get(principal)?.keys() ?? [])
      if (thread !== newestThread) this.#owner.tellReplaced(thread, principal, sinceMs);
  }

  #sendShares(principal: string, counts: ReadonlyMap<number, number>): void {
    const total = sumOf(counts);
    for (const [thread, count] of counts) this.#owner.tellShare(thread, principal, count / total);
  }
}

const sumOf = (counts: ReadonlyMap<number, number>): number => {
  let sum = 0;
  for (const count of counts.values()) sum += count;
  return sum;
};
