/**
 * Removes cached values that some other response has shown to be outdated: a listing, a watch, a stale read or the outcome of a write.
 * Otherwise an outage would bring back a value that a local program has already seen disappear. No key is added to the cache here.
 */
import type { SubscriptionEvent } from '../client/index.ts';
import { hasErrorCode } from '../protocol/index.ts';
import type { ErrorCode, Future, Operation } from '../protocol/index.ts';
import { matches, parsePattern } from '../protocol/scopes/index.ts';
import type { Cache } from './cache.ts';
import type { Follower } from './follower.ts';
import type { Uplink } from './uplink.ts';
import { makesObsolete, reflectsOperation } from './write-evidence.ts';

/** Two of these are shorter than a reconnect, so a value in doubt is dropped before an outage could serve it. */
const recheckMs = 2_000;

/** Whether the later state is more than a renewal of the cached one. */
const replaces = (later: Future, cached: Future): boolean =>
  later.generation !== cached.generation ||
  later.state !== cached.state ||
  (later.expiresAtMs ?? Infinity) < (cached.expiresAtMs ?? Infinity);

/** Whether the write could have failed like this if the cached future were still the key's state. */
const explainsFailure = (cached: Future, operation: Operation, code: ErrorCode): boolean => {
  const {
    ifAbsent,
    ifRevision = cached.revision,
    ifGeneration = cached.generation,
  } = operation.preconditions;
  if (code === 'PRECONDITION_FAILED')
    return ifAbsent === true || ifRevision !== cached.revision || ifGeneration !== cached.generation;
  if (code === 'ALREADY_SETTLED')
    return cached.state === 'resolved' && !reflectsOperation(operation, cached, undefined);
  return code !== 'NOT_FOUND' && code !== 'NO_VALUE';
};

export class CacheCorrections {
  readonly #cache: Cache;
  readonly #follower: Pick<Follower, 'isSubscribed' | 'reload'>;
  readonly #uplink: Pick<Uplink, 'client'>;

  constructor(
    cache: Cache,
    follower: Pick<Follower, 'isSubscribed' | 'reload'>,
    uplink: Pick<Uplink, 'client'>,
  ) {
    this.#uplink = uplink;
    this.#cache = cache;
    this.#follower = follower;
  }

  /** A server has reported this state, which may be older than the cached one. */
  seen(future: Future): void {
    const cached = this.#cache.peek(future.key);
    if (cached !== undefined && future.revision > cached.revision && replaces(future, cached))
      this.drop(future.key);
  }

  /** A subscribed key is left to its subscription, which reports every change, but never resends a value that was dropped by mistake. */
  drop(key: string): void {
    if (!this.#follower.isSubscribed(key)) this.#cache.forget(key);
  }

  /** Removes a value that is denied, or that the relay may have overwritten. If a subscription may still have it, that fetches it again. */
  discard(key: string): void {
    if (this.#cache.peek(key) === undefined) return;
    this.#follower.reload(key);
    this.#cache.forget(key);
  }

  /** A denial of patterns names no key. Only secrets are in doubt, so that a pattern that is too wide cannot empty the cache. */
  async patternsFailed(patterns: readonly string[], error: unknown): Promise<void> {
    if (!hasErrorCode(error, 'PERMISSION_DENIED')) return;
    const secrets = this.#cachedKeys(patterns).filter((key) => this.#cache.peek(key)?.sensitive === true);
    await Promise.all(secrets.map((key) => this.#recheck(key)));
  }

  /** Policies allow each verb and pattern separately, so only a read of the key itself shows whether its value is denied. */
  async #recheck(key: string): Promise<void> {
    if (this.#cache.peek(key) === undefined) return;
    const { client } = this.#uplink;
    const options = { timeoutMs: recheckMs };
    const future = await client
      .get(key, options)
      .catch((error: unknown) =>
        hasErrorCode(error, 'PERMISSION_DENIED') ? client.await(key, options) : undefined,
      )
      .catch(() => undefined);
    if (future === undefined) this.discard(key);
    // Another response may have shown meanwhile that it is outdated.
    else if (this.#cache.peek(key) !== undefined) this.#cache.update(future);
  }

  /** `futures` has every value that matches the pattern, from the key after `after` up to `next`. */
  listed(
    pattern: string,
    { futures, next }: { readonly futures: readonly Future[]; readonly next?: string | undefined },
    after = '',
  ): void {
    for (const future of futures) this.seen(future);
    const listedKeys = new Set(futures.map(({ key }) => key));
    for (const key of this.#cachedKeys([pattern])) {
      const isInPage = key > after && (next === undefined || key <= next);
      if (isInPage && !listedKeys.has(key)) this.drop(key);
    }
  }

  /** Returns the function to call with each event of a watch. `isFromPresent`: the watch starts with the current state. */
  watcher(patterns: readonly string[], isFromPresent: boolean): (event: SubscriptionEvent) => Promise<void> {
    let undelivered = new Set(isFromPresent ? this.#cachedKeys(patterns) : []);
    return async (event) => {
      switch (event.kind) {
        case 'future':
          undelivered.delete(event.key);
          this.seen(event.future);
          if (event.future.state === 'resolved' && event.future.value === undefined)
            await this.#recheck(event.key);
          break;
        case 'deleted':
          if (event.revision > (this.#cache.peek(event.key)?.revision ?? Infinity)) this.drop(event.key);
          break;
        case 'reset':
          undelivered = new Set(this.#cachedKeys(patterns));
          break;
        case 'caught_up':
          for (const key of undelivered) this.drop(key);
          undelivered.clear();
          break;
        default:
          event satisfies never;
      }
    };
  }

  writeFailed(operation: Operation, code: ErrorCode): void {
    const cached = this.#cache.peek(operation.key);
    if (cached === undefined) return;
    // The write may have been applied, and the connection can be lost again before a subscription reports that.
    if (code === 'OUTCOME_UNKNOWN') {
      if (makesObsolete(operation, cached)) this.discard(operation.key);
      else this.drop(operation.key);
    } else if (!explainsFailure(cached, operation, code)) this.drop(operation.key);
  }

  #cachedKeys(patternTexts: readonly string[]): readonly string[] {
    const patterns = patternTexts
      .map((text) => parsePattern(text))
      .flatMap((one) => (one.ok ? [one.pattern] : []));
    return [...this.#cache.keys()].filter((key) => patterns.some((pattern) => matches(pattern, key)));
  }
}
