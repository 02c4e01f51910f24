/**
 * Asks agents to connect again when their connection reaches a maximum age. Connections are long-lived, so after a
 * restart one server would have no agents, and the others all of them. An agent loses nothing by this: the old
 * connection serves until the new one is ready.
 */
import type { AgentConnection } from '../connection/connection.ts';
import { closeCodes } from '../../../protocol/index.ts';

/** The maximum age varies by this share in both directions, so that agents that connected together do not reconnect together. */
const jitterShare = 0.2;

/**
 * Turns a connection's id into its jitter. The fractional parts of this number's multiples are spread evenly over [0, 1), and
 * consecutive ones are far apart.
 */
const goldenRatioFraction = 0.618_033_988_749_895;

/** Limits how fast a backlog is handled, so that the overdue agents do not all leave at once. */
const bucketsPerTickMax = 2;

export interface ConnectionAgeLimits {
  /** 0 means no maximum. */
  readonly connectionMaxAgeMs: number;
  readonly connectionMaxAgeGraceMs: number;
}

/** The connections that reach their maximum age in the same second. */
type Bucket = Set<AgentConnection>;

export class ConnectionAges {
  readonly #maxAgeMs: number;
  readonly #graceMs: number;
  readonly #byDueSecond = new Map<number, Bucket>();
  /** Connections that were asked to leave, in that order, with the second after which they are closed. */
  readonly #leaving = new Map<AgentConnection, number>();
  /** The first second in `#byDueSecond` that has not been handled. */
  #nextSecond: number | undefined;

  constructor({ connectionMaxAgeMs, connectionMaxAgeGraceMs }: ConnectionAgeLimits) {
    this.#maxAgeMs = connectionMaxAgeMs;
    this.#graceMs = connectionMaxAgeGraceMs;
  }

  /** Starts tracking an established connection. */
  add(connection: AgentConnection): void {
    if (this.#maxAgeMs > 0) addTo(this.#byDueSecond, this.#dueSecondOf(connection), connection);
  }

  /** The connection has ended. */
  remove(connection: AgentConnection): void {
    if (this.#maxAgeMs === 0) return;
    removeFrom(this.#byDueSecond, this.#dueSecondOf(connection), connection);
    this.#leaving.delete(connection);
  }

  /**
   * To be called about once a second. `mayRedirect`: whether connections that are due may be asked to leave now; otherwise
   * that waits. Connections that were asked before are closed in either case.
   */
  tick(nowMs: number, mayRedirect: boolean): void {
    if (this.#maxAgeMs === 0) return;
    const nowSecond = Math.floor(nowMs / 1000);
    this.#closeAfterGrace(nowSecond);
    this.#nextSecond ??= nowSecond;
    if (!mayRedirect) return;
    let bucketsHandled = 0;
    while (this.#nextSecond < nowSecond && bucketsHandled < bucketsPerTickMax) {
      const dueConnections = takeBucket(this.#byDueSecond, this.#nextSecond);
      for (const connection of dueConnections) this.#askToLeave(connection, nowSecond);
      if (dueConnections.length > 0) bucketsHandled += 1;
      this.#nextSecond += 1;
    }
  }

  /** Closes the connections whose grace period is over. Each is then passed to `remove`, like any connection that ends. */
  #closeAfterGrace(nowSecond: number): void {
    for (const [connection, lastGraceSecond] of this.#leaving) {
      if (lastGraceSecond >= nowSecond) break;
      connection.close(closeCodes.draining, 'the connection is older than allowed: reconnect');
    }
  }

  #askToLeave(connection: AgentConnection, nowSecond: number): void {
    const lastGraceSecond = nowSecond + Math.ceil(this.#graceMs / 1000);
    this.#leaving.set(connection, lastGraceSecond);
    const reason = 'the connection has reached its maximum age: reconnect';
    // This server stays up, so an agent that finds no other may reconnect here.
    connection.goaway(this.#graceMs, reason, { here: true });
  }

  /** The second in which the connection reaches its maximum age. */
  #dueSecondOf({ id, acceptedAtMs }: AgentConnection): number {
    const jitter = (id * goldenRatioFraction) % 1;
    const lowestFactor = 1 - jitterShare;
    const factorRange = 2 * jitterShare;
    const ageMs = this.#maxAgeMs * (lowestFactor + factorRange * jitter);
    return Math.floor((acceptedAtMs + ageMs) / 1000);
  }
}

const addTo = (buckets: Map<number, Bucket>, second: number, connection: AgentConnection): void => {
  const bucket = buckets.get(second);
  if (bucket === undefined) buckets.set(second, new Set([connection]));
  else bucket.add(connection);
};

const removeFrom = (buckets: Map<number, Bucket>, second: number, connection: AgentConnection): void => {
  const bucket = buckets.get(second);
  if (bucket?.delete(connection) === true && bucket.size === 0) buckets.delete(second);
};

/** Removes the whole bucket first, because closing a connection may remove it from its bucket. */
const takeBucket = (buckets: Map<number, Bucket>, second: number): readonly AgentConnection[] => {
  const bucket = buckets.get(second);
  buckets.delete(second);
  return bucket === undefined ? [] : [...bucket];
};
