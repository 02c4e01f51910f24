/**
 * Stores Raft's log and the replicated state in a key-value engine.
 *
 * The state's records share a numbered key prefix, their generation (unrelated to a future's). A received snapshot is staged in a new
 * generation, and activated by switching to it.
 *
 * Recovery must detect batches that the engine has lost. Each synced batch is therefore linked into a `BatchChain`, which numbers it, so
 * that a gap shows. The number of the latest one, the synced mark, is also kept in a separate file, so that a loss at the end shows too.
 * The `Ledger` does the same for single records.
 */
import assert from 'node:assert/strict';
import { asLogIndex } from '../raft/index.ts';
import type { Configuration, LogIndex, SnapshotPoint } from '../raft/index.ts';
import { FuturestoreError, type PackedRecords } from '../../protocol/index.ts';
import { BatchChain } from './batch-chain.ts';
import { checkedState } from './checked-state.ts';
import type { Engine, EngineBatch, View } from './engine.ts';
import { generationRange, keys, logKey, peerPrefix, stateRange, statePrefix } from './keyspaces.ts';
import { Ledger } from './ledger.ts';
import { encodeHardState, encodeSnapshotPoint } from './points.ts';
import {
  encodeEntry,
  encodeIdentity,
  encodeNumbers,
  encodePair,
  encodeStateRecord,
  formatVersion,
} from './records.ts';
import { Reclaimer } from './reclaimer.ts';
import { readDisk, emptyLogPosition } from './recovery.ts';
import type { DiskContents, Position } from './recovery.ts';
import { withChecksum } from '../../lib/checksums/index.ts';
import { GenerationStaging } from './staging.ts';
import type {
  Recovered,
  SnapshotReader,
  SnapshotStaging,
  Storage,
  StorageIdentity,
  WriteBatch,
} from './types.ts';
import { checkView, snapshotOfView } from './view-checks.ts';

const firstGeneration = 1;

/** The second number in the record of the start count. It is part of the stored format, and has no meaning. */
const legacyStartsField = 1;

/** A snapshot stores a key's length in two bytes. */
const stateKeyLengthMax = 0xffff;
/** Keys are stored with one byte for each character. */
const printableAscii = /^[\x20-\x7e]+$/;

const emptyDisk = (identity: StorageIdentity, diskId: Uint8Array): DiskContents => ({
  identity: { ...identity, formatVersion, diskId },
  starts: 0,
  lineage: [],
  peerRecords: new Map(),
  writes: new BatchChain('writes', 0, 0),
  staging: new BatchChain('staging', 0, 0),
  hardState: undefined,
  snapshot: undefined,
  entries: [],
  applied: emptyLogPosition,
  generation: firstGeneration,
  generationHighest: firstGeneration,
  ledger: new Ledger(),
});

/**
 * Invariants: logBase <= applied <= last. The engine has exactly the log entries logBase + 1 … last. The records of the present
 * generation are the state as of `applied`.
 */
export class KeyValueStorage implements Storage {
  /** What was on the disk when it was opened. `entries` is writable, so that `forgetEntries` can free it. */
  readonly recovered: Omit<Recovered, 'entries'> & { entries: Recovered['entries'] };
  readonly #engine: Engine;
  /** Numbers the synced batches of `write`. */
  readonly #writes: BatchChain;
  /** Numbers the batches of received snapshots. */
  readonly #stagingChain: BatchChain;
  readonly #ledger: Ledger;
  #generation: number;
  /** The highest generation in use so far, including staged ones. */
  #generationHighest: number;
  /** The index after which the log starts. */
  #logBase: LogIndex;
  /** The index of the last log entry. */
  #last: LogIndex;
  #applied: Position;
  /** The snapshot that is being received, or waits for its activation. */
  #staging: GenerationStaging | undefined;
  #writeInProgress: Promise<void> | undefined;
  #hasWritten = false;
  /**
   * The hard state and peer records that have changed since the last synced batch; undefined stands for a removal. A crash can lose an
   * unsynced batch although later ones survive, so every batch repeats these records until one is synced.
   */
  readonly #unsynced = new Map<string, Buffer | undefined>();
  #failure: FuturestoreError | undefined;
  #closed = false;
  /** A frozen view of the engine from the start of the process. It is kept until `readState` has read the state from it. */
  #startupView: View | undefined;
  /** Removals of old generations that are under way. */
  readonly #generationRemovals = new Set<Promise<void>>();
  readonly #reclaimer: Reclaimer;

  private constructor(engine: Engine, disk: DiskContents, view: View) {
    this.#engine = engine;
    this.#reclaimer = new Reclaimer(engine, (error) => void this.#fail(error));
    this.#startupView = view;
    this.#writes = disk.writes;
    this.#stagingChain = disk.staging;
    this.#ledger = disk.ledger;
    this.#generation = disk.generation;
    this.#generationHighest = disk.generationHighest;
    this.#logBase = disk.snapshot?.index ?? emptyLogPosition.index;
    this.#last = asLogIndex(this.#logBase + disk.entries.length);
    this.#applied = disk.applied;
    this.recovered = {
      hardState: disk.hardState,
      snapshot: disk.snapshot,
      entries: disk.entries,
      applied: disk.applied,
      starts: disk.starts + 1,
      lineage: disk.lineage,
      peerRecords: disk.peerRecords,
      diskId: disk.identity.diskId,
    };
  }

  /** `makeDiskId` returns 16 random bytes. It is called only for a new directory. */
  static async open(
    engine: Engine,
    identity: StorageIdentity,
    makeDiskId: () => Uint8Array,
  ): Promise<KeyValueStorage> {
    const view = await engine.view();
    try {
      return await KeyValueStorage.#recover(view, engine, identity, makeDiskId);
    } catch (error) {
      await view.close();
      throw error;
    }
  }

  /** Reads the disk or initialises a new one, counts this start, and removes leftovers. */
  static async #recover(
    view: View,
    engine: Engine,
    identity: StorageIdentity,
    makeDiskId: () => Uint8Array,
  ): Promise<KeyValueStorage> {
    const existing = await readDisk(engine, view, identity);
    const isNewDisk = existing === undefined;
    const disk = existing ?? emptyDisk(identity, makeDiskId());
    const storage = new KeyValueStorage(engine, disk, view);
    // A crash right after a disk's first batch leaves no synced mark. Recovery accepts that only while there is a single batch, so the
    // mark must be written before the batch below.
    if (!isNewDisk && engine.syncedMark === undefined) engine.markSynced(disk.writes.number);
    const batch = engine.batch();
    if (isNewDisk) {
      storage.#setMeta(batch, keys.identity, encodeIdentity(keys.identity, disk.identity));
      storage.#writeGeneration(batch);
    }
    storage.#setMeta(
      batch,
      keys.starts,
      encodePair(keys.starts, storage.recovered.starts, legacyStartsField),
    );
    storage.#setMeta(
      batch,
      keys.lastStartWithTotals,
      encodeNumbers(keys.lastStartWithTotals, [storage.recovered.starts]),
    );
    const batchNumber = disk.writes.link(batch, storage.#last);
    // The totals get the new count in the same batch. Otherwise a second start would take them for outdated, and accept a damaged state.
    storage.#storeTotals(batch);
    await batch.write(/* sync */ true);
    engine.markSynced(batchNumber);
    // Remove all other generations, which are left over from replaced states and incomplete snapshots.
    const currentRange = generationRange(disk.generation);
    await engine.clear({ from: stateRange.from, below: currentRange.from });
    await engine.clear({ from: currentRange.below, below: stateRange.below });
    return storage;
  }

  async *readState(): AsyncGenerator<PackedRecords, void, undefined> {
    const view = this.#startupView;
    assert(view !== undefined, 'the state was read twice');
    try {
      for await (const records of checkedState(
        this.#engine.where,
        view,
        this.#generation,
        this.#ledger.state,
      )) {
        assert(!this.#hasWritten, 'the state was read after the first write');
        yield records;
      }
    } finally {
      this.#startupView = undefined;
      await view.close();
    }
  }

  /** Frees the recovered log entries, once the caller has taken them. */
  forgetEntries(): void {
    this.recovered.entries = [];
  }

  async write(batch: WriteBatch): Promise<void> {
    if (this.#failure !== undefined) throw this.#failure;
    assert(this.#writeInProgress === undefined, 'a write was begun before the one before was answered');
    assert(!this.#closed, 'a write was begun after the storage was closed');
    this.#hasWritten = true;
    const engineBatch = this.#engine.batch();
    const oldGeneration = this.#generation;
    let sync: boolean;
    try {
      this.#addChangesThatNeedSync(engineBatch, batch);
      sync = batch.sync || !engineBatch.isEmpty;
      this.#addHardStateAndPeerRecords(engineBatch, batch);
    } catch (error) {
      // Fields such as `#last` may already include changes that will never be written.
      this.#fail(error);
      throw error;
    }
    // Only a synced batch gets a number in the chain, because losing an unsynced one is not damage.
    const number = sync ? this.#writes.link(engineBatch, this.#last) : undefined;
    if (sync) this.#unsynced.clear();
    this.#storeTotals(engineBatch);
    this.#writeInProgress = this.#awaitWrite(engineBatch.write(sync), number, oldGeneration, batch);
    return this.#writeInProgress;
  }

  /** Waits for the engine, and updates the synced mark. If the batch activated a snapshot, the old generation is then removed. */
  async #awaitWrite(
    written: Promise<void>,
    syncedNumber: number | undefined,
    oldGeneration: number,
    { compactTo, stateBytes }: WriteBatch,
  ): Promise<void> {
    try {
      await written;
      if (syncedNumber !== undefined) this.#engine.markSynced(syncedNumber);
    } catch (error) {
      throw this.#fail(error);
    } finally {
      this.#writeInProgress = undefined;
    }
    if (oldGeneration !== this.#generation) this.#clearInBackground(oldGeneration);
    if (compactTo !== undefined) this.#reclaimer.logCut(compactTo.index, stateBytes);
  }

  /** Adds the changes on which later batches depend. Without a sync, a later batch could survive a crash that loses them. */
  #addChangesThatNeedSync(into: EngineBatch, batch: WriteBatch): void {
    if (batch.activate !== undefined) this.#activate(into, batch.activate, batch.sync);
    if (batch.truncateFrom !== undefined) this.#truncate(into, batch.truncateFrom);
    this.#appendEntries(into, batch);
    this.#writeState(into, batch);
    if (batch.compactTo !== undefined) this.#compact(into, batch.compactTo);
    // The lineage lists the server processes that have used this disk. Peers use it to recognise an outdated copy of the disk.
    if (batch.lineage !== undefined)
      this.#setMeta(into, keys.lineage, encodeNumbers(keys.lineage, batch.lineage));
    // `outdated` is the reason why this disk must not be opened again.
    if (batch.outdated !== undefined)
      this.#setMeta(into, keys.outdated, withChecksum(keys.outdated, Buffer.from(batch.outdated)));
    assert(
      this.#logBase <= this.#applied.index && this.#applied.index <= this.#last,
      `applied ${this.#applied.index} is outside of the log, ${this.#logBase} to ${this.#last}`,
    );
  }

  /** Makes the staged snapshot the present state, and discards the whole log. */
  #activate(into: EngineBatch, point: SnapshotPoint, sync: boolean): void {
    const staging = this.#staging;
    assert(sync, 'the activation of a snapshot must be synced');
    assert(
      staging !== undefined &&
        staging.complete &&
        staging.point.index === point.index &&
        staging.point.term === point.term,
      `the snapshot at index ${point.index} was activated, but it is not staged completely`,
    );
    assert(
      point.index > this.#applied.index,
      `the snapshot at index ${point.index} is not ahead of the state at ${this.#applied.index}`,
    );
    staging.activated();
    this.#staging = undefined;
    this.#generation = staging.generation;
    this.#ledger.state = staging.total;
    this.#writeGeneration(into);
    this.#removeEntries(into, this.#logBase + 1, this.#last);
    this.#setLogBase(into, point);
    this.#last = point.index;
    this.#setApplied(into, point);
  }

  #truncate(into: EngineBatch, from: LogIndex): void {
    assert(
      from > this.#applied.index,
      `entry ${from} was to be truncated, ${this.#applied.index} is applied`,
    );
    this.#removeEntries(into, from, this.#last);
    if (from <= this.#last) this.#last = asLogIndex(from - 1);
  }

  #appendEntries(into: EngineBatch, { entries }: WriteBatch): void {
    let previousTerm = 0;
    for (const entry of entries) {
      // An explicit `if`, so that the message is built only when it is needed.
      if (entry.index !== this.#last + 1)
        assert.fail(`entry ${entry.index} was written after entry ${this.#last}`);
      if (entry.term < previousTerm)
        assert.fail(
          `entry ${entry.index} of term ${entry.term} was written after one of term ${previousTerm}`,
        );
      const key = logKey(entry.index);
      const record = encodeEntry(key, entry);
      into.put(key, record);
      this.#ledger.appendEntry(record);
      this.#last = entry.index;
      previousTerm = entry.term;
    }
  }

  #writeState(into: EngineBatch, { stateWrites, stateTotal, applied }: WriteBatch): void {
    if (stateTotal !== undefined || stateWrites.length > 0) this.#ledger.state = stateTotal;
    const prefix = statePrefix(this.#generation);
    for (const { key, value } of stateWrites) {
      if (key.length > stateKeyLengthMax || !printableAscii.test(key))
        assert.fail(`the state key "${key}" is not printable ASCII`);
      if (value === undefined) into.remove(prefix + key);
      else into.put(prefix + key, encodeStateRecord(key, value));
    }
    if (applied === undefined) return;
    assert(
      applied.index >= this.#applied.index && applied.term >= this.#applied.term,
      `applied went back from ${this.#applied.index} to ${applied.index}`,
    );
    this.#setApplied(into, applied);
  }

  /** These records force no sync. They are added to `#unsynced`, all of which then goes into the batch. */
  #addHardStateAndPeerRecords(into: EngineBatch, { hardState, peerWrites = [] }: WriteBatch): void {
    if (hardState !== undefined) {
      const { commit } = hardState;
      assert(
        commit <= this.#last,
        `the commit index ${commit} is beyond the last written entry, ${this.#last}`,
      );
      this.#unsynced.set(keys.hardState, withChecksum(keys.hardState, encodeHardState(hardState)));
    }
    for (const { key, value } of peerWrites) {
      assert(printableAscii.test(key), `the key "${key}" of what a peer told is not printable ASCII`);
      const fullKey = peerPrefix + key;
      this.#unsynced.set(fullKey, value === undefined ? undefined : withChecksum(fullKey, value));
    }
    for (const [key, value] of this.#unsynced) this.#setMeta(into, key, value);
  }

  #compact(into: EngineBatch, point: SnapshotPoint): void {
    const { index } = point;
    assert(index <= this.#applied.index, `compaction to ${index}, only ${this.#applied.index} is applied`);
    assert(index >= this.#logBase, `compaction to ${index}, the log already begins after ${this.#logBase}`);
    this.#removeEntries(into, this.#logBase + 1, index);
    this.#setLogBase(into, point);
  }

  #removeEntries(into: EngineBatch, from: number, last: number): void {
    if (from > last) return;
    for (let index = from; index <= last; index += 1) into.remove(logKey(index));
    this.#ledger.removeEntries(from - this.#logBase - 1, last - from + 1);
  }

  /** Writes the hard state or a record under meta/. Undefined removes it. */
  #setMeta(into: EngineBatch, key: string, record: Buffer | undefined): void {
    if (record === undefined) into.remove(key);
    else into.put(key, record);
    this.#ledger.setMeta(key, record);
  }

  /** Every batch has the totals. They stay right if an unsynced batch is lost, because the next one repeats its records. */
  #storeTotals(into: EngineBatch): void {
    this.#ledger.store(into, this.recovered.starts, this.#writes.number);
  }

  /** Stores which generation is active, and the number of the last staging batch, so that recovery can tell if a part of it is lost. */
  #writeGeneration(into: EngineBatch): void {
    this.#setMeta(
      into,
      keys.generation,
      encodePair(keys.generation, this.#generation, this.#stagingChain.number),
    );
  }

  #setLogBase(into: EngineBatch, point: SnapshotPoint): void {
    this.#setMeta(into, keys.logBase, withChecksum(keys.logBase, encodeSnapshotPoint(point)));
    this.#logBase = point.index;
  }

  #setApplied(into: EngineBatch, { index, term }: Position): void {
    this.#setMeta(into, keys.applied, encodePair(keys.applied, index, term));
    this.#applied = { index, term };
  }

  #fail(cause: unknown): FuturestoreError {
    this.#failure ??= new FuturestoreError(
      'UNAVAILABLE',
      `A write to ${this.#engine.where} failed. The state of the disk is unknown, so this process must exit. ` +
        'Check the disk (free space, health), then restart the server.',
      { cause },
    );
    return this.#failure;
  }

  #clearInBackground(generation: number): void {
    const clearing = this.#engine
      .clear(generationRange(generation))
      .catch((error: unknown) => void this.#fail(error))
      .finally(() => this.#generationRemovals.delete(clearing));
    this.#generationRemovals.add(clearing);
  }

  /** Opens the state on disk for reading as a snapshot. `configuration`: Raft's members at the applied index. */
  async openSnapshot(
    configuration: Configuration | ((applied: LogIndex) => Configuration),
  ): Promise<SnapshotReader> {
    const { view, batchNumber } = await this.#viewOfAllWrites();
    try {
      return await snapshotOfView(this.#engine.where, view, batchNumber, configuration);
    } catch (error) {
      await view.close();
      throw error;
    }
  }

  async *check(): AsyncGenerator<number, void, undefined> {
    const { view, batchNumber } = await this.#viewOfAllWrites();
    try {
      yield* checkView(this.#engine.where, view, batchNumber);
    } finally {
      await view.close();
    }
    yield* this.#engine.checkFiles();
  }

  /** Also returns the number of a synced batch that the view must have. */
  async #viewOfAllWrites(): Promise<{ readonly view: View; readonly batchNumber: number }> {
    assert(!this.#closed, 'the storage was read after it was closed');
    const batchNumber = this.#writes.number;
    // Wait for the current write, so that the view includes it. If it fails, the disk's content is unknown.
    await this.#writeInProgress?.catch(() => undefined);
    if (this.#failure !== undefined) throw this.#failure;
    return { view: await this.#engine.view(), batchNumber };
  }

  get failure(): FuturestoreError | undefined {
    return this.#failure;
  }

  async stageSnapshot(point: SnapshotPoint): Promise<SnapshotStaging> {
    if (this.#failure !== undefined) throw this.#failure;
    assert(!this.#closed, 'a snapshot was staged after the storage was closed');
    const older = this.#staging;
    this.#generationHighest += 1;
    const staging = new GenerationStaging(
      this.#engine,
      this.#stagingChain,
      this.#generationHighest,
      point,
      (error) => void this.#fail(error),
    );
    this.#staging = staging;
    // Stagings share one batch chain, so the older one must stop writing before the new one starts.
    await older?.discard();
    return staging;
  }

  async close(): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    await this.#writeInProgress?.catch(() => undefined);
    await this.#reclaimer.stop();
    await this.#staging?.whenIdle();
    await Promise.all(this.#generationRemovals);
    await this.#startupView?.close();
    await this.#engine.close();
  }
}
