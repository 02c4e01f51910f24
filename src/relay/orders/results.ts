/**
 * Declares and settles the results of orders. `order` is always the order's key. The writes go through the relay's `WriteQueue`, which
 * resends them after a reconnect, so none is lost if a server is killed. If the response to a declare is lost and the queue then finds the
 * result pending, it reports the write as committed but `unchanged`. That leaves open who has declared the result.
 */
import { strict as assert } from 'node:assert';
import { declareOperation, resolveOperation } from '../../client/index.ts';
import { orderStateOf } from '../../orchestration/plans/engine/index.ts';
import { recordContentType, writeOrderResult } from '../../orchestration/plans/records/index.ts';
import type { OrderResult } from '../../orchestration/plans/model/index.ts';
import { FuturestoreError, limits } from '../../protocol/index.ts';
import type { Operation } from '../../protocol/index.ts';
import { orderResultKey } from '../../protocol/keys/index.ts';
import type { Timers } from '../timers.ts';
import type { Uplink } from '../uplink.ts';
import type { QueuedWriteOutcome, WriteQueue } from '../write-queue.ts';

const retryMs = 1_000;

export const possiblyStartedResult: OrderResult = {
  outcome: 'lost',
  cause:
    'the relay was interrupted as the order started, or its state directory was restored from a copy: the order may have run, and is not repeated',
  runs: [],
};

export class OrderResultWriter {
  readonly #queue: WriteQueue;
  readonly #uplink: Uplink;
  readonly #stopping: AbortSignal;
  readonly #timers: Timers;
  /** Called with a key that the policies don't let this relay write. */
  readonly #onDenied: (key: string) => void;

  constructor(options: {
    readonly queue: WriteQueue;
    readonly uplink: Uplink;
    readonly stopping: AbortSignal;
    readonly timers: Timers;
    readonly onDenied: (key: string) => void;
  }) {
    this.#queue = options.queue;
    this.#uplink = options.uplink;
    this.#stopping = options.stopping;
    this.#timers = options.timers;
    this.#onDenied = options.onDenied;
  }

  /**
   * Claims the order, and returns the revision of its pending result. Undefined if the order was cancelled, or another relay with this
   * node's certificate has claimed it.
   *
   * - `isAgain`: this relay may have claimed the order before, so an existing claim of this node is accepted.
   * - `tied`: the order counts as lost if the relay's session expires.
   */
  async declare(
    order: string,
    { isAgain, tied }: { readonly isAgain: boolean; readonly tied: boolean },
  ): Promise<number | undefined> {
    const key = orderResultKey(order);
    const { outcome, wasRepeated } = await this.#writeUntilKnown(
      declareOperation(key, { ifAbsent: true, tied }),
    );
    if (outcome.state === 'committed' && !outcome.result.unchanged) return outcome.result.revision;
    // The result existed already, or the write failed. The claim can still be this relay's, from an attempt whose response was lost.
    const wasFoundPending = outcome.state === 'committed';
    const mayBeOurs = isAgain || wasRepeated || wasFoundPending;
    return mayBeOurs ? this.#recoverClaim(order) : undefined;
  }

  /**
   * Records in the store that the order starts now, and returns the result's new revision. Only one process can do this for a claim.
   * Undefined: the order has ended, or may have been started.
   */
  async markStarted(order: string, ifRevision: number): Promise<number | undefined> {
    const options = { ifRevision, deadlineMs: limits.durationMsMax, tied: false };
    for (;;) {
      const outcome = await this.write(declareOperation(orderResultKey(order), options));
      // Only a write that changed the result proves that this process set the mark.
      if (outcome.state === 'committed' && !outcome.result.unchanged) {
        const { revision } = outcome.result;
        assert(revision > ifRevision, `the start of ${order} has left its result at revision ${revision}`);
        return revision;
      }
      // Retry only if the claim is exactly as it was.
      const claimRevision = await this.#recoverClaim(order);
      if (claimRevision !== ifRevision) return undefined;
      await this.#timers.sleep(retryMs, this.#stopping);
    }
  }

  /**
   * Reads the result, and returns its revision if this node has claimed the order and not started it. If the start is already marked, the
   * order must not run again, so this settles it as lost.
   */
  async #recoverClaim(order: string): Promise<number | undefined> {
    const { client, identity } = this.#uplink;
    const future = await client.get(orderResultKey(order), { signal: this.#stopping });
    if (future?.state !== 'pending' || future.producer !== identity?.principal) return undefined;
    if (orderStateOf(future).kind === 'claimed') return future.revision;
    await this.settle(order, future.revision, possiblyStartedResult);
    return undefined;
  }

  /** Does nothing if another client has settled the result. */
  async settle(order: string, revision: number, result: OrderResult): Promise<void> {
    await this.#writeUntilKnown(this.#settleOperation(order, result, { ifRevision: revision }));
  }

  /** Settles the result of an order that will not be executed. An earlier process may have declared the result already. */
  async refuse(order: string, result: OrderResult): Promise<void> {
    const written = await this.#writeUntilKnown(this.#settleOperation(order, result, { ifAbsent: true }));
    if (written.outcome.state !== 'failed') return;
    // The result probably exists. If it is this node's claim, settle that instead.
    const revision = await this.#recoverClaim(order);
    if (revision !== undefined) await this.settle(order, revision, result);
  }

  /** Waits for room in the queue, and for the answer. */
  async write(operation: Operation): Promise<QueuedWriteOutcome> {
    for (;;) {
      try {
        const outcome = await this.#queue.settled(await this.#queue.accept(operation), this.#stopping);
        if (outcome.state === 'failed' && outcome.error.code === 'PERMISSION_DENIED')
          this.#onDenied(operation.key);
        return outcome;
      } catch (error) {
        if (!(error instanceof FuturestoreError) || error.code !== 'QUEUE_FULL') throw error;
      }
      await this.#timers.sleep(retryMs, this.#stopping);
    }
  }

  /** Repeats a conditional write while its outcome is unknown, as when the session ended before the response. */
  async #writeUntilKnown(
    conditional: Operation,
  ): Promise<{ readonly outcome: QueuedWriteOutcome; readonly wasRepeated: boolean }> {
    for (let wasRepeated = false; ; wasRepeated = true) {
      const outcome = await this.write(conditional);
      if (outcome.state === 'committed' || outcome.error.code !== 'OUTCOME_UNKNOWN')
        return { outcome, wasRepeated };
      await this.#timers.sleep(retryMs, this.#stopping);
    }
  }

  #settleOperation(
    order: string,
    result: OrderResult,
    condition: { readonly ifRevision: number } | { readonly ifAbsent: true },
  ): Operation {
    const value = writeOrderResult(result);
    return resolveOperation(orderResultKey(order), value, { contentType: recordContentType, ...condition });
  }
}
