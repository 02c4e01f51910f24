/**
 * Deadlines, earliest first. A binary min-heap in two arrays, which uses 16 bytes per deadline. An obsolete deadline stays
 * in the heap until it has passed, or until `tidy` removes it.
 */
export class Deadlines<Item> {
  /** Whether the item still has this deadline. */
  readonly #counts: (item: Item, atMs: number) => boolean;
  #items: Item[] = [];
  #atMs: number[] = [];

  constructor(counts: (item: Item, atMs: number) => boolean) {
    this.#counts = counts;
  }

  get size(): number {
    return this.#items.length;
  }

  add(item: Item, atMs: number): void {
    this.#items.push(item);
    this.#atMs.push(atMs);
    this.#up(this.#items.length - 1);
  }

  /** The earliest deadline that counts. `Infinity` if there is none. */
  next(): number {
    for (;;) {
      const first = this.#items[0];
      if (first === undefined) return Infinity;
      const atMs = this.#at(0);
      if (this.#counts(first, atMs)) return atMs;
      this.#removeFirst();
    }
  }

  /** Removes and returns the item with the earliest deadline, if that has passed. */
  takePassed(nowMs: number): Item | undefined {
    if (this.next() > nowMs) return undefined;
    const first = this.#items[0];
    this.#removeFirst();
    return first;
  }

  /** Removes and returns the items whose deadline has passed, the earliest first. */
  passed(nowMs: number): Item[] {
    const items: Item[] = [];
    for (let item = this.takePassed(nowMs); item !== undefined; item = this.takePassed(nowMs))
      items.push(item);
    return items;
  }

  /** Removes the deadlines that no longer count, if they are the majority. `living`: an upper bound for the number of the others. */
  tidy(living: number): void {
    if (this.#items.length < 1024 || this.#items.length < living * 2) return;
    const items: Item[] = [];
    const atMs: number[] = [];
    for (const [place, item] of this.#items.entries()) {
      if (!this.#counts(item, this.#at(place))) continue;
      items.push(item);
      atMs.push(this.#at(place));
    }
    this.#items = items;
    this.#atMs = atMs;
    for (let place = items.length >> 1; place >= 0; place -= 1) this.#down(place);
  }

  #at(place: number): number {
    return this.#atMs[place] ?? Infinity;
  }

  #swap(a: number, b: number): void {
    const [first, second] = [this.#items[a], this.#items[b]];
    const [firstMs, secondMs] = [this.#at(a), this.#at(b)];
    if (first === undefined || second === undefined) throw new RangeError(`no deadlines ${a} and ${b}`);
    this.#items[a] = second;
    this.#items[b] = first;
    this.#atMs[a] = secondMs;
    this.#atMs[b] = firstMs;
  }

  #removeFirst(): void {
    const last = this.#items.length - 1;
    if (last > 0) this.#swap(0, last);
    this.#items.pop();
    this.#atMs.pop();
    this.#down(0);
  }

  #up(from: number): void {
    let child = from;
    while (child > 0) {
      const parent = (child - 1) >> 1;
      if (this.#at(parent) <= this.#at(child)) return;
      this.#swap(parent, child);
      child = parent;
    }
  }

  #down(from: number): void {
    let parent = from;
    for (;;) {
      const left = 2 * parent + 1;
      const child = this.#at(left + 1) < this.#at(left) ? left + 1 : left;
      if (this.#at(parent) <= this.#at(child)) return;
      this.#swap(parent, child);
      parent = child;
    }
  }
}
