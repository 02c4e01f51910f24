/** Opens the client's session on each link, retries if that fails, and gives the session up if it cannot be resumed safely. */
import { FuturestoreError } from '../protocol/index.ts';
import type { AnswerBody, Failure, Request } from '../protocol/index.ts';
import { fullJitter, requestBackoff } from './connection/index.ts';
import type { Connection } from './connection/index.ts';
import type { ClientEnvironment, ClientLogger, Timers } from './base/index.ts';
import { CallbackTimer, errorOf, isScheduled, outcomeUnknown } from './base/index.ts';
import type { Outbox } from './outbox.ts';
import { isTransient } from './request-errors.ts';
import type { Pending } from './requests.ts';
import type { LastingSession, Session } from './session.ts';

/**
 * A session may take this many times as long to open as a ping to be answered, so at least 15 s. This is a last resort: a server that lags
 * behind the others sends its clients away sooner, and if all disks are slow, a move only loses time.
 */
const openPatienceFactor = 10;
/** If the next server is no faster, the whole cluster is slow. So the time doubles with each move, up to this often. */
const stallDoublingsMax = 3;

interface RecoveryParts {
  readonly environment: ClientEnvironment;
  readonly timers: Timers;
  readonly session: Session;
  readonly lastingSession: LastingSession | undefined;
  readonly outbox: Outbox;
  readonly connection: Connection;
  readonly logger: ClientLogger | undefined;
  /** All unsettled requests. */
  readonly pending: ReadonlySet<Pending>;
  /** Cancels the request at the server, and settles it. */
  fail(pending: Pending, error: FuturestoreError): void;
  scheduleFlush(): void;
}

export class SessionRecovery {
  readonly #parts: RecoveryParts;
  readonly #retryTimer = new CallbackTimer(() => this.#parts.scheduleFlush());
  readonly #stallTimer = new CallbackTimer(() => {
    this.#stalls = Math.min(stallDoublingsMax, this.#stalls + 1);
    this.#parts.connection.stalled('has not answered the request to open a session');
  });
  #retries = 0;
  #stalls = 0;
  #openingSinceMs = 0;

  constructor(parts: RecoveryParts) {
    this.#parts = parts;
  }

  linkLost(): void {
    const { timers, session, environment } = this.#parts;
    timers.clear(this.#retryTimer);
    timers.clear(this.#stallTimer);
    session.detached(environment.now());
  }

  /** Starts the time within which the server must answer `open_session`. */
  #watchOpening(): void {
    const { timers, connection, environment } = this.#parts;
    const waitMs = openPatienceFactor * connection.patienceMs * 2 ** this.#stalls;
    this.#openingSinceMs = environment.now();
    timers.set(this.#stallTimer, this.#openingSinceMs + waitMs);
  }

  /**
   * Abandons a lasting session that may have lost its answers, because its program resends writes by itself. Once the link has asked for
   * the session, it cannot switch to another, so `#onSessionOpened` handles that case by reconnecting.
   */
  abandonIfUnsafe(nowMs: number): void {
    const { session, lastingSession } = this.#parts;
    if (
      lastingSession !== undefined &&
      session.state.kind === 'detached' &&
      session.mayHaveLostAnswers(nowMs)
    )
      this.#abandonSession('the session was disconnected for too long to be resumed safely');
  }

  /** Before the first write after a long pause, tests the connection. The search for another one ends if the server answers. */
  probeAfterPause(): void {
    const { session, outbox, connection, pending } = this.#parts;
    if (!session.mayWrite || !outbox.hasWrites || !connection.takePause()) return;
    // Every server answers a cancel by itself, and needs no permission for it.
    const probe = outbox.control({ kind: 'cancel', request: outbox.takeId() });
    outbox.probes.sent(probe, [...pending]);
    connection.stalled('has not answered since this process was paused');
  }

  /** If the session must be opened or resumed now, marks it as `opening` and returns the request to send. */
  startOpening(): Request | undefined {
    const isBackingOff = isScheduled(this.#retryTimer);
    if (this.#parts.session.state.kind === 'retrying' && isBackingOff) return undefined;
    const id = this.#parts.outbox.takeId();
    const opensWithoutWrites = this.#parts.lastingSession !== undefined && !isBackingOff;
    const body = this.#parts.session.open(id, this.#parts.outbox.hasWrites || opensWithoutWrites);
    if (body === undefined) return undefined;
    this.#watchOpening();
    return { id, body };
  }

  onOpenAnswer(request: Request, body: AnswerBody): void {
    const { state } = this.#parts.session;
    if (state.kind !== 'opening' || state.request !== request.id) return;
    this.#parts.timers.clear(this.#stallTimer);
    this.#parts.connection.unstalled();
    const { id, confirmed: wasResuming } = state.identity;
    if (body.kind === 'session_opened') this.#onSessionOpened(id);
    else if (body.kind === 'failed') this.#onOpenSessionFailed(body.failure, wasResuming);
  }

  #onSessionOpened(id: string): void {
    this.#retries = 0;
    const openingMs = this.#parts.environment.now() - this.#openingSinceMs;
    if (openingMs < this.#parts.connection.patienceMs) this.#stalls = 0;
    if (this.#parts.session.mayHaveLostAnswers(this.#parts.environment.now())) {
      const reason = 'the session was resumed too late to repeat writes safely';
      if (this.#parts.lastingSession !== undefined) return this.abandonAndReconnect(reason);
      // The session itself is kept, and with it the tied futures.
      for (const pending of this.#parts.outbox.unansweredWrites)
        this.#parts.fail(pending, outcomeUnknown(reason));
    }
    this.#parts.session.opened();
    this.#parts.lastingSession?.opened(id);
  }

  #onOpenSessionFailed(failure: Failure, wasResuming: boolean): void {
    if (failure.code === 'SESSION_EXPIRED' && wasResuming) {
      this.#abandonSession('the session has expired');
    } else if (isTransient(failure) || failure.code === 'TIMED_OUT') {
      this.#parts.session.postponed();
      this.#retrySession(failure.retryAfterMs);
    } else this.#onSessionRefused(errorOf(failure));
  }

  /** Writes that were sent fail with OUTCOME_UNKNOWN. Others are sent in a new session. */
  #abandonSession(reason: string): void {
    this.#forgetSession(new FuturestoreError('SESSION_EXPIRED', reason));
    const sent = this.#parts.outbox.unansweredWrites;
    this.#parts.logger?.warn(
      { unanswered: sent.length },
      `${reason}: pending futures tied to it are rejected`,
    );
    for (const pending of sent) {
      this.#parts.fail(pending, outcomeUnknown(reason));
    }
    this.#parts.scheduleFlush();
  }

  abandonAndReconnect(reason: string): void {
    this.#abandonSession(reason);
    // On the same connection, a late answer to a write of the old session could detach the new session.
    this.#parts.connection.reconnect(
      new FuturestoreError('SESSION_EXPIRED', `${reason}: opening a new session`),
    );
  }

  #retrySession(notBeforeMs = 0): void {
    const jitterMs = fullJitter(requestBackoff, this.#retries, this.#parts.environment.random());
    this.#retries += 1;
    this.#parts.timers.set(this.#retryTimer, this.#parts.environment.now() + notBeforeMs + jitterMs);
  }

  #forgetSession(reason: FuturestoreError): void {
    const { id } = this.#parts.session;
    this.#parts.session.lost();
    if (id !== undefined) this.#parts.lastingSession?.lost(id, reason);
  }

  /** Without a session no write is possible, so all writes fail. */
  #onSessionRefused(error: FuturestoreError): void {
    this.#forgetSession(error);
    if (this.#parts.lastingSession !== undefined) this.#retrySession();
    for (const pending of this.#parts.pending) {
      if (pending.content.kind !== 'write') continue;
      // A write with a sequence number has been sent, so it may have taken effect.
      this.#parts.fail(pending, pending.sequence !== 0 ? outcomeUnknown(error.message) : error);
    }
  }
}
