/**
 * The last step before an order's work starts: the servers confirm that the order is still wanted, and record that it starts. The
 * relay's disk cannot prove that an order has not started, because it may be an older copy.
 */
import { strict as assert } from 'node:assert';
import { clusterMsAtMost, elapsedMs } from '../clock.ts';
import type { Moment } from '../clock.ts';
import type { OrderServices } from './order-parts.ts';

/** Identical orders that share one execution: the revision of each one's pending result, by the order's key. */
export type OrderGroup = Map<string, number>;

/** After this time, a confirmation must be renewed: the order may have timed out, and another node may have taken its place. */
const confirmationValidMs = 10_000;

type Dependencies = Pick<OrderServices, 'clock' | 'uplink' | 'stopping' | 'results' | 'records'>;

/** An upper bound on the cluster time since that moment. Infinity if it cannot be measured, as after a reboot. */
const clusterMsSince = ({ clock }: Dependencies, since: Moment): number =>
  clusterMsAtMost(elapsedMs(since, clock.moment()) ?? Infinity);

/**
 * Returns a function that gives the time left until `endMs`, a cluster time. It counts from when the servers were asked for their clock,
 * so a slow answer can only shorten the time left.
 */
export const countdownTo = async (relay: Dependencies, endMs: number | undefined): Promise<() => number> => {
  if (endMs === undefined) return () => Infinity;
  const requestedAt = relay.clock.moment();
  const clusterMs = await relay.uplink.client.clock({ signal: relay.stopping });
  return () => endMs - clusterMs - clusterMsSince(relay, requestedAt);
};

/**
 * Marks each order as started in the store, which gives its result a new revision in `group`. An order that cannot be marked leaves
 * the group. If this takes so long that the first confirmation may have expired, all orders are marked again.
 */
export const confirmStart = async (relay: Dependencies, group: OrderGroup): Promise<void> => {
  let requestedAt: Moment;
  do {
    requestedAt = relay.clock.moment();
    for (const [key, claimedRevision] of group) {
      const phase = relay.records.get(key)?.phase;
      assert(phase === 'claimed', `${key} is about to start, but its record is ${phase}`);
      const revision = await relay.results.markStarted(key, claimedRevision);
      if (revision === undefined) {
        // The order has finished, or another process may have started it.
        group.delete(key);
        relay.records.set(key, { phase: 'done' });
      } else group.set(key, revision);
    }
  } while (group.size > 0 && clusterMsSince(relay, requestedAt) > confirmationValidMs);
};
