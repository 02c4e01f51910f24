/** Keeps a subscription to a set of keys for as long as the dashboard runs. */
import { FuturestoreError, type Future, type SubscriptionEvent } from '../../../client/index.ts';

export interface Subscribing {
  subscribe(
    patterns: readonly string[],
    options: { readonly signal: AbortSignal },
  ): AsyncIterable<SubscriptionEvent>;
}

export interface FollowedKeysOptions<Fact> {
  readonly client: Subscribing;
  /** The first one that the viewer may follow counts. */
  readonly patterns: readonly string[];
  /** Undefined: of no interest. The values themselves are not kept, and a sensitive future comes without its value. */
  readonly read: (future: Future) => Fact | undefined;
  readonly put: (key: string, fact: Fact | undefined) => void;
  readonly changed: () => void;
  readonly signal: AbortSignal;
}

/** Policies may change, so what is denied is tried again after this time. */
const retryAfterMs = 30_000;

export class FollowedKeys<Fact> {
  readonly #options: FollowedKeysOptions<Fact>;
  readonly #keys = new Set<string>();
  #pattern: string | undefined;
  #isLimited = false;
  /** Everything that is there has come, or the viewer may follow nothing. */
  isComplete = false;

  constructor(options: FollowedKeysOptions<Fact>) {
    this.#options = options;
    void this.#follow();
  }

  /** What is followed. Undefined if the viewer may follow none of the patterns. */
  get pattern(): string | undefined {
    return this.#pattern;
  }

  /** The policies let the viewer follow less than the first pattern. */
  get isLimited(): boolean {
    return this.#isLimited;
  }

  async #follow(): Promise<void> {
    const { patterns, signal } = this.#options;
    while (!signal.aborted) {
      for (const pattern of patterns) {
        this.#pattern = pattern;
        const error = await this.#read(pattern);
        if (error?.code !== 'PERMISSION_DENIED') break;
        this.#pattern = undefined;
        this.#isLimited = true;
      }
      // After any other end, what has come is the last that is known.
      this.isComplete = this.#pattern === undefined;
      if (this.isComplete) this.forget();
      this.#options.changed();
      await pause(retryAfterMs, signal);
    }
  }

  /** Until the subscription ends. */
  async #read(pattern: string): Promise<FuturestoreError | undefined> {
    const { client, patterns, signal, changed } = this.#options;
    let isFirst = true;
    try {
      for await (const event of client.subscribe([pattern], { signal })) {
        if (isFirst || event.kind === 'reset') {
          this.isComplete = false;
          this.forget();
        }
        isFirst = false;
        this.#isLimited = pattern !== patterns[0];
        if (event.kind === 'caught_up') this.isComplete = true;
        else if (event.kind !== 'reset')
          this.#put(event.key, event.kind === 'future' ? event.future : undefined);
        changed();
      }
    } catch (error) {
      return error instanceof FuturestoreError ? error : undefined;
    }
    return undefined;
  }

  #put(key: string, future: Future | undefined): void {
    const { read, put } = this.#options;
    const fact = future === undefined ? undefined : read(future.sensitive ? withoutValue(future) : future);
    if (fact === undefined) this.#keys.delete(key);
    else this.#keys.add(key);
    put(key, fact);
  }

  forget(): void {
    for (const key of this.#keys) this.#options.put(key, undefined);
    this.#keys.clear();
  }
}

export const withoutValue = (future: Future): Future => {
  const copy: { value?: Uint8Array } & Future = { ...future };
  delete copy.value;
  return copy;
};

/** Ends early, without an error, when the signal is aborted. */
export const pause = (ms: number, signal: AbortSignal): Promise<void> =>
  new Promise((resolve) => {
    if (signal.aborted) {
      resolve();
      return;
    }
    const end = (): void => {
      clearTimeout(timer);
      signal.removeEventListener('abort', end);
      resolve();
    };
    const timer = setTimeout(end, ms);
    signal.addEventListener('abort', end);
  });
