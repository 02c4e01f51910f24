/**
 * A simulated disk that can crash, lose writes and corrupt records.
 *
 * It stands in for LevelDB. A batch of writes passes through three stages:
 * 1. Pending: the write has not completed yet. Only in manual mode.
 * 2. In the write-ahead log: readers see the batch, but a crash can lose it unless it was written with `sync`.
 * 3. Durable: merged into the rows that survive every crash.
 */
import assert from 'node:assert/strict';
import { FuturestoreError } from '../../protocol/index.ts';
import type { Cursor, Engine, EngineBatch, Row, View } from './engine.ts';
import { rangeOf, type KeyRange } from './keyspaces.ts';
import { packedRows } from './page-packer.ts';

/** An undefined value deletes the key. */
type Operations = readonly (readonly [key: string, value: Buffer | undefined])[];
type Rows = Map<string, Buffer>;

interface Batch {
  readonly operations: Operations;
  readonly sync: boolean;
}

interface Write extends Batch {
  /** A flush also makes all earlier batches durable. */
  readonly isFlush: boolean;
}

interface PendingWrite extends Write {
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
}

const apply = (rows: Rows, operations: Operations): void => {
  for (const [key, value] of operations) {
    if (value === undefined) rows.delete(key);
    else rows.set(key, value);
  }
};

const keysIn = (rows: Rows, { from, below }: KeyRange): string[] =>
  [...rows.keys()].filter((key) => key >= from && key < below).sort();

/** Rows per cursor read. Small, so that callers get several batches, as with LevelDB. */
const cursorRows = 100;

const cursorOver = (rows: Rows, range: KeyRange): Cursor => {
  const keys = keysIn(rows, range);
  let at = 0;
  return {
    next() {
      const page: Row[] = [];
      for (; at < keys.length && page.length < cursorRows; at += 1) {
        const key = keys[at] ?? '';
        const value = rows.get(key);
        if (value !== undefined) page.push([key, value]);
      }
      return Promise.resolve(page);
    },
    close: () => Promise.resolve(),
  };
};

/**
 * An unsynced batch can be lost in a crash until this many later batches are written, even if those are synced. That models LevelDB, which
 * may start a new write-ahead log at any time, and never syncs the old one.
 */
const batchesInLogMax = 100;

/** The promises of a storage whose disk has crashed are never settled, because its process is gone. */
const neverSettled = (): Promise<never> => new Promise(() => undefined);

/**
 * A disk in memory, for tests and the simulation. It outlives the storage that is opened on it, and can fail as a real
 * disk does. A write is answered in the next microtask, or when the test says so.
 */
export class MemoryDisk {
  /** The disk's name in error messages. */
  readonly name: string;
  /** What readers see. */
  #current: Rows = new Map();
  /** The rows without the changes in `#batchesInLog`. */
  readonly #durable: Rows = new Map();
  /** The batches that are only in LevelDB's log, oldest first. */
  #batchesInLog: Batch[] = [];
  /** The number of the last synced batch. A real disk keeps it in a separate file, to detect lost writes. */
  #syncedMark: number | undefined;
  #inUse = false;
  /** Grows with each crash. Storages that were opened before the last crash are dead. */
  #crashCount = 0;
  #pending: PendingWrite[] = [];
  #nextWriteError: Error | undefined;
  #writesToLose = 0;
  #manual = false;

  constructor(name = 'memory') {
    this.name = name;
  }

  /** In manual mode writes stay pending until `completeNext` is called. Turning it off completes them all. */
  set manual(manual: boolean) {
    this.#manual = manual;
    if (manual) return;
    while (this.#pending.length > 0) this.completeNext();
  }

  get manual(): boolean {
    return this.#manual;
  }

  /** Called for each write that begins in manual mode, with its size. */
  onPending: ((bytes: number, sync: boolean) => void) | undefined;

  /** The number of pending writes. Only in manual mode. */
  get pendingWrites(): number {
    return this.#pending.length;
  }

  /** Completes the oldest pending write. Returns false if there is none. */
  completeNext(): boolean {
    const write = this.#pending.shift();
    if (write === undefined) return false;
    this.#complete(write);
    return true;
  }

  /** Makes the next write fail. */
  failNextWrite(error = new Error('I/O error (simulated)')): void {
    this.#nextWriteError = error;
  }

  /**
   * A loss of power. Storages that are open on this disk are dead, and their promises are never settled. The next one
   * that is opened finds all synced batches.
   *
   * With `random` (uniform in [0, 1)), some unsynced and pending batches survive too, each as a whole. A batch can survive although an
   * earlier one is lost, because LevelDB may have had the earlier one in another log file, or in pages that were not written yet.
   */
  crash(random?: () => number): void {
    // The chance is itself random, so that some crashes lose nearly everything, and others nearly nothing.
    const survivalChance = random?.() ?? 0;
    const survives = (): boolean => random !== undefined && random() < survivalChance;
    this.#batchesInLog = this.#batchesInLog.filter(({ sync }) => sync || survives());
    for (const batch of this.#pending) {
      const isLost = !survives();
      // Later writes wait for a sync to finish, so they are lost with it.
      if (isLost && batch.sync) break;
      if (!isLost) this.#batchesInLog.push(batch);
    }
    this.#makeAllDurable();
    this.#pending = [];
    this.#nextWriteError = undefined;
    this.#current = new Map(this.#durable);
    this.#crashCount += 1;
    this.#inUse = false;
  }

  #makeAllDurable(): void {
    this.#makeOldestDurable(this.#batchesInLog.length);
  }

  #makeOldestDurable(count: number): void {
    if (count <= 0) return;
    for (const { operations } of this.#batchesInLog.splice(0, count)) apply(this.#durable, operations);
  }

  /** Returns another disk with everything up to the last synced batch, like a snapshot of a file system. This disk may be open. */
  copy(name = this.name): MemoryDisk {
    const other = new MemoryDisk(name);
    apply(other.#durable, [...this.#durable]);
    const last = this.#batchesInLog.findLastIndex(({ sync }) => sync);
    for (const { operations } of this.#batchesInLog.slice(0, last + 1)) apply(other.#durable, operations);
    other.#current = new Map(other.#durable);
    other.#syncedMark = this.#syncedMark;
    return other;
  }

  /**
   * Simulates a disk that lied about syncs: reverts to the copy, but keeps the synced mark. The disk must not be open. Returns whether
   * anything was lost.
   */
  forgetSince(copy: MemoryDisk): boolean {
    assert(!this.#inUse, `${this.name} is in use`);
    const equalsCopy =
      this.#durable.size === copy.#durable.size &&
      [...copy.#durable].every(([key, value]) => this.#durable.get(key) === value);
    this.#durable.clear();
    for (const [key, value] of copy.#durable) this.#durable.set(key, value);
    this.#current = new Map(this.#durable);
    return !equalsCopy;
  }

  /** Keys on the disk with this prefix, in order (see keyspaces.ts). */
  keys(prefix = ''): readonly string[] {
    return [...this.#current.keys()].filter((key) => key.startsWith(prefix)).sort();
  }

  /**
   * Flips one bit of one record whose key begins with `prefix`; `random` chooses both. Returns the key, or undefined if
   * there is none.
   */
  flipBit(prefix: string, random: () => number): string | undefined {
    this.#makeAllDurable();
    const keys = this.keys(prefix);
    const key = keys[Math.floor(random() * keys.length)];
    const value = key === undefined ? undefined : this.#current.get(key);
    if (key === undefined || value === undefined) return undefined;
    const flipped = Buffer.from(value);
    const bit = Math.floor(random() * flipped.length * 8);
    flipped[bit >> 3] = (flipped[bit >> 3] ?? 0) ^ (1 << (bit & 7));
    this.#current.set(key, flipped);
    if (this.#durable.has(key)) this.#durable.set(key, flipped);
    return key;
  }

  /** Removes a record. Returns whether there was one. */
  loseRecord(key: string): boolean {
    this.#makeAllDurable();
    this.#durable.delete(key);
    return this.#current.delete(key);
  }

  /** The keys with this prefix whose records have been replaced or removed since `copy` was made, in order. */
  keysChangedSince(copy: MemoryDisk, prefix = ''): readonly string[] {
    return copy.keys(prefix).filter((key) => this.#current.get(key) !== copy.#current.get(key));
  }

  /** Brings back the version of a record that `copy` has, as LevelDB does if it loses a later version or a deletion. */
  reviveRecord(key: string, copy: MemoryDisk): void {
    const value = copy.#current.get(key);
    assert(value !== undefined, `${copy.name} has no record ${key}`);
    this.#makeAllDurable();
    this.#durable.set(key, value);
    this.#current.set(key, value);
  }

  /** The next `count` writes report success, but store nothing. */
  loseNextWrites(count: number): void {
    this.#writesToLose = count;
  }

  #complete({ operations, sync, isFlush, resolve, reject }: PendingWrite): void {
    if (this.#nextWriteError !== undefined) {
      const failure = this.#nextWriteError;
      this.#nextWriteError = undefined;
      reject(failure);
      return;
    }
    if (this.#writesToLose > 0) {
      this.#writesToLose -= 1;
      resolve();
      return;
    }
    apply(this.#current, operations);
    this.#batchesInLog.push({ operations, sync });
    if (isFlush) this.#makeAllDurable();
    else this.#makeOldestDurable(this.#batchesInLog.length - batchesInLogMax);
    resolve();
  }

  #write({ operations, sync, isFlush }: Write): Promise<void> {
    return new Promise((resolve, reject) => {
      const write = { operations, sync, isFlush, resolve, reject };
      if (!this.#manual) return this.#complete(write);
      this.#pending.push(write);
      if (this.onPending === undefined) return;
      let bytes = 0;
      for (const [key, value] of operations) bytes += key.length + (value?.length ?? 0);
      this.onPending(bytes, sync);
    });
  }

  /** Opens the disk as the key-value engine on which a server's storage is built. */
  open(): Engine {
    if (this.#inUse) {
      throw new FuturestoreError('DATA_IN_USE', `The data directory ${this.name} is in use. Close it first.`);
    }
    this.#inUse = true;
    // When LevelDB opens a database, it moves the content of its logs into durable files.
    this.#makeAllDurable();
    const crashCountAtOpen = this.#crashCount;
    const alive = (): boolean => this.#crashCount === crashCountAtOpen;
    const writeIfAlive = (write: Write): Promise<void> => (alive() ? this.#write(write) : neverSettled());
    return {
      where: this.name,
      syncedMark: this.#syncedMark,
      batch: (): EngineBatch => {
        const operations: [string, Buffer | undefined][] = [];
        return {
          get isEmpty() {
            return operations.length === 0;
          },
          put: (key, value) => void operations.push([key, value]),
          remove: (key) => void operations.push([key, undefined]),
          write: (sync) => writeIfAlive({ operations, sync, isFlush: false }),
        };
      },
      lastKey: (range) => Promise.resolve(keysIn(this.#current, range).at(-1)),
      view: (): Promise<View> => {
        const snapshot = new Map(this.#current);
        return Promise.resolve({
          rows: (prefix) => packedRows(cursorOver(snapshot, rangeOf(prefix)), prefix.length),
          close: () => Promise.resolve(),
        });
      },
      checkFiles: () => [],
      flush: () => writeIfAlive({ operations: [], sync: true, isFlush: true }),
      bufferBytes: 0,
      usedBytes: () => Promise.resolve(0),
      compact: () => Promise.resolve(),
      clear: (range) => {
        if (!alive()) return neverSettled();
        const operations = keysIn(this.#current, range).map((key) => [key, undefined] as const);
        apply(this.#current, operations);
        if (operations.length > 0) this.#batchesInLog.push({ operations, sync: false });
        return Promise.resolve();
      },
      markSynced: (batchNumber) => {
        if (!alive()) return;
        assert(
          batchNumber > (this.#syncedMark ?? 0),
          `synced batch ${batchNumber} after ${this.#syncedMark}`,
        );
        this.#syncedMark = batchNumber;
      },
      close: () => {
        if (alive()) this.#inUse = false;
        return Promise.resolve();
      },
    };
  }
}
