/** Counts the connections of each principal, over all gateways of one server. */
import { Counts } from '../../../lib/collections/index.ts';
import { LocalMemory } from './principal-memory.ts';
import type { PrincipalMemory } from './principal-memory.ts';

export interface Principals {
  /**
   * Admits a new connection if the principal has fewer than `max`, and counts it until `leave`. Calls `onDecision` at once or later.
   *
   * If `max` is 1, the new connection is always admitted, and replaces the old one. The caller must close an old connection at this
   * gateway. Other gateways are notified, and close theirs.
   */
  enter(principal: string, max: number, onDecision: (admitted: boolean) => void): void;
  /**
   * Call it when new policies limit the principal to one connection. Only its newest connection across all gateways stays open. `ageMs` is
   * the age of its connection at this gateway.
   */
  keepOnlyNewest(principal: string, ageMs: number): void;
  /** A connection that was admitted has ended. */
  leave(principal: string): void;
  /** The counter of the principal's memory. The principal must have an admitted connection here. */
  memoryOf(principal: string): PrincipalMemory;
  /** The share of the principal's requests per second that this gateway may admit: above 0, at most 1. */
  rateShareOf(principal: string): number;
}

/** For a server with a single gateway. */
export class LocalPrincipals implements Principals {
  readonly #connections = new Counts<string>();
  readonly #memory = new Map<string, PrincipalMemory>();

  enter(principal: string, max: number, onDecision: (admitted: boolean) => void): void {
    const admitted = max === 1 || this.#connections.of(principal) < max;
    if (admitted) this.#connections.add(principal);
    onDecision(admitted);
  }

  keepOnlyNewest(): void {
    // There is no other gateway.
  }

  leave(principal: string): void {
    const remaining = this.#connections.add(principal, -1);
    if (remaining <= 0) this.#memory.delete(principal);
  }

  memoryOf(principal: string): PrincipalMemory {
    const memory = this.#memory.get(principal) ?? new LocalMemory();
    this.#memory.set(principal, memory);
    return memory;
  }

  rateShareOf(): number {
    return 1;
  }
}
