/**
 * The latest settled future of each key that the relay has seen, limited by count and size. The least recently used is evicted
 * first. Resolved values that are not sensitive are also on disk; everything else is only in memory.
 *
 * The cache returns only fresh values: those whose TTL has certainly not ended. It cannot know whether a newer value exists; the relay's
 * subscriptions track which keys are up to date.
 */
import type { Future, Operation, OperationResult } from '../protocol/index.ts';
import { Notifier } from './notifier.ts';
import type { ClusterClock } from './clock.ts';
import { futureFromRecord, futureToRecord } from './future-record.ts';
import type { StateDirectory } from './state-directory.ts';
import { shortensLifetime } from './write-evidence.ts';

const diskKeyPrefix = 'cache/';

/** The approximate memory of an entry, excluding its strings and value. */
const overheadBytes = 512;

const bytesOf = (future: Future): number =>
  overheadBytes +
  2 * future.key.length +
  (future.value?.length ?? 0) +
  2 * (future.rejection?.message.length ?? 0);

export class Cache {
  readonly #stateDirectory: StateDirectory;
  readonly #clock: ClusterClock;
  readonly #entriesMax: number;
  readonly #bytesMax: number;
  /** The least recently used first. */
  readonly #entries = new Map<string, Future>();
  #bytes = 0;
  #revision = 0;
  /**
   * The revisions of the relay's latest writes, by key and oldest first. A read or a subscription can deliver an earlier state after a
   * write, and must not restore the old value.
   */
  readonly #writtenRevisions = new Map<string, number>();
  /** Called for each evicted key. */
  onEvicted: (key: string) => void = () => undefined;
  readonly changed = new Notifier();

  constructor(
    state: StateDirectory,
    clock: ClusterClock,
    limits: { readonly cacheEntriesMax: number; readonly cacheBytesMax: number },
  ) {
    this.#stateDirectory = state;
    this.#clock = clock;
    this.#entriesMax = limits.cacheEntriesMax;
    this.#bytesMax = limits.cacheBytesMax;
  }

  get entries(): number {
    return this.#entries.size;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** The highest revision seen so far. */
  get revision(): number {
    return this.#revision;
  }

  async load(): Promise<void> {
    for await (const [key, record] of this.#stateDirectory.readAll(diskKeyPrefix)) {
      const future = futureFromRecord(record);
      if (future?.key !== key) throw this.#stateDirectory.damaged('a cached value cannot be read');
      this.#insert(future);
      this.#revision = Math.max(this.#revision, future.revision);
    }
  }

  /** The key's settled future; undefined if there is none that is certainly fresh. */
  fresh(key: string): Future | undefined {
    const future = this.#entries.get(key);
    if (future === undefined || !this.#clock.isFresh(future.expiresAtMs)) return undefined;
    // Move the entry to the end, as the most recently used.
    this.#entries.delete(key);
    this.#entries.set(key, future);
    return future;
  }

  /** The entry, fresh or not. It does not count as used. */
  peek(key: string): Future | undefined {
    return this.#entries.get(key);
  }

  keys(): Iterable<string> {
    return this.#entries.keys();
  }

  /** Stores a future that a server sent, unless the cache has a later revision. */
  update(future: Future): void {
    this.#revision = Math.max(this.#revision, future.revision);
    const before = this.#entries.get(future.key);
    if (before !== undefined && before.revision > future.revision) return;
    if ((this.#writtenRevisions.get(future.key) ?? 0) > future.revision) return;
    if (future.state === 'pending' || future.state === 'expired') {
      this.forget(future.key);
      return;
    }
    // A listing without values must not replace the cached value of the same revision.
    if (before?.revision === future.revision && future.value === undefined) return;
    const isCached = this.#insert(future);
    const belongsOnDisk = isCached && future.state === 'resolved' && !future.sensitive;
    if (belongsOnDisk) this.#stateDirectory.put(diskKeyPrefix + future.key, futureToRecord(future));
    else if (before !== undefined) this.#stateDirectory.remove(diskKeyPrefix + future.key);
    this.changed.notify();
  }

  /** Invalidates the key after this relay's own write. If the write only prolonged the value, it stays cached with its old expiry. */
  invalidateAfterWrite(operation: Operation, result: OperationResult): void {
    this.#writtenRevisions.delete(operation.key);
    this.#writtenRevisions.set(operation.key, result.revision);
    const [oldest = ''] = this.#writtenRevisions.keys();
    if (this.#writtenRevisions.size > this.#entriesMax) this.#writtenRevisions.delete(oldest);
    const before = this.#entries.get(operation.key);
    if (before === undefined || before.revision >= result.revision) return;
    const isReplaced = operation.kind === 'delete' || result.generation !== before.generation;
    if (isReplaced || shortensLifetime(operation, before)) this.forget(operation.key);
  }

  forget(key: string): void {
    if (!this.#removeFromMemory(key)) return;
    this.#stateDirectory.remove(diskKeyPrefix + key);
    this.changed.notify();
  }

  /** Called when the store has gone back or the relay's principal changes, which invalidates everything. */
  clear(): void {
    this.#revision = 0;
    this.#writtenRevisions.clear();
    // Iterate over a copy: `forget` notifies listeners, whose reads reorder the map.
    const keys = Array.from(this.#entries.keys());
    for (const key of keys) this.forget(key);
  }

  /** Returns false if the future is larger than the whole cache. The key's old entry is removed either way. */
  #insert(future: Future): boolean {
    this.#removeFromMemory(future.key);
    if (this.#entriesMax === 0 || bytesOf(future) > this.#bytesMax) {
      this.#stateDirectory.remove(diskKeyPrefix + future.key);
      return false;
    }
    this.#entries.set(future.key, future);
    this.#bytes += bytesOf(future);
    this.#evictToLimits();
    return true;
  }

  #evictToLimits(): void {
    for (const key of this.#entries.keys()) {
      if (this.#entries.size <= this.#entriesMax && this.#bytes <= this.#bytesMax) break;
      this.#removeFromMemory(key);
      this.#stateDirectory.remove(diskKeyPrefix + key);
      this.onEvicted(key);
    }
  }

  #removeFromMemory(key: string): boolean {
    const future = this.#entries.get(key);
    if (future === undefined) return false;
    this.#entries.delete(key);
    this.#bytes -= bytesOf(future);
    return true;
  }
}
