/**
 * Decides when a server without a leader asks its agents to connect to another server. A client has no reason to
 * leave by itself: nothing fails on its connection, and it would wait for as long as the server is cut off.
 *
 * A server that is cut off from the majority asks them at once, because the others soon have a leader. One that is in
 * touch with a majority gives the election time.
 *
 * If the whole cluster has no leader, every server redirects its agents, and moving does not help them. So the redirects
 * come in rounds that get rarer, and no connection is closed. Each round asks only the agents that have not been asked
 * yet. An agent that finds no other server stays, and can still read stale values.
 *
 * For example, with a `leaderlessMsMin` of 10 s, rounds are due after 10, 20, 40, 80, 140 and 200 s without a leader.
 */

/** The longest time between two rounds. */
const betweenRoundsMsMax = 60_000;

/** The time allowed for each agent's TLS handshake, which costs the other server 2.7 ms. */
const handshakeMs = 5;

/** The base grace period if the server is cut off. */
const cutOffGraceMs = 500;

export class LeaderlessRedirect {
  /** How long the server must be without a leader for the first round, unless it is cut off. */
  readonly #leaderlessMsMin: number;
  /** How long the server must be without a leader for the next round. */
  #nextRoundMs: number;
  #lastLeaderlessMs = 0;
  /** The first round was brought forward, because the server is cut off. */
  #hadEarlyRound = false;

  constructor(leaderlessMsMin: number) {
    this.#leaderlessMsMin = leaderlessMsMin;
    this.#nextRoundMs = leaderlessMsMin;
  }

  /** Call it every second, and on each status change. Returns true once for each round, and schedules the next one. */
  startRoundIfDue(leaderlessMs: number, cutOff: boolean): boolean {
    // The duration has dropped, so there was a leader in between: start over.
    if (leaderlessMs < this.#lastLeaderlessMs) {
      this.#nextRoundMs = this.#leaderlessMsMin;
      this.#hadEarlyRound = false;
    }
    this.#lastLeaderlessMs = leaderlessMs;
    const isEarlyRound = cutOff && !this.#hadEarlyRound && leaderlessMs < this.#leaderlessMsMin;
    if (isEarlyRound) {
      this.#hadEarlyRound = true;
      // This replaces the first regular round, which would redirect agents that have just arrived from another leaderless server.
      this.#nextRoundMs = 2 * this.#leaderlessMsMin;
      return true;
    }
    if (leaderlessMs < this.#nextRoundMs) return false;
    // Double the threshold, in steps of at most a minute. The loop skips rounds that were missed while the process was suspended.
    while (this.#nextRoundMs <= leaderlessMs) {
      const pauseMs = Math.min(this.#nextRoundMs, betweenRoundsMsMax);
      // At least 1 ms, or a threshold of 0 would never grow.
      this.#nextRoundMs += Math.max(1, pauseMs);
    }
    return true;
  }

  /** How long agents get to leave. */
  graceMs(agents: number, cutOff: boolean): number {
    const baseMs = cutOff ? Math.min(cutOffGraceMs, this.#leaderlessMsMin) : this.#leaderlessMsMin;
    const allHandshakesMs = handshakeMs * agents;
    // Clients leave within the first half of a grace period, so all handshakes must fit into that half.
    return baseMs + 2 * allHandshakesMs;
  }
}
