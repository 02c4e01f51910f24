/** Derives what the engine needs to know about each order of a run (`OrderFacts`) from two futures: the order and its result. */
import { noBytes } from '../../../lib/values/index.ts';
import type { Future } from '../../../protocol/index.ts';
import type { RecordReadResult } from '../../../protocol/schemas/index.ts';
import type { Order, Outcome } from '../model/index.ts';
import { readOrder } from '../records/index.ts';
import type { OrderFacts } from './facts.ts';
import { orderStateOf } from './order-state.ts';
import * as words from './words.ts';

export interface OrderFutures {
  readonly order?: Future | undefined;
  readonly result?: Future | undefined;
}

/** Parses each future as it arrives, so that taking over a large run does not block the server in one long step. */
export class OrderRecords {
  /** Both maps are keyed by the order's key. */
  readonly futures = new Map<string, OrderFutures>();
  readonly facts = new Map<string, OrderFacts>();
  #lastParsed: { readonly value: Uint8Array; readonly read: RecordReadResult<Order> } | undefined;

  /** Records the future of an order or of its result. `future` is undefined if it was deleted. */
  set(key: string, name: keyof OrderFutures, future: Future | undefined): void {
    const futures = { ...this.futures.get(key), [name]: future };
    if (futures.order === undefined && futures.result === undefined) {
      this.futures.delete(key);
      this.facts.delete(key);
    } else {
      this.futures.set(key, futures);
      this.facts.set(key, this.#factsOf(futures));
    }
  }

  #factsOf({ order, result }: OrderFutures): OrderFacts {
    const orderedAtMs = order?.changedAtMs ?? result?.changedAtMs ?? 0;
    // Without its order, any result that the node wrote is ignored.
    if (order === undefined) return endedWithoutOrder(orderedAtMs, 'cancelled', words.orderDeleted);
    const read = this.#readOrder(order.value ?? noBytes);
    if (!read.ok) return endedWithoutOrder(orderedAtMs, 'failed', words.unreadable('order', read.problem));
    return { order: read.value, orderedAtMs, ...orderStateOf(result, read.value) };
  }

  /** Caches the last parsed order, because all targets of a step get identical ones. */
  #readOrder(value: Uint8Array): RecordReadResult<Order> {
    if (this.#lastParsed === undefined || !bytesEqual(this.#lastParsed.value, value))
      this.#lastParsed = { value, read: readOrder(value) };
    return this.#lastParsed.read;
  }
}

const bytesEqual = (one: Uint8Array, other: Uint8Array): boolean =>
  one.length === other.length && one.every((byte, index) => byte === other[index]);

const endedWithoutOrder = (orderedAtMs: number, outcome: Outcome, cause: string): OrderFacts => ({
  kind: 'ended',
  orderedAtMs,
  endedAtMs: orderedAtMs,
  result: { outcome, cause, runs: [] },
});
