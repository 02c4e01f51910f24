/**
 * Tracks which orders of this relay still have processes. An order's result cannot show this: a cancelled order may still be running. It
 * matters for turns, the permits that limit how many nodes are disrupted at once, which must not be released while such work continues.
 *
 * A runner is the process that executes an order. Orders are identified by their keys.
 */
import { strict as assert } from 'node:assert';
import type { RunningOrder } from '../../orchestration/processes/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import { parseOrderKey, turnGrantedKey } from '../../protocol/keys/index.ts';
import { readPlanTurn } from '../../protocol/waiting/index.ts';
import type { Host } from '../host.ts';
import { until } from '../notifier.ts';
import type { Notifier } from '../notifier.ts';
import type { RelayLogger, Uplink } from '../uplink.ts';
import type { OrderRecords } from './order-records.ts';
import type { Runners } from './runner-processes.ts';
import type { SeenOrders } from './seen-orders.ts';

const pollMs = 500;

/** `records` has the orders' progress on disk, and `seen` their state in the store. `changed` notifies when `seen` changes. */
interface Dependencies {
  readonly changed: Notifier;
  readonly host: Host;
  readonly logger: RelayLogger;
  readonly node: () => string;
  readonly records: OrderRecords;
  readonly runners: Runners;
  readonly seen: SeenOrders;
  readonly uplink: Uplink;
}

export class RunningWork {
  readonly #relay: Dependencies;
  /** The orders that are inside `trackWhile`. */
  readonly #trackedOrders = new Set<string>();
  /**
   * While this is true, the records on disk may be incomplete, so the process table must be searched too. Only an earlier relay process
   * can have left a runner without a record, so `list` clears this once it finds none.
   */
  #mayHaveUnrecordedRunners = true;

  constructor(relay: Dependencies) {
    this.#relay = relay;
  }

  /**
   * Treats the orders as running until `work` has finished. `work` first asks the servers to confirm the start, and then executes them.
   * That first phase is included, because the orders can still start if a cancellation arrives before the confirmation does.
   */
  async trackWhile(orders: readonly string[], work: () => Promise<void>): Promise<void> {
    assert(
      !orders.some((order) => this.#trackedOrders.has(order)),
      `${orders.join(', ')} would run twice at once`,
    );
    for (const order of orders) this.#trackedOrders.add(order);
    try {
      await work();
    } finally {
      for (const order of orders) this.#trackedOrders.delete(order);
    }
  }

  /**
   * The running orders. The records on disk include a runner that is starting, and what a dead runner has left behind. The process
   * table includes a runner whose record is lost.
   */
  list(): readonly RunningOrder[] {
    const recorded = this.#runningByRecords();
    const inProcessTable = this.#relay.runners.list();
    this.#mayHaveUnrecordedRunners = inProcessTable.some(({ order }) => !recorded.includes(order));
    const onlyRecorded = recorded.filter((order) => inProcessTable.every((one) => one.order !== order));
    return [...inProcessTable, ...onlyRecorded.map((order) => ({ order }))];
  }

  /**
   * If the step of these orders holds a turn, waits for the leftovers: earlier orders that are still running although their results are
   * settled. Otherwise the step's success would release the turn while older work continues.
   */
  async waitForLeftovers(orders: readonly string[], signal: AbortSignal): Promise<void> {
    const { host, logger } = this.#relay;
    const leftovers = await this.#leftovers(signal);
    if (leftovers.length === 0 || !(await this.#holdsTurn(orders, signal))) return;
    logger.info({ orders, leftovers }, 'waiting for earlier orders that are still running');
    while ((await this.#leftovers(signal)).length > 0) await host.sleep(pollMs, signal);
  }

  #runningByRecords(): readonly string[] {
    const { records } = this.#relay;
    // 'claimed': the relay has accepted the order. 'begun': it has started the runner, or is about to.
    return records.unfinished
      .filter(
        ([key, { phase }]) => phase === 'begun' || (phase === 'claimed' && this.#trackedOrders.has(key)),
      )
      .map(([key]) => key);
  }

  async #leftovers(signal: AbortSignal): Promise<readonly string[]> {
    const { seen, changed } = this.#relay;
    const running = this.#mayHaveUnrecordedRunners
      ? this.list().map(({ order }) => order)
      : this.#runningByRecords();
    if (running.length === 0) return [];
    // `seen` follows a subscription. Once that has caught up, it has every result that was settled before the new orders were given.
    await until([changed], () => (seen.isCurrent ? true : undefined), signal);
    return running.filter((order) => seen.isSettled(order));
  }

  /** Whether one of this node's turns is granted to the plan step of one of the orders. An order's name starts with its step's. */
  async #holdsTurn(orders: readonly string[], signal: AbortSignal): Promise<boolean> {
    const { uplink, node } = this.#relay;
    const parsedOrders = orders.flatMap((order) => parseOrderKey(order) ?? []);
    try {
      const grants = uplink.client.listAll(turnGrantedKey(node(), '*'), { values: true, signal });
      for await (const { value } of grants) {
        const holder = readPlanTurn(value);
        if (parsedOrders.some(({ run, name }) => run === holder?.run && name.startsWith(`${holder.step}.`)))
          return true;
      }
      return false;
    } catch (error) {
      if (signal.aborted || !(error instanceof FuturestoreError)) throw error;
      // The turns cannot be read, for example with older policies. Assume that one is held, because waiting is safe.
      return true;
    }
  }
}
