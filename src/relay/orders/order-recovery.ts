/**
 * Resumes the orders that were left unfinished, by an earlier relay process or after an error. The phase in an order's record on disk
 * decides what remains to be done:
 *
 * - `claimed`: nothing was executed, so the order is processed again.
 * - `begun`: the order's process was started, so the relay waits for its result.
 * - `restarting`: the order was to restart or update the relay, so the new relay process finishes it.
 * - `ended`: the result is known, but must still be written to the store.
 */
import { readOrder, windowEndOf } from '../../orchestration/plans/records/index.ts';
import type { OrderResult } from '../../orchestration/plans/model/index.ts';
import type { ClaimedOrders, RunnerRecord } from './claimed-orders.ts';
import { insecureDirectoryCause } from './order-check.ts';
import type { OrderServices } from './order-parts.ts';
import type { OrderRecord } from './order-records.ts';
import type { OrderGroup } from './order-start.ts';
import type { SeenOrder } from './seen-orders.ts';

/** Identical orders share one execution as a group, which maps each order's key to the revision of its pending result. */
const groupOfOne = (key: string, revision: number): OrderGroup => new Map([[key, revision]]);

interface BegunGroup {
  readonly group: OrderGroup;
  readonly runner: RunnerRecord;
}

export class OrderRecovery {
  readonly #relay: OrderServices;
  readonly #claimed: ClaimedOrders;
  /** Checks an order, and refuses or executes it. */
  readonly #processOrder: (seen: SeenOrder) => Promise<void>;
  #hasRemovedUnrecorded = false;

  constructor(
    relay: OrderServices,
    claimed: ClaimedOrders,
    processOrder: (seen: SeenOrder) => Promise<void>,
  ) {
    this.#relay = relay;
    this.#claimed = claimed;
    this.#processOrder = processOrder;
  }

  /** Resumes the orders of the queue: all except the parallel ones. */
  async resumeQueue(): Promise<void> {
    const resultsReported = this.#reportKnownResults();
    // Awaited below. This prevents an unhandled rejection until then.
    resultsReported.catch(() => undefined);

    const begunGroups = this.#begunGroups();
    this.removeUnrecordedDirectories();
    for (const { group, runner } of begunGroups) await this.#resumeBegun(group, runner);

    await this.#relay.connected();
    for (const [key, record] of this.#unfinishedInQueue()) {
      // `start` identifies the relay process that wrote the record. If that was another one, the restart has happened.
      if (record.phase === 'restarting' && record.start !== this.#relay.incarnation) {
        const result: OrderResult =
          record.update === undefined
            ? { outcome: 'changed', runs: [] }
            : this.#relay.updates.resultOf(record.update);
        await this.#claimed.finish(groupOfOne(key, record.revision), result);
      }
      if (record.phase === 'claimed') await this.#processAgain(key);
    }
    await resultsReported;
  }

  async resumeParallel(key: string, record: OrderRecord): Promise<void> {
    if (record.phase === 'ended')
      await this.#claimed.reportResult(groupOfOne(key, record.revision), record.result);
    else if (record.phase === 'begun') await this.#resumeBegun(groupOfOne(key, record.revision), record);
    else await this.#relay.connected().then(() => this.#processAgain(key));
  }

  /** Removes unrecorded order directories, but only before the first order: later, a new directory may not be in its order's record yet. */
  removeUnrecordedDirectories(): void {
    const { stateDirectoryProblem, records, directories } = this.#relay;
    if (this.#hasRemovedUnrecorded || stateDirectoryProblem !== undefined) return;
    const recordedDirectories = new Set<string>();
    for (const [, record] of records.unfinished)
      if (record.phase === 'begun') recordedDirectories.add(record.directory);
    directories.removeUnrecorded(recordedDirectories);
    this.#hasRemovedUnrecorded = true;
  }

  #unfinishedInQueue(): readonly (readonly [key: string, record: OrderRecord])[] {
    return this.#relay.records.unfinished.filter(([key]) => !this.#relay.records.isParallel(key));
  }

  #reportKnownResults(): Promise<unknown> {
    return Promise.all(
      this.#unfinishedInQueue().map(async ([key, record]) => {
        if (record.phase === 'ended')
          await this.#claimed.reportResult(groupOfOne(key, record.revision), record.result);
      }),
    );
  }

  /** Rebuilds the groups whose process has started. The orders of a group share a directory. */
  #begunGroups(): readonly BegunGroup[] {
    const byDirectory = new Map<string, BegunGroup>();
    for (const [key, record] of this.#unfinishedInQueue()) {
      if (record.phase !== 'begun') continue;
      const group = byDirectory.get(record.directory)?.group ?? new Map<string, number>();
      group.set(key, record.revision);
      byDirectory.set(record.directory, { group, runner: record });
    }
    return [...byDirectory.values()];
  }

  #resumeBegun(group: OrderGroup, runner: RunnerRecord): Promise<void> {
    const { stateDirectoryProblem } = this.#relay;
    if (stateDirectoryProblem === undefined) return this.#claimed.resumeMonitoring(group, runner);
    // The state directory is insecure, so its records of processes and directories could be forged.
    return this.#claimed.finish(group, {
      outcome: 'lost',
      cause: insecureDirectoryCause(stateDirectoryProblem),
      runs: [],
    });
  }

  /** Processes a claimed order again. It is read from the store, because the relay's list of open orders omits claimed ones. */
  async #processAgain(key: string): Promise<void> {
    const future = await this.#relay.uplink.client.get(key, { signal: this.#relay.stopping });
    const parsed = future?.value === undefined ? undefined : readOrder(future.value);
    if (parsed?.ok !== true) {
      this.#relay.records.forget(key);
      return;
    }
    // The end of the run's maintenance window is stored in the order's content type.
    const windowEndMs = windowEndOf(future?.contentType ?? '');
    await this.#processOrder({ key, order: parsed.value, windowEndMs });
  }
}
