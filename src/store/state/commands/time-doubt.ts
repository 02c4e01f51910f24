/**
 * Decides when a snapshot was saved, if its cluster time and its servers' clocks disagreed. Either may have been wrong.
 *
 * The restore has taken the earlier time. The later one applies instead, unless it is still to come when the restored cluster starts. So
 * whichever was right, no TTL is shortened, and none has more left than at the snapshot's last entry.
 *
 * Cluster time was 10:00, the clocks showed 11:00, and a TTL had 20 minutes left. If the cluster starts at 11:05, the machines had been
 * paused, and the TTL ends at 11:20. If it starts at 10:05, the clocks were wrong, and the TTL ends at 10:20.
 */
import type { Tables } from '../records/tables.ts';

/** The restored cluster's clocks may be slightly behind the old one's. This is half of the least difference that a snapshot records. */
const skewMsMax = 30_000;

/** `startMs` is the time of the restored cluster's first entry, so all servers decide alike. */
export const settleTimeDoubt = (
  { timeDoubt, counters, futures, sessions }: Tables,
  startMs: number,
): void => {
  const doubt = timeDoubt.current;
  if (doubt === undefined) return;
  timeDoubt.clear();
  const elapsedMs = startMs - counters.timeMs;
  const byMs = elapsedMs < doubt.laterByMs - skewMsMax ? 0 : Math.min(doubt.laterByMs, elapsedMs);
  if (byMs === 0) return;
  futures.postponeDueTimes(byMs);
  // A restore has detached all sessions.
  for (const session of sessions.all()) sessions.detach(session, session.expiresAtMs + byMs);
};
