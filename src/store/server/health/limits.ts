/** The limits by which a server judges its own health and its peers', and the relations between them. */
import assert from 'node:assert/strict';

/** How often a server tells its peers how it is doing. It reports news at once. */
export const statusIntervalMs = 1000;

/** One server is doing better than another if it is this many times faster. */
export const betterFactor = 4;

export const healthLimitsOf = (electionTimeoutMs: number) => {
  const timeoutMs = Math.max(statusIntervalMs, electionTimeoutMs);
  const limits = {
    timeoutMs,
    /** A shorter delay is no reason to give up the leadership. */
    slowMs: electionTimeoutMs / 2,
    silenceMs: 2.5 * timeoutMs,
    /** Enough for the peers to report that they hear this server again. */
    cutOffMs: 0.75 * timeoutMs,
    /** The other servers are probably starting too. */
    cutOffAtStartMs: 5 * timeoutMs,
    /** By then, the peers have noticed too if the leader is gone. */
    leftOutMs: 2 * timeoutMs,
    behindMs: 3 * timeoutMs,
    /** If a write takes longer, that is an outage, however slow the writes before it were. */
    slowCommitMsMax: 5 * timeoutMs,
    stuckMs: 30 * timeoutMs,
    /** How long a leader compares itself with its peers' reports. A returning server's links open up to 2 s apart. */
    comparisonMs: 3 * timeoutMs,
    delayReportedMs: 10 * timeoutMs,
    delayHalfLifeMs: 60 * timeoutMs,
  } as const;
  assert(limits.silenceMs > 2 * statusIntervalMs, 'a late report must not make a peer silent');
  assert(
    limits.delayReportedMs > limits.comparisonMs,
    'a shared pause must be reported while it is compared',
  );
  assert(limits.behindMs > betterFactor * limits.slowMs, 'a hung leader must hand over before it stalls');
  return limits;
};

export type HealthLimits = ReturnType<typeof healthLimitsOf>;
