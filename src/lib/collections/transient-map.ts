/** V8's smallest table has room for this many insertions. */
const smallestRoom = 4;
/** A larger map is not copied, because that takes too long at once. It gets new tables rarely anyway. */
const copiedMax = 1024;

/**
 * A Map for entries that soon go again, such as requests. An iteration need not see entries that are set meanwhile.
 *
 * A normal Map of such entries makes garbage that only a full collection frees. It needs a new table after some insertions, and V8
 * lets the old table refer to the new one, for the sake of iterators. If an old table has got into V8's old generation, it keeps
 * all later tables there, with everything that was ever in them. This map begins with a new Map instead, before it needs a new
 * table. Together with `keepObjectsYoung` (cli/daemons/server-memory.ts) this takes a sixth off the processor time of a settle.
 */
export class TransientMap<Key, Value> {
  #entries = new Map<Key, Value>();
  #insertions = 0;

  get size(): number {
    return this.#entries.size;
  }

  has(key: Key): boolean {
    return this.#entries.has(key);
  }

  get(key: Key): Value | undefined {
    return this.#entries.get(key);
  }

  set(key: Key, value: Value): void {
    const { size } = this.#entries;
    if (this.#insertions >= smallestRoom + 2 * size && size <= copiedMax) {
      this.#entries = size === 0 ? new Map() : new Map(this.#entries);
      this.#insertions = size;
    }
    this.#insertions += 1;
    this.#entries.set(key, value);
  }

  delete(key: Key): boolean {
    return this.#entries.delete(key);
  }

  clear(): void {
    if (this.#insertions === 0) return;
    this.#entries = new Map();
    this.#insertions = 0;
  }

  keys(): IterableIterator<Key> {
    return this.#entries.keys();
  }

  values(): IterableIterator<Value> {
    return this.#entries.values();
  }

  [Symbol.iterator](): IterableIterator<[Key, Value]> {
    return this.#entries[Symbol.iterator]();
  }
}
