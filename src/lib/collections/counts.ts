/** A count per item. An item whose count is zero uses no memory. */
export class Counts<T> {
  readonly #counts = new Map<T, number>();

  /** How many different things there are. */
  get size(): number {
    return this.#counts.size;
  }

  of(thing: T): number {
    return this.#counts.get(thing) ?? 0;
  }

  /** Returns how many there are now. */
  add(thing: T, count = 1): number {
    const sum = this.of(thing) + count;
    if (sum > 0) this.#counts.set(thing, sum);
    else this.#counts.delete(thing);
    return sum;
  }

  [Symbol.iterator](): IterableIterator<[T, number]> {
    return this.#counts.entries();
  }
}
