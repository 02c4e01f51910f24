/** Keeps a subscription to a set of keys for as long as the dashboard runs. */
import { withoutValue } from '../../../protocol/index.ts';
import { pause } from '../../../lib/waiting/index.ts';
import { FuturestoreError, type Future, type SubscriptionEvent } from '../../../client/index.ts';
import { KeySet } from './key-set.ts';

export interface SubscribeClient {
  subscribe(
    patterns: readonly string[],
    options: { readonly signal: AbortSignal },
  ): AsyncIterable<SubscriptionEvent>;
}

export interface FollowedKeysOptions<Fact> {
  readonly client: SubscribeClient;
  /** In order of preference: the first pattern that the policies allow is used. */
  readonly patterns: readonly string[];
  /** Extracts the data to keep, or returns undefined to ignore the key. Sensitive futures arrive without their value. */
  readonly read: (future: Future) => Fact | undefined;
  /** Stores a key's data, or removes it if `fact` is undefined. */
  readonly put: (key: string, fact: Fact | undefined) => void;
  readonly changed: () => void;
  readonly signal: AbortSignal;
}

/** A subscription that has ended is retried after this time. So is a denied one, because policies can change. */
const retryAfterMs = 30_000;

export class FollowedKeys<Fact> {
  readonly #options: FollowedKeysOptions<Fact>;
  readonly #keys = new KeySet();
  #pattern: string | undefined;
  #isPreferredPatternDenied = false;
  /** Whether there is nothing left to load: the subscription has caught up, or all patterns are denied. */
  isComplete = false;

  constructor(options: FollowedKeysOptions<Fact>) {
    this.#options = options;
    void this.#follow();
  }

  /** The pattern in use. Undefined if all are denied. */
  get pattern(): string | undefined {
    return this.#pattern;
  }

  /** Whether the preferred pattern is denied. */
  get isLimited(): boolean {
    return this.#isPreferredPatternDenied;
  }

  async #follow(): Promise<void> {
    const { patterns, signal } = this.#options;
    while (!signal.aborted) {
      for (const pattern of patterns) {
        this.#pattern = pattern;
        const ending = await this.#subscribeUntilEnd(pattern);
        // Only a denial is a reason to try the next pattern.
        if (ending !== 'denied') break;
        this.#pattern = undefined;
        this.#isPreferredPatternDenied = true;
      }
      const areAllDenied = this.#pattern === undefined;
      this.isComplete = areAllDenied;
      // After errors other than a denial, the last known data is kept.
      if (areAllDenied) this.removeStoredData();
      this.#options.changed();
      await pause(retryAfterMs, signal);
    }
  }

  async #subscribeUntilEnd(pattern: string): Promise<'denied' | 'ended'> {
    const { client, patterns, signal, changed } = this.#options;
    let isFirstEvent = true;
    try {
      for await (const event of client.subscribe([pattern], { signal })) {
        // The first event shows that the pattern is allowed. Only now is the previous subscription's data replaced.
        if (isFirstEvent) {
          isFirstEvent = false;
          this.#startOver();
          this.#isPreferredPatternDenied = pattern !== patterns[0];
        }
        this.#apply(event);
        changed();
      }
    } catch (error) {
      if (error instanceof FuturestoreError && error.code === 'PERMISSION_DENIED') return 'denied';
    }
    return 'ended';
  }

  #apply(event: SubscriptionEvent): void {
    if (event.kind === 'reset') this.#startOver();
    else if (event.kind === 'caught_up') this.isComplete = true;
    else if (event.kind === 'future') this.#put(event.key, event.future);
    else this.#put(event.key, undefined);
  }

  #startOver(): void {
    this.isComplete = false;
    this.removeStoredData();
  }

  #put(key: string, future: Future | undefined): void {
    const { read, put } = this.#options;
    const safeFuture = future?.sensitive === true ? withoutValue(future) : future;
    const fact = safeFuture === undefined ? undefined : read(safeFuture);
    if (fact === undefined) this.#keys.delete(key);
    else this.#keys.add(key);
    put(key, fact);
  }

  /** Removes all data that this subscription has stored through `put`. */
  removeStoredData(): void {
    for (const key of this.#keys) this.#options.put(key, undefined);
    this.#keys.clear();
  }
}
