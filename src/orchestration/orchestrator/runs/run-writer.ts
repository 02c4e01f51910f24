/**
 * Sends the writes of one decision, one at a time, and handles their failures. A decision is what the plan engine wants done next for a
 * run, given the run's futures (`records`).
 *
 * Each write has a kind: `orders` issues orders, `order_results` cancels them or times them out, `turn` ends the use of a turn, `result`
 * finishes the run, `record` says where a cancelled run stood, `duplicate` fails another run with the same id, `place` is for the queue, and
 * `notice` announces an approval. Writes have the permissions of the user who started the run, so any of them can be refused.
 */
import type { Future, Operation, WriteResult } from '../../../protocol/index.ts';
import { failedResult, type RunRecords } from '../../plans/engine/index.ts';
import { orchestratorName } from '../../../protocol/events/index.ts';
import { resultKeyOfRun, parsePlanOrOrderKey } from '../../../protocol/keys/index.ts';
import type { Coroutine } from '../runtime/driver.ts';
import type { JobContext } from '../runtime/job.ts';
import { actorOf } from '../runtime/rights.ts';
import type { StoreClient } from '../runtime/store-client.ts';
import type { FailedWrite } from '../runtime/write-outcome.ts';
import { writeAsNodes } from './node-writes.ts';
import { isSettled } from './run-index.ts';
import { cancelOpenOrders, resultGuard, resultWrite, unchangedSince, type RunWrite } from './run-writes.ts';

/** The delay of the next decision after a conflict or a transient failure. */
const retryMs = 500;
/** The delay after a refusal. A retry can succeed if the policies have changed. */
const retryRefusedMs = 60_000;

export interface RunWriterContext extends Pick<JobContext, 'logger'> {
  readonly store: Pick<StoreClient, 'get' | 'write' | 'startWork' | 'writeAsServer'>;
  /** Whether the runs job is in its pause between two rounds of decisions, so that no new decision is possible yet. */
  readonly isPausing: () => boolean;
  readonly onStuck: () => void;
}

export class RunWriter {
  readonly #context: RunWriterContext;
  readonly #records: RunRecords;
  #writtenRevision = 0;
  /** The revision that the run's pending result must still have. Undefined if it must be absent. */
  #expectedResultRevision: number | undefined;
  #mayWriteNotices = true;
  #mayWriteRecord = true;
  #mayStorePlace = true;
  #wasBlocked = false;
  #isStuck = false;

  constructor(context: RunWriterContext, records: RunRecords) {
    this.#context = context;
    this.#records = records;
  }

  /** The revision of the last write that changed something. */
  get writtenRevision(): number {
    return this.#writtenRevision;
  }

  /** Whether a refused write has kept the run from finishing. */
  get wasBlocked(): boolean {
    return this.#wasBlocked;
  }

  /** Like `wasBlocked`, but false again once the run has been able to give orders. */
  get isStuck(): boolean {
    return this.#isStuck;
  }

  get mayStorePlace(): boolean {
    return this.#mayStorePlace;
  }

  /** False after a refusal. A resume then derives the record itself. */
  get mayWriteRecord(): boolean {
    return this.#mayWriteRecord;
  }

  /**
   * Sends the writes, which must have been decided from the current records. Returns how long the next decision may wait if nothing
   * changes, or undefined if there was nothing to send.
   */
  *send(decided: readonly RunWrite[]): Coroutine<number | undefined> {
    const writes = decided.filter(
      ({ kind }) => (kind !== 'notice' || this.#mayWriteNotices) && (kind !== 'place' || this.#mayStorePlace),
    );
    if (writes.length === 0) return undefined;
    const { result } = this.#records;
    this.#expectedResultRevision = result?.revision;
    const hasRunFinishedSince = (): boolean =>
      this.#records.result !== result && isSettled(this.#records.result);
    // The writes get outdated, so they are used only until the job's pause ends and a new decision can replace them.
    return yield* this.#sendWhile(writes, () => this.#context.isPausing() && !hasRunFinishedSince());
  }

  /** Always sends the first write. Returns the delay of the next decision. */
  *#sendWhile(writes: readonly RunWrite[], shouldContinue: () => boolean): Coroutine<number> {
    let delayMs = 0;
    for (const [index, write] of writes.entries()) {
      if (index > 0 && !shouldContinue()) return 0;
      const outcome = yield* this.#write(write);
      if (outcome === undefined) continue;
      if (write.kind === 'order_results' && outcome.failure.code === 'PERMISSION_DENIED') {
        yield* this.#stopOrdersAsNodes(write);
        delayMs = retryRefusedMs;
      } else if (write.kind === 'notice' && outcome.kind === 'refused') {
        // The run works without notices, so stop trying.
        this.#mayWriteNotices = false;
      } else if (write.kind === 'place' && outcome.kind === 'refused') {
        this.#mayStorePlace = false;
      } else if (write.kind === 'record' && outcome.kind === 'refused') {
        this.#mayWriteRecord = false;
      } else if (outcome.kind === 'refused') {
        return yield* this.#cleanUpAfterRefusal(write, outcome.failure.message);
      } else if (write.kind === 'duplicate' && outcome.kind === 'conflict') {
        // The duplicate run already has a result.
        delayMs ||= retryMs;
      } else {
        return retryMs;
      }
    }
    return delayMs;
  }

  /** Returns the failure, if any. */
  *#write(write: RunWrite): Coroutine<FailedWrite | undefined> {
    const { run } = this.#records;
    if (run === undefined) return undefined;
    const { store } = this.#context;
    const guarded = this.#guardedOperations(run, write);
    const actor = write.actor ?? actorOf(run);
    let outcome = yield* write.kind === 'orders'
      ? store.startWork(actor, guarded)
      : store.write(actor, guarded);
    // A user who may start runs need not have access to their approvals, among which the place is stored. No value in it is the user's.
    if (write.kind === 'place' && outcome.kind === 'refused') outcome = yield* store.writeAsServer(guarded);
    if (outcome.kind === 'written') {
      this.#recordRevisions(write, outcome.result);
      return undefined;
    }
    const { operation: failedIndex } = outcome.failure;
    if (write.kind !== 'order_results' || outcome.kind !== 'conflict' || failedIndex === undefined)
      return outcome;
    // One node has written to its order's result first. The other orders must still be ended.
    const operations = write.operations.toSpliced(failedIndex, 1);
    return operations.length === 0 ? outcome : yield* this.#write({ ...write, operations });
  }

  /**
   * Makes writes of kind `orders`, `place` and `result` conditional on the run's result being unchanged since the decision. So no order follows the
   * end of the run, and if two servers believe that they lead, one has to decide again.
   */
  #guardedOperations(run: Future, { kind, operations }: RunWrite): readonly Operation[] {
    if (kind !== 'orders' && kind !== 'place' && kind !== 'result') return operations;
    const revision = this.#expectedResultRevision;
    if (kind === 'result')
      return operations.map((operation) => ({ ...operation, preconditions: unchangedSince(revision) }));
    // A precondition applies only to its operation's own key. Orders therefore get an extra operation, which redeclares the result.
    const guard = resultGuard(resultKeyOfRun(run.key), revision, this.#records.plan?.timeoutMs ?? 0);
    return [guard, ...operations];
  }

  #recordRevisions({ kind }: RunWrite, { results }: WriteResult): void {
    for (const { unchanged, revision } of results)
      if (!unchanged) this.#writtenRevision = Math.max(this.#writtenRevision, revision);
    // The first operation was the guard, which redeclared the run's result.
    if (kind === 'orders' || kind === 'place') this.#expectedResultRevision = results[0]?.revision;
    if (kind === 'orders') this.#isStuck = false;
  }

  /** The run's user has lost permission. The orders must still stop, so their results are written with their nodes' permissions. */
  *#stopOrdersAsNodes({ operations }: RunWrite): Coroutine {
    const ownOrderResults = operations.filter(({ key }) => this.#isResultOfOwnOrder(key));
    yield* writeAsNodes(this.#context.store, ownOrderResults);
  }

  /** Whether the key is the result of an order that the orchestrator has issued, and not one that a client has written directly. */
  #isResultOfOwnOrder(key: string): boolean {
    const parsedKey = parsePlanOrOrderKey(key);
    if (parsedKey?.kind !== 'order_result') return false;
    return this.#records.orders.get(parsedKey.order)?.producer === orchestratorName;
  }

  /** Returns the delay of the next decision. The cleanup is sent whole, because a new decision would only repeat the refused write. */
  *#cleanUpAfterRefusal({ kind }: RunWrite, problem: string): Coroutine<number> {
    const { facts, run, result, orders } = this.#records;
    const isInProgress = run !== undefined && facts !== undefined && !isSettled(result);
    // Refused orders fail the run.
    if (kind === 'orders' && isInProgress)
      return yield* this.#sendWhile(
        [resultWrite(run, failedResult(facts, problem), facts.run.plan)],
        () => true,
      );
    if (!this.#wasBlocked)
      this.#context.logger.warn(
        { key: run?.key, producer: run?.producer },
        `could not finish a run: ${problem}`,
      );
    this.#wasBlocked = true;
    this.#isStuck = true;
    this.#context.onStuck();
    // If the run's result is refused, the run has to stay open, but its nodes can still be stopped.
    const cancellations = kind === 'result' ? cancelOpenOrders(orders, problem) : [];
    return (yield* this.#sendWhile(cancellations, () => true)) || retryRefusedMs;
  }
}
