/**
 * Sends requests and delivers their answers, across reconnects. When a connection is lost, unanswered requests are sent again over the next
 * one: reads as they are, writes under their session and sequence number, and subscriptions from their position.
 *
 * The engine connects three parts:
 * - `Connection` provides the link, which is the socket that currently carries requests.
 * - `Outbox` queues requests for that link, and fills frames. A control is a request of the client itself, such as a cancel.
 * - `Session` makes writes idempotent. `SessionRecovery` opens it on each link, and it is then `attached`.
 *
 * `#pending` has every unsettled request, oldest first. Writes get their sequence numbers in this order, except that urgent ones go first.
 */
import { FuturestoreError, limits as protocolLimits, requestProblem } from '../protocol/index.ts';
import type {
  Answer,
  AnswerBody,
  Failure,
  ReceivedServerFrame,
  RequestBody,
  SubscriptionStart,
  Welcome,
} from '../protocol/index.ts';
import { Closing } from './closing.ts';
import { Connection, fullJitter, requestBackoff, TokenRenewal } from './connection/index.ts';
import type { SubscriptionEvent } from './change-buffer.ts';
import type { ConnectionOptions, ConnectionState, Link } from './connection/index.ts';
import type { ClientEnvironment } from './base/index.ts';
import { CancelledError, clientClosed, errorOf, isScheduled, outcomeUnknown, Timers } from './base/index.ts';
import { requestTimeoutError } from './not-answered.ts';
import { decryptEvent } from './opened-values.ts';
import { MajorityCheck } from './majority-check.ts';
import { Outbox } from './outbox.ts';
import type { ControlRequest } from './outbox.ts';
import { abortError, clientFailureError, isTransient, refusalError } from './request-errors.ts';
import { Pending, PendingRequest, checkRequest, checkRoom, contentBytes } from './requests.ts';
import type { RequestContent, PendingOwner, SendOptions } from './requests.ts';
import { RewindRecovery } from './rewind-recovery.ts';
import type { SeenStore } from './rewinds.ts';
import { Session } from './session.ts';
import type { LastingSession } from './session.ts';
import { SessionRecovery } from './session-recovery.ts';
import { Streams } from './streams/streams.ts';
import { Subscription } from './subscription.ts';
import type { SubscriptionOwner, SubscriptionWatcher } from './subscription.ts';

/** If the socket has more than this to send, requests stay in their queues, where they take less memory. */
const socketBufferedBytesMax = 4 * 1024 * 1024;
/** Space reserved for hello, with the longest name and version. */
const helloBytes = 512;

export interface EngineOptions extends ConnectionOptions {
  changed(state: ConnectionState): void;
  /**
   * Set if the session is to outlive this process. It is then opened without waiting for a write, and never closed. The caller can give
   * each write a `name`, which consists of the session's id and a sequence number.
   */
  readonly session: LastingSession | undefined;
  readonly seen?: SeenStore | undefined;
}

/** Request ids start at 1. */
const noRequest = 0;

export class Engine implements PendingOwner, SubscriptionOwner {
  readonly streams: Streams;
  readonly rewinds: RewindRecovery;
  readonly #environment: ClientEnvironment;
  readonly #options: EngineOptions;
  readonly #timers: Timers;
  readonly #connection: Connection;
  readonly #session: Session;
  readonly #recovery: SessionRecovery;
  readonly #majority: MajorityCheck;
  readonly #closing: Closing;
  readonly #lastingSession: LastingSession | undefined;
  readonly #tokenRenewal: TokenRenewal;
  readonly #pending = new Set<Pending>();
  readonly #subscriptions = new Set<Subscription>();
  readonly #outbox: Outbox;
  /** The subscriptions on the present link, by the ids of their requests. */
  readonly #subscriptionsByRequest = new Map<number, Subscription>();
  #link: Link | undefined;
  #isFlushScheduled = false;
  #everConnected = false;
  #lastAttemptError: FuturestoreError | undefined;
  /** Set once the client is closed or has failed permanently. New requests throw it. */
  #finalError: FuturestoreError | undefined;
  readonly #flush = (): void => {
    this.#isFlushScheduled = false;
    this.#send();
  };

  constructor(environment: ClientEnvironment, options: EngineOptions) {
    this.#environment = environment;
    this.#options = options;
    this.#timers = new Timers(environment);
    this.streams = new Streams(environment, options.logger);
    const newId = (): string =>
      Buffer.from(environment.randomBytes(protocolLimits.sessionIdBytes)).toString('hex');
    this.#session = new Session(options.sessionGraceMs, newId, options.session?.id);
    this.#lastingSession = options.session;
    this.#outbox = new Outbox(this.#session, environment, (pending, error) => {
      this.#settleFailed(pending, error);
    });
    this.#tokenRenewal = new TokenRenewal(options, {
      link: () => this.#link,
      authenticate: (token) => {
        this.#queueControl({ kind: 'authenticate', token });
      },
    });
    this.#connection = new Connection(environment, this.#timers, options, {
      // The socket is open. The first reads are sent with the hello, before the server's welcome.
      dialed: (link) => {
        this.#useLink(link);
        this.#send();
      },
      adopted: (link, server) => {
        this.#onWelcome(link, server);
      },
      linkLost: () => {
        this.#leaveLink();
      },
      failed: (error) => {
        this.#failPermanently(error);
      },
      received: (frame) => {
        this.#onFrame(frame);
      },
      drained: () => {
        this.#scheduleFlush();
      },
      isAnswerDue: () => this.#outbox.isAnswerDue,
      stranded: () => this.#majority.stranded(),
      changed: (state) => this.#onStateChange(state),
    });
    const fail = (pending: Pending, error: FuturestoreError): void => {
      this.#cancelAtServer(pending);
      this.#settleFailed(pending, error);
    };
    const shared = {
      environment,
      timers: this.#timers,
      logger: options.logger,
      pending: this.#pending,
      fail,
    };
    const asking = {
      ...shared,
      subscriptions: this.#subscriptions,
      ask: (body: RequestBody) => this.#queueControl(body),
      restart: (subscription: Subscription) => this.#restartSubscription(subscription),
    };
    const rewound = (): void => options.changed(this.state);
    this.rewinds = new RewindRecovery({ ...asking, rewound }, options.seen);
    this.#majority = new MajorityCheck({ ...asking, shown: () => this.#connection.majorityShown() });
    this.#recovery = new SessionRecovery({
      ...shared,
      session: this.#session,
      lastingSession: options.session,
      outbox: this.#outbox,
      connection: this.#connection,
      scheduleFlush: () => this.#scheduleFlush(),
    });
    const closeSession = (): number | undefined =>
      this.#session.mayWrite && options.session === undefined && this.#link !== undefined
        ? this.#queueControl({ kind: 'close_session' })
        : undefined;
    this.#closing = new Closing({ ...shared, connection: this.#connection, closeSession });
    environment.defer(() => {
      this.#connection.start();
    });
  }

  get state(): ConnectionState {
    return this.#connection.state;
  }

  /** Until the signal is aborted, looks for another server once the present one has ignored a ping for this long. */
  limitPatience(limitMs: number, until: AbortSignal): void {
    this.#connection.limitPatience(limitMs, until);
  }

  reconnect(): void {
    this.#connection.reconnect(
      new FuturestoreError('UNAVAILABLE', 'connecting again with the renewed certificate'),
    );
  }

  /** Until the result is called, paces the writes so that an urgent one waits for about `delayMs` at most. */
  limitWriteDelay(delayMs: number): () => void {
    const lift = this.#outbox.window.limit(delayMs);
    return () => {
      lift();
      this.#scheduleFlush();
    };
  }

  /** Whether any of the program's writes is unanswered. */
  get isWriting(): boolean {
    for (const { content, isUrgent } of this.#pending) if (content.kind === 'write' && !isUrgent) return true;
    return false;
  }

  get session(): Pick<Session, 'id' | 'reserve'> {
    return this.#session;
  }

  request<R>(
    content: RequestContent,
    convert: (body: AnswerBody) => R | Promise<R>,
    options: SendOptions,
  ): Promise<R> {
    checkRequest(content, options);
    const isUnnamedWrite = content.kind === 'write' && options.name === undefined;
    if (isUnnamedWrite && this.#lastingSession?.onlyNamedWrites === true)
      throw new FuturestoreError(
        'INVALID_ARGUMENT',
        'this session accepts only named writes: set the option `name`',
      );
    const bytes = contentBytes(content);
    this.#checkOpen(options.signal, options.isUrgent);
    checkRoom(content, bytes, options.isUrgent === true ? 0 : this.#pending.size);
    const pending = new PendingRequest(content, bytes, options, this.#environment.now(), this, convert);
    pending.barriersBefore = this.#outbox.barriers.count;
    this.#pending.add(pending);
    this.#armDeadline(pending);
    this.#enqueue(pending);
    return pending.promise;
  }

  subscribe(
    patterns: readonly string[],
    start: SubscriptionStart,
    signal: AbortSignal | undefined,
    watcher?: SubscriptionWatcher,
  ): Subscription {
    // The id is a placeholder, which the check ignores.
    const problem = requestProblem({ id: 1, body: { kind: 'subscribe', patterns, start } });
    if (problem !== undefined) throw errorOf(problem);
    this.#checkOpen(signal);
    const subscription = new Subscription(patterns, start, this, signal, watcher);
    this.#subscriptions.add(subscription);
    if (start.kind === 'only_new') this.#outbox.barriers.add(subscription);
    this.resubscribe(subscription);
    return subscription;
  }

  /** Ends awaits and subscriptions at once, waits at most `graceMs` for other answers, then closes session and connection. */
  close(graceMs: number): Promise<void> {
    const error = clientClosed();
    this.streams.fail(error);
    for (const subscription of this.#subscriptions) this.#endSubscription(subscription, undefined);
    for (const pending of this.#pending)
      if (pending.content.kind === 'await') this.#settleFailed(pending, error);
    this.#finalError ??= error;
    return this.#closing.start(graceMs);
  }

  // ---- callbacks from requests (PendingOwner)

  /** The request's timer has fired: either its deadline has passed, or its backoff is over. */
  due(pending: Pending, nowMs: number): void {
    if (pending.phase === 'done') return;
    if (pending.deadlineAtMs <= nowMs) {
      this.#cancelAtServer(pending);
      this.#settleFailed(pending, this.#timeoutError(pending));
      return;
    }
    this.#armDeadline(pending);
    if (pending.phase !== 'backing_off') return;
    pending.phase = 'queued';
    this.#enqueue(pending);
  }

  aborted(pending: Pending): void {
    if (pending.phase === 'done') return;
    this.#cancelAtServer(pending);
    this.#settleFailed(pending, abortError(pending));
  }

  // ---- subscriptions, and their callbacks (SubscriptionOwner)

  resubscribe(subscription: Subscription): void {
    const isBackingOff = isScheduled(subscription);
    if (this.#link === undefined || !subscription.wanting || isBackingOff) return;
    const id = this.#outbox.subscribe(subscription, (body) =>
      this.rewinds.subscribeRequest(subscription, body),
    );
    this.#subscriptionsByRequest.set(id, subscription);
    this.#scheduleFlush();
  }

  /** Cancels the subscription at the server. Unless `isFinal`, the engine keeps it, so that it can resume. */
  unsubscribe(subscription: Subscription, isFinal: boolean): void {
    this.#timers.clear(subscription);
    const { request } = subscription;
    if (request !== noRequest && this.#subscriptionsByRequest.delete(request))
      this.#queueControl({ kind: 'cancel', request });
    if (!isFinal) return;
    this.#subscriptions.delete(subscription);
    if (this.#outbox.barriers.remove(subscription)) this.#scheduleFlush();
  }

  opened(event: SubscriptionEvent): SubscriptionEvent | Promise<SubscriptionEvent> {
    return decryptEvent(event, this.#environment);
  }

  now(): number {
    return this.#environment.now();
  }

  #restartSubscription(subscription: Subscription): void {
    this.unsubscribe(subscription, /* isFinal */ false);
    subscription.detach();
    this.resubscribe(subscription);
  }

  #retryOrFailSubscription(subscription: Subscription, failure: Failure): void {
    this.#subscriptionsByRequest.delete(subscription.request);
    if (!isTransient(failure)) {
      this.unsubscribe(subscription, /* isFinal */ true);
      subscription.failed(failure);
      return;
    }
    subscription.detach();
    const jitterMs = fullJitter(requestBackoff, subscription.retries, this.#environment.random());
    const waitMs = jitterMs + (failure.retryAfterMs ?? 0);
    subscription.retries += 1;
    this.#timers.set(subscription, this.#environment.now() + waitMs);
  }

  #endSubscription(subscription: Subscription, error: FuturestoreError | undefined): void {
    this.unsubscribe(subscription, /* isFinal */ true);
    subscription.end(error);
  }

  // ---- the link

  #onWelcome(link: Link, server: Welcome): void {
    this.#everConnected = true;
    // The link is already in use if its first frame carried requests.
    if (this.#link !== link) {
      this.#leaveLink();
      this.#useLink(link);
    }
    this.#outbox.welcomed(server);
    this.rewinds.welcomed(server);
    this.streams.linked(link, server);
    this.#scheduleFlush();
  }

  #useLink(link: Link): void {
    this.#link = link;
    for (const subscription of this.#subscriptions) this.resubscribe(subscription);
    this.#outbox.enqueueAll(this.#pending);
    if (this.#pending.size > 0) this.#scheduleFlush();
  }

  #leaveLink(): void {
    this.#link = undefined;
    this.#outbox.clear();
    this.streams.unlinked();
    for (const subscription of this.#subscriptionsByRequest.values()) subscription.detach();
    this.#subscriptionsByRequest.clear();
    this.#recovery.linkLost();
    this.rewinds.linkLost();
    this.#majority.end();
    this.#closing.linkLost();
  }

  /** The client will not connect again. */
  #failPermanently(error: FuturestoreError): void {
    this.#finalError ??= error;
    this.streams.fail(error);
    this.#leaveLink();
    for (const pending of this.#pending) this.#settleFailed(pending, clientFailureError(pending, error));
    for (const subscription of this.#subscriptions) this.#endSubscription(subscription, error);
  }

  #onStateChange(state: ConnectionState): void {
    if (state.kind === 'waiting') this.#lastAttemptError = state.lastError;
    if (state.kind === 'closed') this.#closing.connectionClosed();
    this.#options.changed(state);
  }

  // ---- sending

  #checkOpen(signal: AbortSignal | undefined, isUrgent = false): void {
    // While `close` waits for the writes that were made under a lock, that lock is still renewed.
    const isAllowed = isUrgent && this.#closing.isWaiting;
    if (this.#finalError !== undefined && !isAllowed) throw this.#finalError;
    if (signal?.aborted === true)
      throw new CancelledError('the signal was already aborted', /* mayHaveHappened */ false, signal.reason);
  }

  #enqueue(pending: Pending): void {
    if (this.#link === undefined) return;
    this.#outbox.enqueue(pending);
    this.#scheduleFlush();
  }

  /** Queues a control request. Returns its id, or `noRequest` if there is no link. */
  #queueControl(body: RequestBody): number {
    if (this.#link === undefined) return noRequest;
    const id = this.#outbox.control(body);
    this.#scheduleFlush();
    return id;
  }

  #scheduleFlush(): void {
    if (this.#isFlushScheduled || this.#link === undefined) return;
    this.#isFlushScheduled = true;
    this.#environment.defer(this.#flush);
  }

  #send(): void {
    for (;;) {
      const link = this.#link;
      if (link === undefined || link.bufferedBytes >= socketBufferedBytesMax) return;
      this.#recovery.probeAfterPause();
      const isFirstFrame = !link.isHelloSent;
      // Only the first frame, which carries hello, may be sent before the server's welcome.
      if (!isFirstFrame && !link.isWelcomeReceived) return;
      const nowMs = this.#environment.now();
      const bytesLeft = isFirstFrame
        ? protocolLimits.frameBytesBeforeHelloMax - helloBytes - link.tokenBytes
        : this.#outbox.limits.frameBytesMax;
      this.#recovery.abandonIfUnsafe(nowMs);
      // A server that the client then refuses must neither create the session nor keep it alive.
      const openSessionRequest = link.isWelcomeReceived ? this.#recovery.startOpening() : undefined;
      const requests = this.#outbox.nextRequests(openSessionRequest, bytesLeft, nowMs);
      if (requests.length === 0 && !isFirstFrame) return;
      link.send(requests);
      this.#connection.requestsSent();
    }
  }

  // ---- receiving

  #onFrame(frame: ReceivedServerFrame): void {
    for (const answer of frame.answers) this.#onAnswer(answer);
    for (const push of frame.pushes) {
      const subscription = this.#subscriptionsByRequest.get(push.subscription);
      if (subscription === undefined) continue;
      subscription.pushed(push);
      if (push.ended !== undefined) this.#retryOrFailSubscription(subscription, push.ended);
    }
    if (frame.revision !== undefined) {
      for (const subscription of this.#subscriptionsByRequest.values()) subscription.heard(frame.revision);
    }
    this.rewinds.received(frame);
    if (frame.streams !== undefined) for (const packet of frame.streams) this.streams.received(packet);
    if (frame.authExpiring !== undefined) this.#tokenRenewal.begin(frame.authExpiring.remainingMs);
    this.#closing.continueIfIdle();
    this.#scheduleFlush();
  }

  #onAnswer(answer: Answer): void {
    const request = this.#outbox.takeAnswered(answer.id);
    if (request === undefined) return;
    const isOwn = !(request instanceof Pending);
    const asked = isOwn ? request.request.body : request.content;
    this.rewinds.answered(asked, answer.body, isOwn);
    this.#majority.answered(answer.id, asked, answer.body);
    if (isOwn) {
      this.#onControlAnswer(request, answer.body);
      return;
    }
    if (request.phase === 'done') return;
    if (answer.body.kind === 'failed') {
      this.#onFailureAnswer(request, answer.body.failure);
      return;
    }
    this.#finish(request);
    request.succeed(answer.body);
  }

  #onFailureAnswer(pending: Pending, failure: Failure): void {
    const isWrite = pending.content.kind === 'write';
    if (isWrite && failure.code === 'STALE_REQUEST') this.#onStaleWrite(pending, failure);
    else if (isWrite && failure.code === 'SESSION_EXPIRED') this.#onWriteSessionExpired(pending, failure);
    else if (isTransient(failure)) this.#retryLater(pending, failure);
    else if (failure.code === 'TIMED_OUT') this.#onTimeoutAtServer(pending, failure);
    else this.#settleFailed(pending, refusalError(pending, failure));
  }

  /** The write's sequence number has been used before. */
  #onStaleWrite(pending: Pending, failure: Failure): void {
    if (pending.name === undefined) {
      this.#settleFailed(pending, outcomeUnknown('the cluster no longer has the result'));
      return;
    }
    // The caller chose the number, and another process has used it in the same lasting session. The two cannot share that session.
    this.#settleFailed(pending, errorOf(failure));
    this.#recovery.abandonAndReconnect('another process has written in this session');
  }

  #onWriteSessionExpired(pending: Pending, failure: Failure): void {
    if (this.#session.state.kind === 'attached') {
      // This also fails the write.
      this.#recovery.abandonAndReconnect('the session has expired');
    } else {
      // The answer is about an earlier session of this connection, so the write has not happened.
      this.#retryLater(pending, failure);
    }
  }

  #onTimeoutAtServer(pending: Pending, failure: Failure): void {
    if (pending.deadlineAtMs !== Infinity) {
      this.#settleFailed(pending, this.#timeoutError(pending));
      return;
    }
    // The caller set no deadline, so the timeout is the server's own. The request may still have taken effect.
    pending.answerLost = true;
    this.#retryLater(pending, failure);
  }

  #retryLater(pending: Pending, failure: Failure): void {
    const jitterMs = fullJitter(requestBackoff, pending.retries, this.#environment.random());
    const waitMs = jitterMs + (failure.retryAfterMs ?? 0);
    pending.retries += 1;
    pending.lastFailure = failure;
    pending.phase = 'backing_off';
    pending.retryAtMs = this.#environment.now() + waitMs;
    this.#timers.set(pending, Math.min(pending.retryAtMs, pending.deadlineAtMs));
  }

  #onControlAnswer(control: ControlRequest, body: AnswerBody): void {
    const { subscription, request } = control;
    if (subscription !== undefined) {
      if (this.#subscriptionsByRequest.get(request.id) !== subscription) return;
      if (body.kind === 'subscribed') this.rewinds.subscribed(subscription, body);
      else if (body.kind === 'failed') this.#retryOrFailSubscription(subscription, body.failure);
      if (subscription.position !== undefined) this.#outbox.barriers.remove(subscription);
      return;
    }
    if (request.body.kind === 'authenticate') {
      if (body.kind === 'failed') this.#tokenRenewal.refused(body.failure.message);
      return;
    }
    if (request.body.kind === 'open_session') this.#recovery.onOpenAnswer(request, body);
    else if (this.#outbox.probes.answered(request.id)) this.#connection.unstalled();
    else this.#closing.answered(request.id);
  }

  // ---- completion

  #finish(pending: Pending): void {
    pending.finish();
    this.#pending.delete(pending);
    this.#timers.clear(pending);
    this.#outbox.forget(pending);
  }

  #settleFailed(pending: Pending, error: FuturestoreError): void {
    if (pending.phase === 'done') return;
    this.#finish(pending);
    pending.fail(error);
    // While it was backing off, it has held back the other writes.
    if (pending.isUrgent) this.#scheduleFlush();
    this.#closing.continueIfIdle();
  }

  /** Tells the server that nobody waits for the answer any more. */
  #cancelAtServer(pending: Pending): void {
    if (pending.phase === 'in_flight') this.#queueControl({ kind: 'cancel', request: pending.id });
  }

  #armDeadline(pending: Pending): void {
    if (pending.deadlineAtMs !== Infinity) this.#timers.set(pending, pending.deadlineAtMs);
  }

  #timeoutError(pending: Pending): FuturestoreError {
    const state = this.#connection.state;
    const endpoints = this.#options.endpoints.length;
    return requestTimeoutError(pending, {
      state,
      endpoints,
      everConnected: this.#everConnected,
      lastAttemptError: this.#lastAttemptError,
    });
  }
}
