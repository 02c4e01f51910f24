/**
 * Reports the orders that this node has claimed, but of which its relay has no record: the state directory was lost, or restored from an
 * older copy. Nobody else would end such an order before its timeout, and it would hold its turn and its slot until then.
 *
 * The order is reported as lost once its work has stopped, and its claim is known to be abandoned. A claim without a record can also be
 * that of another process with this node's certificate, such as the PuppetDB service.
 */
import { noBytes } from '../../lib/values/index.ts';
import { isInProgress, orderStateOf } from '../../orchestration/plans/engine/index.ts';
import { readOrder } from '../../orchestration/plans/records/index.ts';
import type { OrderResult } from '../../orchestration/plans/model/index.ts';
import type { Future } from '../../protocol/index.ts';
import { orderResultKey } from '../../protocol/keys/index.ts';
import { until } from '../notifier.ts';
import type { OrderServices } from './order-parts.ts';

const pollMs = 2_000;
/** Long enough for the claim's owner to reconnect, and for a runner that it has just launched to appear in the process table. */
const abandonedAfterMs = 10_000;

export const forgottenResult: OrderResult = {
  outcome: 'lost',
  cause:
    "the relay's state directory was lost or replaced after it had claimed the order: the order may have run, and is no longer running",
  runs: [],
};

export class ForgottenOrders {
  readonly #relay: OrderServices;
  readonly #startedAtMs: number;

  constructor(relay: OrderServices) {
    this.#relay = relay;
    this.#startedAtMs = relay.host.monotonicMs();
  }

  /** Never resolves: it rejects on an error, and when the relay stops. */
  async report(): Promise<never> {
    const { changed, stopping, host } = this.#relay;
    for (;;) {
      for (const key of await until([changed], () => this.#unrecordedClaims(), stopping))
        await this.#reportIfOver(key);
      await host.sleep(pollMs, stopping);
    }
  }

  /** Undefined if there are none. This relay records each of its claims before it makes it. */
  #unrecordedClaims(): readonly string[] | undefined {
    const { seen, records } = this.#relay;
    const keys = seen.inProgress.filter((key) => records.get(key) === undefined);
    return keys.length > 0 ? keys : undefined;
  }

  async #reportIfOver(key: string): Promise<void> {
    const { uplink, running, results, logger, stopping: signal } = this.#relay;
    const nowMs = await uplink.client.clock({ signal });
    const claim = await uplink.client.get(orderResultKey(key), { signal });
    if (claim === undefined || claim.producer !== uplink.identity?.principal) return;
    if (!isInProgress(orderStateOf(claim)) || !(await this.#isAbandoned(key, claim, nowMs))) return;
    if (running.list().some(({ order }) => order === key)) return;
    logger.warn({ order: key }, 'an order that this relay has no record of is reported as lost');
    await results.settle(key, claim.revision, forgottenResult);
  }

  /** A relay without its records opens a new session, so the session that the claim is tied to has lost its connection. */
  async #isAbandoned(key: string, claim: Future, nowMs: number): Promise<boolean> {
    if (claim.producerGoneSinceMs !== undefined) return nowMs - claim.producerGoneSinceMs >= abandonedAfterMs;
    // The claim of a reboot is tied to no session. It is enough that an earlier process has made it.
    const { uplink, host, stopping: signal } = this.#relay;
    const uptimeMs = host.monotonicMs() - this.#startedAtMs;
    if (uptimeMs < abandonedAfterMs || nowMs - claim.changedAtMs <= uptimeMs) return false;
    const order = readOrder((await uplink.client.get(key, { signal }))?.value ?? noBytes);
    return order.ok && order.value.work.kind === 'reboot';
  }
}
