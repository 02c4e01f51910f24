/**
 * The union of several sets of names, minus the `excluded` names. The sets are not copied, because a thousand incidents can block the same
 * ten thousand nodes.
 */
export class NameUnion implements Iterable<string> {
  readonly #sets: readonly ReadonlySet<string>[];
  readonly #excluded: ReadonlySet<string>;
  readonly size: number;

  constructor(sets: Iterable<ReadonlySet<string>>, excluded: ReadonlySet<string> = new Set()) {
    this.#sets = [...new Set(sets)];
    this.#excluded = excluded;
    const excludedMembers = [...excluded].filter((name) => isInAny(this.#sets, name));
    this.size = unionSize(this.#sets) - excludedMembers.length;
  }

  has(name: string): boolean {
    return !this.#excluded.has(name) && isInAny(this.#sets, name);
  }

  /** Each name once, in the order of the sets. */
  *[Symbol.iterator](): Iterator<string> {
    for (const [index, set] of this.#sets.entries()) {
      const earlierSets = this.#sets.slice(0, index);
      for (const name of set) {
        if (this.#excluded.has(name) || isInAny(earlierSets, name)) continue;
        yield name;
      }
    }
  }

  first(count: number): readonly string[] {
    const names: string[] = [];
    for (const name of this) {
      names.push(name);
      if (names.length >= count) break;
    }
    return names;
  }
}

const isInAny = (sets: readonly ReadonlySet<string>[], name: string): boolean =>
  sets.some((set) => set.has(name));

/** Counts the distinct names, without iterating over the largest set. */
const unionSize = (sets: readonly ReadonlySet<string>[]): number => {
  const [largest, ...others] = sets.toSorted((a, b) => b.size - a.size);
  if (largest === undefined) return 0;
  const outsideLargest = new Set<string>();
  for (const set of others) {
    for (const name of set) if (!largest.has(name)) outsideLargest.add(name);
  }
  return largest.size + outsideLargest.size;
};
