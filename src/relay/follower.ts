/**
 * Follows keys through subscriptions, so that the cache sees every change. Keys that were requested together form a group with
 * one subscription. At the limit, the least recently requested groups are dropped.
 *
 * A key that the policies allow awaiting but not subscribing to is awaited instead. That reports its first value but no later
 * change, so it is awaited again whenever a program requests it.
 */
import { FutureRejectedError, TimedOutError } from '../client/index.ts';
import type { Subscription } from '../client/index.ts';
import { FuturestoreError, limits } from '../protocol/index.ts';
import { Notifier } from './notifier.ts';
import type { Cache } from './cache.ts';
import type { RelayLogger, Uplink } from './uplink.ts';
import { systemTimers } from './timers.ts';
import type { Timers } from './timers.ts';

/** The wait after a failure, and before a refused key is tried again. */
const retryMs = 5_000;
/** The cluster lists this node as waiting while an await is open, so awaits expire soon after a program's last request. */
const awaitTimeoutMs = 60_000;
/** Callers that wait for keys must call `follow` again at this interval. */
export const refreshMs = 20_000;

class Group {
  readonly keys: ReadonlySet<string>;
  isClosed = false;
  subscription: Subscription | undefined;
  /** The subscription has delivered the current state of all keys. */
  caughtUp = false;

  // The remaining fields apply only if `usesAwait` is true.

  /** Identifies and aborts the latest await. It stays set after that await has finished. */
  latestAwait: AbortController | undefined;
  awaitedAtMs = 0;
  /** The servers have answered the latest await, or have shown that the key is still unsettled. */
  isStateKnown = false;
  /** The latest await was answered or has timed out, so later changes to the key are not seen. */
  isAwaitFinished = false;
  /** Set if the awaited future was rejected. */
  rejection: FutureRejectedError | undefined;
  /** Set if the policies deny the await too. The key is retried only when a program requests it again. */
  refusal: { readonly error: FuturestoreError; readonly atMs: number } | undefined;

  constructor(keys: Iterable<string>) {
    this.keys = new Set(keys);
  }

  /** Whether the subscription was denied, so that the group's only key is awaited instead. */
  get usesAwait(): boolean {
    return this.latestAwait !== undefined;
  }

  /** Records a new await, and forgets the outcome of the previous one. */
  markAwaitStarted(attempt: AbortController, nowMs: number): void {
    this.latestAwait = attempt;
    this.awaitedAtMs = nowMs;
    this.isStateKnown = false;
    this.isAwaitFinished = false;
    this.rejection = undefined;
  }

  markAwaitAnswered(): void {
    this.isStateKnown = true;
    this.isAwaitFinished = true;
  }

  /** False once the group is closed, or a newer await has replaced this one. */
  stillNeeds(attempt: AbortController): boolean {
    return !this.isClosed && this.latestAwait === attempt;
  }
}

export class Follower {
  readonly #uplink: Uplink;
  readonly #cache: Cache;
  readonly #logger: RelayLogger;
  readonly #timers: Timers;
  readonly #keysMax: number;
  readonly #groupsMax: number;
  readonly #byKey = new Map<string, Group>();
  /** The least recently used first. */
  readonly #groups = new Set<Group>();
  readonly changed = new Notifier();

  constructor(
    uplink: Uplink,
    cache: Cache,
    logger: RelayLogger,
    bounds: { readonly followedKeysMax: number; readonly followedGroupsMax: number },
    timers: Timers = systemTimers,
  ) {
    this.#timers = timers;
    this.#uplink = uplink;
    this.#cache = cache;
    this.#logger = logger;
    this.#keysMax = bounds.followedKeysMax;
    this.#groupsMax = bounds.followedGroupsMax;
  }

  /** The number of followed keys. */
  get size(): number {
    return this.#byKey.size;
  }

  /** Starts following the keys, and refreshes those that may be outdated. See `isLoading`. */
  follow(keys: readonly string[]): void {
    const newKeys: string[] = [];
    for (const key of new Set(keys)) {
      const group = this.#byKey.get(key);
      if (group === undefined) newKeys.push(key);
      else {
        this.#markUsed(group);
        this.#refresh(group);
      }
    }
    const groupSize = limits.patternsPerSubscriptionMax;
    for (let from = 0; from < newKeys.length; from += groupSize)
      this.#add(newKeys.slice(from, from + groupSize));
    this.#evictOldest();
  }

  /** Called when the cache evicts the key. A subscription never resends a value, so the next request must subscribe again. */
  unfollow(key: string): void {
    const group = this.#byKey.get(key);
    if (group === undefined) return;
    this.#byKey.delete(key);
    const isGroupInUse = [...group.keys].some((other) => this.#byKey.get(other) === group);
    if (!isGroupInUse) this.#close(group);
  }

  /** The key is followed by a subscription, which may still be catching up. */
  isSubscribed(key: string): boolean {
    const group = this.#byKey.get(key);
    return group !== undefined && !group.usesAwait;
  }

  /** The cache is as up to date about this key as the connected server. */
  isCurrent(key: string): boolean {
    const group = this.#byKey.get(key);
    return group?.caughtUp === true && group.subscription?.isCurrent === true;
  }

  /** Whether the servers have yet to report the key's current state. False while disconnected, when no report can arrive. */
  isLoading(key: string): boolean {
    const group = this.#byKey.get(key);
    if (group === undefined || this.#uplink.connected === undefined) return false;
    if (group.usesAwait) return !group.isStateKnown;
    return !this.isCurrent(key);
  }

  /** The rejection of a key that is awaited instead of subscribed to, if one is known. */
  rejection(key: string): FutureRejectedError | undefined {
    return this.#byKey.get(key)?.rejection;
  }

  /** The error with which the servers denied an await of this key, if they did. */
  refusal(key: string): FuturestoreError | undefined {
    return this.#byKey.get(key)?.refusal?.error;
  }

  /** Call it after the cache was emptied. It follows the same keys anew, because a subscription never resends a value. */
  startOver(): void {
    for (const group of Array.from(this.#groups)) this.#restart(group);
    this.changed.notify();
  }

  /** Like `startOver`, after one key was removed from the cache. */
  reload(key: string): void {
    const group = this.#byKey.get(key);
    if (group !== undefined && !group.usesAwait) this.#restart(group);
  }

  #restart(group: Group): void {
    const keys = [...group.keys].filter((key) => this.#byKey.get(key) === group);
    this.#close(group);
    this.#add(keys);
  }

  stop(): void {
    for (const group of this.#groups) this.#close(group);
  }

  #markUsed(group: Group): void {
    this.#groups.delete(group);
    this.#groups.add(group);
  }

  /** Renews an outdated await, or retries a refused key. A group with a subscription needs neither. */
  #refresh(group: Group): void {
    const nowMs = this.#timers.monotonicMs();
    if (group.refusal !== undefined) {
      if (nowMs - group.refusal.atMs >= retryMs) this.#retryRefused(group);
    } else if (group.usesAwait) {
      const isOutdated = group.isAwaitFinished || nowMs - group.awaitedAtMs >= refreshMs;
      if (isOutdated) this.#awaitOnlyKey(group);
    }
  }

  /** The policies may have changed, so this starts over with a subscription. */
  #retryRefused(group: Group): void {
    group.refusal = undefined;
    group.latestAwait = undefined;
    void this.#keepSubscribed(group);
  }

  #add(keys: readonly string[]): void {
    const group = new Group(keys);
    this.#groups.add(group);
    for (const key of keys) this.#byKey.set(key, group);
    void this.#keepSubscribed(group);
  }

  #evictOldest(): void {
    for (const group of this.#groups) {
      if (this.#groups.size <= this.#groupsMax && this.#byKey.size <= this.#keysMax) return;
      this.#close(group);
    }
  }

  #close(group: Group): void {
    group.isClosed = true;
    this.#groups.delete(group);
    for (const key of group.keys) if (this.#byKey.get(key) === group) this.#byKey.delete(key);
    group.latestAwait?.abort();
    void group.subscription?.return();
  }

  async #keepSubscribed(group: Group): Promise<void> {
    while (!group.isClosed) {
      try {
        await this.#subscribe(group);
      } catch (error) {
        if (group.isClosed) return;
        group.caughtUp = false;
        group.subscription = undefined;
        if (error instanceof FuturestoreError && error.code === 'PERMISSION_DENIED') {
          this.#handleDeniedSubscription(group);
          return;
        }
        this.#logger.debug({ err: error, keys: group.keys.size }, 'failed to follow keys');
      }
      this.changed.notify();
      if (!group.isClosed) await this.#pause();
    }
  }

  async #subscribe(group: Group): Promise<void> {
    const subscription = this.#uplink.client.subscribe([...group.keys]);
    group.subscription = subscription;
    const seen = new Set<string>();
    for await (const event of subscription) {
      switch (event.kind) {
        case 'future':
          seen.add(event.key);
          this.#cache.update(event.future);
          break;
        case 'deleted':
          this.#cache.forget(event.key);
          break;
        case 'reset':
          seen.clear();
          group.caughtUp = false;
          break;
        case 'caught_up':
          // A key that has not been delivered by now does not exist.
          for (const key of group.keys) if (!seen.has(key)) this.#cache.forget(key);
          group.caughtUp = true;
          break;
        default:
          event satisfies never;
      }
      this.changed.notify();
    }
  }

  #handleDeniedSubscription(group: Group): void {
    // Cached values are dropped at once. Those that are still allowed are fetched again.
    for (const key of group.keys) this.#cache.forget(key);
    if (group.keys.size > 1) {
      // The denial does not name a key, so try each key in a group of its own.
      this.#close(group);
      for (const key of group.keys) this.#add([key]);
      this.#evictOldest();
    } else {
      this.#awaitOnlyKey(group);
    }
    this.changed.notify();
  }

  #awaitOnlyKey(group: Group): void {
    const [key] = group.keys;
    if (key !== undefined) void this.#await(group, key);
  }

  async #await(group: Group, key: string): Promise<void> {
    const attempt = new AbortController();
    group.latestAwait?.abort();
    group.markAwaitStarted(attempt, this.#timers.monotonicMs());
    try {
      const answer = this.#uplink.client.await(key, { signal: attempt.signal, timeoutMs: awaitTimeoutMs });
      void this.#confirmUnsettled(group, key, attempt);
      this.#cache.update(await answer);
      group.markAwaitAnswered();
    } catch (error) {
      if (!group.stillNeeds(attempt)) return;
      // This cancels the request of `#confirmUnsettled`.
      attempt.abort();
      this.#handleAwaitError(group, key, error);
      if (!group.isAwaitFinished) void this.#awaitLater(group, key, attempt);
    }
    this.changed.notify();
  }

  #handleAwaitError(group: Group, key: string, error: unknown): void {
    if (error instanceof FuturestoreError && error.code === 'PERMISSION_DENIED') {
      group.refusal = { error, atMs: this.#timers.monotonicMs() };
      group.markAwaitAnswered();
      this.#cache.forget(key);
    } else if (error instanceof FutureRejectedError) {
      group.rejection = error;
      group.markAwaitAnswered();
      this.#cache.forget(key);
    } else {
      // A timeout is the normal end of an await that no program has renewed. After any other error, the await is retried.
      group.isAwaitFinished = error instanceof TimedOutError;
      this.#logger.debug({ err: error }, 'failed to await a key');
    }
  }

  /** Retries after a pause, unless a program's request has started a new await by then. */
  async #awaitLater(group: Group, key: string, attempt: AbortController): Promise<void> {
    await this.#pause();
    if (group.stillNeeds(attempt)) await this.#await(group, key);
  }

  /**
   * The servers do not answer an await while its key is unsettled, which looks the same as a slow answer. To tell these apart, this sends a
   * cheap request (`clock`) after the await. The servers answer in order, so if the await is still open afterwards, the key is unsettled.
   */
  async #confirmUnsettled(group: Group, key: string, attempt: AbortController): Promise<void> {
    try {
      await this.#uplink.client.clock({ signal: attempt.signal });
    } catch (error) {
      this.#logger.debug({ err: error }, 'failed to ask the servers whether a key is settled');
      return;
    }
    const isAwaitStillOpen = group.latestAwait === attempt && !group.isStateKnown;
    if (!isAwaitStillOpen) return;
    group.isStateKnown = true;
    this.#cache.forget(key);
    this.changed.notify();
  }

  #pause(): Promise<void> {
    return new Promise((resolve) => {
      this.#timers.after(retryMs, resolve);
    });
  }
}
