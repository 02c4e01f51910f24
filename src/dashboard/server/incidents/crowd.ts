/**
 * The union of several sets of names, without copying them. A thousand incidents can block the same ten thousand nodes, and share these
 * sets.
 */
export class Crowd implements Iterable<string> {
  readonly #sets: readonly ReadonlySet<string>[];
  readonly #without: ReadonlySet<string>;
  readonly size: number;

  constructor(sets: Iterable<ReadonlySet<string>>, without: ReadonlySet<string> = new Set()) {
    this.#sets = [...new Set(sets)];
    this.#without = without;
    // Only the names in the smaller ones are looked up.
    const [largest, ...others] = this.#sets.toSorted((a, b) => b.size - a.size);
    let size = largest?.size ?? 0;
    const counted = new Set<string>();
    for (const set of others) for (const name of set) if (largest?.has(name) !== true) counted.add(name);
    size += counted.size;
    for (const name of without) if (this.#sets.some((set) => set.has(name))) size -= 1;
    this.size = size;
  }

  has(name: string): boolean {
    return !this.#without.has(name) && this.#sets.some((set) => set.has(name));
  }

  /** Each name once, in the order of the sets. */
  *[Symbol.iterator](): Iterator<string> {
    for (const [place, set] of this.#sets.entries())
      for (const name of set)
        if (!this.#without.has(name) && !this.#sets.slice(0, place).some((earlier) => earlier.has(name)))
          yield name;
  }

  first(count: number): readonly string[] {
    const names: string[] = [];
    for (const name of this) if (names.push(name) >= count) break;
    return names;
  }
}
