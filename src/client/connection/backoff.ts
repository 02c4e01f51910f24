/** How long to wait before the next try. Full jitter: clients that failed together must not return together. */
import { backoffMs, type Backoff } from '../../lib/waiting/index.ts';

/** A TLS handshake costs a server 2.7 ms, so 3,700 agents can return to one server within ten seconds. */
export const reconnectBackoff: Backoff = { baseMs: 100, capMs: 10_000 };

/** For a request that the server could not serve. An election takes a second or two. */
export const requestBackoff: Backoff = { baseMs: 50, capMs: 2_000 };

/** `random` in [0, 1); `attempt` 0 for the first. */
export const fullJitter = (backoff: Backoff, attempt: number, random: number): number =>
  random * backoffMs(backoff, attempt);

/**
 * The pause when servers have been refusing the client as too busy for `busyForMs`. That time is the only hint at the size of the crowd. A
 * pause in proportion to it keeps attempts few in a large storm, and does not leave the servers idle after a small one.
 */
export const busyPauseMs = (backoff: Backoff, busyForMs: number, random: number): number =>
  random * Math.min(3 * backoff.capMs, backoff.baseMs + busyForMs / 4);
