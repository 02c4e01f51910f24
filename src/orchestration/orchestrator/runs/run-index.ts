/**
 * A small entry for each run in the store: enough to know whether it needs attention, and when to delete it. It has no values.
 *
 * A run's records are its futures under `plans/`: the compiled plan (`records.run`), its result and its approvals. Its orders are under
 * `nodes/`, and only their total size and age are kept.
 */
import { withoutValue } from '../../../protocol/index.ts';
import {
  ordersOfNodePattern,
  runRecordsPattern,
  parsePlanOrOrderKey,
  type ParsedPlanOrOrderKey,
} from '../../../protocol/keys/index.ts';
import { awaitsRecord, cancellationIn, isResultOfLostNode, RunRecords } from '../../plans/engine/index.ts';
import { expandedText } from '../../plans/records/index.ts';
import type { Future } from '../../../protocol/index.ts';
import type { Coroutine } from '../runtime/driver.ts';
import type { StoreClient } from '../runtime/store-client.ts';

/** A future's memory in a server, besides its key and value, rounded up. */
const futureOverheadBytes = 256;

const sizeOf = ({ key, value, rejection, author = '' }: Future): number =>
  futureOverheadBytes + key.length + author.length + (value?.length ?? 0) + (rejection?.message.length ?? 0);

/** A compressed record counts in full, because the limit also bounds the memory of those who read all runs, such as the dashboard. */
const recordSizeOf = (future: Future): number =>
  sizeOf(future) + (future.value === undefined ? 0 : expandedText(future.value).length);

/** A result starts with its outcome, so it need not be parsed. */
const success = '{"outcome":"ok"';

export const isSettled = (future: Future | undefined): future is Future =>
  future !== undefined && future.state !== 'pending';

/** Whether this result means that its order is over. PRODUCER_LOST does not: the disconnected node may still be working. */
export const closesOrder = (result: Future | undefined): boolean =>
  isSettled(result) && !isResultOfLostNode(result);

export class IndexedRun {
  readonly id: string;
  /** Without values, and without orders. */
  readonly records = new RunRecords();
  /** The size of the run's orders and their results. An upper bound: it includes those that other clients replaced or deleted. */
  orderBytes = 0;
  /** When the oldest of its orders and their results was written. Undefined if there are none. */
  oldestOrderAtMs: number | undefined;
  /** The run's orders are deleted, except for the results that their nodes may not have seen, which are kept for an hour. */
  hasOnlyRetainedResults = false;
  /** When the policies last refused to delete a part of it. */
  deletionRefusedAtMs: number | undefined;
  /** When the run was cancelled, if the leader's record has since replaced its result. */
  cancelledAtMs: number | undefined;
  /** False until the result's value has been seen. */
  hasSucceeded = false;
  readonly #recordSizes = new Map<string, number>();

  constructor(id: string) {
    this.id = id;
  }

  get recordBytes(): number {
    return [...this.#recordSizes.values()].reduce((sum, size) => sum + size, 0);
  }

  get hasFinished(): boolean {
    return this.records.run !== undefined && isSettled(this.records.result);
  }

  /** The run, or a run of another plan with the same id, still needs a result. */
  get isInProgress(): boolean {
    const { run, duplicateRuns } = this.records;
    if (run?.state !== 'resolved') return false;
    return !this.hasFinished || duplicateRuns.some(({ result }) => !isSettled(result));
  }

  get isEmpty(): boolean {
    return this.#recordSizes.size === 0 && this.oldestOrderAtMs === undefined;
  }

  /** Tracks a record of the run. `future` is undefined if the key was deleted. */
  setRecord(parsedKey: ParsedPlanOrOrderKey, key: string, future: Future | undefined): void {
    this.records.set(parsedKey, future && withoutValue(future));
    if (key === this.records.result?.key) this.#noteResult(future);
    if (future === undefined) this.#recordSizes.delete(key);
    else this.#recordSizes.set(key, recordSizeOf(future));
  }

  /** Adds what the value says of a record that was first listed without it. */
  measureRecord(future: Future): void {
    const { key, revision } = this.records.result ?? {};
    if (future.key === key && future.revision === revision) this.#noteResult(future);
    const listedSize = this.#recordSizes.get(future.key);
    if (listedSize !== undefined)
      this.#recordSizes.set(future.key, Math.max(listedSize, recordSizeOf(future)));
  }

  #noteResult(future: Future | undefined): void {
    this.cancelledAtMs = future && cancellationIn(future)?.cancelledAtMs;
    this.hasSucceeded =
      String.fromCharCode(...(future?.value?.subarray(0, success.length) ?? [])) === success;
  }

  /** Adds an order, or an order's result, to the totals. */
  addToOrderTotals(future: Future): void {
    this.hasOnlyRetainedResults = false;
    if (future.state !== 'pending') this.orderBytes += sizeOf(future);
    this.oldestOrderAtMs = Math.min(this.oldestOrderAtMs ?? Infinity, future.changedAtMs);
  }

  /** Call it before listing the orders for deletion, so that later writes are counted. */
  resetOrderTotals(): void {
    this.hasOnlyRetainedResults = false;
    this.orderBytes = 0;
    this.oldestOrderAtMs = undefined;
  }
}

export class RunIndex {
  readonly #runs = new Map<string, IndexedRun>();

  get(id: string): IndexedRun | undefined {
    return this.#runs.get(id);
  }

  getOrAdd(id: string): IndexedRun {
    const run = this.#runs.get(id) ?? new IndexedRun(id);
    this.#runs.set(id, run);
    return run;
  }

  all(): readonly IndexedRun[] {
    return [...this.#runs.values()];
  }

  dropEmpty(): void {
    for (const [id, run] of this.#runs) if (run.isEmpty) this.#runs.delete(id);
  }

  /**
   * Scans the runs and orders that were stored before this server became leader, and adds their sizes to the index. Orders after
   * `upToRevision` are not added, because the subscription reports those.
   *
   * Returns the ids of the runs that may still need cleaning up: those with unfinished orders, a cancellation to record, or encrypted catalogs to delete.
   */
  *measureStoredRuns(store: StoreClient, upToRevision: number): Coroutine<ReadonlySet<string>> {
    const runIdByOpenOrder = new Map<string, string>();
    const runsWithCatalogs = new Set<string>();
    /** By run id: whether the result is marked as provisional. Not every stored cancellation has the mark. */
    const unrecordedRuns = new Map<string, boolean>();
    const visit = (future: Future): void => {
      const parsedKey = parsePlanOrOrderKey(future.key);
      if (parsedKey === undefined) return;
      const runId = parsedKey.run;
      if ('order' in parsedKey) {
        if (future.revision <= upToRevision) this.getOrAdd(runId).addToOrderTotals(future);
        // The scan visits an order first, and then its result.
        if (parsedKey.kind === 'order') runIdByOpenOrder.set(parsedKey.order, runId);
        else if (closesOrder(future)) runIdByOpenOrder.delete(parsedKey.order);
      } else {
        this.get(runId)?.measureRecord(future);
        if (parsedKey.kind === 'run' && mayHaveCatalogs(future)) runsWithCatalogs.add(runId);
        if (parsedKey.kind === 'result' && awaitsRecord(future))
          unrecordedRuns.set(runId, cancellationIn(future)?.isProvisional === true);
      }
    };
    yield* store.scan([runRecordsPattern, allOrdersPattern], { values: true }, visit);

    const runsToCleanUp = new Set(runIdByOpenOrder.values());
    const hasOrders = (runId: string): boolean => this.get(runId)?.oldestOrderAtMs !== undefined;
    for (const [runId, isProvisional] of unrecordedRuns)
      if (isProvisional || hasOrders(runId)) runsToCleanUp.add(runId);
    for (const runId of runsWithCatalogs) {
      // A run whose orders are already deleted is not worth loading for its catalogs, which expire anyway.
      if (hasOrders(runId)) runsToCleanUp.add(runId);
    }
    return runsToCleanUp;
  }
}

const allOrdersPattern = ordersOfNodePattern('*');

/** Searches the run's bytes, which is much cheaper than parsing its plan. */
const mayHaveCatalogs = ({ value }: Future): boolean =>
  value !== undefined &&
  [Buffer.from(value.buffer, value.byteOffset, value.length), expandedText(value)].some((content) =>
    content.includes('encrypted_catalog'),
  );
