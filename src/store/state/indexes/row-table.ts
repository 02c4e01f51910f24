/**
 * An open-addressing hash table from keys to row numbers. Unlike a `Map`, it does not store the keys, which saves 80 MB and a sixth of the
 * startup time with a million futures.
 */
import type { RowKeys } from './row-keys.ts';

const slotsMin = 1024;
/** Limits linear probing, as a defence against hash flooding. Further keys overflow into a Map, whose hashes are unpredictable. */
const probesMax = 64;
/** Slot markers. They cannot collide with hashes, which are always negative. */
const free = 0;
const deleted = 1;
const isOccupied = (hashOrMarker: number): boolean => hashOrMarker < 0;
const signBit = 0x8000_0000;

const hashOf = (key: string): number => {
  let hash = key.length;
  for (let i = 0; i < key.length; i++) hash = (Math.imul(hash, 31) + key.charCodeAt(i)) | 0;
  // Every bit must depend on all characters, because the lowest ones choose the slot.
  hash = Math.imul(hash ^ (hash >>> 16), 0x45d9f3b);
  return (hash ^ (hash >>> 16)) | signBit;
};

export class RowTable {
  /** Knows the key of each row, for comparisons. */
  readonly #keys: RowKeys;
  /** By slot: the key's hash, or a marker. `#rows` has the slot's row at the same index. */
  #hashes = new Int32Array(slotsMin);
  #rows = new Uint32Array(slotsMin);
  /** How many slots have a row or are marked as deleted. */
  #used = 0;
  /** How many slots have a row. */
  #live = 0;
  readonly #overflow = new Map<string, number>();

  constructor(keys: RowKeys) {
    this.#keys = keys;
  }

  get size(): number {
    return this.#live + this.#overflow.size;
  }

  /** Returns -1 if the key is not there. */
  get(key: string): number {
    const slot = this.#slotOf(key);
    return slot < 0 ? (this.#overflow.get(key) ?? -1) : this.#rowAt(slot);
  }

  /** The key must be new. */
  add(key: string, row: number): void {
    // Keep the load factor at or below 5/8.
    if ((this.#used + 1) * 8 > this.#hashes.length * 5) this.#rehash();
    if (!this.#tryPut(row, hashOf(key))) this.#overflow.set(key, row);
  }

  /** Returns the row, or -1 if the key was not there. */
  delete(key: string): number {
    const slot = this.#slotOf(key);
    if (slot < 0) {
      const row = this.#overflow.get(key) ?? -1;
      this.#overflow.delete(key);
      return row;
    }
    this.#hashes[slot] = deleted;
    this.#live -= 1;
    return this.#rowAt(slot);
  }

  /** In no particular order. No key may be added during the walk, since a table that grows gives its rows other places. */
  *rows(): Generator<number, void, undefined> {
    for (const [slot, hash] of this.#hashes.entries()) if (isOccupied(hash)) yield this.#rowAt(slot);
    yield* this.#overflow.values();
  }

  #rowAt(slot: number): number {
    return this.#rows[slot] ?? -1;
  }

  /** Returns -1 if the key is not in a slot. */
  #slotOf(key: string): number {
    const hash = hashOf(key);
    const hashes = this.#hashes;
    const slotMask = hashes.length - 1;
    for (let probe = 0; probe < probesMax; probe += 1) {
      const slot = (hash + probe) & slotMask;
      const found = hashes[slot];
      if (found === free) return -1;
      if (found === hash && this.#keys.hasKey(this.#rowAt(slot), key)) return slot;
    }
    return -1;
  }

  /** Returns false if there is no slot near enough. */
  #tryPut(row: number, hash: number): boolean {
    const hashes = this.#hashes;
    const slotMask = hashes.length - 1;
    for (let probe = 0; probe < probesMax; probe += 1) {
      const slot = (hash + probe) & slotMask;
      const found = hashes[slot] ?? free;
      if (isOccupied(found)) continue;
      if (found === free) this.#used += 1;
      hashes[slot] = hash;
      this.#rows[slot] = row;
      this.#live += 1;
      return true;
    }
    return false;
  }

  #rehash(): void {
    const hashes = this.#hashes;
    const rows = this.#rows;
    let slots = slotsMin;
    while (slots < (this.#live + 1) * 2) slots *= 2;
    this.#hashes = new Int32Array(slots);
    this.#rows = new Uint32Array(slots);
    this.#used = 0;
    this.#live = 0;
    for (const [slot, hash] of hashes.entries()) {
      const row = rows[slot] ?? -1;
      if (isOccupied(hash) && !this.#tryPut(row, hash)) this.#overflow.set(this.#keys.keyOf(row), row);
    }
  }
}
