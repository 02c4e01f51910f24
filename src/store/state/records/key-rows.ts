/**
 * All keys that the state knows. Each has a row, which is a number, and is either awake or rests.
 *
 * Nearly all keys rest: what is known of them is a record as on disk, in memory that V8 does not look into. A key is awake,
 * with an object of its own, while an entry that changes it is applied, and as long as something refers to that object: a
 * session, the memory of a deletion, or a group of expiries. A key that changes often is awake until its record is written.
 */
import { TransientMap } from '../../../lib/collections/index.ts';
import { assert } from '../assert.ts';
import { RecordMemory, type RecordPlace } from '../indexes/record-memory.ts';
import { charactersAt, compareTexts, type SortableKeys } from '../indexes/row-keys.ts';
import { RowTable } from '../indexes/row-table.ts';
import { KeyRecord } from './key-record.ts';
import {
  compareStoredKey,
  hasStoredKey,
  readStoredKey,
  storedCharactersAt,
  storedKeyOf,
} from './stored-key.ts';

export class KeyRows implements SortableKeys {
  readonly #memory = new RecordMemory();
  readonly #awake = new TransientMap<number, KeyRecord>();
  readonly #rows = new RowTable(this);
  readonly #freeRows: number[] = [];
  #end = 0;

  get size(): number {
    return this.#rows.size;
  }

  /** All rows are below this. */
  get end(): number {
    return this.#end;
  }

  /** In no particular order. */
  all(): Generator<number, void, undefined> {
    return this.#rows.rows();
  }

  /** The row of the key, or -1. */
  rowOf(key: string): number {
    return this.#rows.get(key);
  }

  isAwake(row: number): boolean {
    return this.#awake.has(row);
  }

  keyOf(row: number): string {
    const awake = this.#awake.get(row);
    return awake === undefined ? storedKeyOf(this.#placeOf(row)) : awake.key;
  }

  hasKey(row: number, key: string): boolean {
    const awake = this.#awake.get(row);
    return awake === undefined ? hasStoredKey(this.#placeOf(row), key) : awake.key === key;
  }

  compare(row: number, key: string, from: number): number {
    const awake = this.#awake.get(row);
    return awake === undefined
      ? compareStoredKey(this.#placeOf(row), key, from)
      : compareTexts(awake.key, key);
  }

  charactersAt(row: number, from: number): number {
    const awake = this.#awake.get(row);
    return awake === undefined ? storedCharactersAt(this.#placeOf(row), from) : charactersAt(awake.key, from);
  }

  #placeOf(row: number): RecordPlace {
    const place = this.#memory.find(row);
    assert(place !== undefined, 'a key has neither an object nor a record');
    return place;
  }

  /** What is known of the key in this row. Call `wake` before you change it. `key` saves time if the caller has it. */
  at(row: number, key?: string): KeyRecord {
    const awake = this.#awake.get(row);
    if (awake !== undefined) return awake;
    const { future, createdRevision, payer } = readStoredKey(this.#placeOf(row), key);
    const record = new KeyRecord(future.key, row);
    record.future = future;
    record.lastGeneration = future.generation;
    record.createdRevision = createdRevision;
    record.revision = future.revision;
    record.payer = payer;
    return record;
  }

  /** The record of a key that rests, as on disk. */
  recordAt(row: number): Uint8Array | undefined {
    const place = this.#memory.find(row);
    return place?.bytes.subarray(place.from, place.to);
  }

  /** The key must be new. It is awake. */
  create(key: string): KeyRecord {
    const row = this.#takeRow();
    const record = new KeyRecord(key, row);
    this.#awake.set(row, record);
    this.#rows.add(key, row);
    return record;
  }

  /** The key must be new. It rests, and this is its record. Returns its row. */
  createResting(key: string, { bytes, from, to }: RecordPlace): number {
    const row = this.#takeRow();
    this.#memory.copy(row, bytes, from, to);
    this.#rows.add(key, row);
    return row;
  }

  #takeRow(): number {
    const row = this.#freeRows.pop() ?? this.#end;
    if (row === this.#end) this.#end += 1;
    return row;
  }

  /** From now on this object is what is known of the key. */
  wake(record: KeyRecord): void {
    const awake = this.#awake.get(record.row);
    if (awake === record) return;
    assert(awake === undefined, 'a key has two objects');
    this.#awake.set(record.row, record);
    this.#memory.remove(record.row);
  }

  /** `bytes` is the record of the key. They are copied. */
  rest(row: number, bytes: Uint8Array): void {
    this.#memory.put(row, bytes);
    this.#awake.delete(row);
  }

  /** Gives the memory of holes back, a part at a time. */
  tidy(): void {
    this.#memory.tidy();
  }

  /** Forgets the key, which must be awake. */
  forget({ key, row }: KeyRecord): void {
    assert(this.#rows.delete(key) === row, 'a key is forgotten twice');
    this.#awake.delete(row);
    this.#freeRows.push(row);
  }
}
