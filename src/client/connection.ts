/**
 * Keeps a client connected to one of the servers. The state machine in connection-state.ts decides; this class feeds it events, and
 * carries out its effects on sockets and timers.
 *
 * A link is one socket. The client's first frame on it is a hello, and the server's a welcome. The link is then adopted: it carries the
 * client's requests. While no link does, the requests are orphaned. In the state `moving`, the server has asked the client to leave, and
 * the old link carries the requests until the next one is adopted.
 */
import { strict as assert } from 'node:assert';
import { FuturestoreError, closeCodes } from '../protocol/index.ts';
import type { ReceivedServerFrame, Welcome } from '../protocol/index.ts';
import { fullJitter, reconnectBackoff } from './backoff.ts';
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
import type { ClientEnvironment, ClientLogger } from './environment.ts';
import { KnownServers } from './known-servers.ts';
import type { ServerMemory } from './known-servers.ts';
import { problemOfClose } from './link-problems.ts';
import { Link } from './link.ts';
import type { ClientIdentity } from './link.ts';
import type { Timed, Timers } from './timers.ts';
import { currentToken, tokenError } from './tokens.ts';
import type { TokenSource } from './tokens.ts';

/** Servers ping every 15 s. After three missed pings the connection counts as dead. */
const silenceMsMax = 45_000;
/** How long the server may take to confirm a close. */
const closeTimeoutMs = 1_000;
const normalClosure = 1000;

export interface ConnectionHandlers {
  /** The socket is open. The handler sends the first frame, with as many requests as fit. */
  dialed(link: Link): void;
  adopted(link: Link, server: Welcome): void;
  linkLost(): void;
  failed(error: FuturestoreError): void;
  /** A frame from the link that carries the requests. */
  received(frame: ReceivedServerFrame): void;
  /** The socket's buffer has room again. */
  drained(): void;
  changed(state: ConnectionState): void;
}

export interface ConnectionOptions {
  readonly endpoints: readonly string[];
  readonly serverMemory: ServerMemory | undefined;
  readonly identity: ClientIdentity;
  readonly connectTimeoutMs: number;
  readonly reconnectPauseMs: number;
  readonly token: TokenSource | undefined;
  readonly logger: ClientLogger | undefined;
}

/** A callback that `Timers` can schedule. `Timers` maintains the two numbers. */
class Alarm implements Timed {
  dueAtMs = 0;
  heapIndex = -1;
  readonly due: (nowMs: number) => void;

  constructor(due: (nowMs: number) => void) {
    this.due = due;
  }
}

export class Connection {
  readonly #environment: ClientEnvironment;
  readonly #timers: Timers;
  readonly #options: ConnectionOptions;
  readonly #handlers: ConnectionHandlers;
  readonly #links = new Map<LinkId, Link>();
  readonly #stateAlarm = new Alarm(() => {
    this.#dispatch({ kind: 'alarm' });
  });
  readonly #silenceAlarm = new Alarm((nowMs) => {
    this.#checkSilence(nowMs);
  });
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
    // Shuffled once, so that agents with the same configuration spread over the servers.
    this.#servers = new KnownServers(shuffled(options.endpoints, environment), options.serverMemory);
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

  #transitionInputs(): TransitionInputs {
    const environment = this.#environment;
    const backoff = { ...reconnectBackoff, capMs: this.#options.reconnectPauseMs };
    return {
      nowMs: environment.now(),
      endpointCount: this.#endpoints.length,
      connectTimeoutMs: this.#options.connectTimeoutMs,
      closeTimeoutMs,
      nextLink: () => {
        this.#linkCount += 1;
        return this.#linkCount;
      },
      nextEndpoint: (leaving, full) => this.#nextEndpoint(leaving, full),
      backoffMs: (attempt) => fullJitter(backoff, attempt, environment.random()),
      // How long to avoid a server that has asked for a pause, with jitter.
      stayAwayMs: (retryAfterMs) => retryAfterMs * (1 + environment.random() / 2),
      // When to leave a server that asks for it: in the first half of the grace period, so that the second half remains for a retry.
      spreadMs: (graceMs) => (environment.random() * graceMs) / 2,
    };
  }

  /** Round robin. If possible, skips the endpoints that are at capacity (`full`), and the one that the client is `leaving`. */
  #nextEndpoint(leaving: string | undefined, full: readonly string[]): string {
    const rotation = this.#endpoints.map((_, offset) => this.#endpointAt(offset));
    const available = rotation.filter((endpoint) => !full.includes(endpoint));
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
    const dueAtMs = alarmAtMs(next.state);
    if (dueAtMs === undefined) this.#timers.clear(this.#stateAlarm);
    else this.#timers.set(this.#stateAlarm, dueAtMs);
    for (const effect of next.effects) this.#perform(effect);
    this.#log(before, next.state);
    if (!isStepWithinAttempt(before, next.state)) this.#handlers.changed(next.state);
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
        this.#timers.set(this.#silenceAlarm, link.heardAtMs + silenceMsMax);
        this.#handlers.adopted(link, effect.server);
        return;
      }
      case 'orphan':
        this.#timers.clear(this.#silenceAlarm);
        this.#handlers.linkLost();
        return;
      case 'fail':
        this.#timers.clear(this.#silenceAlarm);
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
        this.#dispatch({ kind: 'reached', link: id });
        this.#fetchTokenAndSendHello(link);
      },
      onMessage: (bytes, binary) => {
        this.#received(link, bytes, binary);
      },
      onActivity: () => {
        link.heardAtMs = environment.now();
        if (this.#state.kind === 'connecting') this.#dispatch({ kind: 'reached', link: id });
      },
      onDrain: () => {
        this.#handlers.drained();
      },
      onClose: (code, reason, failure) => {
        this.#links.delete(id);
        const problem = problemOfClose(endpoint, code, reason, failure, this.#options.token);
        this.#dispatch({ kind: 'lost', link: id, problem });
      },
    });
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
    const isMainAttempt = state.kind === 'connecting' && state.link === link.id;
    // A second endpoint is tried in parallel if the first one's host does not answer.
    const isParallelAttempt = state.kind === 'connecting' && state.second?.link === link.id;
    const isMoveAttempt =
      state.kind === 'moving' && state.next.kind === 'connecting' && state.next.link === link.id;
    // Requests accompany the hello only on the main attempt, and only to a configured address. An address that was learned from the
    // cluster must first show with its welcome that it still belongs to that cluster.
    if (isMainAttempt && this.#servers.isTrusted(link.endpoint)) this.#handlers.dialed(link);
    else if (isMainAttempt || isParallelAttempt || isMoveAttempt) link.send(/* requests */ []);
  }

  #received(link: Link, bytes: Uint8Array, binary: boolean): void {
    link.heardAtMs = this.#environment.now();
    let frame: ReceivedServerFrame;
    try {
      frame = this.#decode(link, bytes, binary);
    } catch (error) {
      if (!(error instanceof FuturestoreError)) throw error;
      this.#dropLink(link.id, { verdict: 'retry', error }, closeCodes.protocolError);
      return;
    }
    if (frame.welcome !== undefined) {
      const mismatch = this.#servers.accept(link.endpoint, frame.welcome);
      if (mismatch !== undefined) {
        const error = new FuturestoreError('UNAVAILABLE', mismatch.message);
        const verdict = mismatch.kind === 'other_cluster' ? 'refused' : 'retry';
        // The code makes the server warn its operators.
        const code = mismatch.kind === 'second_cluster' ? closeCodes.secondCluster : normalClosure;
        this.#dropLink(link.id, { verdict, error }, code);
        return;
      }
      link.isWelcomeReceived = true;
      this.#dispatch({ kind: 'welcomed', link: link.id, server: frame.welcome });
    }
    if (this.#carriesRequests(link.id)) this.#handlers.received(frame);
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
   * The first of these endpoints that this client already knows, from its configuration or from the welcome. The client never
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

  /** Gives up the connection if the server has been silent for too long. */
  #checkSilence(nowMs: number): void {
    const state = this.#state;
    if (state.kind !== 'connected' && state.kind !== 'moving') return;
    const link = this.#links.get(state.link);
    if (link === undefined) return;
    if (nowMs - link.heardAtMs < silenceMsMax) {
      this.#timers.set(this.#silenceAlarm, link.heardAtMs + silenceMsMax);
      return;
    }
    const text = `${link.endpoint} has sent nothing for ${String(silenceMsMax / 1000)} s`;
    this.#links.delete(link.id);
    link.terminate();
    const error = new FuturestoreError('UNAVAILABLE', text);
    this.#dispatch({ kind: 'lost', link: link.id, problem: { verdict: 'retry', error } });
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

/** Whether one attempt to connect has merely progressed, for example by a first answer from the host. The user is not notified of that. */
function isStepWithinAttempt(before: ConnectionState, after: ConnectionState): boolean {
  // `start` applies the state that the constructor has already set. That begins the first attempt.
  if (before === after) return false;
  return before.kind === 'connecting' && after.kind === 'connecting' && before.link === after.link;
}

function shuffled(endpoints: readonly string[], environment: ClientEnvironment): readonly string[] {
  const left = [...endpoints];
  const order: string[] = [];
  while (left.length > 0) order.push(...left.splice(Math.floor(environment.random() * left.length), 1));
  return order;
}
