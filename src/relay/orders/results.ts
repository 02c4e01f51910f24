/**
 * Declares and settles the results of orders. The writes go through the relay's queue, so that a server that is killed costs none.
 */
import { declareOperation, resolveOperation } from '../../client/index.ts';
import { orderResultKey, recordContentType, writeOrderResult } from '../../orchestration/plans/index.ts';
import type { OrderResult } from '../../orchestration/plans/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import type { Operation } from '../../protocol/index.ts';
import type { Timers } from '../timers.ts';
import type { Uplink } from '../uplink.ts';
import type { Outcome, WriteQueue } from '../write-queue.ts';

const retryMs = 1_000;

export class Results {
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
   * Tells everybody that the order has begun. Returns the revision of the pending result; undefined if somebody has cancelled the
   * order, or if another relay with this node's certificate has it. `isAgain`: this relay may have declared it before, and then
   * gets the same answer. `tied`: without a connection for longer than the session's grace, the order counts as lost.
   */
  async declare(
    order: string,
    { isAgain, tied }: { readonly isAgain: boolean; readonly tied: boolean },
  ): Promise<number | undefined> {
    const key = orderResultKey(order);
    const outcome = await this.write(declareOperation(key, { ifAbsent: true, tied }));
    if (outcome.state === 'committed') return outcome.result.revision;
    const mayBeOurs = isAgain || outcome.error.code === 'OUTCOME_UNKNOWN';
    return mayBeOurs ? this.#ownRevision(order) : undefined;
  }

  /** That of the pending result, if this node has declared it. */
  async #ownRevision(order: string): Promise<number | undefined> {
    const { client, identity } = this.#uplink;
    const future = await client.get(orderResultKey(order), { signal: this.#stopping });
    const isOurs = future?.state === 'pending' && future.producer === identity?.principal;
    return isOurs ? future.revision : undefined;
  }

  /** Does nothing if somebody else has settled it. */
  async settle(order: string, revision: number, result: OrderResult): Promise<void> {
    await this.write(this.#resolve(order, result, { ifRevision: revision }));
  }

  /** For an order that is not carried out. An earlier process may have declared the result already. */
  async refuse(order: string, outcome: OrderResult['outcome'], cause: string): Promise<void> {
    const result = { outcome, cause, runs: [] };
    const { state } = await this.write(this.#resolve(order, result, { ifAbsent: true }));
    const revision = state === 'failed' ? await this.#ownRevision(order) : undefined;
    if (revision !== undefined) await this.settle(order, revision, result);
  }

  /** Waits for room in the queue, and for the answer. */
  async write(operation: Operation): Promise<Outcome> {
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

  #resolve(
    order: string,
    result: OrderResult,
    condition: { readonly ifRevision: number } | { readonly ifAbsent: true },
  ): Operation {
    const value = writeOrderResult(result);
    return resolveOperation(orderResultKey(order), value, { contentType: recordContentType, ...condition });
  }
}
