/**
 * Mirrors this node's orders and their results from a subscription.
 *
 * An order's result is a second future. It is absent at first, pending once the relay has claimed the order, and resolved when the order
 * has finished or was cancelled. It is rejected, and the order counts as lost, if the relay's session has expired.
 */
import type { Future, SubscriptionEvent } from '../../client/index.ts';
import { readOrder, windowEndOf } from '../../orchestration/plans/records/index.ts';
import type { Order } from '../../orchestration/plans/model/index.ts';
import { parseOrderKey } from '../../protocol/keys/index.ts';

export interface SeenOrder {
  readonly key: string;
  /** The order, or the reason why it cannot be parsed. */
  readonly order: Order | string;
  /** The cluster time from which its work must not start. */
  readonly windowEndMs: number | undefined;
}

export class SeenOrders {
  readonly #keys = new Set<string>();
  readonly #open = new Map<string, SeenOrder>();
  /** The state of each order's result future, if it has one. */
  readonly #results = new Map<string, Future['state']>();
  /** The subscription has caught up, so an order without a known result really has none. */
  isCurrent = false;

  /** The orders that have no result yet, oldest first. */
  get open(): readonly SeenOrder[] {
    return this.isCurrent ? [...this.#open.values()] : [];
  }

  /** The keys of the orders that are claimed, and not finished. */
  get inProgress(): readonly string[] {
    return this.isCurrent ? [...this.#keys].filter((key) => this.#results.get(key) === 'pending') : [];
  }

  /** False only if the order is known to be gone. */
  has(key: string): boolean {
    return !this.isCurrent || this.#keys.has(key);
  }

  /** False if the order was deleted or its result is resolved, as by a cancellation. */
  isWanted(key: string): boolean {
    return this.has(key) && this.#results.get(key) !== 'resolved';
  }

  /** No run waits for this order any more. */
  isSettled(key: string): boolean {
    return !this.has(key) || (this.#results.get(key) ?? 'pending') !== 'pending';
  }

  handleEvent(event: SubscriptionEvent): void {
    switch (event.kind) {
      case 'reset':
        this.clear();
        break;
      case 'caught_up':
        this.isCurrent = true;
        break;
      case 'deleted':
        this.#onDeleted(event.key);
        break;
      case 'future':
        this.#onFuture(event.future);
        break;
      default:
        event satisfies never;
    }
  }

  /** Forgets everything, before the subscription delivers the current state again. */
  clear(): void {
    this.isCurrent = false;
    for (const known of [this.#keys, this.#open, this.#results]) known.clear();
  }

  #onFuture(future: Future): void {
    const part = parseOrderKey(future.key);
    if (part?.kind === 'order') this.#onOrder(future);
    else if (part !== undefined) this.#onResult(part.order, future);
  }

  #onOrder({ key, state, value, contentType }: Future): void {
    if (state !== 'resolved' || value === undefined) return;
    this.#keys.add(key);
    if (this.#results.has(key)) return;
    const read = readOrder(value);
    this.#open.set(key, {
      key,
      order: read.ok ? read.value : read.problem,
      windowEndMs: windowEndOf(contentType),
    });
  }

  /** A rejected result means that this relay was offline for too long. Work that it had started continues. */
  #onResult(order: string, { state }: Future): void {
    this.#results.set(order, state);
    this.#open.delete(order);
  }

  #onDeleted(key: string): void {
    const part = parseOrderKey(key);
    if (part?.kind === 'order_result') {
      this.#results.delete(part.order);
    } else {
      this.#open.delete(key);
      this.#keys.delete(key);
    }
  }
}
