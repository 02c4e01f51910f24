/**
 * Decides what a reader gets for a value whose TTL has ended while it waited in the buffer.
 *
 * The reader must not get the value. Nor may the key be reported as expired, unless a later change shows that: the key may have been
 * renewed or replaced. So the change is skipped, and the reader has no complete state until it takes the key's next change. There always is
 * one, because an expiry is a change too.
 */
import { TransientMap } from '../lib/collections/index.ts';
import { skippingPassesMax, withLatestExpiry, type Change, type Future } from '../protocol/index.ts';

const asExpired = ({ value: _value, rejection: _rejection, ...rest }: Future): Future => ({
  ...rest,
  state: 'expired',
});

export class LapsedValues {
  readonly #clusterMs: () => number;
  readonly #needsExactStates: boolean;
  /** The last buffered change of each key that has a value with a TTL in the buffer. */
  readonly #latest = new TransientMap<string, Change>();
  readonly #skipped = new Set<string>();
  /** The revision of each value that the reader has got early. It must not get an older one afterwards. */
  readonly #substituted = new Map<string, number>();
  #isBatchLate = false;
  /** How many batches in a row have had a value that the reader was too late for. */
  #lateBatches = 0;

  constructor(clusterMs: () => number, needsExactStates: boolean) {
    this.#clusterMs = clusterMs;
    this.#needsExactStates = needsExactStates;
  }

  get hasSkippedKeys(): boolean {
    return this.#skipped.size > 0;
  }

  /** The reader stays more than a TTL behind, so it gets a key's latest value in place of a lapsed one. */
  get isSubstituting(): boolean {
    return !this.#needsExactStates && this.#lateBatches >= skippingPassesMax;
  }

  buffered(change: Change): void {
    const hasTtl = change.kind === 'future' && change.future.expiresAtMs !== undefined;
    if (hasTtl || this.#latest.has(change.key)) this.#latest.set(change.key, change);
  }

  /** The change as the reader may see it now, or undefined if it is skipped. */
  take(change: Change): Change | undefined {
    const latest = this.#latest.get(change.key);
    if (latest === change) this.#latest.delete(change.key);
    if (change.revision < (this.#substituted.get(change.key) ?? 0)) return undefined;
    this.#substituted.delete(change.key);
    this.#skipped.delete(change.key);
    if (change.kind === 'deleted' || !this.#hasLapsed(change.future)) return change;
    const future = this.#inPlaceOf(change.future, latest?.kind === 'future' ? latest.future : undefined);
    if (future === undefined) this.#skipped.add(change.key);
    return future && { ...change, future };
  }

  batchEnded(): void {
    if (this.#isBatchLate) this.#lateBatches += 1;
    else if (!this.hasSkippedKeys) this.#lateBatches = 0;
    this.#isBatchLate = false;
  }

  #inPlaceOf(lapsed: Future, latest: Future | undefined): Future | undefined {
    const renewed = withLatestExpiry(lapsed, latest);
    if (!this.#hasLapsed(renewed)) return renewed;
    if (latest === undefined || latest.state === 'expired') return asExpired(lapsed);
    this.#isBatchLate = true;
    if (!this.isSubstituting || this.#hasLapsed(latest)) return undefined;
    this.#substituted.set(latest.key, latest.revision);
    return latest;
  }

  #hasLapsed({ state, expiresAtMs }: Future): boolean {
    return state !== 'expired' && expiresAtMs !== undefined && expiresAtMs <= this.#clusterMs();
  }
}
