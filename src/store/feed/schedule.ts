/**
 * Round-robin scheduling and flow control for subscriptions.
 *
 * Each connection has a window: a limit on the bytes that are on their way to it. A change that fits is admitted, and waits in its
 * subscription's `pending` until it is sent (flushed). A connection's `Flow` has:
 * - `outstanding`: the admitted bytes that the socket has not taken yet.
 * - `flushing`: the subscriptions with admitted changes to send.
 * - `lagging`: the subscriptions that have fallen behind, and must catch up by reading the state.
 * - `needed`: how many bytes must fit before the lagging ones can continue. 0 if they are not waiting for room.
 */
import assert from 'node:assert/strict';
import { Queue } from '../../lib/collections/index.ts';
import type { Subscription, Connection, Flow } from './subscription.ts';

const hasWork = ({ flushing, lagging, needed }: Flow): boolean =>
  flushing.length > 0 || (lagging.length > 0 && needed === 0);

/** A queue of the connections that have work, each at most once. A connection whose window is full waits for `release`. */
export class SendScheduler {
  readonly #windowBytes: number;
  readonly #queue = new Queue<Connection>();

  constructor(windowBytes: number) {
    this.#windowBytes = windowBytes;
  }

  /** Whether any connection has work. */
  get hasScheduledConnections(): boolean {
    return this.#queue.length > 0;
  }

  /** The connection's flow control state, created on demand. The caller may change it. */
  flowOf(connection: Connection): Flow {
    return (connection.flow ??= { outstanding: 0, needed: 0, flushing: [], lagging: [], scheduled: false });
  }

  /** An empty window admits anything. Otherwise a change that is larger than the window could never be sent. */
  fits({ outstanding }: Flow, bytes: number): boolean {
    return outstanding === 0 || outstanding + bytes <= this.#windowBytes;
  }

  /** Schedules the sending of the subscription's admitted changes. */
  scheduleFlush(subscription: Subscription): void {
    const { connection, pending } = subscription;
    assert(pending !== undefined, 'nothing was admitted that could be flushed');
    if (pending.isFlushScheduled) return;
    pending.isFlushScheduled = true;
    this.flowOf(connection).flushing.push(subscription);
    this.requeue(connection);
  }

  /** Schedules a lagging subscription to catch up from its cursor. */
  scheduleCatchUp(subscription: Subscription): void {
    const { connection } = subscription;
    this.flowOf(connection).lagging.push(subscription);
    this.requeue(connection);
  }

  /** The connection's lagging subscriptions wait until this many bytes fit. */
  waitForRoom(flow: Flow, bytes: number): void {
    assert(flow.outstanding > 0 && bytes > 0, 'a connection without outstanding bytes would wait forever');
    flow.needed = Math.max(flow.needed, bytes);
  }

  /** Frees this many bytes of the window, because the socket has taken them or they will never be sent. */
  release(connection: Connection, bytes: number): void {
    const { flow } = connection;
    const outstanding = (flow?.outstanding ?? 0) - bytes;
    if (outstanding < 0) {
      assert.fail(
        `connection ${connection.id} gave back ${-outstanding} bytes more than it was sent: the gateway counts wrongly`,
      );
    }
    if (flow === undefined) return;
    flow.outstanding = outstanding;
    // Wait until half of the window is free. Otherwise a reader that takes a few bytes at a time would cause a read of
    // the state each time.
    const isHalfFree = outstanding * 2 <= this.#windowBytes;
    if (flow.needed > 0 && isHalfFree && this.fits(flow, flow.needed)) {
      flow.needed = 0;
      this.requeue(connection);
    }
    this.#dropFlowIfIdle(connection);
  }

  next(): Connection | undefined {
    const connection = this.#queue.shift();
    if (connection?.flow !== undefined) connection.flow.scheduled = false;
    return connection;
  }

  /** Puts the connection at the end of the queue, if it has something to do. */
  requeue(connection: Connection): void {
    const { flow } = connection;
    if (flow === undefined || flow.scheduled) return;
    if (hasWork(flow)) {
      flow.scheduled = true;
      this.#queue.push(connection);
    } else this.#dropFlowIfIdle(connection);
  }

  /** Unschedules an ended subscription, and frees the bytes of its queued changes. */
  forget(subscription: Subscription): void {
    const { connection, pending } = subscription;
    const { flow } = connection;
    if (flow === undefined) return;
    const flushingAt = flow.flushing.indexOf(subscription);
    if (flushingAt >= 0) flow.flushing.splice(flushingAt, 1);
    const laggingAt = flow.lagging.indexOf(subscription);
    if (laggingAt >= 0) flow.lagging.splice(laggingAt, 1);
    let bytes = 0;
    for (const shared of pending?.changes ?? []) bytes += shared.encoded.length;
    subscription.pending = undefined;
    this.release(connection, bytes);
  }

  #dropFlowIfIdle(connection: Connection): void {
    const { flow } = connection;
    if (flow === undefined || flow.scheduled || flow.outstanding > 0) return;
    if (flow.flushing.length === 0 && flow.lagging.length === 0) connection.flow = undefined;
  }
}
