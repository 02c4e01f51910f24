/**
 * A set of rows (numbers that stand for keys) sorted by key, in chunks of a few hundred. Adding or deleting a row shifts at most one chunk.
 *
 * The keys are stored elsewhere, and reading one usually misses the CPU cache. So a chunk stores an abbreviation with each row: the four
 * characters that follow the chunk's common prefix, packed into a number that sorts like them. With the prefix `nodes/`, the key
 * `nodes/web1/out` is abbreviated to `web1`. Abbreviations decide nearly all comparisons: with 200,000 futures, a write is applied in 5.8
 * instead of 9.5 µs.
 */
import { assert } from '../assert.ts';
import { charactersAt, type SortableKeys } from './row-keys.ts';

const chunkMax = 512;
/** A chunk with fewer rows is merged with a neighbour, if the result still has room to grow. */
const sparseBelow = chunkMax / 4;
const mergedMax = (chunkMax / 4) * 3;
/** `append` fills a chunk only this far, which leaves space for later insertions. */
const appendedMax = (chunkMax / 4) * 3;
/** The capacity of a new chunk, in rows. V8 needs no separate buffer for such a small typed array. */
const capacityMin = 8;
/** After a split, the prefix is extended only if it grows by at least this many characters. */
const prefixGrowthMin = 2;

interface Chunk {
  /** The lower bound of the chunk's keys. The first chunk also holds lower keys. */
  readonly floor: string;
  /** A prefix of all keys in the chunk, not necessarily the longest. */
  prefix: string;
  /** Two numbers per row: its abbreviation, and then the row itself. */
  items: Uint32Array;
  /** The number of rows. `items` may have space for more. */
  length: number;
}

const commonPrefix = (one: string, other: string): string => {
  let length = 0;
  while (length < one.length && one.charCodeAt(length) === other.charCodeAt(length)) length += 1;
  return one.slice(0, length);
};

const makeChunk = (floor: string, prefix: string, rows: number): Chunk => {
  let capacity = capacityMin;
  while (capacity < rows) capacity *= 2;
  return { floor, prefix, items: new Uint32Array(capacity * 2), length: rows };
};

const abbreviationAt = ({ items }: Chunk, at: number): number => items[at * 2] ?? 0;
const rowAt = ({ items }: Chunk, at: number): number => items[at * 2 + 1] ?? 0;

/** A row must leave the set before it gets another key. */
export class OrderedRows {
  readonly #keys: SortableKeys;
  /** No chunk is empty. */
  readonly #chunks: Chunk[] = [];
  #size = 0;

  constructor(keys: SortableKeys) {
    this.#keys = keys;
  }

  get size(): number {
    return this.#size;
  }

  /** The row with the first key. */
  get first(): number | undefined {
    const chunk = this.#chunks[0];
    return chunk === undefined ? undefined : rowAt(chunk, 0);
  }

  /** All rows in the order of their keys. It reads no key. */
  toArray(): Uint32Array {
    const rows = new Uint32Array(this.#size);
    let end = 0;
    for (const chunk of this.#chunks)
      for (let at = 0; at < chunk.length; at += 1) rows[end++] = rowAt(chunk, at);
    return rows;
  }

  /** The key must be new. */
  add(key: string, row: number): void {
    this.#add(key, row, 0);
  }

  /** The key must sort after all others. Unlike `add`, this needs no search. */
  append(key: string, row: number): void {
    let chunk = this.#chunks.at(-1);
    if (chunk === undefined || chunk.length >= appendedMax) {
      chunk = makeChunk(key, key, 0);
      this.#chunks.push(chunk);
    }
    this.#makeFit(chunk, key);
    this.#insert(chunk, chunk.length, key, row);
  }

  /** Adds new keys, which must be sorted. `rows` is a parallel array. */
  addSorted(keys: readonly string[], rows: readonly number[]): void {
    let chunkIndex = 0;
    for (const [index, key] of keys.entries()) chunkIndex = this.#add(key, rows[index] ?? 0, chunkIndex);
  }

  /** The row must be there with this key. */
  delete(key: string, row: number): void {
    const chunkIndex = this.#chunkIndexOf(key, 0);
    const chunk = this.#chunks[chunkIndex];
    const at = chunk === undefined ? -1 : this.#indexOf(chunk, key, row);
    assert(chunk !== undefined && at >= 0, 'a key is taken from an order that it is not in');
    chunk.items.copyWithin(at * 2, at * 2 + 2, chunk.length * 2);
    chunk.length--;
    this.#size--;
    if (chunk.length < sparseBelow) this.#mergeSparse(chunkIndex, chunk);
  }

  /**
   * Visits rows in key order, starting at `from`. `visit` returns one of:
   * - the key that it was given, to continue with the next row;
   * - a greater key, to skip ahead to that key;
   * - undefined, to stop.
   */
  scan(from: string, visit: (key: string, row: number) => string | undefined): void {
    let chunkIndex = this.#chunkIndexOf(from, 0);
    let chunk = this.#chunks[chunkIndex];
    let at = chunk === undefined ? 0 : this.#lowerBound(chunk, from);
    while (chunk !== undefined) {
      while (at < chunk.length) {
        const row = rowAt(chunk, at);
        const key = this.#keys.keyOf(row);
        const next = visit(key, row);
        if (next === undefined) return;
        at++;
        if (next === key) continue;
        // Skip ahead to `next`. It is usually in this chunk, so search the chunks only if a later one starts below it.
        const followingChunk = this.#chunks[chunkIndex + 1];
        if (followingChunk !== undefined && followingChunk.floor < next) {
          chunkIndex = this.#chunkIndexOf(next, chunkIndex + 1);
          chunk = this.#chunkAt(chunkIndex);
        }
        at = this.#lowerBound(chunk, next);
      }
      at = 0;
      chunkIndex++;
      chunk = this.#chunks[chunkIndex];
    }
  }

  /** Returns the index of the chunk that received the key. The search starts at chunk `from`. */
  #add(key: string, row: number, from: number): number {
    if (this.#chunks.length === 0) this.#chunks.push(makeChunk(key, key, 0));
    let chunkIndex = this.#chunkIndexOf(key, from);
    if (this.#chunkAt(chunkIndex).length === chunkMax) {
      this.#split(chunkIndex, key);
      chunkIndex = this.#chunkIndexOf(key, chunkIndex);
    }
    const chunk = this.#chunkAt(chunkIndex);
    this.#makeFit(chunk, key);
    this.#insert(chunk, this.#lowerBound(chunk, key), key, row);
    return chunkIndex;
  }

  /** Shortens the chunk's prefix and grows its array, as the key requires. */
  #makeFit(chunk: Chunk, key: string): void {
    if (!key.startsWith(chunk.prefix)) {
      chunk.prefix = commonPrefix(chunk.prefix, key);
      this.#recomputeAbbreviations(chunk);
    }
    const capacity = chunk.items.length / 2;
    if (chunk.length < capacity) return;
    const { items } = chunk;
    chunk.items = new Uint32Array(items.length * 2);
    chunk.items.set(items);
  }

  #insert(chunk: Chunk, at: number, key: string, row: number): void {
    chunk.items.copyWithin(at * 2 + 2, at * 2, chunk.length * 2);
    chunk.items[at * 2] = charactersAt(key, chunk.prefix.length);
    chunk.items[at * 2 + 1] = row;
    chunk.length++;
    this.#size++;
  }

  /** Splits a full chunk. A key after all others gets a new chunk instead, so that ascending keys fill their chunks. */
  #split(chunkIndex: number, key: string): void {
    const chunk = this.#chunkAt(chunkIndex);
    const isLastChunk = chunkIndex === this.#chunks.length - 1;
    if (isLastChunk && this.#lowerBound(chunk, key) === chunk.length) {
      this.#chunks.push(makeChunk(key, key, 0));
      return;
    }
    const half = chunk.length / 2;
    const upper = makeChunk(this.#keys.keyOf(rowAt(chunk, half)), chunk.prefix, half);
    upper.items.set(chunk.items.subarray(half * 2));
    chunk.length = half;
    this.#chunks.splice(chunkIndex + 1, 0, upper);
    this.#extendPrefix(chunk);
    this.#extendPrefix(upper);
  }

  /** After a split, the keys may have a longer common prefix. */
  #extendPrefix(chunk: Chunk): void {
    const first = this.#keys.keyOf(rowAt(chunk, 0));
    const prefix = commonPrefix(first, this.#keys.keyOf(rowAt(chunk, chunk.length - 1)));
    if (prefix.length < chunk.prefix.length + prefixGrowthMin) return;
    chunk.prefix = prefix;
    this.#recomputeAbbreviations(chunk);
  }

  #recomputeAbbreviations(chunk: Chunk): void {
    const from = chunk.prefix.length;
    for (let at = 0; at < chunk.length; at++)
      chunk.items[at * 2] = this.#keys.charactersAt(rowAt(chunk, at), from);
  }

  #chunkAt(chunkIndex: number): Chunk {
    const chunk = this.#chunks[chunkIndex];
    assert(chunk !== undefined, 'there is no chunk for a key');
    return chunk;
  }

  /** The index of the last chunk whose floor is not above the key, but at least `from`. Pass 0 as `from` to search all chunks. */
  #chunkIndexOf(key: string, from: number): number {
    let low = from;
    let high = this.#chunks.length;
    if (from > 0) {
      // The chunk is probably close to `from`, so narrow the range in doubling steps before the binary search.
      for (let step = 1; low + step < high; step *= 2) {
        if (this.#chunkAt(low + step).floor > key) high = low + step;
        else low += step;
      }
    }
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#chunkAt(middle).floor <= key) low = middle + 1;
      else high = middle;
    }
    return Math.max(from, low - 1);
  }

  /** The first place in the chunk whose key is not below `key`. */
  #lowerBound(chunk: Chunk, key: string): number {
    const { prefix, length } = chunk;
    if (!key.startsWith(prefix)) return key < prefix ? 0 : length;
    const abbreviation = charactersAt(key, prefix.length);
    let low = 0;
    let high = length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const middleAbbreviation = abbreviationAt(chunk, middle);
      const isBelow =
        middleAbbreviation === abbreviation
          ? this.#keys.compare(rowAt(chunk, middle), key, prefix.length) < 0
          : middleAbbreviation < abbreviation;
      if (isBelow) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** The row's index in the chunk, or -1. Reads no keys. */
  #indexOf(chunk: Chunk, key: string, row: number): number {
    const { prefix, length } = chunk;
    const abbreviation = charactersAt(key, prefix.length);
    let low = 0;
    let high = length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (abbreviationAt(chunk, middle) < abbreviation) low = middle + 1;
      else high = middle;
    }
    // Several keys can have the same abbreviation. Look for the row among them.
    let at = low;
    while (at < length && abbreviationAt(chunk, at) === abbreviation && rowAt(chunk, at) !== row) at++;
    return at < length && rowAt(chunk, at) === row ? at : -1;
  }

  #mergeSparse(chunkIndex: number, chunk: Chunk): void {
    // A missing neighbour counts as full, so that it is never merged.
    const lengthOf = (at: number): number => this.#chunks[at]?.length ?? chunkMax;
    if (chunk.length === 0) this.#chunks.splice(chunkIndex, 1);
    else if (lengthOf(chunkIndex - 1) + chunk.length <= mergedMax) this.#merge(chunkIndex - 1);
    else if (lengthOf(chunkIndex + 1) + chunk.length <= mergedMax) this.#merge(chunkIndex);
  }

  /** Merges a chunk with the next one. */
  #merge(chunkIndex: number): void {
    const one = this.#chunkAt(chunkIndex);
    const other = this.#chunkAt(chunkIndex + 1);
    const merged = makeChunk(one.floor, commonPrefix(one.prefix, other.prefix), one.length + other.length);
    merged.items.set(one.items.subarray(0, one.length * 2));
    merged.items.set(other.items.subarray(0, other.length * 2), one.length * 2);
    if (one.prefix !== merged.prefix || other.prefix !== merged.prefix) this.#recomputeAbbreviations(merged);
    this.#chunks.splice(chunkIndex, 2, merged);
  }
}
