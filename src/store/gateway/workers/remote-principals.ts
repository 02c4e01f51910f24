/** Applies the limits for each principal (client identity) in a gateway thread. They span all threads, so the main thread keeps the counts. */
import { Counts } from '../../../lib/collections/index.ts';
import { toServer } from '../../threads/index.ts';
import type { RemoteServer } from '../../threads/index.ts';
import { SharedMemory } from '../quotas/principal-memory.ts';
import type { PrincipalMemory } from '../quotas/principal-memory.ts';
import type { Principals } from '../quotas/principals.ts';

interface PendingAdmission {
  readonly principal: string;
  readonly onDecision: (admitted: boolean) => void;
}

export class RemotePrincipals implements Principals {
  readonly #server: RemoteServer;
  /** Admissions that the main thread has not answered yet. A ticket is the number that matches the answer with its request. */
  readonly #pendingByTicket = new Map<number, PendingAdmission>();
  /** Shared by all threads. Each connected principal has one element, which counts the memory that it uses. */
  readonly #memoryCounters: Int32Array;
  readonly #memory = new Map<string, PrincipalMemory>();
  /** This thread's fraction of each principal's rate limit. Only for principals that also have connections at other threads. */
  readonly #rateShares = new Map<string, number>();
  /** The number of each principal's connections at this thread. */
  readonly #connections = new Counts<string>();
  #lastTicket = 0;

  constructor(server: RemoteServer, memoryCounters: SharedArrayBuffer) {
    this.#server = server;
    this.#memoryCounters = new Int32Array(memoryCounters);
  }

  /** Asks whether the principal may open another connection, given its limit of `max`. */
  enter(principal: string, max: number, onDecision: (admitted: boolean) => void): void {
    this.#lastTicket += 1;
    this.#pendingByTicket.set(this.#lastTicket, { principal, onDecision });
    this.#server.send([toServer.enter, this.#lastTicket, principal, max]);
  }

  /** Handles a positive answer to `enter`. `counterIndex` is the principal's element of `#memoryCounters`. */
  onAdmitted(ticket: number, counterIndex: number): void {
    const { principal, onDecision } = this.#takePending(ticket);
    this.#connections.add(principal);
    this.#memory.set(principal, new SharedMemory(this.#memoryCounters, counterIndex));
    onDecision(true);
  }

  onRefused(ticket: number): void {
    const { onDecision } = this.#takePending(ticket);
    onDecision(false);
  }

  #takePending(ticket: number): PendingAdmission {
    const pending = this.#pendingByTicket.get(ticket);
    if (pending === undefined)
      throw new Error(`the server answered admission ${ticket}, which was never requested`);
    this.#pendingByTicket.delete(ticket);
    return pending;
  }

  /** For a principal with only one allowed connection: reports a connection's age, so that older ones in any thread are closed. */
  keepOnlyNewest(principal: string, ageMs: number): void {
    this.#server.send([toServer.sole, principal, ageMs]);
  }

  leave(principal: string): void {
    const remaining = this.#connections.add(principal, -1);
    if (remaining <= 0) {
      this.#rateShares.delete(principal);
      this.#memory.delete(principal);
    }
    this.#server.send([toServer.leave, principal]);
  }

  memoryOf(principal: string): PrincipalMemory {
    const memory = this.#memory.get(principal);
    if (memory === undefined) throw new Error(`${principal} has no connection at this gateway thread`);
    return memory;
  }

  rateShareOf(principal: string): number {
    return this.#rateShares.get(principal) ?? 1;
  }

  /** Ignored if the principal's last connection at this thread has ended in the meantime. */
  setRateShare(principal: string, share: number): void {
    if (share < 1 && this.#connections.of(principal) > 0) this.#rateShares.set(principal, share);
    else this.#rateShares.delete(principal);
  }
}
