import { copyBytes, type Change, type Future, type SharedChange } from '../../protocol/index.ts';

/** A value is copied if its underlying buffer is larger than the value by more than this. */
const unusedBytesMax = 4096;

/** Copies a value that is a view of a much larger buffer, of up to 1 MiB, which the cache would otherwise keep alive. */
const withOwnValue = (change: Change): Change => {
  if (change.kind === 'deleted') return change;
  const { value } = change.future;
  if (value === undefined || value.buffer.byteLength <= value.length + unusedBytesMax) return change;
  return { ...change, future: { ...change.future, value: copyBytes(value) } };
};

/**
 * Encoded changes, shared by all subscriptions that send them at about the same time. Thousands of subscriptions that
 * catch up together read the same futures, and each future is encoded once: 0.1 instead of 0.5 µs for each delivery. Subscriptions of one
 * connection also share one message to the client, because they get the same object.
 *
 * The size is bounded by two generations. When the young one has half of the bytes, it becomes the old one, and the old
 * one is dropped. An encoding that is used again moves to the young one.
 * Each key has one encoding at most, that of the change that was sent last.
 */
export class Encodings {
  readonly #encode: (change: Change) => Uint8Array;
  readonly #generationBytesMax: number;
  #young = new Map<string, SharedChange>();
  #old = new Map<string, SharedChange>();
  #youngBytes = 0;

  constructor(encode: (change: Change) => Uint8Array, bytesMax: number) {
    this.#encode = encode;
    this.#generationBytesMax = bytesMax / 2;
  }

  /**
   * Returns the change with its encoding. `visibleFuture` is encoded in place of the change's future: it is the same object, or a copy
   * without the value if the TTL has ended. It is undefined for a deletion.
   */
  of(change: Change, visibleFuture: Future | undefined): SharedChange {
    // Encoding a deletion, which is a key and two numbers, costs less than looking it up.
    if (change.kind === 'deleted' || visibleFuture === undefined) return this.#withEncoding(change);
    const young = this.#young.get(change.key);
    const cached = young ?? this.#old.get(change.key);
    if (cached !== undefined && this.#isCurrent(cached, change.revision, visibleFuture)) {
      if (young === undefined) this.#addToYoung(change.key, cached);
      return cached;
    }
    const visibleChange = visibleFuture === change.future ? change : { ...change, future: visibleFuture };
    const created = this.#withEncoding(withOwnValue(visibleChange));
    this.#addToYoung(change.key, created);
    return created;
  }

  /** Empties the cache. In another cluster or epoch, the same key and revision may be a different future. */
  clear(): void {
    this.#young = new Map();
    this.#old = new Map();
    this.#youngBytes = 0;
  }

  #withEncoding(change: Change): SharedChange {
    return { change, encoded: this.#encode(change) };
  }

  /**
   * Whether the cached encoding is still valid. Within a revision, the visible future changes only when its TTL ends. It then has another
   * state or the expiry of a renewal, or it is a later version.
   */
  #isCurrent(cached: SharedChange, revision: number, visibleFuture: Future): boolean {
    return (
      cached.change.kind === 'future' &&
      cached.change.future.state === visibleFuture.state &&
      cached.change.future.expiresAtMs === visibleFuture.expiresAtMs &&
      cached.change.future.revision === visibleFuture.revision &&
      cached.change.revision === revision
    );
  }

  #addToYoung(key: string, shared: SharedChange): void {
    // 128 bytes for the map's entry and the objects around the bytes, so that small encodings count as well.
    const bytes = shared.encoded.length + 128;
    if (this.#youngBytes + bytes > this.#generationBytesMax) {
      this.#old = this.#young;
      this.#young = new Map();
      this.#youngBytes = 0;
    }
    this.#young.set(key, shared);
    this.#youngBytes += bytes;
  }
}
