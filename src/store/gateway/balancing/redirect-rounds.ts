/**
 * Paces how a server that cannot serve asks its agents to connect to another one. They have no reason to leave by themselves, because
 * nothing fails on their connections.
 *
 * The first round asks all agents, and later ones ask the newcomers. If no server can serve, all of them keep getting newcomers. So the more
 * a round asks, the later the next one comes. No connection is closed: an agent that finds no other server stays, and can read stale values.
 */

/** Limits a server to redirecting 20 newcomers a second. */
const pausePerNewcomerMs = 50;
const pauseMsMax = 60_000;

/** The time allowed for each agent's TLS handshake, which costs the other server 2.7 ms. */
const handshakeMs = 5;
const graceMsMin = 500;

export class RedirectRounds {
  /** Undefined before the first round. */
  #nextRoundAtMs: number | undefined;

  isDue(nowMs: number): boolean {
    return nowMs >= (this.#nextRoundAtMs ?? nowMs);
  }

  /** Returns how long the agents get to leave. */
  start(nowMs: number, agents: number): number {
    const newcomers = this.#nextRoundAtMs === undefined ? 0 : agents;
    this.#nextRoundAtMs = nowMs + Math.min(pauseMsMax, Math.max(graceMsMin, pausePerNewcomerMs * newcomers));
    // Clients leave within the first half of a grace period, so all handshakes must fit into that half.
    return graceMsMin + 2 * handshakeMs * agents;
  }

  /** The server serves again. */
  reset(): void {
    this.#nextRoundAtMs = undefined;
  }

  get hasStarted(): boolean {
    return this.#nextRoundAtMs !== undefined;
  }
}
