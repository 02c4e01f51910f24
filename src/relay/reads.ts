/**
 * Serves the reads of local programs. An await of a followed key is served from the cache, which has its latest state. All
 * other reads go to the servers. They wait through a reconnect, and only during an outage (`outage.ts`) do fresh values come from the cache.
 *
 * A cached value is not served while a write in the relay's queue would make it obsolete. It stays cached, because the write may fail.
 *
 * A key is followed if the relay tracks its changes (`follower.ts`). An alternative is a set of keys; it is complete when all of them
 * have values.
 *
 * `uplink` is the connection to the servers. If they have refused this relay, that is no outage: a revoked relay must not fall back to
 * its cache.
 */
import { anySignal, withAnySignal } from '../lib/signals/index.ts';
import { FutureRejectedError, TimedOutError } from '../client/index.ts';
import type { Alternatives, AwaitManyOptions, AwaitedAlternative } from '../client/index.ts';
import { FuturestoreError } from '../protocol/index.ts';
import type { Future } from '../protocol/index.ts';
import { Notifier, until } from './notifier.ts';
import type { Cache } from './cache.ts';
import type { CacheCorrections } from './cache-corrections.ts';
import { refreshMs } from './follower.ts';
import type { Follower } from './follower.ts';
import type { Outage } from './outage.ts';
import type { ReadingClient, Uplink } from './uplink.ts';
import type { Cancel, Timers } from './timers.ts';
import { makesObsolete } from './write-evidence.ts';
import type { WriteQueue } from './write-queue.ts';

export interface GetResult {
  readonly future: Future | undefined;
  readonly fromCache: boolean;
}

export interface Awaited {
  readonly alternative: number;
  readonly futures: readonly Future[];
  readonly fromCache: boolean;
}

export interface AwaitedMany {
  /** The indices of the complete alternatives; undefined for a pattern. */
  readonly alternatives: readonly number[] | undefined;
  /** The distinct futures of all complete alternatives, or all that match the pattern. */
  readonly futures: readonly Future[];
  readonly fromCache: boolean;
}

interface RejectedAlternative {
  readonly index: number;
  readonly key: string;
  readonly generation: number;
  readonly code: string;
  readonly message: string;
  readonly producer: string;
}

export interface Available {
  /** The indices of the alternatives whose await would end at once, with values or with an error. */
  readonly available: readonly number[];
  /** Those of them that have a rejected key. */
  readonly rejected: readonly RejectedAlternative[];
}

interface WaitOptions {
  readonly signal: AbortSignal;
  /** Absent: no limit. */
  readonly timeoutMs?: number;
}

/** The minimum time to wait for the initial state of newly followed keys, even if the program's timeout is shorter. */
const initialLoadMs = 1_000;

/** What an await of the key would find now. */
type KeyStatus =
  | { readonly kind: 'resolved' }
  | { readonly kind: 'rejected'; readonly rejection: Omit<RejectedAlternative, 'index'> }
  /** The servers deny this await, or refuse this relay altogether, so the await would fail at once. */
  | { readonly kind: 'refused' }
  | { readonly kind: 'unsettled' }
  /** The servers have yet to answer a request for the key, or the relay's own write of it. */
  | { readonly kind: 'loading' };

interface ReadsParts {
  readonly uplink: Uplink;
  readonly outage: Outage;
  readonly cache: Cache;
  readonly corrections: CacheCorrections;
  readonly follower: Follower;
  readonly queue: WriteQueue;
}

export class Reads {
  readonly #outage: Outage;
  readonly #corrections: CacheCorrections;
  readonly #uplink: Uplink;
  readonly #cache: Cache;
  readonly #follower: Follower;
  readonly #queue: WriteQueue;
  readonly #timers: Timers;

  constructor({ uplink, outage, cache, corrections, follower, queue }: ReadsParts, timers: Timers) {
    this.#outage = outage;
    this.#corrections = corrections;
    this.#timers = timers;
    this.#uplink = uplink;
    this.#cache = cache;
    this.#follower = follower;
    this.#queue = queue;
  }

  async get(key: string, stale: boolean, waitOptions: WaitOptions): Promise<GetResult> {
    return this.#fromCacheOrServer(
      waitOptions,
      () => this.#cachedOffline(key),
      async (client, options) => {
        const future = await this.#evictOnFailure([key], client.get(key, { ...options, stale }));
        if (stale && future !== undefined) this.#corrections.seen(future);
        if (stale && future === undefined) this.#corrections.drop(key);
        // Don't cache a stale read, or a key whose subscription already keeps the cache current.
        if (stale || this.#follower.isCurrent(key)) return { future, fromCache: false };
        if (future === undefined) this.#cache.forget(key);
        else this.#cache.update(future);
        return { future, fromCache: false };
      },
    );
  }

  async await(
    alternatives: readonly (readonly string[])[],
    leastGeneration: number | undefined,
    waitOptions: WaitOptions,
  ): Promise<Awaited> {
    const cached = (): Awaited | undefined => this.#cachedAlternative(alternatives, leastGeneration ?? 0);
    return this.#fromCacheOrServer(waitOptions, cached, async (client, options) => {
      const least = leastGeneration === undefined ? {} : { leastGeneration };
      const request = client.await({ anyOf: alternatives }, { ...options, ...least });
      const awaited = await this.#evictOnFailure(alternatives.flat(), request);
      this.#updateCache(awaited.futures);
      return { ...awaited, fromCache: false };
    });
  }

  /** Unlike `await`, returns every complete alternative, or every match if `target` is a pattern. */
  async awaitMany(
    target: string | Alternatives,
    options: AwaitManyOptions,
    waitOptions: WaitOptions,
  ): Promise<AwaitedMany> {
    if (typeof target === 'string') return this.#awaitPattern(target, options, waitOptions);
    const alternatives = target.anyOf.map((keys) => (typeof keys === 'string' ? [keys] : keys));
    const cached = (): AwaitedMany | undefined => this.#cachedMany(alternatives, options);
    return this.#fromCacheOrServer(waitOptions, cached, async (client, requestOptions) => {
      const request = client.awaitMany(target, { ...options, ...requestOptions });
      const complete = await this.#evictOnFailure(alternatives.flat(), request);
      const awaited = toAwaitedMany(complete, { fromCache: false });
      this.#updateCache(awaited.futures);
      // The answer has all complete alternatives, so a single key that it lacks has no value.
      if (options.leastGeneration === undefined) {
        const completeIndices = new Set(awaited.alternatives);
        const missing = alternatives.filter(
          (keys, index) => keys.length === 1 && !completeIndices.has(index),
        );
        for (const key of missing.flat()) this.#corrections.drop(key);
      }
      return awaited;
    });
  }

  #awaitPattern(pattern: string, options: AwaitManyOptions, waitOptions: WaitOptions): Promise<AwaitedMany> {
    // The cache cannot know all keys that match a pattern.
    const neverCached = (): undefined => undefined;
    return this.#fromCacheOrServer<AwaitedMany>(waitOptions, neverCached, async (client, requestOptions) => {
      const futures = await client
        .awaitMany(pattern, { ...options, ...requestOptions })
        .catch(async (error: unknown) => {
          await this.#corrections.patternsFailed([pattern], error);
          throw error;
        });
      this.#updateCache(futures);
      if (options.leastGeneration === undefined) this.#corrections.listed(pattern, { futures });
      return { alternatives: undefined, futures, fromCache: false };
    });
  }

  /** Caches futures from a server's answer, except those that a subscription already keeps current. */
  #updateCache(futures: readonly Future[]): void {
    for (const future of futures) if (!this.#follower.isCurrent(future.key)) this.#cache.update(future);
  }

  /**
   * Follows all keys of the alternatives, and waits until one alternative is available. The result is empty after `timeoutMs`. While keys
   * are still loading, a shorter timeout is extended to `initialLoadMs`. It also waits through a reconnect, whatever the timeout, because
   * an empty result would claim that the keys have no values.
   */
  async available(
    alternatives: readonly (readonly string[])[],
    waitOptions: WaitOptions,
  ): Promise<Available> {
    this.#follower.follow(alternatives.flat());
    const { signal, timeoutMs = Infinity } = waitOptions;

    let hasTimedOut = timeoutMs === 0;
    const timeout = new Notifier();
    const cancelTimeout = this.#timers.after(timeoutMs, () => {
      hasTimedOut = true;
      timeout.notify();
    });
    const extendedTimeout = new AbortController();
    const startedAtMs = this.#timers.monotonicMs();
    let cancelExtendedTimeout: Cancel | undefined;
    // The follower stops tracking some keys unless they are requested again.
    const stopRefreshing = this.#timers.every(refreshMs, () => this.#follower.follow(alternatives.flat()));

    const nothingAvailable: Available = { available: [], rejected: [] };
    const resultIfReady = (): Available | undefined => {
      const { found, isLoading } = this.#availability(alternatives);
      if (found.available.length > 0) return found;
      if (hasTimedOut && !isLoading) return nothingAvailable;
      return undefined;
    };
    const notifiers = [
      this.#cache.changed,
      this.#follower.changed,
      this.#outage.changed,
      this.#queue.changed,
      timeout,
    ];
    try {
      await until([this.#outage.changed], () => (this.#outage.isReconnecting ? undefined : true), signal);
      const leftMs = timeoutMs - (this.#timers.monotonicMs() - startedAtMs);
      cancelExtendedTimeout = this.#timers.after(Math.max(leftMs, initialLoadMs), () =>
        extendedTimeout.abort(),
      );
      // `until` calls the function again after each notification, until it returns a result.
      return await withAnySignal([signal, extendedTimeout.signal], (either) =>
        until(notifiers, resultIfReady, either),
      );
    } catch (error) {
      if (signal.aborted) throw error;
      // The extended timeout has expired.
      return nothingAvailable;
    } finally {
      stopRefreshing();
      cancelTimeout();
      cancelExtendedTimeout?.();
    }
  }

  #availability(alternatives: readonly (readonly string[])[]): { found: Available; isLoading: boolean } {
    const available: number[] = [];
    const rejected: RejectedAlternative[] = [];
    let isLoading = false;
    alternatives.forEach((keys, index) => {
      const statuses = keys.map((key) => this.#status(key));
      const rejectedKey = statuses.find((status) => status.kind === 'rejected');
      const wouldReturnNow =
        statuses.some(({ kind }) => kind === 'rejected' || kind === 'refused') ||
        statuses.every(({ kind }) => kind === 'resolved');
      if (wouldReturnNow) available.push(index);
      if (rejectedKey !== undefined) rejected.push({ index, ...rejectedKey.rejection });
      if (statuses.some(({ kind }) => kind === 'loading')) isLoading = true;
    });
    return { found: { available, rejected }, isLoading };
  }

  #status(key: string): KeyStatus {
    if (this.#uplink.refusal !== undefined) return { kind: 'refused' };
    if (this.#outage.isReconnecting) return { kind: 'loading' };
    if (this.#uplink.connected === undefined) {
      return this.#cachedOffline(key) === undefined ? { kind: 'unsettled' } : { kind: 'resolved' };
    }
    if (this.#follower.refusal(key) !== undefined) return { kind: 'refused' };
    // The follower tracks some keys with awaits instead of subscriptions, and keeps their rejections itself.
    const awaitedRejection = this.#follower.rejection(key);
    if (awaitedRejection !== undefined) {
      const { rejection, generation, producer } = awaitedRejection;
      return { kind: 'rejected', rejection: { key, generation, ...rejection, producer } };
    }
    if (this.#follower.isLoading(key)) return { kind: 'loading' };
    return this.#statusInCache(key);
  }

  #statusInCache(key: string): KeyStatus {
    const future = this.#cache.fresh(key);
    if (future !== undefined && this.#isObsolete(future)) return { kind: 'loading' };
    if (future !== undefined && hasReadableValue(future)) return { kind: 'resolved' };
    if (future?.state !== 'rejected') return { kind: 'unsettled' };
    const { generation, producer, rejection = { code: 'REJECTED', message: '' } } = future;
    return { kind: 'rejected', rejection: { key, generation, ...rejection, producer } };
  }

  #isObsolete(future: Future): boolean {
    return this.#queue.operationsOn(future.key).some((operation) => makesObsolete(operation, future));
  }

  /** The cached future, if it may be served. */
  #cached(key: string): Future | undefined {
    const future = this.#cache.fresh(key);
    return future === undefined || this.#isObsolete(future) ? undefined : future;
  }

  /** A fresh value, during an outage. Never a rejection, because the producer may have tried again since. */
  #cachedOffline(key: string): GetResult | undefined {
    if (!this.#outage.isOngoing) return undefined;
    const future = this.#cached(key);
    return future?.state === 'resolved' ? { future, fromCache: true } : undefined;
  }

  #mayAwaitFromCache(key: string): boolean {
    // A subscription still counts as current while its server is silent.
    return this.#outage.isOngoing || (this.#uplink.connected !== undefined && this.#follower.isCurrent(key));
  }

  /** The first alternative that is complete in the cache. */
  #cachedAlternative(
    alternatives: readonly (readonly string[])[],
    leastGeneration: number,
  ): Awaited | undefined {
    for (const [alternative, keys] of alternatives.entries()) {
      const futures: Future[] = [];
      for (const key of keys) {
        if (!this.#mayAwaitFromCache(key)) break;
        const future = this.#cached(key);
        if (future === undefined || !satisfiesAwait(future, leastGeneration)) break;
        futures.push(future);
      }
      if (futures.length === keys.length && keys.length > 0) return { alternative, futures, fromCache: true };
    }
    return undefined;
  }

  /** The response must list all complete alternatives, so the cache is used only if it may answer for every key. */
  #cachedMany(
    alternatives: readonly (readonly string[])[],
    options: AwaitManyOptions,
  ): AwaitedMany | undefined {
    const { atLeast = 1, leastGeneration = 0 } = options;
    if (alternatives.length === 0) return undefined;
    if (!alternatives.flat().every((key) => this.#mayAwaitFromCache(key))) return undefined;
    const complete: AwaitedAlternative[] = [];
    for (const [alternative, keys] of alternatives.entries()) {
      const cachedFutures = keys.flatMap((key) => this.#cached(key) ?? []);
      const futures = cachedFutures.filter((future) => satisfiesAwait(future, leastGeneration));
      if (futures.length === keys.length) complete.push({ alternative, futures });
    }
    return complete.length >= atLeast ? toAwaitedMany(complete, { fromCache: true }) : undefined;
  }

  /**
   * Evicts the keys if the request is denied or finds a rejection, so that they are not served during a later outage. The follower
   * sees the rejections of subscribed keys.
   */
  async #evictOnFailure<T>(keys: readonly string[], request: Promise<T>): Promise<T> {
    try {
      return await request;
    } catch (error) {
      if (error instanceof FuturestoreError && error.code === 'PERMISSION_DENIED')
        for (const key of keys) this.#corrections.discard(key);
      if (error instanceof FutureRejectedError && !this.#follower.isSubscribed(error.key))
        this.#cache.forget(error.key);
      throw error;
    }
  }

  /** Sends the request to the servers, but returns a cached result if one becomes usable first. */
  async #fromCacheOrServer<T>(
    { signal, timeoutMs }: WaitOptions,
    cached: () => T | undefined,
    send: (client: ReadingClient, options: { signal: AbortSignal; timeoutMs?: number }) => Promise<T>,
  ): Promise<T> {
    const alreadyCached = cached();
    if (alreadyCached !== undefined) return alreadyCached;
    const finished = new AbortController();
    const either = anySignal([signal, finished.signal]);
    const options = timeoutMs === undefined ? { signal: either } : { signal: either, timeoutMs };
    const notifiers = [this.#outage.changed, this.#cache.changed, this.#queue.changed];
    // The slower of the two is aborted. Its rejection is expected.
    const fromCache = until(notifiers, cached, either);
    fromCache.catch(() => undefined);
    const request = send(this.#uplink.client, options);
    request.catch(() => undefined);
    try {
      return await Promise.race([request, fromCache]);
    } catch (error) {
      throw this.#translateTimeout(error);
    } finally {
      finished.abort();
    }
  }

  /** A timeout while disconnected says nothing about the future, so it is reported as UNAVAILABLE. */
  #translateTimeout(error: unknown): unknown {
    if (!(error instanceof TimedOutError) || this.#uplink.connected !== undefined) return error;
    return new FuturestoreError('UNAVAILABLE', error.message, { cause: error });
  }
}

/** A value that is sealed only for other readers does not count: an await continues until this relay can open it. */
const hasReadableValue = ({ state, sealed }: Future): boolean =>
  state === 'resolved' && sealed?.problem === undefined;

const satisfiesAwait = (future: Future, leastGeneration: number): boolean =>
  hasReadableValue(future) && future.generation >= leastGeneration;

const toAwaitedMany = (
  complete: readonly AwaitedAlternative[],
  { fromCache }: Pick<AwaitedMany, 'fromCache'>,
): AwaitedMany => {
  const allFutures = complete.flatMap(({ futures }) => futures);
  const distinctByKey = new Map(allFutures.map((future) => [future.key, future]));
  return {
    alternatives: complete.map(({ alternative }) => alternative),
    futures: [...distinctByKey.values()],
    fromCache,
  };
};
