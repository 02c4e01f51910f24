import type { Window } from '../../models/index.ts';

const groupRows = 100;

/** Tracks row positions in a virtualized list. A row that has not been rendered yet is assumed to have the average height. */
export class RowHeights {
  readonly #known = new Map<number, number>();
  /** What is known of `groupRows` rows together, so that few numbers are added while somebody scrolls. */
  readonly #groups: { count: number; height: number }[] = [];
  readonly #guess: number;
  #sum = 0;

  constructor(guess: number) {
    this.#guess = guess;
  }

  /** Returns whether that is new. */
  learn(row: number, height: number): boolean {
    const before = this.#known.get(row);
    if (before === height) return false;
    this.#known.set(row, height);
    const more = height - (before ?? 0);
    this.#sum += more;
    const group = (this.#groups[Math.floor(row / groupRows)] ??= { count: 0, height: 0 });
    group.height += more;
    if (before === undefined) group.count += 1;
    return true;
  }

  /** How high all rows before this one are. */
  before(row: number): number {
    const group = Math.floor(row / groupRows);
    let known = 0;
    let height = 0;
    for (let place = 0; place < group; place += 1) {
      known += this.#groups[place]?.count ?? 0;
      height += this.#groups[place]?.height ?? 0;
    }
    for (let other = group * groupRows; other < row; other += 1) {
      const itsHeight = this.#known.get(other);
      if (itsHeight === undefined) continue;
      known += 1;
      height += itsHeight;
    }
    return height + (row - known) * this.#average();
  }

  /** The row at this distance from the beginning of the list. */
  at(distance: number, total: number): number {
    let low = 0;
    let high = Math.max(0, total - 1);
    while (low < high) {
      const middle = Math.ceil((low + high) / 2);
      if (this.before(middle) <= distance) low = middle;
      else high = middle - 1;
    }
    return low;
  }

  #average(): number {
    return this.#known.size === 0 ? this.#guess : this.#sum / this.#known.size;
  }
}

/** Rows are asked for in blocks, so that scrolling a little asks for nothing. */
const block = 20;

/** Before it is known how high the rows are. */
export const firstWindow: Window = { from: 0, count: block };

/** The rows to ask for when these are seen: some more on both sides. */
export function windowAround(first: number, last: number): Window {
  const from = Math.max(0, Math.floor(first / block - 0.5) * block);
  const end = Math.ceil(last / block + 0.5) * block;
  return { from, count: Math.min(200, Math.max(block, end - from)) };
}
