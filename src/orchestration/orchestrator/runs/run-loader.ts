/**
 * Decides which plan runs the orchestrator keeps in memory: those in progress, and finished ones that still have open orders or turns. All
 * others have only a small entry in the index, so a new leader need not load the whole history.
 *
 * A new leader first calls `buildIndex`. The runs in the load queue are then read one at a time. Both steps list the store while the job's
 * subscription keeps reporting changes, so both use a `Listing`, which tells whether a key's state is the newest seen so far.
 */
import assert from 'node:assert/strict';
import type { Change, Future } from '../../../protocol/index.ts';
import {
  runRecordsPattern,
  ordersOfRunPattern,
  planRunKey,
  parsePlanOrOrderKey,
  type ParsedPlanOrOrderKey,
} from '../../../protocol/keys/index.ts';
import { parseTurnKey, turnPatterns } from '../../../protocol/waiting/index.ts';
import type { TurnQueues } from '../../waits/index.ts';
import { Signal } from '../runtime/coroutines.ts';
import type { Coroutine } from '../runtime/driver.ts';
import { futureAfter, type JobContext } from '../runtime/job.ts';
import type { ActiveRun } from './active-run.ts';
import { Listing } from './listing.ts';
import { closesOrder, RunIndex, type IndexedRun } from './run-index.ts';

interface RunLoaderOptions extends Pick<JobContext, 'driver' | 'store'> {
  readonly createRun: () => ActiveRun;
  /** While this is true, runs that have not started stay in the queue. Call `continueLoading` when it may have become false. */
  readonly mustDelayNewRuns: () => boolean;
  readonly onLoaded: (id: string, run: ActiveRun) => void;
}

interface Loading {
  readonly id: string;
  readonly run: ActiveRun;
  readonly listing: Listing;
}

/** Whether the run's own future, which holds its plan, exists. A deleted run keeps its entry while any of its other keys remain. */
const runExists = (entry: IndexedRun | undefined): boolean => entry?.records.run !== undefined;

/** Whether the run has given an order. Its result is declared together with its first order. */
const hasStarted = (entry: IndexedRun | undefined): boolean => entry?.records.result !== undefined;

/** Started runs come first, then the oldest. So a new leader admits the same runs as the previous one. */
const compareForLoading = (one: IndexedRun, other: IndexedRun): number => {
  if (hasStarted(one) !== hasStarted(other)) return hasStarted(one) ? -1 : 1;
  return (one.records.run?.revision ?? 0) - (other.records.run?.revision ?? 0);
};

/** A time that is past every retention period. */
const longAgoMs = 0;

export class RunLoader {
  readonly index = new RunIndex();
  readonly #options: RunLoaderOptions;
  /** By id. */
  readonly #runs = new Map<string, ActiveRun>();
  /** The ids of runs to load, one at a time. */
  readonly #idsToLoad = new Set<string>();
  /** Notified when the subscription advances, and when loading stops. */
  readonly #progress = new Signal();
  #loading: Loading | undefined;
  /** Undefined once the index is built. */
  #indexListing: Listing | undefined = new Listing();
  /** The subscription has reported all changes up to this revision. */
  #subscriptionRevision = 0;
  #takeoverRevision = 0;
  #hasSurveyed = false;

  constructor(options: RunLoaderOptions) {
    this.#options = options;
  }

  get runs(): ReadonlyMap<string, ActiveRun> {
    return this.#runs;
  }

  /** The revision at which this leader took over. */
  get takeoverRevision(): number {
    return this.#takeoverRevision;
  }

  get hasIndex(): boolean {
    return this.#indexListing === undefined;
  }

  /** Whether `runs` has every run in progress. */
  get hasAllRunsInProgress(): boolean {
    if (!this.hasIndex) return false;
    const notLoadedYet = [...this.#idsToLoad];
    if (this.#loading !== undefined) notLoadedYet.push(this.#loading.id);
    return !notLoadedYet.some((id) => this.index.get(id)?.isInProgress === true);
  }

  /** Whether `runs` has every run that is in progress or has open orders, except new ones that were started after this revision. */
  hasAllRunsUpTo(revision: number): boolean {
    const isNeeded = (id: string | undefined): boolean => {
      const entry = this.index.get(id ?? '');
      return hasStarted(entry) || (entry?.records.run?.revision ?? Infinity) <= revision;
    };
    return this.#hasSurveyed && !isNeeded(this.#loading?.id) && ![...this.#idsToLoad].some(isNeeded);
  }

  /** Whether the run is in memory, or will be. */
  isLoadedOrQueued(id: string): boolean {
    return this.#runs.has(id) || this.#idsToLoad.has(id) || this.#loading?.id === id;
  }

  enqueue(id: string): void {
    if (!this.isLoadedOrQueued(id) && runExists(this.index.get(id))) this.#idsToLoad.add(id);
  }

  unload(id: string): void {
    this.#runs.delete(id);
  }

  /** Returns false for a change to ignore: `buildIndex` is running and has already listed this state of the key or a newer one. */
  recordIfNewer(state: Pick<Future, 'key' | 'revision'>): boolean {
    return this.#indexListing?.recordIfNewer(state) ?? true;
  }

  /**
   * Applies a change to the index, and to its run if that is loading or loaded. Returns the run if it is loaded.
   */
  changed(parsedKey: ParsedPlanOrOrderKey, change: Change): ActiveRun | undefined {
    const future = futureAfter(change);
    const entry = this.index.getOrAdd(parsedKey.run);
    if (parsedKey.kind === 'order') this.#indexOrder(entry, future);
    else if (parsedKey.kind === 'order_result') this.#indexOrderResult(entry, future);
    else if (this.recordIfNewer(change)) {
      // The key is one of the run's own records: its plan, its result or an approval.
      entry.setRecord(parsedKey, change.key, future);
      if (this.hasIndex && entry.isInProgress) this.enqueue(entry.id);
    }

    const loading = this.#loading;
    if (loading?.id === parsedKey.run && loading.listing.recordIfNewer(change))
      loading.run.changed(parsedKey, future, change.revision);

    const run = this.#runs.get(parsedKey.run);
    run?.changed(parsedKey, future, change.revision);
    return run;
  }

  /** `order` is undefined if it was deleted. */
  #indexOrder(entry: IndexedRun, order: Future | undefined): void {
    if (order !== undefined) {
      entry.addToOrderTotals(order);
      // Even a finished run is loaded for an open order, because the run must cancel it.
      this.enqueue(entry.id);
    } else if (!runExists(entry)) {
      // The run and the order are deleted, but the order's result may remain. The cleanup looks for such results in old entries.
      entry.oldestOrderAtMs ??= longAgoMs;
    }
  }

  /** `result` is undefined if it was deleted, which reopens its order if that still exists. */
  #indexOrderResult(entry: IndexedRun, result: Future | undefined): void {
    if (result !== undefined) entry.addToOrderTotals(result);
    if (closesOrder(result)) return;
    const hasStoredOrders = entry.oldestOrderAtMs !== undefined;
    if (hasStoredOrders) this.enqueue(entry.id);
  }

  /** Call it after each batch of changes. */
  subscriptionReached(revision: number): void {
    this.#subscriptionRevision = revision;
    this.#progress.notify();
    this.continueLoading();
  }

  /** Loads the queued runs in the background. */
  continueLoading(): void {
    if (this.hasIndex) this.#options.driver.spawnUnlessRunning('load runs', this.#loadQueued());
  }

  /** Fills the index and `turns`, and queues the runs in progress. Call it when the subscription has started. */
  *buildIndex(turns: TurnQueues): Coroutine {
    const { store } = this.#options;
    const listing = this.#indexListing;
    assert(listing !== undefined, 'the run index would be built twice');
    this.#takeoverRevision = this.#subscriptionRevision;
    yield* store.scan([runRecordsPattern], { values: false }, (future) => {
      const parsedKey = parsePlanOrOrderKey(future.key);
      if (parsedKey !== undefined && listing.recordIfNewer(future))
        this.index.getOrAdd(parsedKey.run).setRecord(parsedKey, future.key, future);
    });
    yield* store.scan(turnPatterns(), { values: true }, (future) => {
      if (parseTurnKey(future.key) !== undefined && listing.recordIfNewer(future))
        turns.set(future.key, future);
    });
    yield* this.#waitForSubscription(listing);
    this.#indexListing = undefined;

    const inProgress = this.index.all().filter((entry) => entry.isInProgress);
    for (const { id } of inProgress.toSorted(compareForLoading)) this.enqueue(id);
  }

  /** A scan can see newer states than the subscription has reported. Its `Listing` is needed until the subscription has caught up. */
  *#waitForSubscription(listing: Listing): Coroutine {
    yield* this.#progress.until(() => listing.isCoveredBy(this.#subscriptionRevision));
  }

  /** Returns when all queued runs are loaded or delayed. */
  *drainQueue(): Coroutine {
    this.continueLoading();
    yield* this.#progress.until(() => this.#loading === undefined);
  }

  /** Adds the sizes of all runs to the index, and loads the runs that an earlier leader may not have cleaned up. */
  *surveyFinishedRuns(): Coroutine {
    const idsToCleanUp = yield* this.index.measureStoredRuns(this.#options.store, this.#takeoverRevision);
    for (const id of idsToCleanUp) this.enqueue(id);
    this.#hasSurveyed = true;
    this.continueLoading();
  }

  *#loadQueued(): Coroutine {
    for (let id = this.#nextToLoad(); id !== undefined; id = this.#nextToLoad()) {
      this.#idsToLoad.delete(id);
      const run = yield* this.#load(id);
      assert(!this.#runs.has(id), `run ${id} would be in memory twice`);
      this.#runs.set(id, run);
      this.#options.onLoaded(id, run);
    }
    this.#progress.notify();
  }

  #nextToLoad(): string | undefined {
    if (this.#idsToLoad.size === 0) return undefined;
    const mayLoadNewRuns = !this.#options.mustDelayNewRuns();
    for (const id of this.#idsToLoad) if (mayLoadNewRuns || hasStarted(this.index.get(id))) return id;
    return undefined;
  }

  *#load(id: string): Coroutine<ActiveRun> {
    const { store, createRun } = this.#options;
    const runPattern = planRunKey('*', id);
    for (;;) {
      const run = createRun();
      const listing = new Listing();
      this.#loading = { id, run, listing };
      // The run's own key comes first, because its plan determines whether the output of its orders must be kept.
      const patterns = [runPattern, `${runPattern}/**`, ordersOfRunPattern(id)];
      yield* store.scan(patterns, { values: true }, (future) => {
        const parsedKey = parsePlanOrOrderKey(future.key);
        if (parsedKey !== undefined && listing.recordIfNewer(future))
          run.changed(parsedKey, future, future.revision);
      });
      const scannedRunKey = run.records.run?.key;
      const currentRuns = yield* store.collect([runPattern], { values: false });
      const wasDeletedDuringScan = scannedRunKey !== undefined && !currentRuns.has(scannedRunKey);
      // The scan may then have seen the plan but not the result, which would look like a new run. So scan again.
      if (wasDeletedDuringScan) continue;
      yield* this.#waitForSubscription(listing);
      this.#loading = undefined;
      return run;
    }
  }
}
