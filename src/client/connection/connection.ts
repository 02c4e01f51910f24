/**
 * Keeps a client connected to one of the servers. The state machine in connection-state.ts decides; this class feeds it events, and
 * carries out its effects on sockets and timers.
 *
 * A link is one socket. The client's first frame on it is a hello, and the server's a welcome. The link is then adopted: it carries the
 * client's requests. While no link does, the requests are orphaned. In the state `moving`, the client is leaving its server, and
 * the old link carries the requests until the next one is adopted.
 */
import { strict as assert } from 'node:assert';
import { FuturestoreError, closeCodes } from '../../protocol/index.ts';
import type { ReceivedServerFrame, Welcome } from '../../protocol/index.ts';
import { busyPauseMs, fullJitter, reconnectBackoff } from './backoff.ts';
import { dialOf, dialsOf } from './dialing.ts';
import type { Dial, Search } from './dialing.ts';
import { endpointProblem, isSameEndpoint } from './endpoints.ts';
import { alarmAtMs, initialTransition, transition } from './connection-state.ts';
import type {
  ConnectionEffect,
  ConnectionEvent,
  ConnectionState,
  LinkId,
  LinkProblem,
  Transition,
  TransitionInputs,
} from './connection-state.ts';
import type { ClientEnvironment, ClientLogger, ServerSettings, Timers } from '../base/index.ts';
import { KnownServers } from './known-servers.ts';
import { problemOfClose, problemOfMismatch } from './link-problems.ts';
import { Link } from './link.ts';
import type { ClientIdentity } from './link.ts';
import { SilenceWatch } from './silence-watch.ts';
import { CallbackTimer } from '../base/index.ts';
import { currentToken, tokenError } from './tokens.ts';
import type { TokenSource } from './tokens.ts';

/** How long an abandoned dial may still be admitted by a slow server. */
const twinLifeMs = 45_000;
/** Beside a slower dial, the round trip that requests save by not waiting for the welcome does not matter. */
const quickDialMs = 1_000;
/** How long the server may take to confirm a close. */
const closeTimeoutMs = 1_000;
/** How long a move may be overdue before the client counts as stranded, and how often that is then reported. */
const strandedMs = 3_000;
const strandedAgainMs = 15_000;
const normalClosure = 1000;

export interface ConnectionHandlers {
  /** The socket is open. The handler sends the first frame, with as many reads as fit. */
  dialed(link: Link): void;
  adopted(link: Link, server: Welcome): void;
  linkLost(): void;
  failed(error: FuturestoreError): void;
  /** A frame from the link that carries the requests. */
  received(frame: ReceivedServerFrame): void;
  /** The socket's buffer has room again. */
  drained(): void;
  /** Whether any request but an await is in flight. */
  isAnswerDue(): boolean;
  /** The server is silent or has sent the client away, and no other was found. It may have lost its majority. */
  stranded(): void;
  changed(state: ConnectionState): void;
}

export interface ConnectionOptions extends ServerSettings {
  readonly identity: ClientIdentity;
  readonly connectTimeoutMs: number;
  readonly reconnectPauseMs: number;
  readonly closeWhenRefused: boolean;
  readonly sessionGraceMs: number;
  readonly token: TokenSource | undefined;
  readonly logger: ClientLogger | undefined;
}

export class Connection {
  readonly #environment: ClientEnvironment;
  readonly #timers: Timers;
  readonly #options: ConnectionOptions;
  readonly #handlers: ConnectionHandlers;
  readonly #links = new Map<LinkId, Link>();
  readonly #stateAlarm = new CallbackTimer(() => {
    if (this.#state.kind !== 'closing') this.#followSettings();
    this.#dispatch({ kind: 'alarm' });
  });
  readonly #strandedAlarm: CallbackTimer = new CallbackTimer((nowMs) => {
    this.#timers.set(this.#strandedAlarm, nowMs + strandedAgainMs);
    this.#handlers.stranded();
  });
  readonly #silence: SilenceWatch;
  /** The present link's server has left a request unanswered for too long. */
  #isStalled = false;
  readonly #servers: KnownServers;
  #state: ConnectionState;
  #endpointIndex = 0;
  #linkCount = 0;
  /** The first transition, until `start` carries out its effects. */
  #initialTransition: Transition | undefined;

  constructor(
    environment: ClientEnvironment,
    timers: Timers,
    options: ConnectionOptions,
    handlers: ConnectionHandlers,
  ) {
    this.#environment = environment;
    this.#timers = timers;
    this.#options = options;
    this.#handlers = handlers;
    this.#silence = new SilenceWatch(environment, timers, options.sessionGraceMs, {
      isAnswerDue: () => handlers.isAnswerDue(),
      suspected: (link, silentMs) => this.#doubt(silenceError(link, silentMs)),
      recovered: () => this.#reassureUnlessInDoubt(),
      dead: (link, silentMs) => {
        this.#links.delete(link.id);
        link.terminate();
        const problem: LinkProblem = { verdict: 'retry', error: silenceError(link, silentMs) };
        this.#dispatch({ kind: 'lost', link: link.id, problem });
      },
    });
    // Shuffled once, so that agents with the same configuration spread over the servers.
    this.#servers = new KnownServers({ ...options, endpoints: shuffled(options.endpoints, environment) });
    this.#initialTransition = initialTransition(this.#transitionInputs());
    this.#state = this.#initialTransition.state;
  }

  get state(): ConnectionState {
    return this.#state;
  }

  get #endpoints(): readonly string[] {
    return this.#servers.endpoints;
  }

  start(): void {
    const first = this.#initialTransition;
    if (first === undefined || this.#state.kind === 'closed') return;
    this.#initialTransition = undefined;
    this.#applyTransition(first);
  }

  /** Ends the connection for good. Unanswered requests fail with the error. */
  close(error: FuturestoreError): void {
    this.#dispatch({ kind: 'close', error });
  }

  /** Replaces the present connection by a new one. */
  reconnect(error: FuturestoreError): void {
    const state = this.#state;
    if (state.kind !== 'connected' && state.kind !== 'moving') return;
    this.#dropLink(state.link, { verdict: 'retry', error }, normalClosure);
  }

  /** How long a server may take to answer a ping. It is longer after signs of a slow link or busy servers. */
  get patienceMs(): number {
    return this.#silence.patienceMs;
  }

  limitPatience(limitMs: number, until: AbortSignal): void {
    this.#silence.limitPatience(limitMs, until);
  }

  takePause(): boolean {
    return this.#silence.takePause();
  }

  requestsSent(): void {
    this.#silence.requestsSent();
  }

  /** Looks for another server until `unstalled`, and keeps the present connection meanwhile. `what` follows the endpoint in a message. */
  stalled(what: string): void {
    const state = this.#state;
    if (state.kind !== 'connected' && state.kind !== 'moving') return;
    this.#isStalled = true;
    this.#doubt(new FuturestoreError('UNAVAILABLE', `${state.endpoint} ${what}`));
  }

  unstalled(): void {
    this.#isStalled = false;
    this.#reassureUnlessInDoubt();
  }

  /** The present server has answered a request that needs a majority. */
  majorityShown(): void {
    this.#servers.majorityShown();
    if (this.#state.kind === 'moving') this.#dispatch({ kind: 'majority_shown' });
  }

  /** Continues with the servers of a changed profile. The present connection stays. */
  #followSettings(): void {
    const settings = this.#environment.changedServers?.();
    if (settings === undefined) return;
    this.#options.logger?.info({ endpoints: settings.endpoints }, 'the profile has changed');
    this.#servers.reconfigure({ ...settings, endpoints: shuffled(settings.endpoints, this.#environment) });
    this.#endpointIndex = 0;
    this.#dispatch({ kind: 'reconfigured' });
  }

  #doubt(error: FuturestoreError): void {
    this.#options.logger?.warn({ problem: error.message }, 'looking for another server');
    this.#dispatch({ kind: 'doubted', error });
  }

  #reassureUnlessInDoubt(): void {
    if (!this.#isStalled && !this.#silence.isSuspected) this.#dispatch({ kind: 'reassured' });
  }

  #transitionInputs(): TransitionInputs {
    const environment = this.#environment;
    const backoff = { ...reconnectBackoff, capMs: this.#options.reconnectPauseMs };
    return {
      nowMs: environment.now(),
      endpointCount: this.#endpoints.length,
      connectTimeoutMs: this.#options.connectTimeoutMs,
      closeTimeoutMs,
      closeWhenRefused: this.#options.closeWhenRefused,
      nextLink: () => {
        this.#linkCount += 1;
        return this.#linkCount;
      },
      nextEndpoint: (leaving, avoided) => this.#nextEndpoint(leaving, avoided),
      backoffMs: (attempt) => fullJitter(backoff, attempt, environment.random()),
      busyPauseMs: (busyForMs) => busyPauseMs(backoff, busyForMs, environment.random()),
      // How long to avoid a server that has asked for a pause, with jitter.
      stayAwayMs: (retryAfterMs) => retryAfterMs * (1 + environment.random() / 2),
      // When to leave a server that asks for it: in the first half of the grace period, so that the second half remains for a retry.
      spreadMs: (graceMs) => (environment.random() * graceMs) / 2,
    };
  }

  /** Round robin. If possible, skips the `avoided` endpoints, and the one that the client is `leaving`. */
  #nextEndpoint(leaving: string | undefined, avoided: readonly string[]): string {
    const rotation = this.#endpoints.map((_, offset) => this.#endpointAt(offset));
    const available = rotation.filter((endpoint) => !avoided.includes(endpoint));
    const endpoint =
      available.find((candidate) => candidate !== leaving) ?? available[0] ?? this.#endpointAt(0);
    this.#endpointIndex += rotation.indexOf(endpoint) + 1;
    return endpoint;
  }

  /** The endpoint that is `offset` places after the round robin's current position. */
  #endpointAt(offset: number): string {
    const endpoint = this.#endpoints[(this.#endpointIndex + offset) % this.#endpoints.length];
    assert(endpoint !== undefined, 'a client has at least one endpoint');
    return endpoint;
  }

  #dispatch(event: ConnectionEvent): void {
    const before = this.#state;
    const next = transition(before, event, this.#transitionInputs());
    if (next.state === before && next.effects.length === 0) return;
    this.#applyTransition(next);
  }

  #applyTransition(next: Transition): void {
    const before = this.#state;
    this.#state = next.state;
    // A server can admit only a dial whose TLS handshake is done.
    for (const link of this.#links.values())
      if (twinsOf(link, before).some(({ reached }) => reached === 'server'))
        link.twinAtMs = this.#environment.now();
    const dueAtMs = alarmAtMs(next.state);
    if (dueAtMs === undefined) this.#timers.clear(this.#stateAlarm);
    else this.#timers.set(this.#stateAlarm, dueAtMs);
    if (next.state.kind !== 'moving') this.#timers.clear(this.#strandedAlarm);
    else if (before.kind !== 'moving')
      this.#timers.set(this.#strandedAlarm, (dueAtMs ?? this.#environment.now()) + strandedMs);
    for (const effect of next.effects) this.#perform(effect);
    this.#log(before, next.state);
    if (!isInternalStep(before, next.state)) this.#handlers.changed(next.state);
  }

  #perform(effect: ConnectionEffect): void {
    switch (effect.kind) {
      case 'open':
        this.#open(effect.link, effect.endpoint);
        return;
      case 'close':
        this.#links.get(effect.link)?.close(normalClosure, '');
        return;
      case 'terminate':
        this.#links.get(effect.link)?.terminate();
        return;
      case 'adopt': {
        const link = this.#links.get(effect.link);
        if (link === undefined) return;
        this.#isStalled = false;
        this.#silence.start(link);
        this.#servers.connected(link.endpoint, effect.server);
        this.#handlers.adopted(link, effect.server);
        return;
      }
      case 'orphan':
        this.#silence.stop();
        this.#handlers.linkLost();
        return;
      case 'fail':
        this.#silence.stop();
        this.#handlers.failed(effect.error);
        return;
      default:
        effect satisfies never;
    }
  }

  #open(id: LinkId, endpoint: string): void {
    const environment = this.#environment;
    const link = new Link(id, endpoint, environment.codec, this.#options.identity, environment.now());
    this.#links.set(id, link);
    link.socket = environment.openSocket(endpoint, {
      onOpen: () => {
        this.#dispatch({ kind: 'reached', link: id, awaits: 'token' });
        this.#fetchTokenAndSendHello(link);
      },
      onMessage: (bytes, binary) => {
        this.#received(link, bytes, binary);
      },
      onActivity: (activity) => {
        if (link.isWelcomeReceived) this.#silence.heard(link, activity);
        else this.#dispatch({ kind: 'reached', link: id });
      },
      onDrain: () => {
        this.#handlers.drained();
      },
      onClose: (code, reason, failure) => {
        this.#links.delete(id);
        const problem = problemOfClose(endpoint, code, reason, failure, this.#options.token);
        const mayBeOwnDoing = code === closeCodes.replaced && this.#hasTwin(link);
        this.#dispatch({
          kind: 'lost',
          link: id,
          problem: mayBeOwnDoing ? { ...problem, verdict: 'retry' } : problem,
        });
      },
    });
  }

  /**
   * If a principal may have only one connection, the server closes the older of two as replaced. That must not end a client that has made
   * both itself. Two dials can be admitted in either order.
   */
  #hasTwin(link: Link): boolean {
    return twinsOf(link, this.#state).length > 0 || this.#environment.now() - link.twinAtMs < twinLifeMs;
  }

  /** A token function is called for each connection, because the last token may have expired. */
  #fetchTokenAndSendHello(link: Link): void {
    const { token } = this.#options;
    if (typeof token !== 'function') {
      link.token = token;
      this.#sendHello(link);
      return;
    }
    // The time limit for connecting includes the time for the token.
    currentToken(token).then(
      (fetchedToken) => {
        if (this.#links.get(link.id) !== link) return;
        link.token = fetchedToken;
        this.#sendHello(link);
      },
      (error: unknown) => {
        if (this.#links.get(link.id) !== link) return;
        this.#dropLink(link.id, { verdict: 'retry', error: tokenError(error) }, normalClosure);
      },
    );
  }

  /** Sends the link's first frame, which always carries hello. Does nothing if the state machine has given up the link. */
  #sendHello(link: Link): void {
    const state = this.#state;
    const isOnlyDial = state.kind === 'connecting' && state.extras.length === 0;
    const search = searchOf(state);
    if (search === undefined || dialOf(search, link.id) === undefined) return;
    this.#dispatch({ kind: 'reached', link: link.id, awaits: 'welcome' });
    // Reads accompany the hello only on a dial that is unlikely to be abandoned. And an address that was learned from the cluster must
    // first show with its welcome that it still belongs to it.
    const isQuick = this.#environment.now() - link.dialedAtMs < quickDialMs;
    if (isOnlyDial && isQuick && this.#servers.isTrusted(link.endpoint)) this.#handlers.dialed(link);
    else link.send(/* requests */ []);
  }

  #received(link: Link, bytes: Uint8Array, binary: boolean): void {
    this.#silence.messageReceived(link);
    let frame: ReceivedServerFrame;
    try {
      frame = this.#decode(link, bytes, binary);
    } catch (error) {
      if (!(error instanceof FuturestoreError)) throw error;
      this.#dropLink(link.id, { verdict: 'retry', error }, closeCodes.protocolError);
      return;
    }
    if (frame.answers.length > 0) this.#silence.answered(link);
    if (frame.welcome !== undefined) {
      const mismatch = this.#servers.accept(link.endpoint, frame.welcome);
      if (mismatch !== undefined) {
        // The code makes the server warn its operators.
        const code = mismatch.kind === 'second_cluster' ? closeCodes.secondCluster : normalClosure;
        this.#dropLink(link.id, problemOfMismatch(mismatch), code);
        return;
      }
      link.isWelcomeReceived = true;
      this.#dispatch({ kind: 'welcomed', link: link.id, server: frame.welcome });
    }
    if (this.#carriesRequests(link.id)) this.#handlers.received(frame);
    if (frame.endpoints !== undefined && this.#carriesRequests(link.id)) {
      this.#servers.membersChanged(frame.endpoints);
      this.#dispatch({ kind: 'members_changed', endpoints: frame.endpoints });
    }
    if (frame.goaway !== undefined) {
      // The server asks the client to move, preferably to one of `endpoints`. With `here`, it may also reconnect to this server.
      const { graceMs, endpoints = [], here } = frame.goaway;
      const hint = this.#firstKnownEndpoint(endpoints, link.endpoint);
      this.#dispatch({
        kind: 'goaway',
        link: link.id,
        graceMs,
        ...(hint !== undefined && { hint }),
        ...(here && { here }),
      });
    }
  }

  /**
   * The first of these endpoints that this client already knows, from its configuration or from the server's list. The client never
   * connects to an unknown endpoint that a server suggests, because anybody could own it.
   */
  #firstKnownEndpoint(endpoints: readonly string[], currentEndpoint: string): string | undefined {
    const state = this.#state;
    const advertised = state.kind === 'connected' ? state.server.endpoints : [];
    const known = [...this.#endpoints, ...advertised].filter(
      (candidate) => endpointProblem(candidate) === undefined,
    );
    for (const endpoint of endpoints) {
      const found = known.find((candidate) => isSameEndpoint(candidate, endpoint));
      if (found !== undefined && !isSameEndpoint(found, currentEndpoint)) return found;
    }
    return undefined;
  }

  #decode(link: Link, bytes: Uint8Array, binary: boolean): ReceivedServerFrame {
    if (binary !== this.#environment.codec.binary) {
      throw new FuturestoreError('PROTOCOL_ERROR', `${link.endpoint} sent a message of the wrong kind`);
    }
    const frame = this.#environment.codec.decodeServerFrame(bytes);
    const hasWelcome = frame.welcome !== undefined;
    if (hasWelcome && link.isWelcomeReceived)
      throw new FuturestoreError('PROTOCOL_ERROR', `${link.endpoint} sent a second welcome`);
    if (!hasWelcome && !link.isWelcomeReceived)
      throw new FuturestoreError('PROTOCOL_ERROR', `${link.endpoint} sent a frame before its welcome`);
    return frame;
  }

  #carriesRequests(link: LinkId): boolean {
    const state = this.#state;
    return (state.kind === 'connected' || state.kind === 'moving') && state.link === link;
  }

  #dropLink(id: LinkId, problem: LinkProblem, code: number): void {
    const link = this.#links.get(id);
    // The link is removed first, so that anything that still arrives on it is ignored.
    this.#links.delete(id);
    link?.close(code, '');
    this.#dispatch({ kind: 'lost', link: id, problem });
  }

  #log(before: ConnectionState, after: ConnectionState): void {
    const { logger } = this.#options;
    if (logger === undefined || before.kind === after.kind) return;
    if (after.kind === 'connected') {
      logger.info({ endpoint: after.endpoint, server: after.server.serverName }, 'connected');
    } else if (after.kind === 'waiting') {
      const retryInMs = Math.round(after.retryAtMs - this.#environment.now());
      logger.warn({ problem: after.lastError.message, retryInMs }, 'not connected');
    } else logger.debug({ state: after.kind }, 'connection');
  }
}

const silenceError = ({ endpoint }: Link, silentMs: number): FuturestoreError =>
  new FuturestoreError(
    'UNAVAILABLE',
    `${endpoint} has sent nothing for ${String(Math.floor(silentMs / 1000))} s`,
  );

function searchOf(state: ConnectionState): Search | undefined {
  if (state.kind === 'moving') return state.next;
  return state.kind === 'connecting' ? state : undefined;
}

/** The other dials to the link's endpoint. */
function twinsOf({ id, endpoint }: Link, state: ConnectionState): readonly Dial[] {
  const search = searchOf(state);
  return search === undefined
    ? []
    : dialsOf(search).filter((dial) => dial.endpoint === endpoint && dial.link !== id);
}

/** Whether an attempt to connect or to move has merely progressed, or a move was called off. The user is not notified of that. */
function isInternalStep(before: ConnectionState, after: ConnectionState): boolean {
  // `start` applies the state that the constructor has already set. That begins the first attempt.
  if (before === after) return false;
  if (after.kind === 'moving') return !('server' in before) || before.server === after.server;
  if (before.kind === 'moving' && after.kind === 'connected') return before.link === after.link;
  return before.kind === 'connecting' && after.kind === 'connecting' && before.link === after.link;
}

function shuffled(endpoints: readonly string[], environment: ClientEnvironment): readonly string[] {
  const left = [...endpoints];
  const order: string[] = [];
  while (left.length > 0) order.push(...left.splice(Math.floor(environment.random() * left.length), 1));
  return order;
}
