/**
 * All packed markings that were found, numbered in the order of their discovery, and a hash table that finds them again.
 *
 * Markings are never moved: a small table grows by copying, and one step later it reserves all the memory that it may use, of
 * which the operating system gives only the pages that are written. With the hash table (an index of four bytes, at most
 * 60 % full) a marking of two words takes 15 to 21 bytes.
 */
const slotsAtFirst = 1 << 10;
const fullShare = 0.6;

/** From so many markings on, memory is reserved as a whole. */
const copiedMax = 1 << 16;

/** The hash table is made anew when it grows, while the old one is still there. */
const bytesPerMarkingMax = (words: number): number => 4 * words + (4 + 8) / fullShare;

const hashOf = (words: Int32Array, offset: number, end: number): number => {
  let hash = 0;
  for (let at = offset; at < end; at += 1) {
    hash = Math.imul(hash ^ (words[at] as number), 0x9e3779b1) ^ (hash >>> 15);
  }
  hash ^= hash >>> 15;
  hash = Math.imul(hash, 0x2c1b3c6d);
  return hash ^ (hash >>> 13);
};

export class MarkingTable {
  readonly #width: number;
  readonly #countMax: number;
  #states: Int32Array;
  /** Number of a marking plus one; 0 is free. */
  #slots = new Int32Array(slotsAtFirst);
  #slotMask = slotsAtFirst - 1;
  #count = 0;
  /** What `prefetch` read. Nobody wants it, but without it the compiler would leave the reads out. */
  prefetched = 0;

  /** `words`: of one marking. */
  constructor(words: number, memoryBytes: number) {
    this.#width = words;
    this.#countMax = Math.min(2 ** 30, Math.floor(memoryBytes / bytesPerMarkingMax(words)));
    this.#states = new Int32Array(slotsAtFirst * words);
  }

  get count(): number {
    return this.#count;
  }

  /** No more markings may be added. */
  get isFull(): boolean {
    return this.#count >= this.#countMax;
  }

  /** The words of all markings, one behind the other. Another array after an addition. */
  get states(): Int32Array {
    return this.#states;
  }

  /** Where the search for a marking begins; for `prefetch` and `add`. */
  slotOf(words: Int32Array, offset: number): number {
    return hashOf(words, offset, offset + this.#width) & this.#slotMask;
  }

  /**
   * Reads the slots, and nothing else. The processor fetches them from memory side by side, where `add` would wait for
   * one after the other: a sixth of the time of a large state space.
   */
  prefetch(slots: Int32Array, count: number): void {
    let seen = 0;
    for (let index = 0; index < count; index += 1) {
      seen |= this.#slots[slots[index] as number] as number;
    }
    this.prefetched = seen;
  }

  /** The marking's number; if it is new, the number is the former `count`. `slot`: from `slotOf`, since the last `grow`. */
  add(words: Int32Array, offset: number, slot: number): number {
    const width = this.#width;
    const states = this.#states;
    const slots = this.#slots;
    for (let at = slot; ; at = (at + 1) & this.#slotMask) {
      const number = slots[at] as number;
      if (number === 0) {
        const to = this.#count * width;
        for (let index = 0; index < width; index += 1) states[to + index] = words[offset + index] as number;
        this.#count += 1;
        slots[at] = this.#count;
        return this.#count - 1;
      }
      const from = (number - 1) * width;
      let index = 0;
      while (index < width && states[from + index] === words[offset + index]) index += 1;
      if (index === width) return number - 1;
    }
  }

  /** The marking's number, or -1. */
  find(words: Int32Array, offset: number): number {
    const width = this.#width;
    for (let at = this.slotOf(words, offset); ; at = (at + 1) & this.#slotMask) {
      const number = this.#slots[at] as number;
      if (number === 0) return -1;
      const from = (number - 1) * width;
      let index = 0;
      while (index < width && this.#states[from + index] === words[offset + index]) index += 1;
      if (index === width) return number - 1;
    }
  }

  /** Makes room for so many more. To be called before their slots are computed. */
  grow(more: number): void {
    const wanted = this.#count + more;
    if (wanted * this.#width > this.#states.length) this.#growStates(wanted);
    // One marking can lead to thousands of new ones, and in a full table the search for a free slot has no end.
    while (wanted > this.#slots.length * fullShare) this.#growSlots();
  }

  #growStates(wanted: number): void {
    const larger = wanted <= copiedMax ? 4 * wanted : this.#countMax + wanted;
    const states = new Int32Array(larger * this.#width);
    states.set(this.#states.subarray(0, this.#count * this.#width));
    this.#states = states;
  }

  #growSlots(): void {
    const size = this.#slots.length * 2;
    this.#slots = new Int32Array(size);
    this.#slotMask = size - 1;
    const slots = this.#slots;
    for (let number = 0; number < this.#count; number += 1) {
      let at = this.slotOf(this.#states, number * this.#width);
      while (slots[at] !== 0) at = (at + 1) & this.#slotMask;
      slots[at] = number + 1;
    }
  }
}
