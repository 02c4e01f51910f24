/**
 * The last step before an order's work starts: the servers confirm that the order is still wanted, and record that it starts. The
 * relay's disk cannot prove that an order has not started, because it may be an older copy.
 */
import { strict as assert } from 'node:assert';
import { clusterMsAtMost, elapsedMs } from '../clock.ts';
import type { Moment } from '../clock.ts';
import type { OrderParts } from './order-parts.ts';

/** The orders that are carried out together, since they are equal, with the revisions of their pending results. */
export type Group = Map<string, number>;

/** An older confirmation is renewed: the order may have timed out since, and another node may have taken its place. */
const confirmedForMs = 10_000;

type Parts = Pick<OrderParts, 'clock' | 'uplink' | 'stopping' | 'results' | 'records'>;

/** The most cluster time that can have passed. */
const passedMs = ({ clock }: Parts, since: Moment): number =>
  clusterMsAtMost(elapsedMs(since, clock.moment()) ?? Infinity);

/** Returns a function that gives the time left until `endMs`, a cluster time. The result is never too large, however late the answer was. */
export const countdownTo = async (relay: Parts, endMs: number | undefined): Promise<() => number> => {
  if (endMs === undefined) return () => Infinity;
  const asked = relay.clock.moment();
  const clusterMs = await relay.uplink.client.clock({ signal: relay.stopping });
  return () => endMs - clusterMs - passedMs(relay, asked);
};

/** Updates the revisions in the group, and removes the orders that this process must not start. */
export const confirmStart = async (relay: Parts, group: Group): Promise<void> => {
  let asked: Moment;
  do {
    asked = relay.clock.moment();
    for (const [key, claimed] of group) {
      const phase = relay.records.get(key)?.phase;
      assert(phase === 'claimed', `${key} is about to start, but its record is ${phase}`);
      const revision = await relay.results.markStarted(key, claimed);
      if (revision === undefined) {
        group.delete(key);
        relay.records.set(key, { phase: 'done' });
      } else group.set(key, revision);
    }
  } while (group.size > 0 && passedMs(relay, asked) > confirmedForMs);
};
