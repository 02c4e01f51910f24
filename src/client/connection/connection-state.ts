/**
 * The state of the client's connection, and what each event does in each state. These functions are pure: connection.ts
 * passes in the time and random numbers, and carries out the effects.
 *
 * Invariants: several links are open only while connecting or moving. Only `state.link` carries requests, and it may do so while still
 * connecting. Only `closed` is final.
 *
 * An endpoint is a server's address, and a link is one socket to it. To dial is to open a link. The link is established when the server's
 * first message, the welcome, arrives. With `goaway`, a server asks the client to move to a new connection.
 *
 * The usual transitions:
 * - connecting → connected on the welcome, or → waiting if the attempt fails;
 * - waiting → connecting after a backoff;
 * - connected → waiting if the link is lost, or → moving on `goaway`, or if the server does not answer;
 * - moving → connected on the new link's welcome, or if the old server answers after all;
 * - moving → moving if the new link leads to the server that has sent the client away;
 * - connected or moving → closing → closed when the client is closed.
 */
import { FuturestoreError } from '../../protocol/index.ts';
import type { Welcome } from '../../protocol/index.ts';
import {
  emptyHistory,
  historyAfterDisconnect,
  isRefusedEverywhere,
  nextAttemptAtMs,
} from './connection-attempts.ts';
import type { AttemptHistory, LinkProblem } from './connection-attempts.ts';
import {
  afterAlarm,
  afterFailure,
  afterProgress,
  dialOf,
  searchAlarmAtMs,
  startDialing,
  terminate,
  terminateDials,
} from './dialing.ts';
import type { Dial, DialEffect, DialInputs, Leaving, LinkId, Progress, Search, Waiting } from './dialing.ts';

export type { LinkProblem } from './connection-attempts.ts';
export type { LinkId } from './dialing.ts';

interface Established {
  readonly link: LinkId;
  readonly endpoint: string;
  readonly server: Welcome;
  readonly sinceMs: number;
  readonly history: AttemptHistory;
  /** How many connections in a row before this one were sent away on arrival. */
  readonly bounces: number;
}

/** The client makes another connection while the old one still carries requests. */
interface Moving extends Established, Leaving {
  readonly kind: 'moving';
  /** The state of the new connection. The inherited fields describe the old one. */
  readonly next: Search;
  /** The server has asked the client to leave. Otherwise the move ends when the `doubt` does. */
  readonly isSentAway: boolean;
  /** Since it last asked, the server has shown that it can serve, or has allowed the client to come back. */
  readonly mayReturn?: boolean;
  /** How often, and since when, new links have led to the same server. */
  readonly returns?: { readonly count: number; readonly sinceMs: number };
}

export type ConnectionState =
  | Search
  | ({ readonly kind: 'connected' } & Established)
  | Moving
  /** The client has closed the link, and the server has not confirmed it yet. */
  | {
      readonly kind: 'closing';
      readonly link: LinkId;
      readonly deadlineAtMs: number;
      readonly error: FuturestoreError;
    }
  | { readonly kind: 'closed'; readonly error: FuturestoreError };

export type ConnectionEvent =
  | ({ readonly kind: 'reached' } & Progress)
  | { readonly kind: 'welcomed'; readonly link: LinkId; readonly server: Welcome }
  | { readonly kind: 'lost'; readonly link: LinkId; readonly problem: LinkProblem }
  /** `hint`: the endpoint that the server recommends. `here`: the client may also connect to the same server again. */
  | {
      readonly kind: 'goaway';
      readonly link: LinkId;
      readonly graceMs: number;
      readonly hint?: string;
      readonly here?: true;
    }
  /** The server of the established link does not answer, or answers again. */
  | { readonly kind: 'doubted'; readonly error: FuturestoreError }
  | { readonly kind: 'reassured' }
  /** The server of the established link has shown that it reaches a majority. */
  | { readonly kind: 'majority_shown' }
  /** The server of the established link has sent new addresses. */
  | { readonly kind: 'members_changed'; readonly endpoints: readonly string[] }
  /** The client has other endpoints now. */
  | { readonly kind: 'reconfigured' }
  /** The time that `alarmAtMs` named has come. */
  | { readonly kind: 'alarm' }
  | { readonly kind: 'close'; readonly error: FuturestoreError };

export type ConnectionEffect =
  | DialEffect
  /** Close the link with a handshake, which `terminate` skips. Later messages on the link are ignored. */
  | { readonly kind: 'close'; readonly link: LinkId }
  /** Requests go over this link from now on. */
  | { readonly kind: 'adopt'; readonly link: LinkId; readonly server: Welcome }
  /** Requests have lost their link, and wait for the next `adopt`. */
  | { readonly kind: 'orphan' }
  /** The client will not connect again, so all unanswered requests fail. */
  | { readonly kind: 'fail'; readonly error: FuturestoreError };

export interface Transition {
  readonly state: ConnectionState;
  readonly effects: readonly ConnectionEffect[];
}

/** The inputs of a transition: time, settings and randomness. */
export interface TransitionInputs extends DialInputs {
  readonly closeTimeoutMs: number;
  readonly closeWhenRefused: boolean;
  /** How long to wait before leaving a server that stops in `graceMs`. Random, so that its clients do not all move at once. */
  spreadMs(graceMs: number): number;
}

type Goaway = Extract<ConnectionEvent, { kind: 'goaway' }>;

/** A `goaway` this soon after the welcome counts as a bounce. */
const arrivalMs = 2_000;
/** After repeated bounces, a load balancer gets this time for its health checks to fail. */
const bouncePauseMsMin = 1_500;
/** A load balancer may choose the same server this often by chance. */
const quickReturnsMax = 2;

export function initialTransition(inputs: TransitionInputs): Transition {
  return startDialing({ history: emptyHistory }, inputs);
}

/** When connection.ts must deliver the `alarm` event. Undefined: never. */
export function alarmAtMs(state: ConnectionState): number | undefined {
  switch (state.kind) {
    case 'connecting':
    case 'waiting':
      return searchAlarmAtMs(state);
    case 'closing':
      return state.deadlineAtMs;
    case 'moving':
      return alarmAtMs(state.next);
    case 'connected':
    case 'closed':
      return undefined;
    default:
      return state satisfies never;
  }
}

export function transition(
  state: ConnectionState,
  event: ConnectionEvent,
  inputs: TransitionInputs,
): Transition {
  switch (state.kind) {
    case 'connecting':
    case 'waiting':
      return whileSearching(state, event, inputs);
    case 'connected':
      return whileConnected(state, event, inputs);
    case 'moving':
      return whileMoving(state, event, inputs);
    case 'closing':
      return whileClosing(state, event);
    case 'closed':
      return stay(state);
    default:
      return state satisfies never;
  }
}

/** Stays in the same kind of state, without effects. */
const stay = (state: ConnectionState): Transition => ({ state, effects: [] });

const closed = (error: FuturestoreError, effects: readonly ConnectionEffect[] = []): Transition => ({
  state: { kind: 'closed', error },
  effects: [...effects, { kind: 'fail', error }],
});

/** Adopts the link that got the welcome, and abandons the other dials. */
function dialSucceeded(
  search: Search,
  { link, endpoint }: Dial,
  arrival: Pick<Established, 'server' | 'sinceMs' | 'bounces'>,
): Transition {
  return {
    state: { kind: 'connected', link, endpoint, history: search.history, ...arrival },
    effects: [...terminateDials(search, link), { kind: 'adopt', link, server: arrival.server }],
  };
}

/** The oldest dial may have carried requests, which are orphaned when it ends. */
const orphanIfOldestEnded = (before: Search, after: Search): readonly ConnectionEffect[] =>
  before.kind === 'connecting' && dialOf(after, before.link) === undefined ? [{ kind: 'orphan' }] : [];

function dialFailed(state: Search, link: LinkId, problem: LinkProblem, inputs: TransitionInputs): Transition {
  const next = afterFailure(state, link, problem, inputs);
  // Settings that have worked before are not wrong. A server may be, or a certificate may be about to be renewed.
  const mayGiveUp = !next.history.wasEverAccepted || inputs.closeWhenRefused;
  if (problem.verdict === 'fatal' || (mayGiveUp && isRefusedEverywhere(next.history, problem, inputs)))
    return closed(problem.error, terminateDials(next));
  return { state: next, effects: orphanIfOldestEnded(state, next) };
}

/** Failures and refusals at the former endpoints say nothing about the new ones. */
function withoutFailures(search: Search): Search {
  const { wasEverAccepted, fullEndpoints } = search.history;
  return { ...search, history: { ...emptyHistory, wasEverAccepted, fullEndpoints } };
}

function whileSearching(state: Search, event: ConnectionEvent, inputs: TransitionInputs): Transition {
  switch (event.kind) {
    case 'reached':
      return stay(afterProgress(state, event, inputs));
    case 'welcomed': {
      const dial = dialOf(state, event.link);
      if (dial === undefined) return stay(state);
      return dialSucceeded(state, dial, { server: event.server, sinceMs: inputs.nowMs, bounces: 0 });
    }
    case 'lost':
      if (dialOf(state, event.link) === undefined) return stay(state);
      return dialFailed(state, event.link, event.problem, inputs);
    case 'alarm': {
      const step = afterAlarm(state, inputs);
      return { state: step.state, effects: [...step.effects, ...orphanIfOldestEnded(state, step.state)] };
    }
    case 'close':
      return closed(event.error, terminateDials(state));
    case 'reconfigured':
      return stay(withoutFailures(state));
    case 'goaway':
    case 'doubted':
    case 'reassured':
    case 'majority_shown':
    case 'members_changed':
      return stay(state);
    default:
      return event satisfies never;
  }
}

function waitingAfterDisconnect(state: Established, problem: LinkProblem, inputs: TransitionInputs): Waiting {
  const history = historyAfterDisconnect(state, problem, inputs);
  return { kind: 'waiting', retryAtMs: nextAttemptAtMs(history, inputs), lastError: problem.error, history };
}

function closeEstablished(state: Established, error: FuturestoreError, inputs: TransitionInputs): Transition {
  return {
    state: { kind: 'closing', link: state.link, deadlineAtMs: inputs.nowMs + inputs.closeTimeoutMs, error },
    effects: [
      { kind: 'close', link: state.link },
      { kind: 'fail', error },
    ],
  };
}

const waitingToMove = (state: Established, retryAtMs: number, lastError: FuturestoreError): Waiting => ({
  kind: 'waiting',
  retryAtMs,
  lastError,
  history: { ...emptyHistory, wasEverAccepted: true, fullEndpoints: state.history.fullEndpoints },
});

function sentAway(state: Established, { graceMs, hint, here }: Goaway, inputs: TransitionInputs): Moving {
  // A load balancer may choose the same server again and again, and all servers may send their clients away.
  const bounces = !here && inputs.nowMs - state.sinceMs < arrivalMs ? state.bounces + 1 : 0;
  const pauseMs = bounces > 1 ? bouncePauseMsMin + inputs.backoffMs(bounces - 2) : 0;
  const waitMs = Math.max(inputs.spreadMs(graceMs), pauseMs);
  const error = new FuturestoreError('UNAVAILABLE', `${state.endpoint} asked this client to reconnect`);
  const next = { ...waitingToMove(state, inputs.nowMs + waitMs, error), ...(hint !== undefined && { hint }) };
  return {
    ...state,
    kind: 'moving',
    next,
    bounces,
    isSentAway: true,
    ...(here && { here, mayReturn: true }),
  };
}

function whileConnected(
  state: Extract<ConnectionState, { kind: 'connected' }>,
  event: ConnectionEvent,
  inputs: TransitionInputs,
): Transition {
  switch (event.kind) {
    case 'lost':
      if (event.link !== state.link) return stay(state);
      if (event.problem.verdict === 'fatal') return closed(event.problem.error);
      return { state: waitingAfterDisconnect(state, event.problem, inputs), effects: [{ kind: 'orphan' }] };
    case 'goaway':
      return stay(event.link === state.link ? sentAway(state, event, inputs) : state);
    case 'doubted': {
      const next = waitingToMove(state, inputs.nowMs, event.error);
      // The server itself may be well (`here`), if a firewall has forgotten the connection.
      return stay({ ...state, kind: 'moving', next, isSentAway: false, doubt: event.error, here: true });
    }
    case 'close':
      return closeEstablished(state, event.error, inputs);
    case 'members_changed':
      return stay({ ...state, server: { ...state.server, endpoints: event.endpoints } });
    case 'reached':
    case 'welcomed':
    case 'reassured':
    case 'majority_shown':
    case 'reconfigured':
    case 'alarm':
      return stay(state);
    default:
      return event satisfies never;
  }
}

/** Cuts a long wait to a normal backoff, but not to before `notBeforeMs`. */
function hurried(next: Search, inputs: TransitionInputs, notBeforeMs = 0): Search {
  if (next.kind !== 'waiting') return next;
  // If no dial has failed yet, wait as long as after the first failure.
  const attempt = Math.max(1, next.history.attempt);
  const soonestMs = Math.max(notBeforeMs, nextAttemptAtMs({ ...next.history, attempt }, inputs));
  return soonestMs < next.retryAtMs ? { ...next, retryAtMs: soonestMs } : next;
}

function reassured(moving: Moving): Transition {
  const { doubt: _, ...state } = moving;
  if (state.isSentAway) return stay(state);
  const { link, endpoint, server, sinceMs, history, bounces, next } = state;
  return {
    state: { kind: 'connected', link, endpoint, server, sinceMs, history, bounces },
    effects: terminateDials(next),
  };
}

/**
 * Whether a new link is no better than the old one. A load balancer chooses a failing server until its health checks notice. Such a server
 * may still deliver changes on the old link, but it cannot start a subscription on a new one.
 */
const isFutileReturn = ({ server, isSentAway, mayReturn, doubt }: Moving, welcome: Welcome): boolean =>
  isSentAway &&
  mayReturn !== true &&
  doubt === undefined &&
  welcome.serverId === server.serverId &&
  welcome.clusterId === server.clusterId;

/** Closes the new link, and continues the search. */
function declineReturn(state: Moving, link: LinkId, inputs: TransitionInputs): Transition {
  const { count = 0, sinceMs = inputs.nowMs } = state.returns ?? {};
  const text = `${state.server.serverName} asked this client to leave, but a new connection led there again`;
  const problem: LinkProblem = { verdict: 'retry', error: new FuturestoreError('UNAVAILABLE', text) };
  let next = afterFailure(state.next, link, problem, inputs, state);
  // Each return costs the failing server a handshake, so the pauses grow with the duration, as in a storm.
  if (next.kind === 'waiting' && count >= quickReturnsMax)
    next = {
      ...next,
      retryAtMs: inputs.nowMs + bouncePauseMsMin + inputs.busyPauseMs(inputs.nowMs - sinceMs),
    };
  return {
    state: { ...state, next, returns: { count: count + 1, sinceMs } },
    effects: [{ kind: 'close', link }],
  };
}

function whileMoving(state: Moving, event: ConnectionEvent, inputs: TransitionInputs): Transition {
  const { next, bounces } = state;
  switch (event.kind) {
    case 'reached':
      return stay({ ...state, next: afterProgress(next, event, inputs, state) });
    case 'welcomed': {
      const dial = dialOf(next, event.link);
      if (dial === undefined) return stay(state);
      if (isFutileReturn(state, event.server)) return declineReturn(state, event.link, inputs);
      const moved = dialSucceeded(next, dial, { server: event.server, sinceMs: inputs.nowMs, bounces });
      const kind = state.doubt === undefined ? 'close' : 'terminate';
      return { state: moved.state, effects: [...moved.effects, { kind, link: state.link }] };
    }
    case 'lost':
      if (event.link !== state.link)
        return stay({ ...state, next: afterFailure(next, event.link, event.problem, inputs, state) });
      // After a `goaway`, the old link was expected to end, so even a fatal problem is ignored.
      if (event.problem.verdict === 'fatal' && !state.isSentAway)
        return closed(event.problem.error, terminateDials(next));
      return { state: hurried(next, inputs), effects: [{ kind: 'orphan' }] };
    case 'alarm': {
      const step = afterAlarm(next, inputs, state);
      return { state: { ...state, next: step.state }, effects: step.effects };
    }
    case 'close': {
      const closing = closeEstablished(state, event.error, inputs);
      return { state: closing.state, effects: [...terminateDials(next), ...closing.effects] };
    }
    case 'goaway': {
      if (event.link !== state.link) return stay(state);
      // A further `goaway` can shorten the grace period, or allow the same server (`here`).
      const sooner = hurried(next, inputs, inputs.nowMs + inputs.spreadMs(event.graceMs));
      const mayReturn = event.here === true;
      return stay({ ...state, next: sooner, isSentAway: true, mayReturn, ...(mayReturn && { here: true }) });
    }
    case 'doubted':
      return stay({ ...state, next: hurried(next, inputs), doubt: event.error, here: true });
    case 'reassured':
      return reassured(state);
    case 'majority_shown':
      return stay(state.mayReturn === true ? state : { ...state, mayReturn: true });
    case 'members_changed':
      return stay({ ...state, server: { ...state.server, endpoints: event.endpoints } });
    case 'reconfigured':
      return stay({ ...state, next: withoutFailures(next) });
    default:
      return event satisfies never;
  }
}

function whileClosing(
  state: Extract<ConnectionState, { kind: 'closing' }>,
  event: ConnectionEvent,
): Transition {
  const error = new FuturestoreError(
    'CONNECTION_CLOSED',
    'the client is closed: create a new one with connect()',
  );
  switch (event.kind) {
    case 'lost':
      if (event.link !== state.link) return stay(state);
      return { state: { kind: 'closed', error }, effects: [] };
    case 'alarm':
      return { state: { kind: 'closed', error }, effects: [terminate(state.link)] };
    case 'reached':
    case 'welcomed':
    case 'goaway':
    case 'doubted':
    case 'reassured':
    case 'majority_shown':
    case 'members_changed':
    case 'reconfigured':
    case 'close':
      return stay(state);
    default:
      return event satisfies never;
  }
}
