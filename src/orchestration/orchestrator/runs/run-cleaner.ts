/**
 * Deletes the obsolete records of finished runs, one write at a time, each with the rights of the record's writer.
 *
 * Each round asks `retentionOf` what has expired, which is either a run's orders or the whole run, and deletes it. The round then deletes
 * orphans: records that belong to no run, and are past the retention period of one hour.
 *
 * The cleaner works on the index of the `RunLoader`, which has a small entry for every stored run, with the total size and the age of its
 * orders. A run that the loader has in memory, or is about to load, is never deleted.
 */
import type { Future } from '../../../protocol/index.ts';
import { deleteIfUnchanged } from '../../../protocol/waiting/index.ts';
import { ordersOfRunPattern, parsePlanOrOrderKey } from '../../../protocol/keys/index.ts';
import { undeletableRefusal } from '../run-limits.ts';
import { inBatches } from '../runtime/batches.ts';
import { Signal, sleep } from '../runtime/coroutines.ts';
import type { Coroutine } from '../runtime/driver.ts';
import type { JobContext } from '../runtime/job.ts';
import { actorOf, type Actor } from '../runtime/rights.ts';
import type { FailedWrite } from '../runtime/write-outcome.ts';
import {
  isPastRetention,
  isResultPastRetention,
  mayBeUnknownToNode,
  newestFirst,
  retentionOf,
  type Expired,
  type Retention,
} from './retention.ts';
import type { RunHistory } from './run-history.ts';
import type { IndexedRun } from './run-index.ts';
import type { RunLoader } from './run-loader.ts';

const cleanEachMs = 60_000;
/** The delay before a cleanup after a run has finished, and while a limit is exceeded. */
const cleanSoonMs = 1000;
/** A deletion that the policies have refused is retried after this long, in case they have changed. */
const retryRefusedMs = 600_000;
/** Large enough that deleting a run's orders and their results takes fewer writes than issuing the orders did. */
const deletionsPerWriteMax = 128;

type DeleteOutcome = 'deleted' | FailedWrite['kind'];

/** Whether the policies have refused the last attempt to delete the run. */
const isUndeletable = (run: IndexedRun): boolean => run.deletionRefusedAtMs !== undefined;

const isRetryDue = ({ deletionRefusedAtMs }: IndexedRun, nowMs: number): boolean =>
  deletionRefusedAtMs !== undefined && deletionRefusedAtMs + retryRefusedMs <= nowMs;

const hasOrders = (run: IndexedRun): boolean => run.oldestOrderAtMs !== undefined;

/** The settled results among `futures` whose orders are missing. */
const resultsWithoutOrder = (futures: readonly Future[]): readonly Future[] => {
  const keys = new Set(futures.map(({ key }) => key));
  return futures.filter(({ key, state }) => {
    const parsedKey = parsePlanOrOrderKey(key);
    return parsedKey?.kind === 'order_result' && state !== 'pending' && !keys.has(parsedKey.order);
  });
};

export class RunCleaner {
  readonly #context: JobContext;
  readonly #loader: RunLoader;
  readonly #history: RunHistory;
  readonly #runFinished = new Signal();
  #isDueSoon = false;

  constructor(context: JobContext, loader: RunLoader, history: RunHistory) {
    this.#context = context;
    this.#loader = loader;
    this.#history = history;
  }

  /** Whether runs finish faster than they are deleted. Runs that finished under earlier leaders are not counted. */
  get isBehind(): boolean {
    const finishedUnderThisLeader = this.#finishedRuns().filter(
      (run) => !isUndeletable(run) && (run.records.result?.revision ?? 0) > this.#loader.takeoverRevision,
    );
    // The newest run is always kept, whatever its size, so it is not counted.
    const bytes = newestFirst(finishedUnderThisLeader)
      .slice(1)
      .reduce((sum, run) => sum + run.orderBytes, 0);
    return bytes > 2 * this.#context.limits.orderBytesMax;
  }

  /** Why this principal may start no more runs: its undeletable runs use too much space. Undefined if it may start one. */
  refusalFor(starter: string): string | undefined {
    const bytes = this.#loader.index
      .all()
      .filter((run) => isUndeletable(run) && run.records.run?.producer === starter)
      .reduce((sum, run) => sum + run.orderBytes + run.recordBytes, 0);
    return bytes > this.#context.limits.orderBytesMax ? undeletableRefusal(starter, bytes) : undefined;
  }

  runFinished(): void {
    this.#isDueSoon = true;
    this.#runFinished.notify();
  }

  /** Never returns. Start it only after the index has measured all runs. Failed deletions are retried in a later round. */
  *cleanPeriodically(): Coroutine {
    for (;;) {
      yield* this.#clean();
      if (!this.#isDueSoon) yield* this.#runFinished.wait(cleanEachMs);
      // `runFinished` may have set the flag during that wait.
      if (this.#isDueSoon) yield* sleep(cleanSoonMs);
    }
  }

  *#clean(): Coroutine {
    this.#loader.index.dropEmpty();
    const nowMs = yield* this.#context.store.clusterTimeMs();
    const finished = this.#finishedRuns();
    // Undeletable runs do not count towards the limits, or all other runs would be deleted to make room for them.
    const deletable = finished.filter((run) => !isUndeletable(run));
    const { expired, isOverLimit } = yield* this.#retentionOf(deletable, nowMs);
    this.#isDueSoon = isOverLimit;
    const retries = finished
      .filter((run) => isRetryDue(run, nowMs))
      .map((run): Expired => ({ run, what: hasOrders(run) ? 'orders' : 'run' }));
    // The loader delays new runs while `isBehind` is true, so it gets a chance to continue after each deletion.
    for (const deletion of [...expired, ...retries]) {
      this.#loader.continueLoading();
      yield* this.#deleteExpired(deletion, nowMs);
    }
    this.#loader.continueLoading();
    for (const run of this.#loader.index.all()) yield* this.#deleteOrphans(run, nowMs);
  }

  /** Only a failed run's record shows the next leader its half-way nodes. Finding those runs can take many reads, so it waits until needed. */
  *#retentionOf(runs: readonly IndexedRun[], nowMs: number): Coroutine<Retention> {
    const { limits } = this.#context;
    const retention = retentionOf(runs, limits, nowMs);
    if (retention.expired.every(({ run, what }) => what === 'orders' || run.hasSucceeded)) return retention;
    return retentionOf(runs, limits, nowMs, yield* this.#history.runsWithHalfWayNodes());
  }

  #finishedRuns(): readonly IndexedRun[] {
    return this.#loader.index.all().filter((run) => this.#isFinishedAndUnloaded(run));
  }

  #isFinishedAndUnloaded(run: IndexedRun): boolean {
    return run.hasFinished && !this.#loader.isLoadedOrQueued(run.id);
  }

  *#deleteExpired({ run, what }: Expired, nowMs: number): Coroutine {
    const { run: runRecord, result, approvals } = run.records;
    // The run may have changed during the round's earlier deletions.
    if (runRecord === undefined || result === undefined || !this.#isFinishedAndUnloaded(run)) return;
    // The run's record must outlast all orders and their results, because it names the user whose rights can delete them.
    const starter = actorOf(runRecord);
    let outcome = yield* this.#deleteOrders(run, starter, nowMs);
    const areOrdersAndResultsGone = outcome === 'deleted' && !run.hasOnlyRetainedResults;
    if (what === 'run' && areOrdersAndResultsGone)
      outcome = yield* this.#delete(starter, [runRecord, result, ...approvals]);
    const isFirstRefusal = outcome === 'refused' && !isUndeletable(run);
    if (isFirstRefusal)
      this.#context.logger.warn(
        { key: runRecord.key, producer: runRecord.producer },
        'keeping a finished run, because the user who started it lacks permission to delete it',
      );
    run.deletionRefusedAtMs = outcome === 'refused' ? nowMs : undefined;
  }

  /**
   * Deletes the run's orders and their results. A result that its node may not have seen, such as a cancellation, is retained until the
   * retention period is over.
   */
  *#deleteOrders(run: IndexedRun, actor: Actor, nowMs: number): Coroutine<DeleteOutcome> {
    if (!hasOrders(run)) return 'deleted';
    const isWithinRetention = !isResultPastRetention(run.records.result, nowMs);
    const isRetained = (future: Future): boolean => isWithinRetention && mayBeUnknownToNode(run, future);
    const totalsBefore = { orderBytes: run.orderBytes, oldestOrderAtMs: run.oldestOrderAtMs };
    // The index adds each new write to the totals. Reset them before listing, so that writes that the listing misses stay counted.
    run.resetOrderTotals();
    const futures = yield* this.#listOrders(run);
    const retained = futures.filter(isRetained);
    const obsolete = futures.filter((future) => !isRetained(future));
    // An order is listed, and so deleted, before its result. A node would repeat an order that has lost its result.
    const outcome = yield* this.#delete(actor, obsolete);
    if (outcome === 'deleted') {
      for (const future of retained) run.addToOrderTotals(future);
      run.hasOnlyRetainedResults = retained.length > 0;
    } else {
      // Restore the totals, so that a later round tries again.
      run.orderBytes += totalsBefore.orderBytes;
      run.oldestOrderAtMs = totalsBefore.oldestOrderAtMs;
    }
    return outcome;
  }

  /** Deletes finished runs of other plans that have reused this run's id, and records with this id that belong to no run. */
  *#deleteOrphans(run: IndexedRun, nowMs: number): Coroutine {
    const { duplicateRuns, futuresWithoutRun } = run.records;
    for (const { run: duplicate, result, approvals } of duplicateRuns)
      if (result !== undefined && isResultPastRetention(result, nowMs))
        yield* this.#delete(actorOf(duplicate), [duplicate, result, ...approvals]);
    for (const record of futuresWithoutRun)
      if (isResultPastRetention(record, nowMs)) yield* this.#delete(record.producer, [record]);
    if (run.records.run === undefined && isPastRetention(run.oldestOrderAtMs, nowMs))
      yield* this.#deleteOrphanedResults(run, nowMs);
  }

  /** Deletes old results whose orders no longer exist. A relay that was offline for a long time may still report one. */
  *#deleteOrphanedResults(run: IndexedRun, nowMs: number): Coroutine {
    run.resetOrderTotals();
    const futures = yield* this.#listOrders(run);
    const byProducer = new Map<string, Future[]>();
    for (const future of resultsWithoutOrder(futures)) {
      if (!isResultPastRetention(future, nowMs)) {
        // Too recent to delete, so keep it in the index for a later round.
        run.addToOrderTotals(future);
        continue;
      }
      const results = byProducer.get(future.producer) ?? [];
      results.push(future);
      byProducer.set(future.producer, results);
    }
    for (const [producer, results] of byProducer) {
      const outcome = yield* this.#delete(producer, results);
      // After a failure, mark the entry as having orders again, so that a later round retries.
      if (outcome !== 'deleted') run.oldestOrderAtMs ??= nowMs;
    }
  }

  /** The orders and their results, without values. */
  *#listOrders({ id }: IndexedRun): Coroutine<readonly Future[]> {
    const futures = yield* this.#context.store.collect([ordersOfRunPattern(id)], { values: false });
    return [...futures.values()].filter(({ key }) => parsePlanOrOrderKey(key) !== undefined);
  }

  /** Deletes in the given order, and stops at the first write that fails. */
  *#delete(actor: Actor, futures: readonly Future[]): Coroutine<DeleteOutcome> {
    for (const operations of inBatches(futures.map(deleteIfUnchanged), deletionsPerWriteMax)) {
      const { kind } = yield* this.#context.store.write(actor, operations);
      if (kind !== 'written') return kind;
    }
    return 'deleted';
  }
}
