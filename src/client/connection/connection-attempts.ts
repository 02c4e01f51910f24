/**
 * What a client remembers about its failed attempts to connect, and what follows from that: when to try again, and when to give up. The
 * client tries its endpoints (server addresses) in rotation, and a round is one attempt for each. These functions are pure.
 */
import type { FuturestoreError } from '../../protocol/index.ts';

/** Why a link (a socket to an endpoint) failed, and what that means for further attempts. */
export type LinkProblem = {
  /**
   * fatal: the client must not connect again. refused: this endpoint refuses the client, but others may accept it.
   * suspected: the endpoint either refuses the client or is overloaded.
   */
  readonly verdict: 'retry' | 'suspected' | 'refused' | 'fatal';
  readonly error: FuturestoreError;
  /** The endpoint is at capacity, and asked the client to wait this long. */
  readonly retryAfterMs?: number | undefined;
  /** The endpoint had no time for a handshake. */
  readonly isBusy?: true;
};

/** An endpoint at capacity. It is not tried again before `untilMs`. */
interface FullEndpoint {
  readonly endpoint: string;
  readonly untilMs: number;
}

/** The connection attempts since the last stable connection. */
export interface AttemptHistory {
  /** The number of failed attempts, across all endpoints. */
  readonly attempt: number;
  /** Endpoints whose last attempt refused this client. */
  readonly refusedBy: readonly string[];
  /** How many of the latest attempts in a row were refused. */
  readonly refusals: number;
  /**
   * A server has accepted this client before. So an endpoint that hangs up is overloaded, and does not refuse the
   * client.
   */
  readonly wasEverAccepted: boolean;
  /** Endpoints that are at capacity, and have asked the client to retry later. */
  readonly fullEndpoints: readonly FullEndpoint[];
  /** When a server first and last refused the client as too busy, and the number of that last attempt. */
  readonly busy?: { readonly firstMs: number; readonly lastMs: number; readonly attempt: number };
}

export interface RetryInputs {
  readonly nowMs: number;
  readonly endpointCount: number;
  /** How long to wait before this attempt, with jitter. */
  backoffMs(attempt: number): number;
  /** The same, after servers have been too busy for this long. */
  busyPauseMs(busyForMs: number): number;
  /** How long to avoid a server that asked for `retryAfterMs`: at least that long, plus jitter. */
  stayAwayMs(retryAfterMs: number): number;
}

export const emptyHistory: AttemptHistory = {
  attempt: 0,
  refusedBy: [],
  refusals: 0,
  wasEverAccepted: false,
  fullEndpoints: [],
};

/** After a connection that lasted this long, the waits between attempts start short again. */
const stableAfterMs = 10_000;

/**
 * An endpoint that hangs up right after the handshake may refuse the client's identity, or may only be overloaded. If all
 * endpoints do this for this many rounds of attempts, which take about a second, the client's identity is considered refused.
 */
const suspectedRoundsMin = 5;

/** A client that was accepted before needs this many refusals in a row, because one endpoint may lead to several servers. */
const refusalsAfterAcceptanceMin = 5;

/** Longer than the default pause and the next attempt, so that a dead server among busy ones does not reset the backoff. */
const busyRememberedMs = 60_000;

export const endpointsFullAt = ({ fullEndpoints }: AttemptHistory, nowMs: number): readonly string[] =>
  fullEndpoints.filter(({ untilMs }) => untilMs > nowMs).map(({ endpoint }) => endpoint);

/** The list of full endpoints, updated after a problem with this endpoint. */
function fullEndpointsAfter(
  { fullEndpoints }: AttemptHistory,
  endpoint: string,
  problem: LinkProblem,
  inputs: RetryInputs,
): readonly FullEndpoint[] {
  const others = fullEndpoints.filter((other) => other.endpoint !== endpoint && other.untilMs > inputs.nowMs);
  if (problem.retryAfterMs === undefined) return others;
  return [...others, { endpoint, untilMs: inputs.nowMs + inputs.stayAwayMs(problem.retryAfterMs) }];
}

function busyAfter(
  { busy, attempt }: AttemptHistory,
  problem: LinkProblem,
  nowMs: number,
): AttemptHistory['busy'] {
  if (problem.isBusy) return { firstMs: busy?.firstMs ?? nowMs, lastMs: nowMs, attempt: attempt + 1 };
  return busy !== undefined && nowMs - busy.lastMs < busyRememberedMs ? busy : undefined;
}

interface FailedDial {
  readonly endpoint: string;
  readonly history: AttemptHistory;
}

export function historyAfterFailedDial(
  { endpoint, history }: FailedDial,
  problem: LinkProblem,
  inputs: RetryInputs,
): AttemptHistory {
  const { wasEverAccepted } = history;
  const isRefusal = problem.verdict === 'refused' || (problem.verdict === 'suspected' && !wasEverAccepted);
  const refusedBy = history.refusedBy.filter((other) => other !== endpoint);
  if (isRefusal) refusedBy.push(endpoint);
  const fullEndpoints = fullEndpointsAfter(history, endpoint, problem, inputs);
  const refusals = isRefusal ? history.refusals + 1 : 0;
  const busy = busyAfter(history, problem, inputs.nowMs);
  return {
    attempt: history.attempt + 1,
    refusedBy,
    refusals,
    wasEverAccepted,
    fullEndpoints,
    ...(busy && { busy }),
  };
}

interface LostConnection {
  readonly endpoint: string;
  readonly history: AttemptHistory;
  readonly sinceMs: number;
}

/** The loss of an established connection counts as one failed attempt. */
export function historyAfterDisconnect(
  { endpoint, history, sinceMs }: LostConnection,
  problem: LinkProblem,
  inputs: RetryInputs,
): AttemptHistory {
  // The longer the connection has lasted, the more of the earlier failures are forgotten.
  const remembered = Math.max(0, 1 - (inputs.nowMs - sinceMs) / stableAfterMs);
  const attempt = Math.ceil(history.attempt * remembered) + 1;
  const fullEndpoints = fullEndpointsAfter(history, endpoint, problem, inputs);
  return { attempt, refusedBy: [], refusals: 0, wasEverAccepted: true, fullEndpoints };
}

/** Whether all endpoints have refused the client. A refusal that is only suspected must have lasted for several rounds. */
export function isRefusedEverywhere(
  history: AttemptHistory,
  lastProblem: LinkProblem,
  { endpointCount }: RetryInputs,
): boolean {
  if (history.refusedBy.length < endpointCount) return false;
  if (history.wasEverAccepted) return history.refusals >= refusalsAfterAcceptanceMin;
  if (lastProblem.verdict === 'suspected') return history.refusals >= suspectedRoundsMin * endpointCount;
  return true;
}

/**
 * The pause grows only between rounds, and is the shortest one within a round. So a working endpoint is found soon even if others are gone
 * for good. With three endpoints, successive failures use the backoff steps 0 0 0, 0 0 1, 0 0 2, and so on.
 * No endpoint is tried more often than a single endpoint would be.
 */
function pauseAfterFailuresMs(failedAttempts: number, inputs: RetryInputs): number {
  const isWithinRound = failedAttempts % inputs.endpointCount !== 0;
  if (isWithinRound) return inputs.backoffMs(0);
  const failedRounds = failedAttempts / inputs.endpointCount;
  return inputs.backoffMs(failedRounds - 1);
}

/** When to try again: after the backoff. If all endpoints are full, not before the first of them allows a new attempt. */
export function nextAttemptAtMs(
  { attempt, fullEndpoints, busy }: AttemptHistory,
  inputs: RetryInputs,
): number {
  const pauseMs =
    busy?.attempt === attempt
      ? inputs.busyPauseMs(busy.lastMs - busy.firstMs)
      : pauseAfterFailuresMs(attempt, inputs);
  const afterBackoffMs = inputs.nowMs + pauseMs;
  const stillFull = fullEndpoints.filter(({ untilMs }) => untilMs > afterBackoffMs);
  if (stillFull.length < inputs.endpointCount) return afterBackoffMs;
  return Math.min(...stillFull.map(({ untilMs }) => untilMs));
}
