/**
 * A lock is a key with a TTL, and a value that no other attempt has. The store refuses another value until the key is deleted or has
 * expired, so callers exclude each other even if they share a certificate or a client. If the caller gives the value, its content type
 * makes it unique.
 *
 * The store counts the TTL from when it applies a write, and the holder from when it has sent it. So the holder gives up first:
 *
 *   holder:  sends ──────────── 90% of the TTL ───────────▶ aborts
 *   store:         applies ──────────────── the TTL ──────────────────▶ expires, and the next caller wins
 *
 * A restored cluster knows nothing of locks and renewals since its snapshot. So it must have run for a TTL before a lock is handed out.
 */
import { FuturestoreError, hasErrorCode, markExpired } from '../protocol/index.ts';
import type { AnswerBody, ErrorCode } from '../protocol/index.ts';
import { toClusterTime, toRestoreFloor } from './answers.ts';
import { CallbackTimer, CancelledError, TimedOutError } from './base/index.ts';
import { CallQueues } from './call-queues.ts';
import { markedAsLock } from './claim-holders.ts';
import type { Value } from './operation-options.ts';
import { toResolve, toTouch } from './operations.ts';
import { anyAborted, defaultTtlMs, isReplaced, RenewedKey } from './renewed-keys.ts';
import type { KeyKind, RenewedKeys, Written } from './renewed-keys.ts';
import type { RequestOptions } from './requests.ts';
import { firstEpoch } from './restore-floor.ts';
import type { Resolve } from './sealed/index.ts';

/** `timeoutMs` and `signal` apply only until the call returns. With `timeoutMs: 0`, it makes one attempt, and fails with LOCK_HELD if the lock is held. */
export interface LockOptions extends RequestOptions {
  /** How long the lock outlasts a holder that has crashed or is cut off. Default: 10 s. */
  readonly ttlMs?: number;
  /** The key's value while this call holds the lock, such as the leader's address. Callers with equal values still exclude each other. */
  readonly value?: Value;
}

export interface Lock extends AsyncDisposable {
  /** Aborted when the lock is released or lost, before another caller can have won. Its reason is a FuturestoreError. */
  readonly signal: AbortSignal;
  /** The fencing number, which is higher than that of every earlier holder. */
  readonly generation: number;
  /** Aborts `signal`, and lets the next caller win once the client's earlier writes have taken effect. Never rejects. */
  readonly release: () => Promise<void>;
}

/** The rest of the TTL allows for clock drift, late timers, and the small steps that cluster time makes with a new leader. */
const trustedShare = 0.9;
/** How much of the TTL a silent server may use up. That leaves time to renew through another one. */
const patienceShare = 0.25;
/** One late answer can be due to an election or a reconnect. If this many in a row are late, the TTL is too short. */
const lateAnswersMax = 3;
/** The restore floor is this multiple of the cluster time at which the restored cluster has started. */
const floorPerMs = 100;

/** How long a single attempt waits for the servers, unless the client has a default timeout. It outlasts an election. */
const attemptTimeoutMs = 10_000;

const kind: KeyKind = {
  needs: 'a lock needs the verbs subscribe, resolve, touch and delete',
  guardsWrites: true,
  // Not the revision, because the holder changes that when it fences a write with `touch`.
  ifOwn: ({ generation }) => ({ ifGeneration: generation }),
};

const unanswered = 'the servers have not answered';

/** One call of `lock`. */
interface Call {
  readonly key: string;
  readonly ttlMs: number;
  /** The write of the caller's own value. */
  readonly given: Resolve | undefined;
  readonly isOneAttempt: boolean;
  /** What the call is waiting for, for the message of a timeout. */
  obstacle: string;
}

/** Undefined if the cluster was not restored, or the time is unknown because an earlier cluster's numbers were higher. */
function toMsSinceRestore(body: AnswerBody): number | undefined {
  const floor = toRestoreFloor(body);
  const sinceMs = toClusterTime(body) - floor / floorPerMs;
  return floor > 0 && sinceMs >= 0 ? sinceMs : undefined;
}

export class Locks {
  readonly #owner: RenewedKeys;
  /** Of the calls that wait for a key, only the first one competes. */
  readonly #queues = new CallQueues();

  constructor(owner: RenewedKeys) {
    this.#owner = owner;
  }

  async lock(key: string, options: LockOptions): Promise<Lock> {
    const { sender, environment, timeoutMs: defaultTimeoutMs } = this.#owner.parts;
    const isOneAttempt = options.timeoutMs === 0;
    const timeoutMs = isOneAttempt
      ? (defaultTimeoutMs ?? attemptTimeoutMs)
      : (options.timeoutMs ?? defaultTimeoutMs);
    const endMs = environment.now() + (timeoutMs ?? Infinity);
    const ttlMs = options.ttlMs ?? defaultTtlMs;
    const value = options.value ?? undefined;
    const call = {
      key,
      ttlMs,
      given: value === undefined ? undefined : toResolve(key, value, { ttlMs }),
      isOneAttempt,
      obstacle: isOneAttempt ? unanswered : 'this client is also waiting for it',
    };
    const place = isOneAttempt ? undefined : this.#queues.join(key);
    try {
      return await this.#owner.call(kind, ttlMs, options.signal, async (cancelled) => {
        // A standby must not find out only at its takeover that it lacks a verb.
        const operations = [this.#newValue(call), toTouch(key, ttlMs)];
        const remaining = sender.sharedDeadline({
          ...(timeoutMs !== undefined && { timeoutMs }),
          signal: cancelled,
        });
        await this.#owner.checkAllowed(key, operations, remaining);
        try {
          return await this.#owner.until(endMs, [cancelled], async (signal) => {
            if (place !== undefined) await anyAborted(place.isFirst, signal);
            return this.#win(call, signal, remaining);
          });
        } catch (error) {
          if (!(error instanceof CancelledError)) throw error;
          if (cancelled.aborted)
            throw new CancelledError(`the wait for the lock ${key} was cancelled`, false, cancelled.reason);
          throw new TimedOutError(
            `the lock ${key} was not won within ${timeoutMs} ms: ${call.obstacle}`,
            false,
          );
        }
      });
    } finally {
      place?.leave();
    }
  }

  async #win(call: Call, signal: AbortSignal, remaining: () => RequestOptions): Promise<Lock> {
    const { key, ttlMs, isOneAttempt } = call;
    for (let lateAnswers = 0; lateAnswers < lateAnswersMax;) {
      if (!isOneAttempt) await this.#untilFree(call, signal);
      const value = this.#newValue(call);
      const held = new RenewedKey(this.#owner, kind, value, ttlMs);
      try {
        const won = await held.write([value], remaining());
        if (this.#owner.parts.environment.now() - won.sentMs < ttlMs / 2) {
          const lock = this.#keep(held, value, won, ttlMs);
          await this.#outwaitRestore(call, signal, held.signal);
          if (signal.aborted) throw new CancelledError('the call has ended', false, undefined);
          if (!lock.signal.aborted) return lock;
        } else lateAnswers += 1;
        void held.release();
        // The next attempt could take the value of this one for another holder's.
        if (isOneAttempt) break;
      } catch (error) {
        void held.end(error);
        if (isOneAttempt && hasErrorCode(error, 'ALREADY_SETTLED'))
          throw new FuturestoreError(
            'LOCK_HELD',
            `the lock ${key} is held by another caller: try again later, or wait for it with a timeoutMs above 0`,
          );
        if (isOneAttempt) throw error;
        if (!hasErrorCode(error, 'ALREADY_SETTLED') && !hasErrorCode(error, 'OUTCOME_UNKNOWN')) throw error;
        lateAnswers = 0;
      }
    }
    const attempts = isOneAttempt ? '' : `, in ${lateAnswersMax} attempts`;
    const message = `the lock ${key} could not be confirmed within half of its TTL of ${ttlMs} ms${attempts}: use a longer TTL`;
    throw markExpired(new TimedOutError(message, /* mayHaveHappened */ false));
  }

  #newValue({ key, ttlMs, given }: Call): Resolve {
    const id = Buffer.from(this.#owner.parts.environment.randomBytes(16)).toString('hex');
    if (given !== undefined) return { ...given, contentType: markedAsLock(given.contentType, id) };
    return toResolve(key, `lock ${id}`, { ttlMs });
  }

  async #untilFree(call: Call, signal: AbortSignal): Promise<void> {
    call.obstacle = unanswered;
    const { engine } = this.#owner.parts;
    let isHeld = false;
    for await (const event of engine.subscribe([call.key], { kind: 'present_state' }, signal)) {
      if (event.kind !== 'caught_up') isHeld = event.kind === 'future' && event.future.state === 'resolved';
      if (!isHeld && event.kind !== 'reset') break;
      if (event.kind === 'future') call.obstacle = `it is held by ${event.future.producer}`;
    }
    call.obstacle = unanswered;
  }

  async #outwaitRestore(call: Call, signal: AbortSignal, lost: AbortSignal): Promise<void> {
    const { engine, environment } = this.#owner.parts;
    const { state } = engine;
    if (state.kind === 'connected' && state.server.epoch === firstEpoch) return;
    const sinceMs = await engine.request({ kind: 'clock' }, toMsSinceRestore, { signal });
    if (sinceMs === undefined || sinceMs >= call.ttlMs) return;
    call.obstacle = `the store was restored less than its TTL of ${call.ttlMs} ms ago, so it may still have a holder`;
    await this.#owner.until(environment.now() + call.ttlMs - sinceMs, [signal, lost], anyAborted);
  }

  #keep(held: RenewedKey, value: Resolve, won: Written, ttlMs: number): Lock {
    const { timers, parts } = this.#owner;
    const [{ key }, { generation }] = [value, won];
    let cause: FuturestoreError | undefined;
    const lose = (code: ErrorCode, why: string): void =>
      void held.end(new FuturestoreError(code, `the lock ${key} is lost: ${why}`, { cause }));
    const expiry = new CallbackTimer(() => {
      const why = `it was not renewed within its TTL of ${ttlMs} ms`;
      lose('TIMED_OUT', cause === undefined ? why : `${why}: ${cause.message}`);
    });
    const trust = ({ sentMs }: Written): void => timers.set(expiry, sentMs + ttlMs * trustedShare);
    // After a pause, other code can run before the timer.
    const isLost = (): boolean => {
      if (!held.signal.aborted && parts.environment.now() >= expiry.dueAtMs) expiry.due(0);
      return held.signal.aborted;
    };
    if (!held.signal.aborted) trust(won);
    held.signal.addEventListener('abort', () => timers.clear(expiry));
    // After a slow spell, the client would wait for a dead server for longer than the TTL.
    parts.engine.limitPatience(ttlMs * patienceShare, held.stopped);
    // `touch` fails if the key has expired. The value is compared too, because a cold backup uses generations again.
    held.renew(won, [toTouch(key, ttlMs, { ifGeneration: generation }), value], (outcome) => {
      if (isLost()) return;
      cause = outcome instanceof Error ? outcome : undefined;
      if (!(outcome instanceof Error)) trust(outcome);
      else if (isReplaced(outcome))
        lose('PRECONDITION_FAILED', 'its key was deleted or replaced, or has expired');
    });
    // A program that has lost its lock in an outage must be able to exit without waiting for the servers.
    const release = async (): Promise<void> =>
      isLost() && hasErrorCode(held.signal.reason, 'TIMED_OUT') ? undefined : held.release();
    return {
      generation,
      get signal() {
        isLost();
        return held.signal;
      },
      release,
      [Symbol.asyncDispose]: release,
    };
  }
}
