/**
 * The requests of `futurestore bench` for one key: writes and reads on one server, and a waiter on another.
 *
 * Each write creates the key and deletes it again, atomically. It is replicated and synced like any other, but nothing is left behind,
 * however the command ends. A TTL would leave an expired key. Since the key never has a value, the waiter is a subscription.
 */
import { deleteOperation, resolveOperation } from '../../client/index.ts';
import { FuturestoreError, type Operation } from '../../protocol/index.ts';
import type { FuturesClient } from '../command/environment.ts';

export type BenchClient = Pick<FuturesClient, 'batch' | 'get' | 'subscribe'>;

interface Moment {
  readonly revision: number;
  readonly atMs: number;
}

const value = 'v'.repeat(256);
/** For policies that require a TTL. */
const ttlMs = 1_000;
const pollMs = 10;

export const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

export class Route {
  readonly writesMs: number[] = [];
  readonly readsMs: number[] = [];
  readonly #key: string;
  readonly #operations: readonly Operation[];
  readonly #writer: BenchClient;
  readonly #waiter: BenchClient;
  readonly #options: { readonly timeoutMs: number };
  /** When each acknowledged write was sent. */
  readonly #sent: Moment[] = [];
  readonly #received: Moment[] = [];
  #isSubscribed = false;
  #waiterError: unknown;

  constructor(key: string, writer: BenchClient, waiter: BenchClient, timeoutMs: number) {
    this.#key = key;
    this.#operations = [resolveOperation(key, value, { ifAbsent: true, ttlMs }), deleteOperation(key)];
    this.#writer = writer;
    this.#waiter = waiter;
    this.#options = { timeoutMs };
  }

  /** Tries each kind of request once, unmeasured, and starts the waiter, which `signal` ends. */
  async open(signal: AbortSignal): Promise<void> {
    await this.#writer.batch(this.#operations, this.#options);
    await this.#writer.get(this.#key, this.#options);
    this.#follow(signal).catch((error: unknown) => (this.#waiterError = error));
    await this.#untilWaiter('was not subscribed', () => this.#isSubscribed);
  }

  async write(): Promise<void> {
    const atMs = performance.now();
    const { revision } = await this.#writer.batch(this.#operations, this.#options);
    this.writesMs.push(performance.now() - atMs);
    this.#sent.push({ revision, atMs });
  }

  async read(): Promise<void> {
    const atMs = performance.now();
    await this.#writer.get(this.#key, this.#options);
    this.readsMs.push(performance.now() - atMs);
  }

  /** Resolves when the waiter knows of every acknowledged write. */
  drain(): Promise<void> {
    const last = this.#sent.reduce((highest, { revision }) => Math.max(highest, revision), 0);
    return this.#untilWaiter(
      'did not receive the last write',
      () => (this.#received.at(-1)?.revision ?? 0) >= last,
    );
  }

  /** The time from each write to the waiter. A subscription may skip to the key's latest change, which then counts for earlier ones. */
  get deliveriesMs(): number[] {
    let next = 0;
    return this.#sent
      .toSorted((one, other) => one.revision - other.revision)
      .flatMap(({ revision, atMs }) => {
        while ((this.#received[next]?.revision ?? Infinity) < revision) next += 1;
        const received = this.#received[next];
        return received === undefined ? [] : [received.atMs - atMs];
      });
  }

  async #follow(signal: AbortSignal): Promise<void> {
    for await (const event of this.#waiter.subscribe([this.#key], { from: 'present', signal })) {
      if (event.kind === 'caught_up') this.#isSubscribed = true;
      if (event.kind === 'deleted')
        this.#received.push({ revision: event.revision, atMs: performance.now() });
    }
  }

  async #untilWaiter(problem: string, isDone: () => boolean): Promise<void> {
    const { timeoutMs } = this.#options;
    for (const endMs = performance.now() + timeoutMs; !isDone(); await pause(pollMs)) {
      if (this.#waiterError instanceof Error) throw this.#waiterError;
      if (performance.now() >= endMs)
        throw new FuturestoreError('TIMED_OUT', `a waiter ${problem} within ${timeoutMs} ms`);
    }
  }
}
