/** What locks and registrations share: a value with a TTL that the client renews, and deletes when it is released or the client is closed. */
import { withAnySignal } from '../lib/signals/index.ts';
import { hasErrorCode, timerMsMax } from '../protocol/index.ts';
import type { FuturestoreError, Operation, OperationResult } from '../protocol/index.ts';
import { toOperationResult } from './answers.ts';
import {
  CallbackTimer,
  CancelledError,
  errorOf,
  isScheduled,
  OperationFailedError,
  reportBackgroundError,
  Timers,
} from './base/index.ts';
import type { ClientEnvironment, ClientLogger } from './base/index.ts';
import type { Engine } from './engine.ts';
import { toDelete } from './operations.ts';
import type { ClientState } from './options.ts';
import type { RequestSender } from './request-sender.ts';
import type { RequestOptions } from './requests.ts';
import type { Resolve } from './sealed/index.ts';

export const defaultTtlMs = 10_000;
const renewalsPerTtl = 4;
/** The share of the TTL for which a renewal may wait behind other writes. It still arrives in time if the link becomes three times slower. */
const delayShare = 1 / 8;

interface Parts {
  readonly environment: ClientEnvironment;
  readonly engine: Engine;
  readonly sender: RequestSender;
  readonly logger: ClientLogger | undefined;
  /** The client's default timeout. */
  readonly timeoutMs: number | undefined;
}

/** What locks and registrations do differently. */
export interface KeyKind {
  /** Follows a denial, which names only the first verb that is missing. */
  readonly needs: string;
  /** Whether the key must last until the writes that were made before its release have taken effect. */
  readonly guardsWrites: boolean;
  /** The preconditions under which the key still has the value of this write. */
  ifOwn(written: OperationResult): Resolve['preconditions'];
}

/** A successful write. The TTL has started at some time after `sentMs`. */
export interface Written extends OperationResult {
  readonly sentMs: number;
}

/** The key no longer has the value that a write has expected. */
export const isReplaced = (error: unknown): boolean =>
  ['PRECONDITION_FAILED', 'ALREADY_SETTLED', 'NO_VALUE'].some((code) => hasErrorCode(error, code));

/** The servers have not refused the request. */
export const isUnanswered = (error: unknown): boolean =>
  ['TIMED_OUT', 'UNAVAILABLE', 'OUTCOME_UNKNOWN'].some((code) => hasErrorCode(error, code));

const mayHaveHappened = (error: unknown): boolean =>
  hasErrorCode(error, 'OUTCOME_UNKNOWN') || Reflect.get(error as object, 'mayHaveHappened') === true;

export const anyAborted = (...signals: AbortSignal[]): Promise<void> =>
  withAnySignal(signals, async (any) => {
    if (!any.aborted) await new Promise((resolve) => any.addEventListener('abort', resolve));
  });

/** For writes that may safely be applied twice. */
export async function untilKnown<Result>(write: () => Promise<Result>): Promise<Result> {
  for (;;) {
    try {
      return await write();
    } catch (error) {
      if (!hasErrorCode(error, 'OUTCOME_UNKNOWN')) throw error;
    }
  }
}

/** All renewed keys of one client. */
export class RenewedKeys {
  readonly parts: Parts;
  readonly timers: Timers;
  readonly keys = new Set<RenewedKey>();
  /** Why the client cannot connect, if the servers refuse its credential. */
  refusal: FuturestoreError | undefined;
  /** The client has closed itself, as after a revocation. */
  hasFailed = false;
  readonly #closed = new AbortController();
  #rewinds = 0;

  constructor(parts: Parts) {
    this.parts = parts;
    this.timers = new Timers(parts.environment);
  }

  /**
   * Runs a call of `lock` or `register`. `work` gets a signal that is also aborted when the client is closed. Writes are already paced,
   * so that the first one does not find the link full.
   */
  async call<Result>(
    { needs }: KeyKind,
    ttlMs: number,
    signal: AbortSignal | undefined,
    work: (signal: AbortSignal) => Promise<Result>,
  ): Promise<Result> {
    const endPacing = this.pace(ttlMs);
    try {
      return await withAnySignal([signal, this.#closed.signal], work);
    } catch (error) {
      if (error instanceof CancelledError) this.#closed.signal.throwIfAborted();
      if (!hasErrorCode(error, 'PERMISSION_DENIED')) throw error;
      const operation = error instanceof OperationFailedError && { operation: error.operation };
      throw errorOf({ code: 'PERMISSION_DENIED', message: `${error.message} (${needs})`, ...operation });
    } finally {
      endPacing();
    }
  }

  /** Keeps the program's writes from delaying renewals, until the result is called. */
  pace(ttlMs: number): () => void {
    return this.parts.engine.limitWriteDelay(ttlMs * delayShare);
  }

  /** Gives `work` a signal that is aborted at `endMs`, or with one of the others. */
  async until<Result>(
    endMs: number,
    others: readonly AbortSignal[],
    work: (signal: AbortSignal) => Promise<Result>,
  ): Promise<Result> {
    const late = new AbortController();
    const timer = new CallbackTimer(() => late.abort());
    this.timers.set(timer, endMs);
    try {
      return await withAnySignal([late.signal, ...others], work);
    } finally {
      this.timers.clear(timer);
    }
  }

  /**
   * Throws unless the policies allow these operations and a delete. They are checked before the condition, which never holds.
   * This write is not urgent. So the program's earlier writes take effect before the key is written.
   */
  async checkAllowed(key: string, more: readonly Operation[], options: () => RequestOptions): Promise<void> {
    const operations = [toDelete(key, { ifRevision: Number.MAX_SAFE_INTEGER }), ...more];
    try {
      await untilKnown(() => this.parts.sender.write(operations, () => undefined, options()));
    } catch (error) {
      if (!isReplaced(error)) throw error;
    }
  }

  changed(state: ClientState): void {
    if (state.kind === 'closed' && !this.#closed.signal.aborted) {
      this.hasFailed = true;
      this.close(state.error);
    }
    if (state.kind === 'waiting' && state.lastError.code === 'UNAUTHENTICATED')
      this.refusal = state.lastError;
    if (state.kind !== 'connected') return;
    this.refusal = undefined;
    const { rewinds = 0 } = state;
    if (rewinds > this.#rewinds) for (const key of this.keys) key.renewNow();
    this.#rewinds = rewinds;
  }

  /** Call it before the engine closes, which then waits for the deletes like for any request. */
  close(reason: FuturestoreError): void {
    this.#closed.abort(reason);
    for (const key of this.keys) void key.release(reason);
  }
}

export class RenewedKey {
  readonly #owner: RenewedKeys;
  readonly #kind: KeyKind;
  readonly #value: Resolve;
  readonly #ttlMs: number;
  readonly #ended = new AbortController();
  readonly #stopped = new AbortController();
  /** Runs while a release waits behind other writes. Each renewal postpones it. */
  readonly #giveUp = new CallbackTimer(() => this.#stop());
  #renewal: CallbackTimer | undefined;
  /** Aborted when the renewals that `renew` has started must stop. */
  #renewing: AbortController | undefined;
  /** The preconditions for deleting the value. Empty while the result of the last write is unknown, and undefined if there was none. */
  #ifOwn: Resolve['preconditions'] | undefined;
  #deleted: Promise<void> | undefined;

  /** `value` must not supersede, so that it fails if the key has another value. */
  constructor(owner: RenewedKeys, kind: KeyKind, value: Resolve, ttlMs: number) {
    this.#kind = kind;
    this.#owner = owner;
    this.#value = value;
    this.#ttlMs = ttlMs;
    owner.keys.add(this);
    this.stopped.addEventListener('abort', owner.pace(ttlMs));
  }

  /** Aborted by `end` and `release`. */
  get signal(): AbortSignal {
    return this.#ended.signal;
  }

  /** Aborted when the key is no longer renewed, which can be later than `signal`. */
  get stopped(): AbortSignal {
    return this.#stopped.signal;
  }

  async write(operations: readonly Operation[], options: RequestOptions): Promise<Written> {
    const { sender, environment } = this.#owner.parts;
    const [before, sentMs] = [this.#ifOwn, environment.now()];
    this.#ifOwn = {};
    try {
      const result = await sender.write(operations, toOperationResult, options, /* isUrgent */ true);
      this.#ifOwn = this.#kind.ifOwn(result);
      if (isScheduled(this.#giveUp)) this.#owner.timers.set(this.#giveUp, sentMs + this.#ttlMs);
      return { ...result, sentMs };
    } catch (error) {
      if (!mayHaveHappened(error)) this.#ifOwn = before;
      throw error;
    }
  }

  /** Repeats a write until `stopped` or `stopRenewing`, one at a time, and passes on each outcome. */
  renew(
    first: Pick<Written, 'sentMs'>,
    operations: readonly Operation[],
    onOutcome: (outcome: Written | FuturestoreError) => void,
  ): void {
    if (this.signal.aborted) return;
    const { timers } = this.#owner;
    const { signal } = (this.#renewing = new AbortController());
    // With a timeout, a failure has a reason, and a write that has waited for long is replaced by one that proves more.
    const options = { signal, timeoutMs: Math.ceil(this.#ttlMs / 2) };
    const scheduleAfter = (sentMs: number): void => {
      if (!signal.aborted) timers.set(renewal, sentMs + this.#ttlMs / renewalsPerTtl);
    };
    const renewOnce = async (nowMs: number): Promise<void> => {
      const outcome = await this.write(operations, options).catch((error: FuturestoreError) => error);
      scheduleAfter(nowMs);
      // The session was lost, perhaps in a restore.
      if (hasErrorCode(outcome, 'OUTCOME_UNKNOWN')) this.renewNow();
      if (!signal.aborted) onOutcome(outcome);
      // If the next one is already due, it must not wait for a timer: the same answers have released a window of other writes.
      const answeredMs = this.#owner.parts.environment.now();
      if (!isScheduled(renewal) || answeredMs < nowMs + this.#ttlMs / renewalsPerTtl) return;
      timers.clear(renewal);
      void renewOnce(answeredMs);
    };
    const renewal = new CallbackTimer((nowMs) => void renewOnce(nowMs));
    this.#renewal = renewal;
    scheduleAfter(first.sentMs);
  }

  /** Does nothing if a renewal is in progress. */
  renewNow(): void {
    if (this.#renewal !== undefined && isScheduled(this.#renewal)) this.#owner.timers.set(this.#renewal, 0);
  }

  /** Also cancels a renewal in progress, so that it is not sent again. */
  stopRenewing(): void {
    if (this.#renewal !== undefined) this.#owner.timers.clear(this.#renewal);
    this.#renewing?.abort();
  }

  /** Aborts the signal, and only then deletes the value. Never rejects, because the TTL ends the value anyway. */
  end(reason: unknown): Promise<void> {
    this.#stop();
    this.#abort(reason);
    // A listener of the signal may have called this method.
    const timeoutMs = Math.min(this.#owner.parts.timeoutMs ?? Infinity, this.#ttlMs);
    return (this.#deleted ??= this.#delete({ timeoutMs }));
  }

  /** Like `end`, for a key that is not lost. If it guards writes that are still unanswered, it is renewed until it is deleted. */
  release(
    reason: unknown = new CancelledError(`${this.#value.key} was released`, false, undefined),
  ): Promise<void> {
    // The signal's listeners may still write.
    this.#abort(reason);
    if (this.#deleted !== undefined) return this.#deleted;
    const isRenewed = this.#renewing?.signal.aborted === false;
    const mustLast = isRenewed && this.#kind.guardsWrites && this.#owner.parts.engine.isWriting;
    return mustLast ? (this.#deleted = this.#deleteAfterWrites()) : this.end(reason);
  }

  /** Ends without deleting the value, because another registration of this client keeps the key. */
  giveWay(): void {
    this.#deleted ??= Promise.resolve();
    this.#stop();
    void this.release();
  }

  #abort(reason: unknown): void {
    this.#ended.abort(reason);
    this.#owner.keys.delete(this);
  }

  #stop(): void {
    this.stopRenewing();
    this.#owner.timers.clear(this.#giveUp);
    this.#stopped.abort();
  }

  /** The delete waits for as long as renewals succeed. The client's default timeout ends only the caller's wait. */
  #deleteAfterWrites(): Promise<void> {
    const { environment, timeoutMs = Infinity } = this.#owner.parts;
    const nowMs = environment.now();
    this.#owner.timers.set(this.#giveUp, nowMs + this.#ttlMs);
    void this.#delete({ signal: this.stopped, timeoutMs: timerMsMax }).then(() => this.#stop());
    return this.#owner.until(nowMs + timeoutMs, [this.stopped], anyAborted);
  }

  /** Not urgent, so that the writes that were made under a lock take effect first. */
  async #delete(options: RequestOptions): Promise<void> {
    const [{ key }, preconditions] = [this.#value, this.#ifOwn];
    if (preconditions === undefined || this.#owner.hasFailed) return;
    const { sender, logger } = this.#owner.parts;
    try {
      await sender.write([{ ...this.#value, preconditions }, toDelete(key)], () => undefined, options);
    } catch (error) {
      const isEnded = hasErrorCode(error, 'CONNECTION_CLOSED') || hasErrorCode(error, 'CANCELLED');
      const isExpected = isReplaced(error) || isUnanswered(error) || isEnded;
      if (!isExpected) reportBackgroundError(logger, { err: error }, `${key} stays until its TTL ends`);
    }
  }
}
