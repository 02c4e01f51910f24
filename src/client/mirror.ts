/**
 * A local copy of the values that match some patterns. It shows only states that the store really had.
 *
 * The mirror reads a subscription as fast as changes arrive, and stages them. They are committed together when the subscription reports that
 * they add up to the exact state of one revision. Until then, as during a reset or an outage, the mirror keeps its last state.
 *
 * Without local expiry, it also keeps the values that expire because of an outage (`MirrorRenewals`).
 */
import { codeOf } from '../lib/values/index.ts';
import { skippingPassesMax, timerMsMax, type Future, type Position } from '../protocol/index.ts';
import type { SubscriptionEvent } from './change-buffer.ts';
import type { ClientEnvironment } from './base/index.ts';
import { MirrorClock } from './mirror-clock.ts';
import { MirrorRenewals, type HeldKey, type Ttls } from './mirror-renewals.ts';
import type { Subscription, SubscriptionWatcher } from './subscription.ts';

/** A mirror's content at one moment. It never changes. */
export interface MirrorState {
  /**
   * The futures that were resolved at `position`, by key, except those whose TTL has ended since. With `localExpiry: false`, it has those,
   * and also the ones that have expired because of an outage, until their producers have had time to renew them.
   */
  readonly values: ReadonlyMap<string, Future>;
  readonly position: Position;
  /** False while the client has no connection, or is catching up. */
  readonly isCurrent: boolean;
}

/** A subscription, at the servers or through a relay, that reports `caught_up` after each exact state. */
export type MirrorSource = AsyncIterable<SubscriptionEvent> & Pick<Subscription, 'isExact' | 'return'>;

export interface MirrorPort {
  readonly environment: Pick<ClientEnvironment, 'now' | 'setTimer' | 'clearTimer' | 'defer'>;
  subscribe(watcher: SubscriptionWatcher): MirrorSource;
  /** Reads cluster time. Without it, only the subscription reports that a value has expired. */
  readonly clock?: (signal: AbortSignal) => Promise<number>;
  /** For an error that no loop gets. */
  readonly report?: (error: unknown, message: string) => void;
}

type Clock = Pick<MirrorClock, 'nowMs' | 'start' | 'refreshIfDue'>;

/** No TTL ends by this clock. */
const stoppedClock: Clock = { nowMs: -Infinity, start: () => Promise.resolve(), refreshIfDue: () => {} };

const isSameState = (one: MirrorState, other: MirrorState): boolean => {
  if (one.isCurrent !== other.isCurrent || one.values.size !== other.values.size) return false;
  if (one.position.clusterId !== other.position.clusterId) return false;
  for (const [key, future] of one.values) if (other.values.get(key) !== future) return false;
  return true;
};

export class Mirror implements AsyncIterableIterator<MirrorState, undefined> {
  readonly #environment: MirrorPort['environment'];
  readonly #subscription: MirrorSource;
  readonly #clock: Clock;
  readonly #report: MirrorPort['report'];
  /** Only without local expiry. */
  readonly #renewals: MirrorRenewals | undefined;
  /** Aborted when the subscription ends. */
  readonly #ending = new AbortController();
  readonly #states = this.#generateStates();

  /** The changes since the last commit. Undefined stands for a deleted key. */
  readonly #staged = new Map<string, Future | undefined>();
  /** Whether the staged changes are a whole state, which replaces the committed one. */
  #isStagingWholeState = true;
  /** The keys of the staged whole state whose TTL ended while it arrived, until their next change. */
  readonly #lapsedKeys = new Set<string>();
  /** How often the staged whole state has been checked for such keys. */
  #lapseChecks = 0;
  /** The values at `#position`, including those that have expired since, and those that `#renewals` holds. */
  readonly #committed = new Map<string, Future>();
  #position: Position | undefined;
  #isCurrent = false;

  /** Built on demand, so that changes cost a slow consumer nothing. */
  #state: MirrorState | undefined;
  #isStateOutdated = false;
  /** The cluster time at which the first value of `#state` expires. */
  #firstExpiryMs = Infinity;
  /** Wakes the consumer, if it waits for a new state. */
  #wake: (() => void) | undefined;
  /** Settles as the subscription has ended, once `#hasEnded` is set. */
  readonly #following: Promise<void>;
  #hasEnded = false;
  #error: Error | undefined;
  /** A loop, or a call of `next` that waits at the end, gets the error. */
  #hasReader = false;

  constructor(port: MirrorPort) {
    this.#environment = port.environment;
    this.#report = port.report;
    const { clock } = port;
    this.#clock =
      clock === undefined
        ? stoppedClock
        : new MirrorClock(port.environment, () => clock(this.#ending.signal));
    this.#renewals = clock === undefined ? new MirrorRenewals(port.environment.now()) : undefined;
    this.#subscription = port.subscribe({
      fellBehind: () => this.#setCurrent(false),
      ended: () => this.#ending.abort(),
    });
    this.#following = this.#follow();
    this.#following.catch((error: Error) => this.#failed(error));
  }

  /** Why the mirror has ended, if it has failed. `state` then stays as it is, and is not current. */
  get error(): Error | undefined {
    return this.#error;
  }

  /** The latest state, or undefined until the first has arrived. */
  get state(): MirrorState | undefined {
    const position = this.#position;
    if (position === undefined) return undefined;
    this.#dropUnrenewed();
    const nowMs = this.#clock.nowMs;
    if (!this.#isStateOutdated && nowMs < this.#firstExpiryMs) return this.#state;
    const values = new Map<string, Future>();
    this.#firstExpiryMs = Infinity;
    for (const [key, future] of this.#committed) {
      const { expiresAtMs = Infinity } = future;
      if (expiresAtMs <= nowMs) continue;
      values.set(key, future);
      this.#firstExpiryMs = Math.min(this.#firstExpiryMs, expiresAtMs);
    }
    const state = { values, position, isCurrent: this.#isCurrent };
    if (this.#state === undefined || !isSameState(this.#state, state)) this.#state = state;
    this.#isStateOutdated = false;
    return this.#state;
  }

  /** @internal For `futurestore sync`: the keys whose values an earlier process has left in the files. Call it before the first state. */
  inherit(ttls: Ttls): void {
    this.#renewals?.inherit(ttls);
  }

  /** @internal The keys that have expired, and whose producers still have time. `state` lacks the inherited ones. */
  heldKeys(): readonly HeldKey[] {
    this.#dropUnrenewed();
    return this.#renewals?.heldKeys() ?? [];
  }

  [Symbol.asyncIterator](): this {
    this.#hasReader = true;
    return this;
  }

  /** The latest state, as soon as it differs from the one that was returned last. Throws if the subscription has failed. */
  next(): Promise<IteratorResult<MirrorState, undefined>> {
    return this.#states.next();
  }

  /** Ends the mirror. Called by JavaScript when a `for await` loop is left. */
  async return(): Promise<IteratorResult<MirrorState, undefined>> {
    await this.#subscription.return();
    return this.#states.return(undefined);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.return();
  }

  async *#generateStates(): AsyncGenerator<MirrorState, undefined, undefined> {
    let returned: MirrorState | undefined;
    while (!this.#hasEnded) {
      const state = this.#ending.signal.aborted ? undefined : this.state;
      if (state === undefined || state === returned) await this.#changeOrExpiry();
      else yield (returned = state);
    }
    await this.#following;
    return undefined;
  }

  async #changeOrExpiry(): Promise<void> {
    const environment = this.#environment;
    const dueInMs = this.#renewals?.firstEndInMs ?? this.#firstExpiryMs - this.#clock.nowMs;
    const delayMs = Math.min(Math.ceil(dueInMs), timerMsMax);
    const timer = environment.setTimer(Math.max(1, delayMs), () => this.#wake?.());
    await new Promise<void>((resolve) => (this.#wake = resolve));
    this.#wake = undefined;
    environment.clearTimer(timer);
    // Changes that have arrived together become one state.
    await new Promise<void>((resolve) => environment.defer(resolve));
  }

  async #follow(): Promise<void> {
    try {
      for await (const event of this.#subscription) {
        if (event.kind !== 'caught_up') this.#stage(event);
        else if (!this.#isStagingWholeState || (await this.#isWholeStateReady()))
          this.#commit(event.position);
        this.#observe();
      }
    } finally {
      this.#hasEnded = true;
      this.#hasReader ||= this.#wake !== undefined;
      this.#wake?.();
    }
  }

  /** A slow transfer can outlast the TTLs of live keys. Their next changes show whether they have expired, so the state waits for these. */
  async #isWholeStateReady(): Promise<boolean> {
    if (this.#lapseChecks === 0 && !(await this.#readClock())) return false;
    if (this.#lapsedKeys.size === 0 && this.#lapseChecks < skippingPassesMax) {
      this.#lapseChecks += 1;
      const { nowMs } = this.#clock;
      for (const [key, future] of this.#staged)
        if (future?.state === 'resolved' && (future.expiresAtMs ?? Infinity) <= nowMs)
          this.#lapsedKeys.add(key);
    }
    return this.#lapsedKeys.size === 0;
  }

  /** A new state may be of another cluster, so it waits for that cluster's time. False if the mirror has ended meanwhile. */
  async #readClock(): Promise<boolean> {
    try {
      await this.#clock.start();
      return true;
    } catch (error) {
      if (this.#ending.signal.aborted) return false;
      throw error;
    }
  }

  #stage(event: Exclude<SubscriptionEvent, { readonly kind: 'caught_up' }>): void {
    if (event.kind === 'reset') {
      this.#staged.clear();
      this.#isStagingWholeState = true;
      this.#lapsedKeys.clear();
      this.#lapseChecks = 0;
    } else {
      this.#lapsedKeys.delete(event.key);
      if (event.kind === 'future') this.#staged.set(event.key, event.future);
      // A store that is nearly full deletes expired keys at once. That must not hide the expiry.
      else if (this.#staged.get(event.key)?.state !== 'expired') this.#staged.set(event.key, undefined);
    }
  }

  #commit(position: Position): void {
    const renewals = this.#renewals;
    renewals?.commit(this.#staged, this.#isStagingWholeState, this.#environment.now());
    if (this.#isStagingWholeState)
      for (const key of this.#committed.keys())
        if (renewals?.isHeld(key) !== true) this.#committed.delete(key);
    for (const [key, future] of this.#staged) {
      if (future?.state === 'resolved') this.#committed.set(key, future);
      else if (renewals?.isHeld(key) !== true) this.#committed.delete(key);
    }
    if (this.#isStagingWholeState || this.#staged.size > 0) this.#markOutdated();
    this.#staged.clear();
    this.#isStagingWholeState = false;
    this.#position = position;
    this.#setCurrent(this.#subscription.isExact);
    // Heartbeats lead here too, so this happens regularly while there is a connection.
    this.#clock.refreshIfDue(
      () => this.#markOutdated(),
      (error) => {
        if (!this.#ending.signal.aborted) this.#report?.(error, 'a mirror could not read cluster time');
      },
    );
  }

  #failed(error: Error): void {
    this.#error = error;
    if (this.#hasReader || codeOf(error) === 'CANCELLED') return;
    this.#report?.(
      error,
      'a mirror has ended, and keeps its last state: fix the cause, and create a new one',
    );
  }

  #setCurrent(isCurrent: boolean): void {
    if (this.#isCurrent !== isCurrent) this.#markOutdated();
    this.#isCurrent = isCurrent;
    this.#observe();
  }

  #observe(): void {
    this.#renewals?.observe(this.#isCurrent, this.#environment.now());
  }

  #dropUnrenewed(): void {
    if (this.#renewals === undefined) return;
    this.#observe();
    for (const key of this.#renewals.takeEnded()) if (this.#committed.delete(key)) this.#markOutdated();
  }

  #markOutdated(): void {
    this.#isStateOutdated = true;
    this.#wake?.();
  }
}
