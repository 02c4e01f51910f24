/**
 * Stores all keys of the state. Each key has a row number, and one of two forms:
 *
 * - Encoded: only the bytes of its record, as on disk, outside V8's heap. Nearly all keys have this form.
 * - Decoded: a `KeyRecord` object. A key has this form while a log entry changes it and, if it changes often, until it is written to disk.
 *   Three kinds of keys stay decoded: deleted keys, keys tied to a session, and keys whose expiry is not in their own disk record.
 *
 * The methods of `SortableKeys` let the indexes compare keys in either form.
 */
import { TransientMap } from '../../../lib/collections/index.ts';
import { assert } from '../assert.ts';
import { RecordMemory, type RecordByteRange } from '../indexes/record-memory.ts';
import { charactersAt, compareTexts, type SortableKeys } from '../indexes/row-keys.ts';
import { RowTable } from '../indexes/row-table.ts';
import { KeyRecord } from './key-record.ts';
import { decodeStoredFuture } from './stored-future.ts';
import { compareStoredKey, hasStoredKey, storedCharactersAt, storedKeyOf } from './stored-key.ts';

export class KeyRows implements SortableKeys {
  readonly #encodedByRow = new RecordMemory();
  readonly #decodedByRow = new TransientMap<number, KeyRecord>();
  readonly #rowsByKey = new RowTable(this);
  readonly #freeRows: number[] = [];
  #end = 0;

  get size(): number {
    return this.#rowsByKey.size;
  }

  /** All rows are below this. */
  get end(): number {
    return this.#end;
  }

  /** In no particular order. */
  all(): Generator<number, void, undefined> {
    return this.#rowsByKey.rows();
  }

  /** The row of the key, or -1. */
  rowOf(key: string): number {
    return this.#rowsByKey.get(key);
  }

  isDecoded(row: number): boolean {
    return this.#decodedByRow.has(row);
  }

  keyOf(row: number): string {
    const decoded = this.#decodedByRow.get(row);
    return decoded === undefined ? storedKeyOf(this.#encodedAt(row)) : decoded.key;
  }

  hasKey(row: number, key: string): boolean {
    const decoded = this.#decodedByRow.get(row);
    return decoded === undefined ? hasStoredKey(this.#encodedAt(row), key) : decoded.key === key;
  }

  /** Negative if the row's key sorts before `key`, and positive if after. The first `from` characters are known to be equal. */
  compare(row: number, key: string, from: number): number {
    const decoded = this.#decodedByRow.get(row);
    return decoded === undefined
      ? compareStoredKey(this.#encodedAt(row), key, from)
      : compareTexts(decoded.key, key);
  }

  /** Four characters of the row's key, starting at `from`, packed into a number that sorts like them. */
  charactersAt(row: number, from: number): number {
    const decoded = this.#decodedByRow.get(row);
    return decoded === undefined
      ? storedCharactersAt(this.#encodedAt(row), from)
      : charactersAt(decoded.key, from);
  }

  #encodedAt(row: number): RecordByteRange {
    const place = this.#encodedByRow.find(row);
    assert(place !== undefined, 'a key has neither an object nor a record');
    return place;
  }

  /** The key's state. For an encoded key this is a copy, so call `keepDecoded` before changing it. Passing `key` saves decoding it. */
  at(row: number, key?: string): KeyRecord {
    const decoded = this.#decodedByRow.get(row);
    if (decoded !== undefined) return decoded;
    const { future, createdRevision, payer } = decodeStoredFuture(this.#encodedAt(row), key);
    const record = new KeyRecord(future.key, row);
    record.future = future;
    record.lastGeneration = future.generation;
    record.createdRevision = createdRevision;
    record.revision = future.revision;
    record.payer = payer;
    return record;
  }

  /** The key's bytes, as on disk. Undefined if the key is decoded. */
  encodedBytesAt(row: number): Uint8Array | undefined {
    const place = this.#encodedByRow.find(row);
    return place?.bytes.subarray(place.from, place.to);
  }

  /** The encoded keys' bytes as they are now, whatever changes later. */
  freezeEncoded(): Pick<RecordMemory, 'find'> {
    return this.#encodedByRow.freeze();
  }

  /** In no particular order. */
  decoded(): Iterable<KeyRecord> {
    return this.#decodedByRow.values();
  }

  /** Adds a new key, which is decoded. */
  create(key: string): KeyRecord {
    const row = this.#takeRow();
    const record = new KeyRecord(key, row);
    this.#decodedByRow.set(row, record);
    this.#rowsByKey.add(key, row);
    return record;
  }

  /** Adds a new key in encoded form, and returns its row. */
  createEncoded(key: string, { bytes, from, to }: RecordByteRange): number {
    const row = this.#takeRow();
    this.#encodedByRow.copy(row, bytes, from, to);
    this.#rowsByKey.add(key, row);
    return row;
  }

  #takeRow(): number {
    const freeRow = this.#freeRows.pop();
    if (freeRow !== undefined) return freeRow;
    this.#end += 1;
    return this.#end - 1;
  }

  /** Makes this object the key's state, and drops the encoded record. */
  keepDecoded(record: KeyRecord): void {
    const decoded = this.#decodedByRow.get(record.row);
    if (decoded === record) return;
    assert(decoded === undefined, 'a key has two objects');
    this.#decodedByRow.set(record.row, record);
    this.#encodedByRow.remove(record.row);
  }

  /** Replaces the key's object by a copy of `bytes`, its encoded record. */
  storeEncoded(row: number, bytes: Uint8Array): void {
    this.#encodedByRow.put(row, bytes);
    this.#decodedByRow.delete(row);
  }

  /** Reclaims some of the memory of replaced and removed records. */
  tidy(): void {
    this.#encodedByRow.tidy();
  }

  /** Forgets the key, which must be decoded. */
  forget({ key, row }: KeyRecord): void {
    const deletedRow = this.#rowsByKey.delete(key);
    assert(deletedRow === row, 'a key is forgotten twice');
    this.#decodedByRow.delete(row);
    this.#freeRows.push(row);
  }
}
