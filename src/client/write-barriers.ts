/**
 * Keeps a write from overtaking an earlier subscription with `from: 'new'`. Such a subscription starts at whichever revision its server has
 * when it gets to the request, which can be after a later write: the request waits for a read index, may be refused for now, and is
 * repeated after a reconnect. So later writes wait in the client until the subscription has a position, from which it can always resume.
 *
 * This holds for writes of any key, because in "listen, then ask" it is another client's reply that must arrive.
 */
import type { Pending } from './requests.ts';
import type { Subscription } from './subscription.ts';

export class WriteBarriers {
  /** The subscriptions that still lack a position, oldest first, each with its number. */
  readonly #starting = new Map<Subscription, number>();
  #count = 0;

  /** How many barriers were ever added. A write must wait for those that existed when it was made. */
  get count(): number {
    return this.#count;
  }

  add(subscription: Subscription): void {
    this.#count += 1;
    this.#starting.set(subscription, this.#count);
  }

  /** Call it when the subscription has a position, or has ended. Returns whether it was a barrier. */
  remove(subscription: Subscription): boolean {
    return this.#starting.delete(subscription);
  }

  holds(write: Pending): boolean {
    for (const oldest of this.#starting.values()) return oldest <= write.barriersBefore;
    return false;
  }
}
