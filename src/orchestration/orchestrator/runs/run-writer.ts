/**
 * Sends the writes of one decision, one at a time, and handles their failures. A decision is what the plan engine wants done next for a
 * run, given the run's futures (`records`). To wake the run is to request a new decision.
 *
 * Each write has a kind: `orders` issues orders, `order_results` cancels them or times them out, `turn` ends the use of a turn, `result`
 * finishes the run, `duplicate` fails another run with the same id, and `notice` announces an approval step. Writes have the permissions of
 * the user who started the run, so any of them can be refused.
 */
import assert from 'node:assert/strict';
import { limits } from '../../../protocol/index.ts';
import type { Future, Operation, Preconditions, WriteResult } from '../../../protocol/index.ts';
import {
  failedResult,
  orchestratorName,
  resultKeyOfRun,
  parsePlanOrOrderKey,
  type RunRecords,
} from '../../plans/index.ts';
import type { Coroutine } from '../runtime/driver.ts';
import type { JobContext } from '../runtime/job.ts';
import { actorOf } from '../runtime/rights.ts';
import type { StoreClient } from '../runtime/store-client.ts';
import type { FailedWrite } from '../runtime/write-outcome.ts';
import { writeAsNodes } from './node-writes.ts';
import { isSettled } from './run-index.ts';
import { cancelOpenOrders, resultWrite, type RunWrite } from './run-writes.ts';

/** The delay of the next decision after a conflict or a transient failure. */
const retryMs = 500;
/** The delay after a refusal. A retry can succeed if the policies have changed. */
const retryRefusedMs = 60_000;
/** The run's pending result gets a deadline this long after the run's timeout, in case no orchestrator ever finishes the run. */
const abandonedAfterMs = 24 * 3600 * 1000;
/** Stands for the revision of a key that does not exist. */
const absentRevision = 0;

export interface RunWriterContext extends Pick<JobContext, 'driver' | 'logger'> {
  readonly store: Pick<StoreClient, 'get' | 'write'>;
  /** Whether the runs job is in its pause between two rounds of decisions, so that no new decision is possible yet. */
  readonly isPausing: () => boolean;
}

export class RunWriter {
  readonly #context: RunWriterContext;
  readonly #records: RunRecords;
  /** Schedules the run's next decision. */
  readonly #wakeAfter: (delayMs: number) => void;
  #queue: RunWrite[] = [];
  #isWriting = false;
  #isDecisionRequested = false;
  /** Set once the queue holds the cleanup after a refused write. A new decision would replace it with the same refused write. */
  #mustFinishQueue = false;
  #writtenRevision = 0;
  /** The revision that the run's pending result must still have. */
  #expectedResultRevision = absentRevision;
  #mayWriteNotices = true;
  #wasBlocked = false;

  constructor(context: RunWriterContext, records: RunRecords, wakeAfter: (delayMs: number) => void) {
    this.#context = context;
    this.#records = records;
    this.#wakeAfter = wakeAfter;
  }

  get isWriting(): boolean {
    return this.#isWriting;
  }

  /** The revision of the last write that changed something. */
  get writtenRevision(): number {
    return this.#writtenRevision;
  }

  /** Whether a refused write has kept the run from finishing. */
  get wasBlocked(): boolean {
    return this.#wasBlocked;
  }

  /** The writes must have been decided from the current records. */
  start(writes: readonly RunWrite[]): void {
    assert(!this.#isWriting, 'a run would write two decisions at once');
    this.#queue = this.#mayWriteNotices ? [...writes] : writes.filter(({ kind }) => kind !== 'notice');
    this.#expectedResultRevision = this.#records.result?.revision ?? absentRevision;
    this.#isDecisionRequested = false;
    this.#mustFinishQueue = false;
    if (this.#queue.length > 0) this.#context.driver.spawn(this.#writeQueue());
  }

  /** Requests a new decision directly after the writes, even if they fail. */
  wakeWhenDone(): void {
    this.#isDecisionRequested = true;
  }

  discardQueue(): void {
    this.#queue = [];
  }

  *#writeQueue(): Coroutine {
    this.#isWriting = true;
    let didLastWriteSucceed: boolean;
    do {
      didLastWriteSucceed = yield* this.#writeNext();
    } while (this.#shouldKeepWriting());
    this.#isWriting = false;
    const hasStoppedEarly = this.#queue.length > 0;
    if (didLastWriteSucceed || hasStoppedEarly || this.#isDecisionRequested) this.#wakeAfter(0);
  }

  #shouldKeepWriting(): boolean {
    if (this.#queue.length === 0) return false;
    if (this.#mustFinishQueue) return true;
    // The queued writes may be outdated by now, so they are used only until the job's pause ends and a new decision can replace them.
    return this.#context.isPausing();
  }

  /** Returns whether the write succeeded. */
  *#writeNext(): Coroutine<boolean> {
    const write = this.#queue.shift();
    const { run } = this.#records;
    if (write === undefined || run === undefined) return false;
    const outcome = yield* this.#context.store.write(
      write.actor ?? actorOf(run),
      this.#guardedOperations(run, write),
    );
    if (outcome.kind === 'written') this.#recordRevisions(write, outcome.result);
    else yield* this.#handleFailure(write, outcome);
    return outcome.kind === 'written';
  }

  /**
   * Makes writes of kind `orders` and `result` conditional on the run's result being unchanged since the decision. So no order follows the
   * end of the run, and if two servers believe that they lead, one has to decide again.
   */
  #guardedOperations(run: Future, { kind, operations }: RunWrite): readonly Operation[] {
    if (kind !== 'orders' && kind !== 'result') return operations;
    const preconditions: Preconditions =
      this.#expectedResultRevision === absentRevision
        ? { ifAbsent: true }
        : { ifRevision: this.#expectedResultRevision };
    if (kind === 'result') return operations.map((operation) => ({ ...operation, preconditions }));
    // A precondition applies only to its operation's own key. Orders therefore get an extra operation, which redeclares the result.
    const timeoutMs = this.#records.plan?.timeoutMs ?? 0;
    const guard: Operation = {
      kind: 'declare',
      key: resultKeyOfRun(run.key),
      preconditions,
      renew: false,
      deadlineMs: Math.min(timeoutMs + abandonedAfterMs, limits.durationMsMax),
      tied: false,
    };
    return [guard, ...operations];
  }

  #recordRevisions({ kind }: RunWrite, { results }: WriteResult): void {
    for (const { unchanged, revision } of results)
      if (!unchanged) this.#writtenRevision = Math.max(this.#writtenRevision, revision);
    // The first operation was the guard, which redeclared the run's result.
    if (kind === 'orders') this.#expectedResultRevision = results[0]?.revision ?? absentRevision;
  }

  *#handleFailure(write: RunWrite, outcome: FailedWrite): Coroutine {
    const { code, message, operation: failedIndex } = outcome.failure;
    const isConflict = outcome.kind === 'conflict';
    const isRefused = outcome.kind === 'refused';
    // The duplicate run already has a result.
    if (write.kind === 'duplicate' && isConflict) return;
    if (write.kind === 'order_results' && isConflict && failedIndex !== undefined) {
      // One node has written to its order's result first.
      this.#retryWithout(write, failedIndex);
    } else if (write.kind === 'order_results' && code === 'PERMISSION_DENIED') {
      yield* this.#stopOrdersAsNodes(write);
    } else if (write.kind === 'notice' && isRefused) {
      // The run works without notices, so stop trying.
      this.#mayWriteNotices = false;
    } else if (isRefused) {
      this.#handleRefusal(write, message);
    } else {
      this.discardQueue();
      this.#wakeAfter(retryMs);
    }
  }

  #retryWithout(write: RunWrite, operationIndex: number): void {
    const operations = write.operations.toSpliced(operationIndex, 1);
    if (operations.length > 0) this.#queue.unshift({ ...write, operations });
  }

  /** The run's user has lost permission. The orders must still stop, so their results are written with their nodes' permissions. */
  *#stopOrdersAsNodes({ operations }: RunWrite): Coroutine {
    this.#wakeAfter(retryRefusedMs);
    const ownOrderResults = operations.filter(({ key }) => this.#isResultOfOwnOrder(key));
    yield* writeAsNodes(this.#context.store, ownOrderResults);
  }

  /** Whether the key is the result of an order that the orchestrator has issued, and not one that a client has written directly. */
  #isResultOfOwnOrder(key: string): boolean {
    const parsedKey = parsePlanOrOrderKey(key);
    if (parsedKey?.kind !== 'order_result') return false;
    const orderFuture = this.#records.orders.get(parsedKey.order)?.order;
    return orderFuture?.producer === orchestratorName;
  }

  /** Replaces the queue with the cleanup after a refused write. */
  #handleRefusal({ kind }: RunWrite, problem: string): void {
    const { facts, run, result, orders } = this.#records;
    this.#mustFinishQueue = true;
    const isInProgress = run !== undefined && facts !== undefined && !isSettled(result);
    if (kind === 'orders' && isInProgress) {
      // Refused orders fail the run.
      this.#queue = [resultWrite(run, failedResult(facts, problem))];
      return;
    }
    // If the run's result is refused, the run has to stay open, but its nodes can still be stopped.
    if (kind === 'result') this.#queue = [...cancelOpenOrders(orders, problem)];
    else this.discardQueue();
    this.#wakeAfter(retryRefusedMs);
    if (!this.#wasBlocked)
      this.#context.logger.warn(
        { key: run?.key, producer: run?.producer },
        `could not finish a run: ${problem}`,
      );
    this.#wasBlocked = true;
  }
}
