/**
 * The state of the client's connection, and what each event does in each state. These functions are pure: connection.ts
 * passes in the time and random numbers, and carries out the effects.
 *
 * Invariants: at most two links are open, and two only while connecting or moving. Only `state.link` carries requests, and it may
 * do so while still connecting. Only `closed` is final.
 *
 * An endpoint is a server's address, and a link is one socket to it. To dial is to open a link. The link is established when the server's
 * first message, the welcome, arrives. With `goaway`, a server asks the client to move to a new connection.
 *
 * The usual transitions:
 * - connecting → connected on the welcome, or → waiting if the attempt fails;
 * - waiting → connecting after a backoff;
 * - connected → waiting if the link is lost, or → moving on `goaway`;
 * - moving → connected on the new link's welcome;
 * - connected or moving → closing → closed when the client is closed.
 */
import { FuturestoreError } from '../protocol/index.ts';
import type { Welcome } from '../protocol/index.ts';
import {
  emptyHistory,
  endpointsFullAt,
  historyAfterDisconnect,
  historyAfterFailedDial,
  isRefusedEverywhere,
  nextAttemptAtMs,
} from './connection-attempts.ts';
import type { AttemptHistory, LinkProblem, RetryInputs } from './connection-attempts.ts';

export type { LinkProblem } from './connection-attempts.ts';

/** The number that connection.ts gives to a socket. It is never reused. */
export type LinkId = number;

/** A second endpoint that is tried at the same time, because the first one's host does not answer. */
interface ParallelDial {
  readonly link: LinkId;
  readonly endpoint: string;
  readonly deadlineAtMs: number;
}

interface Dialing {
  readonly kind: 'connecting';
  readonly link: LinkId;
  readonly endpoint: string;
  /** The socket must be open, and the welcome received, by then. */
  readonly deadlineAtMs: number;
  readonly second?: ParallelDial;
  /** When to dial `second`, or to replace it. Absent once a host has answered, or if there is no other endpoint. */
  readonly secondAtMs?: number;
  readonly history: AttemptHistory;
  /** The endpoint comes from a `goaway`, not from the rotation through the configured ones. */
  readonly isRecommended?: true;
}

interface Waiting {
  readonly kind: 'waiting';
  readonly retryAtMs: number;
  readonly lastError: FuturestoreError;
  readonly history: AttemptHistory;
  /** The endpoint that the departing server recommended. */
  readonly hint?: string;
}

interface Established {
  readonly link: LinkId;
  readonly endpoint: string;
  readonly server: Welcome;
  readonly sinceMs: number;
  readonly history: AttemptHistory;
}

/**
 * The server has asked the client to leave. The client makes another connection while the old one still carries
 * requests.
 */
interface Moving extends Established {
  readonly kind: 'moving';
  /** The state of the new connection. The inherited fields describe the old one. */
  readonly next: Dialing | Waiting;
  /** The client may also connect to the same server again. */
  readonly here?: true;
}

export type ConnectionState =
  | Dialing
  | Waiting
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
  /** The endpoint's host has accepted the socket, so it is alive. A busy server's welcome may still take a while. */
  | { readonly kind: 'reached'; readonly link: LinkId }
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
  /** The time that `alarmAtMs` named has come. */
  | { readonly kind: 'alarm' }
  | { readonly kind: 'close'; readonly error: FuturestoreError };

export type ConnectionEffect =
  | { readonly kind: 'open'; readonly link: LinkId; readonly endpoint: string }
  /** Close the link with a handshake, which `terminate` skips. Later messages on the link are ignored. */
  | { readonly kind: 'close'; readonly link: LinkId }
  | { readonly kind: 'terminate'; readonly link: LinkId }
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
export interface TransitionInputs extends RetryInputs {
  readonly connectTimeoutMs: number;
  readonly closeTimeoutMs: number;
  nextLink(): LinkId;
  /** The next endpoint in turn. Avoids the `fullEndpoints`, and the one that the client is `leaving`, if there are others. */
  nextEndpoint(leaving: string | undefined, fullEndpoints: readonly string[]): string;
  /** How long to wait before leaving a server that stops in `graceMs`. Random, so that its clients do not all move at once. */
  spreadMs(graceMs: number): number;
}

/**
 * How long a host may take to accept a connection before another endpoint is tried beside it. Packets to a dead host are
 * often dropped without an answer. The first repetition of a lost packet comes after one second.
 */
const secondDialAfterMs = 1_500;

export function initialTransition(inputs: TransitionInputs): Transition {
  return dial(emptyHistory, inputs);
}

/** When connection.ts must deliver the `alarm` event. Undefined: never. */
export function alarmAtMs(state: ConnectionState): number | undefined {
  switch (state.kind) {
    case 'connecting':
      return Math.min(state.deadlineAtMs, state.secondAtMs ?? Infinity);
    case 'closing':
      return state.deadlineAtMs;
    case 'waiting':
      return state.retryAtMs;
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
      return whileConnecting(state, event, inputs);
    case 'waiting':
      return whileWaiting(state, event, inputs);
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

const terminate = (link: LinkId): ConnectionEffect => ({ kind: 'terminate', link });

/** Terminates the link before the transition's other effects. */
const terminatingFirst = (link: LinkId, { state, effects }: Transition): Transition => ({
  state,
  effects: [terminate(link), ...effects],
});

const closed = (error: FuturestoreError, effects: readonly ConnectionEffect[] = []): Transition => ({
  state: { kind: 'closed', error },
  effects: [...effects, { kind: 'fail', error }],
});

interface DialOptions {
  /** The endpoint to dial. Default: the next one in the rotation. */
  readonly hint?: string | undefined;
  /** While moving: the endpoint of the old connection. */
  readonly leaving?: string;
}

function dial(
  history: AttemptHistory,
  inputs: TransitionInputs,
  { hint, leaving }: DialOptions = {},
): { readonly state: Dialing; readonly effects: ConnectionEffect[] } {
  const link = inputs.nextLink();
  const endpoint = hint ?? inputs.nextEndpoint(leaving, endpointsFullAt(history, inputs.nowMs));
  const deadlineAtMs = inputs.nowMs + inputs.connectTimeoutMs;
  // A moving client still has its old connection, so it is in no hurry, and dials only one endpoint at a time.
  const mayDialSecond = leaving === undefined && inputs.endpointCount > 1;
  return {
    state: {
      kind: 'connecting',
      link,
      endpoint,
      deadlineAtMs,
      history,
      ...(hint !== undefined && { isRecommended: true }),
      ...(mayDialSecond && { secondAtMs: inputs.nowMs + secondDialAfterMs }),
    },
    effects: [{ kind: 'open', link, endpoint }],
  };
}

function waitingAfterFailedDial(dialing: Dialing, problem: LinkProblem, inputs: TransitionInputs): Waiting {
  const history = historyAfterFailedDial(dialing, problem, inputs);
  return { kind: 'waiting', retryAtMs: nextAttemptAtMs(history, inputs), lastError: problem.error, history };
}

const welcomeTimeout = (dialing: Dialing, inputs: TransitionInputs): LinkProblem => ({
  verdict: 'retry',
  error: new FuturestoreError(
    'UNAVAILABLE',
    `${dialing.endpoint} did not answer within ${String(inputs.connectTimeoutMs)} ms`,
  ),
});

const withoutSecondDialTimer = (dialing: Dialing): Dialing => {
  const { secondAtMs: _, ...rest } = dialing;
  return rest;
};

/** Dials another endpoint beside the first one. It replaces an earlier second dial, whose host has not answered either. */
function dialSecond(state: Dialing, inputs: TransitionInputs): Transition {
  const link = inputs.nextLink();
  const endpoint = inputs.nextEndpoint(state.endpoint, endpointsFullAt(state.history, inputs.nowMs));
  const hasNoOtherEndpoint = endpoint === state.endpoint;
  if (hasNoOtherEndpoint) return stay(withoutSecondDialTimer(state));
  const second = { link, endpoint, deadlineAtMs: inputs.nowMs + inputs.connectTimeoutMs };
  const dialed: Transition = {
    state: { ...state, second, secondAtMs: inputs.nowMs + secondDialAfterMs },
    effects: [{ kind: 'open', link, endpoint }],
  };
  return state.second === undefined ? dialed : terminatingFirst(state.second.link, dialed);
}

const isDialing = (state: Dialing, link: LinkId): boolean =>
  link === state.link || link === state.second?.link;

/** Separates the dial that uses `link` from the other one, if two endpoints are being dialed at once. */
function splitDials(state: Dialing, link: LinkId): { readonly affected: Dialing; readonly other?: Dialing } {
  const { second, ...firstDial } = withoutSecondDialTimer(state);
  if (second === undefined) return { affected: firstDial };
  const secondDial: Dialing = { kind: 'connecting', ...second, history: state.history };
  if (link === firstDial.link) return { affected: firstDial, other: secondDial };
  return { affected: secondDial, other: firstDial };
}

/** Adopts the link that got the welcome, and abandons the other dial, if any. */
function dialSucceeded(state: Dialing, link: LinkId, server: Welcome, inputs: TransitionInputs): Transition {
  const { affected, other } = splitDials(state, link);
  const { endpoint, history } = affected;
  const connected: Transition = {
    state: { kind: 'connected', link, endpoint, server, sinceMs: inputs.nowMs, history },
    effects: [{ kind: 'adopt', link, server }],
  };
  return other === undefined ? connected : terminatingFirst(other.link, connected);
}

/** Gives up if no attempt can succeed. Otherwise continues with the other dial or, if there is none, waits for the next attempt. */
function dialFailed(
  state: Dialing,
  link: LinkId,
  problem: LinkProblem,
  inputs: TransitionInputs,
): Transition {
  const { affected, other } = splitDials(state, link);
  const giveUp = (): Transition => closed(problem.error, other === undefined ? [] : [terminate(other.link)]);
  if (problem.verdict === 'fatal') return giveUp();
  const waiting = waitingAfterFailedDial(affected, problem, inputs);
  const { history } = waiting;
  if (isRefusedEverywhere(history, problem, inputs)) return giveUp();

  const mayHaveCarriedRequests = link === state.link;
  const effects: ConnectionEffect[] = mayHaveCarriedRequests ? [{ kind: 'orphan' }] : [];
  if (other === undefined) return { state: waiting, effects };
  return { state: { ...other, history, secondAtMs: inputs.nowMs + secondDialAfterMs }, effects };
}

function whileConnecting(state: Dialing, event: ConnectionEvent, inputs: TransitionInputs): Transition {
  switch (event.kind) {
    case 'reached':
      if (!isDialing(state, event.link)) return stay(state);
      return stay(withoutSecondDialTimer(state));
    case 'welcomed':
      if (!isDialing(state, event.link)) return stay(state);
      return dialSucceeded(state, event.link, event.server, inputs);
    case 'lost':
      if (!isDialing(state, event.link)) return stay(state);
      return dialFailed(state, event.link, event.problem, inputs);
    case 'alarm': {
      // Before the deadline, the alarm can only be for `secondAtMs`.
      if (inputs.nowMs < state.deadlineAtMs) return dialSecond(state, inputs);
      const timedOut = dialFailed(state, state.link, welcomeTimeout(state, inputs), inputs);
      return terminatingFirst(state.link, timedOut);
    }
    case 'close':
      if (state.second === undefined) return closed(event.error, [terminate(state.link)]);
      return closed(event.error, [terminate(state.link), terminate(state.second.link)]);
    case 'goaway':
      return stay(state);
    default:
      return event satisfies never;
  }
}

function whileWaiting(state: Waiting, event: ConnectionEvent, inputs: TransitionInputs): Transition {
  switch (event.kind) {
    case 'alarm':
      return dial(state.history, inputs, { hint: state.hint });
    case 'close':
      return closed(event.error);
    case 'reached':
    case 'welcomed':
    case 'lost':
    case 'goaway':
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
    case 'goaway': {
      if (event.link !== state.link) return stay(state);
      const next: Waiting = {
        kind: 'waiting',
        retryAtMs: inputs.nowMs + inputs.spreadMs(event.graceMs),
        lastError: new FuturestoreError('UNAVAILABLE', `${state.endpoint} asked this client to reconnect`),
        history: { ...emptyHistory, wasEverAccepted: true, fullEndpoints: state.history.fullEndpoints },
        ...(event.hint !== undefined && { hint: event.hint }),
      };
      return { state: { ...state, kind: 'moving', next, ...(event.here && { here: true }) }, effects: [] };
    }
    case 'close':
      return closeEstablished(state, event.error, inputs);
    case 'reached':
    case 'welcomed':
    case 'alarm':
      return stay(state);
    default:
      return event satisfies never;
  }
}

/** The state after a moving client has lost its old connection. Requests are now held up, so a long wait is cut to a normal backoff. */
function withoutOldLink(next: Dialing | Waiting, inputs: TransitionInputs): Dialing | Waiting {
  if (next.kind !== 'waiting') return next;
  // If no dial has failed yet, wait as long as after the first failure.
  const attempt = Math.max(1, next.history.attempt);
  const soonestMs = nextAttemptAtMs({ ...next.history, attempt }, inputs);
  return soonestMs < next.retryAtMs ? { ...next, retryAtMs: soonestMs } : next;
}

/**
 * The old server's endpoint, if the next attempt should go there. A server that allows this (`here`) gets the last attempt of each round
 * through the endpoints, unless it is full. With three endpoints, that is every third attempt.
 */
function oldEndpointIfDue(
  { here, endpoint }: Moving,
  history: AttemptHistory,
  inputs: TransitionInputs,
): string | undefined {
  const { attempt } = history;
  if (here === undefined || (attempt + 1) % inputs.endpointCount !== 0) return undefined;
  const isFull = endpointsFullAt(history, inputs.nowMs).includes(endpoint);
  return isFull ? undefined : endpoint;
}

function whileMoving(state: Moving, event: ConnectionEvent, inputs: TransitionInputs): Transition {
  const { next } = state;
  switch (event.kind) {
    case 'welcomed': {
      if (next.kind !== 'connecting' || event.link !== next.link) return stay(state);
      const moved = dialSucceeded(next, next.link, event.server, inputs);
      return { state: moved.state, effects: [...moved.effects, { kind: 'close', link: state.link }] };
    }
    case 'lost':
      // The old link was expected to end, so its problem is ignored, even a fatal one. For example, once the new connection has taken
      // over the session, the old server reports that the client was replaced.
      if (event.link === state.link)
        return { state: withoutOldLink(next, inputs), effects: [{ kind: 'orphan' }] };
      if (next.kind !== 'connecting' || event.link !== next.link) return stay(state);
      return stay({ ...state, next: waitingAfterFailedDial(next, event.problem, inputs) });
    case 'alarm': {
      if (next.kind === 'connecting') {
        const failed = waitingAfterFailedDial(next, welcomeTimeout(next, inputs), inputs);
        return { state: { ...state, next: failed }, effects: [terminate(next.link)] };
      }
      const hint = next.hint ?? oldEndpointIfDue(state, next.history, inputs);
      const dialed = dial(next.history, inputs, { hint, leaving: state.endpoint });
      return { state: { ...state, next: dialed.state }, effects: dialed.effects };
    }
    case 'close': {
      const closing = closeEstablished(state, event.error, inputs);
      if (next.kind === 'waiting') return closing;
      return terminatingFirst(next.link, closing);
    }
    case 'reached':
      return stay(state);
    case 'goaway':
      // The client is already moving. A second `goaway` can still allow it to reconnect to the same server (`here`).
      return stay(event.link === state.link && event.here ? { ...state, here: true } : state);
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
    case 'close':
      return stay(state);
    default:
      return event satisfies never;
  }
}
