/**
 * A hash set of Petri net markings, which numbers them in the order of their discovery. Each marking is packed into a fixed number of
 * 32-bit words, and is passed as an array and an offset. One array has all markings in that order. A second one, the index, is a hash
 * table with linear probing, whose slots refer to the markings by number.
 *
 * A small table grows by copying. A large one reserves all the memory that it may use at once, and the operating system commits only the
 * pages that are written. With the index (four bytes per slot, at most 60 % full), a marking of two words uses 15 to 21 bytes.
 */
const initialSlots = 1 << 10;
const loadFactorMax = 0.6;
const freeSlot = 0;
const bytesPerWord = 4;
const bytesPerSlot = 4;

/** Above this number of markings, all memory is reserved at once. */
const growByCopyingMax = 1 << 16;

/** The peak memory per marking. While the index grows, both the old one and the new one of twice its size exist. */
const bytesPerMarkingMax = (words: number): number =>
  bytesPerWord * words + (bytesPerSlot + 2 * bytesPerSlot) / loadFactorMax;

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
  readonly #wordsPerMarking: number;
  readonly #countMax: number;
  #markings: Int32Array;
  /** The index. A slot holds a marking's number plus one, because 0 is `freeSlot`. */
  #slots = new Int32Array(initialSlots);
  #slotMask = initialSlots - 1;
  #count = 0;
  /** The result of `prefetch`. It is stored only so that the compiler cannot optimise the reads away. */
  prefetched = 0;

  /** `words`: the number of 32-bit words in one marking. */
  constructor(words: number, memoryBytes: number) {
    this.#wordsPerMarking = words;
    this.#countMax = Math.min(2 ** 30, Math.floor(memoryBytes / bytesPerMarkingMax(words)));
    this.#markings = new Int32Array(initialSlots * words);
  }

  get count(): number {
    return this.#count;
  }

  /** No more markings may be added. */
  get isFull(): boolean {
    return this.#count >= this.#countMax;
  }

  /** The words of all markings, concatenated. `grow` may replace the array. */
  get states(): Int32Array {
    return this.#markings;
  }

  /** The slot at which the search for a marking starts, for `prefetch` and `add`. */
  slotOf(words: Int32Array, offset: number): number {
    return hashOf(words, offset, offset + this.#wordsPerMarking) & this.#slotMask;
  }

  /**
   * Loads the slots into the CPU cache before a series of `add` calls. The CPU overlaps these reads, whereas `add` would wait for each
   * cache miss in turn. That saves a sixth of the time on a large state space.
   */
  prefetch(startSlots: Int32Array, count: number): void {
    let seen = 0;
    for (let index = 0; index < count; index += 1) {
      seen |= this.#slots[startSlots[index] as number] as number;
    }
    this.prefetched = seen;
  }

  /** Adds the marking if it is new, and returns its number. `startSlot` must come from a call of `slotOf` after the last `grow`. */
  add(words: Int32Array, offset: number, startSlot: number): number {
    const slots = this.#slots;
    let slot = startSlot;
    while (slots[slot] !== freeSlot) {
      const number = (slots[slot] as number) - 1;
      if (this.#markingEquals(number, words, offset)) return number;
      slot = (slot + 1) & this.#slotMask;
    }
    const newNumber = this.#appendMarking(words, offset);
    slots[slot] = newNumber + 1;
    return newNumber;
  }

  /** The marking's number, or -1. */
  find(words: Int32Array, offset: number): number {
    let slot = this.slotOf(words, offset);
    while (this.#slots[slot] !== freeSlot) {
      const number = (this.#slots[slot] as number) - 1;
      if (this.#markingEquals(number, words, offset)) return number;
      slot = (slot + 1) & this.#slotMask;
    }
    return -1;
  }

  #markingEquals(number: number, words: Int32Array, offset: number): boolean {
    const width = this.#wordsPerMarking;
    const markings = this.#markings;
    const start = number * width;
    for (let index = 0; index < width; index += 1)
      if (markings[start + index] !== words[offset + index]) return false;
    return true;
  }

  #appendMarking(words: Int32Array, offset: number): number {
    const width = this.#wordsPerMarking;
    const markings = this.#markings;
    const number = this.#count;
    const start = number * width;
    for (let index = 0; index < width; index += 1) markings[start + index] = words[offset + index] as number;
    this.#count += 1;
    return number;
  }

  /** Makes room for `more` markings. Call it before computing their slots. */
  grow(more: number): void {
    const neededCount = this.#count + more;
    if (neededCount * this.#wordsPerMarking > this.#markings.length) this.#growMarkings(neededCount);
    // One marking can lead to thousands of new ones, so doubling the index once may not be enough.
    while (neededCount > this.#slots.length * loadFactorMax) this.#growSlots();
  }

  #growMarkings(neededCount: number): void {
    // A large table reserves more than `#countMax`, because callers check `isFull` only between batches of markings.
    const capacity = neededCount <= growByCopyingMax ? 4 * neededCount : this.#countMax + neededCount;
    const markings = new Int32Array(capacity * this.#wordsPerMarking);
    markings.set(this.#markings.subarray(0, this.#count * this.#wordsPerMarking));
    this.#markings = markings;
  }

  #growSlots(): void {
    const size = this.#slots.length * 2;
    this.#slots = new Int32Array(size);
    this.#slotMask = size - 1;
    const slots = this.#slots;
    for (let number = 0; number < this.#count; number += 1) {
      let slot = this.slotOf(this.#markings, number * this.#wordsPerMarking);
      while (slots[slot] !== freeSlot) slot = (slot + 1) & this.#slotMask;
      slots[slot] = number + 1;
    }
  }
}
