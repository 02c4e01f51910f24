/**
 * The table of futures, with indexes by key, by revision and by due time (a deadline or the end of a TTL). Every change of a key goes
 * through this table, which keeps the indexes consistent.
 *
 * The indexes refer to a key by a number, its row. To save memory, most rows hold only bytes, as on disk. A change has three stages:
 * 1. `put` changes the key's decoded form, a `KeyRecord`, and marks the key as dirty.
 * 2. After the log entry, `encodeChanged` replaces that object by bytes again.
 * 3. Some entries later, `writeChanged` passes the bytes of all dirty keys to the disk.
 *
 * A deleted key keeps its row, with a tombstone for subscribers that catch up later. `forgetOldest` finally removes the key altogether.
 */
import { absent, recordChecksum, summandOf, type RunningTotal } from '../../../lib/checksums/index.ts';
import type { Future } from '../../../protocol/index.ts';
import { assert } from '../assert.ts';
import { expired } from '../commands/transitions.ts';
import { NumberColumn } from '../indexes/columns.ts';
import { KeyOrder } from '../indexes/key-order.ts';
import type { RecordByteRange } from '../indexes/record-memory.ts';
import { RevisionIndex } from '../indexes/revision-index.ts';
import { inRevisionOrder } from '../indexes/revision-order.ts';
import { RowTimers } from '../indexes/row-timers.ts';
import { revisionTooHighError, type Counters } from './counters.ts';
import type { ExpiryGroups } from './expiry-groups.ts';
import type { FrozenFutures } from './frozen-records.ts';
import {
  checkLoadedDeletions,
  isTimeToYield,
  startLoading,
  tieLoadedFutures,
  type Loading,
} from './future-loading.ts';
import { decodeKeyRecord, encodeKeyRecord, keyRecordPrefix, scanPlainRecord } from './key-record-codec.ts';
import { dueAtMsOf, type KeyRecord, type KeyState, type ExpiryGroup } from './key-record.ts';
import { KeyRows } from './key-rows.ts';
import { Pins } from './pins.ts';
import { checkRecord, type StateTable, type WriteRecord } from './state-table.ts';
import type { SessionTable } from './sessions.ts';
import { Usage } from './usage.ts';

/** The row of a key that is not in the table, as `KeyRows.rowOf` returns it. */
const noRow = -1;

/** The most memory for replaced versions that slow readers have yet to read. */
const pinnedBytesMax = 64 * 1024 * 1024;

/** The tombstones that `forgetOldest` has dropped. The caller records how far deletions are forgotten, and which generations are used. */
interface Forgotten {
  readonly revision: number;
  /** The highest generation of the dropped keys. */
  readonly generation: number;
  readonly count: number;
}

/** A key whose record is to be written. */
interface DirtyKey {
  readonly key: string;
  /** `noRow` if the key was forgotten. */
  readonly row: number;
}

/** Ties the future to a session, whose end rejects it, or with `undefined` unties it. Updates both sides of the link. */
const setTiedSession = (record: KeyRecord, session: KeyState['tied']): void => {
  if (record.tied === session) return;
  record.tied?.tiedKeys?.delete(record);
  record.tied = session;
  if (session === undefined) return;
  session.tiedKeys ??= new Set();
  session.tiedKeys.add(record);
};

export class FutureTable implements StateTable {
  readonly prefix = keyRecordPrefix;
  readonly #rows = new KeyRows();
  /** The keys that have a future. */
  readonly liveKeys = new KeyOrder(this.#rows);
  /** The keys that have a tombstone. */
  readonly deletedKeys = new KeyOrder(this.#rows);
  /** All keys by the revision of their last change, including those with a tombstone. */
  readonly revisions = new RevisionIndex();
  readonly #tombstones = new RevisionIndex();
  /** Each row's due time, if it has one. */
  readonly timers = new RowTimers();
  readonly #expiries: ExpiryGroups;
  /** Each principal's use of its quotas. */
  readonly usage = new Usage();
  readonly pins = new Pins(pinnedBytesMax);
  /** The keys that have changed since the last `encodeChanged`. Each has `isQueuedForEncoding` set. */
  readonly #keysToEncode: KeyRecord[] = [];
  /** The keys whose disk records the next `writeChanged` must write or delete. */
  #dirtyKeys: DirtyKey[] = [];
  /** The revision of the latest change. */
  #lastRevision = 0;
  /** The value of `#lastRevision` at the last `writeChanged`. */
  #writtenRevision = 0;
  /** The total of the records on disk. */
  readonly #written: RunningTotal;
  /** Each row's part of that total. It cannot be computed from memory, which may be newer, or encoded differently. */
  readonly #writtenSummands = NumberColumn.narrow();
  /** A new table is filled from disk by `load` and `loadPlain`. Undefined after `finishLoad`. */
  #loading: Loading | undefined = startLoading();

  constructor(expiries: ExpiryGroups, written: RunningTotal) {
    this.#expiries = expiries;
    this.#written = written;
  }

  /** How many deletions are remembered. */
  get tombstoneCount(): number {
    return this.#tombstones.size;
  }

  /** How many records `writeChanged` would write. */
  get changed(): number {
    return this.#dirtyKeys.length;
  }

  find(key: string): KeyRecord | undefined {
    const row = this.#rows.rowOf(key);
    return row === noRow ? undefined : this.#rows.at(row, key);
  }

  keyOf(row: number): string {
    return this.#rows.keyOf(row);
  }

  /** The key's state in this row. Passing `key` saves decoding it. */
  at(row: number, key?: string): KeyRecord {
    return this.#rows.at(row, key);
  }

  // ---- changing ----

  /** Replaces the key's state. `existing` is the result of `find(key)`. The new future must already have `revision`. */
  put(
    key: string,
    existing: KeyRecord | undefined,
    newState: KeyState,
    revision: number,
    nowMs: number,
  ): void {
    const record = existing ?? this.#rows.create(key);
    this.#rows.keepDecoded(record);
    const wasDirty = this.#isDirty(record);
    this.#applyChange(record, newState, revision, nowMs);
    if (!wasDirty) return this.#markDirty(record);
    // The key has changed repeatedly since it was written. Keep its object until the next write, so that it is not decoded each time.
    record.staysDecoded = true;
    this.#queueForEncoding(record);
  }

  /**
   * Like `put`, for a future that expires together with others. To save disk writes, the key does not become dirty: one disk record, the
   * expiry group, lists all these futures until `rewriteExpired` updates their own records.
   */
  expire(record: KeyRecord, newState: KeyState, group: ExpiryGroup): void {
    this.#rows.keepDecoded(record);
    const wasDirty = this.#isDirty(record);
    this.#applyChange(record, newState, group.revision, group.atMs);
    // The key's own record is about to be written, so the group need not list it.
    if (wasDirty) return this.#queueForEncoding(record);
    group.keys.push(record.key);
    group.generations.push(record.lastGeneration);
    this.#expiries.add(group, record);
  }

  /**
   * Forgets all deletions of the oldest revision that has any, or returns `undefined` if they must be kept. They are forgotten together,
   * because a server that has loaded a snapshot may have them in another order.
   */
  forgetOldest(mayForget: (atMs: number) => boolean): Forgotten | undefined {
    const oldest = this.#tombstones.first;
    if (oldest === undefined) return undefined;
    const { tombstone } = this.#rows.at(oldest);
    if (tombstone === undefined || !mayForget(tombstone.atMs)) return undefined;
    const revision = this.#tombstones.revisionOf(oldest);
    const sameRevision: KeyRecord[] = [];
    // The walk starts after the given revision, and stops when the callback returns false.
    this.#tombstones.walk(revision - 1, (row, rowRevision) => {
      if (rowRevision !== revision) return false;
      sameRevision.push(this.#rows.at(row));
      return true;
    });
    let generation = 0;
    for (const record of sameRevision) {
      generation = Math.max(generation, record.lastGeneration);
      this.#removeTombstone(record);
      this.revisions.remove(record.row);
      // The next write removes or replaces the key's record, but the row may be reused before that.
      this.#setWritten(record.row, absent);
      this.#rows.forget(record);
      this.#markDirty(record);
    }
    return { revision, generation, count: sameRevision.length };
  }

  /** Moves every deadline and end of a TTL. No revision changes, so nobody may have read these times yet. */
  postponeDueTimes(byMs: number): void {
    for (const row of this.#rows.all()) {
      if (!this.timers.has(row)) continue;
      const record = this.#rows.at(row);
      const { future } = record;
      const atMs = future && dueAtMsOf(future);
      assert(future !== undefined && atMs !== undefined, 'a key that is never due has a timer');
      this.#rows.keepDecoded(record);
      record.future = {
        ...future,
        [future.state === 'pending' ? 'deadlineAtMs' : 'expiresAtMs']: atMs + byMs,
      };
      this.#setTimer(row, atMs + byMs);
      this.#markDirty(record);
      // Otherwise all these keys would be decoded at once.
      this.encodeChanged();
    }
  }

  /** Updates the key's state and all indexes. */
  #applyChange(record: KeyRecord, newState: KeyState, revision: number, nowMs: number): void {
    const { row } = record;
    this.#lastRevision = revision;
    // A new key has no revision yet.
    if (record.revision > 0) {
      this.pins.keepIfNeeded(record, revision);
      this.revisions.remove(row);
    }
    this.#setState(record, newState, revision, nowMs);
    this.revisions.append(row, revision);
    if (record.tombstone !== undefined) this.#tombstones.append(row, revision);
    const atMs = newState.future && dueAtMsOf(newState.future);
    this.#setTimer(row, atMs);
  }

  /** Whether the key has changed since the last `writeChanged`, and so is in `#dirtyKeys`. An expiry in a group does not put it there. */
  #isDirty(record: KeyRecord): boolean {
    return record.revision > this.#writtenRevision && record.expiryGroup === undefined;
  }

  /** Queues the key's own record to be encoded and written. The key then needs no expiry group any more. */
  #markDirty(record: KeyRecord): void {
    this.#expiries.leave(record);
    this.#dirtyKeys.push({ key: record.key, row: record.isForgotten ? noRow : record.row });
    this.#queueForEncoding(record);
  }

  #queueForEncoding(record: KeyRecord): void {
    if (record.isQueuedForEncoding) return;
    record.isQueuedForEncoding = true;
    this.#keysToEncode.push(record);
  }

  /**
   * Encodes the changed keys and drops their objects. Call it after each log entry: objects that lived until `writeChanged` would be
   * most of what V8 copies in a minor garbage collection.
   */
  encodeChanged(): void {
    for (const record of this.#keysToEncode) {
      record.isQueuedForEncoding = false;
      if (record.canStoreEncoded && !record.staysDecoded)
        this.#rows.storeEncoded(record.row, encodeKeyRecord(record));
    }
    this.#keysToEncode.length = 0;
  }

  /** Copies the state into the record, and updates the key indexes and quotas. The caller indexes its revision and due time. */
  #setState(record: KeyRecord, newState: KeyState, revision: number, nowMs: number): void {
    const { future, tied } = newState;
    assert(
      future === undefined || future.revision === revision,
      'a future has another revision than its change',
    );
    assert(
      tied === undefined || future?.state === 'pending',
      'a future that is not pending is tied to a session',
    );
    if (record.tombstone !== undefined) this.#removeTombstone(record);
    if (future === undefined) {
      if (record.future !== undefined) this.liveKeys.delete(record.key, record.row);
      record.tombstone = { atMs: nowMs, revision };
      this.deletedKeys.add(record.key, record.row);
    } else if (record.future === undefined) {
      this.liveKeys.add(record.key, record.row);
    }
    this.usage.replace(record, newState);
    record.future = future;
    record.payer = newState.payer;
    record.lastGeneration = newState.lastGeneration;
    record.createdRevision = newState.createdRevision;
    record.revision = revision;
    setTiedSession(record, tied);
  }

  #removeTombstone(record: KeyRecord): void {
    this.#tombstones.remove(record.row);
    this.deletedKeys.delete(record.key, record.row);
    record.tombstone = undefined;
  }

  /** Replaces the row's timer. `undefined` only cancels it. */
  #setTimer(row: number, atMs: number | undefined): void {
    if (this.timers.has(row)) this.timers.cancel(row);
    if (atMs !== undefined) this.timers.add(row, atMs);
  }

  // ---- writing to disk ----

  /** Queues up to `max` futures of expiry groups for `writeChanged`, so that their own records catch up and they leave their groups. */
  rewriteExpired(max: number): void {
    this.#expiries.rewriteWaiting(max, (record) => this.#markDirty(record));
  }

  /** Passes the record of each dirty key to `write`, or undefined to delete that of a forgotten key. */
  writeChanged(write: WriteRecord): void {
    this.encodeChanged();
    const dirtyKeys = this.#dirtyKeys;
    this.#dirtyKeys = [];
    this.#writtenRevision = this.#lastRevision;
    // A forgotten key can be listed more than once, but is written once. Without such keys, the cost of the set is saved.
    const hasForgottenKeys = dirtyKeys.some(({ row }) => row === noRow);
    const writtenKeys = hasForgottenKeys ? new Set<string>() : undefined;
    for (const { key, row } of dirtyKeys) {
      if (!this.#isCurrentRow(key, row)) continue;
      if (writtenKeys?.has(key) === true) continue;
      writtenKeys?.add(key);
      const recordKey = `${this.prefix}${key}`;
      const value = row === noRow ? undefined : this.#encodeAndRelease(row);
      if (value !== undefined) this.#setWritten(row, summandOf(recordChecksum(recordKey, value)));
      write(recordKey, value);
    }
    this.#rows.tidy();
  }

  #setWritten(row: number, summand: number): void {
    this.#written.replace(this.#writtenSummands.get(row), summand);
    this.#writtenSummands.set(row, summand);
  }

  /** False for an outdated entry of `#dirtyKeys`, whose key has since been forgotten or created again. A later entry covers that change. */
  #isCurrentRow(key: string, row: number): boolean {
    if (row === noRow) return this.#rows.rowOf(key) === noRow;
    const isRowInUse = this.revisions.revisionOf(row) > 0;
    return isRowInUse && this.#rows.hasKey(row, key);
  }

  /** Returns the key's encoded record, and drops its decoded object if the bytes can replace it. */
  #encodeAndRelease(row: number): Uint8Array {
    const encoded = this.#rows.encodedBytesAt(row);
    if (encoded !== undefined) return encoded;
    const record = this.#rows.at(row);
    const bytes = encodeKeyRecord(record);
    record.staysDecoded = false;
    if (record.canStoreEncoded) this.#rows.storeEncoded(row, bytes);
    return bytes;
  }

  /** Writes only the decoded keys. `freezeEncoded` has the others. */
  writeAll(write: WriteRecord): void {
    for (const record of this.#rows.decoded()) write(`${this.prefix}${record.key}`, encodeKeyRecord(record));
  }

  freezeEncoded(): FrozenFutures {
    // Deleted keys are always decoded.
    return { rows: this.liveKeys.all.toArray(), encoded: this.#rows.freezeEncoded() };
  }

  // ---- loading from disk ----

  load(recordKey: string, value: Uint8Array): void {
    const loading = this.#loading;
    assert(loading !== undefined, 'a record is loaded into a table that is in use');
    const loaded = decodeKeyRecord(recordKey, value);
    const { key, future, tiedSession } = loaded;
    checkRecord(recordKey, this.#rows.rowOf(key) === noRow, 'is there twice');
    if (key > loading.lastKey) loading.lastKey = key;
    const record = this.#rows.create(key);
    this.#setWritten(record.row, summandOf(recordChecksum(recordKey, value)));
    const loadedState = {
      future,
      lastGeneration: loaded.generation,
      createdRevision: loaded.createdRevision,
      tied: undefined,
      payer: loaded.payer,
    };
    this.#setState(record, loadedState, loaded.revision, loaded.changedAtMs);
    loading.revisions[record.row] = loaded.revision;
    const atMs = future && dueAtMsOf(future);
    if (atMs !== undefined) {
      loading.timerRows.push(record.row);
      loading.dueTimesMs.push(atMs);
    }
    // Tombstones and tied futures stay decoded. The others are stored as bytes, which must be in the canonical encoding.
    if (future === undefined) loading.deletions.push(record);
    else if (tiedSession !== undefined) loading.ties.push({ record, session: tiedSession });
    else this.#rows.storeEncoded(record.row, loaded.isCanonical ? value : encodeKeyRecord(record));
  }

  /**
   * The fast path of `load`: it copies the bytes without creating an object, because a million objects take seconds. Returns false if
   * the record needs `load`, as tombstones, rejections and tied futures do.
   */
  loadPlain(key: string, place: RecordByteRange, checksum: number): boolean {
    const loading = this.#loading;
    assert(loading !== undefined, 'a record is loaded into a table that is in use');
    const fields = scanPlainRecord(key, place);
    if (fields === undefined) return false;
    // Records usually arrive in key order. A key after all others needs no duplicate check and no search.
    const isLast = key > loading.lastKey;
    if (!isLast && this.#rows.rowOf(key) !== noRow) return false;
    const row = this.#rows.createEncoded(key, place);
    this.#setWritten(row, summandOf(checksum));
    if (isLast) {
      loading.lastKey = key;
      this.liveKeys.append(key, row);
    } else this.liveKeys.add(key, row);
    loading.revisions[row] = fields.revision;
    const isPending = fields.state === 'pending';
    this.usage.addKey(fields.producer, isPending, fields.valueTo - fields.valueFrom);
    const atMs = isPending ? fields.deadlineAtMs : fields.expiresAtMs;
    // A negative time means that there is none.
    if (atMs >= 0 && fields.state !== 'expired') {
      loading.timerRows.push(row);
      loading.dueTimesMs.push(atMs);
    }
    return true;
  }

  /** Builds what depends on all records: group expiries, ties to sessions, the revision indexes and the timers. */
  *finishLoad({
    counters,
    sessions,
  }: {
    readonly counters: Counters;
    readonly sessions: SessionTable;
  }): Generator<void, void, undefined> {
    assert(this.#loading !== undefined, 'loading ends twice');
    const loading = this.#loading;
    this.#loading = undefined;
    this.#lastRevision = counters.revision;
    this.#writtenRevision = counters.revision;
    yield* this.#applyLoadedExpiries(loading, counters);
    const revisionOf = (row: number): number => loading.revisions[row] ?? 0;
    const rowsByRevision = yield* inRevisionOrder(this.#rows.end, revisionOf);
    const newestRow = rowsByRevision.at(-1);
    if (newestRow !== undefined && revisionOf(newestRow) > counters.revision)
      throw revisionTooHighError(
        `${this.prefix}${this.keyOf(newestRow)}`,
        revisionOf(newestRow),
        counters.revision,
      );
    checkLoadedDeletions(loading, counters);
    yield;
    tieLoadedFutures(loading, sessions);
    for (const [index, row] of rowsByRevision.entries()) {
      if (isTimeToYield(index)) yield;
      this.revisions.append(row, revisionOf(row));
    }
    loading.deletions.sort((one, other) => one.revision - other.revision);
    for (const { row, revision } of loading.deletions) this.#tombstones.append(row, revision);
    yield* this.#setLoadedTimers(loading);
  }

  /** Expires the futures that an expiry group lists, and whose own disk records do not show the expiry yet. */
  *#applyLoadedExpiries({ revisions }: Loading, counters: Counters): Generator<void, void, undefined> {
    for (const group of this.#expiries.takeLoaded(counters.revision)) {
      for (const [index, key] of group.keys.entries()) {
        const record = this.find(key);
        const future = record?.future;
        if (record === undefined || future === undefined) continue;
        const lacksExpiry =
          future.generation === group.generations[index] && record.revision < group.revision;
        if (!lacksExpiry) continue;
        this.#replaceLoaded(record, expired(future, group.revision, group.atMs));
        revisions[record.row] = group.revision;
        this.#expiries.add(group, record);
      }
      this.#expiries.finishLoaded(group);
      yield;
    }
  }

  #replaceLoaded(record: KeyRecord, expiredFuture: Future): void {
    this.#rows.keepDecoded(record);
    // An expired future has no value, so no principal's quota pays for one.
    this.usage.replace(record, { future: expiredFuture, payer: undefined });
    record.future = expiredFuture;
    record.payer = undefined;
    record.revision = expiredFuture.revision;
  }

  *#setLoadedTimers({ timerRows, dueTimesMs }: Loading): Generator<void, void, undefined> {
    for (const [index, row] of timerRows.entries()) {
      if (isTimeToYield(index)) yield;
      // A key in an expiry group is always decoded. Testing that first avoids decoding all other rows.
      const hasExpired = this.#rows.isDecoded(row) && this.at(row).expiryGroup !== undefined;
      if (!hasExpired) this.#setTimer(row, dueTimesMs[index]);
    }
  }
}
