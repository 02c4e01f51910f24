/** Derives what the engine needs to know about each order of a run (`OrderFacts`) from two futures: the order and its result. */
import { noBytes } from '../../../lib/values/index.ts';
import type { Future } from '../../../protocol/index.ts';
import type { RecordReadResult } from '../../../protocol/schemas/index.ts';
import type { Order, Outcome } from '../model/index.ts';
import { readOrder } from '../records/index.ts';
import type { OrderFacts } from './facts.ts';
import { orderStateOf, withCauseOfLoss, type OrderState } from './order-state.ts';
import * as words from './words.ts';

/** Who wrote the order's own future, and when. Both are undefined if it was deleted. */
interface OrderWrite {
  readonly producer: string | undefined;
  readonly revision: number | undefined;
}

export type StoredOrder = OrderFacts &
  OrderWrite & {
    /** The state that the result's future has, if the facts ignore it because the order was deleted or is unreadable. */
    readonly ignoredState?: OrderState;
  };

/** What the order's result future says, even if the order was deleted or is unreadable. */
export const resultStateOf = (stored: StoredOrder): OrderState => stored.ignoredState ?? stored;

/**
 * Parses each future as it arrives, so that taking over a large run does not block the server in one long step. It keeps no future,
 * because those would triple the memory of a run.
 */
export class OrderRecords {
  /** An entry is replaced whenever one of its futures changes, and never modified. */
  readonly byKey = new Map<string, StoredOrder>();
  #lastParsed: { readonly value: Uint8Array; readonly read: RecordReadResult<Order> } | undefined;

  /** `future` is undefined if it was deleted. */
  setOrder(key: string, future: Future | undefined): void {
    const before = this.byKey.get(key);
    const state = before === undefined ? orderStateOf(undefined) : (before.ignoredState ?? stateIn(before));
    if (future === undefined) return this.#setWithoutOrder(key, state);
    const { producer, revision, changedAtMs: orderedAtMs, value = noBytes } = future;
    const read = this.#readOrder(value);
    const write = { producer, revision, orderedAtMs };
    this.byKey.set(
      key,
      read.ok
        ? withOrder(write, read.value, state)
        : endedWithoutOrder(write, state, 'failed', words.unreadable('order', read.problem)),
    );
  }

  /** `key` is that of the order. `future` is undefined if the result was deleted. */
  setResult(key: string, future: Future | undefined): void {
    const before = this.byKey.get(key);
    const state = orderStateOf(future);
    if (before?.revision === undefined) this.#setWithoutOrder(key, state);
    else if (before.order === undefined) this.byKey.set(key, { ...before, ignoredState: state });
    else this.byKey.set(key, withOrder(before, before.order, state));
  }

  /** Without its order, any result that the node wrote is ignored. */
  #setWithoutOrder(key: string, state: OrderState): void {
    if (state.kind === 'offered') {
      this.byKey.delete(key);
      return;
    }
    const orderedAtMs = state.result === undefined ? state.begunAtMs : state.endedAtMs;
    const write = { producer: undefined, revision: undefined, orderedAtMs };
    this.byKey.set(key, endedWithoutOrder(write, state, 'cancelled', words.orderDeleted));
  }

  /** Caches the last parsed order, because all targets of a step get identical ones. */
  #readOrder(value: Uint8Array): RecordReadResult<Order> {
    if (this.#lastParsed === undefined || Buffer.compare(this.#lastParsed.value, value) !== 0)
      this.#lastParsed = { value, read: readOrder(value) };
    return this.#lastParsed.read;
  }
}

type TimedWrite = OrderWrite & Pick<OrderFacts, 'orderedAtMs'>;

const stateIn = ({
  order: _o,
  orderedAtMs: _a,
  producer: _p,
  revision: _r,
  ...state
}: StoredOrder): OrderState => withCauseOfLoss(state, undefined);

const withOrder = (
  { producer, revision, orderedAtMs }: TimedWrite,
  order: Order,
  state: OrderState,
): StoredOrder => ({ order, orderedAtMs, producer, revision, ...withCauseOfLoss(state, order) });

const endedWithoutOrder = (
  { producer, revision, orderedAtMs }: TimedWrite,
  ignoredState: OrderState,
  outcome: Outcome,
  cause: string,
): StoredOrder => ({
  kind: 'ended',
  orderedAtMs,
  endedAtMs: orderedAtMs,
  result: { outcome, cause, runs: [] },
  producer,
  revision,
  ignoredState,
});
