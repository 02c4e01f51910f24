/** Remembers when a growing log index reached each of its values. */

/** Beyond this many marks, newer entries count as reached with the last one. */
const marksMax = 1024;

export class IndexTimes {
  /** Oldest first. */
  readonly #marks: { index: number; readonly atMs: number }[] = [];

  record(index: number, atMs: number): void {
    const last = this.#marks.at(-1);
    if (last !== undefined && index <= last.index) return;
    if (last !== undefined && this.#marks.length >= marksMax) last.index = index;
    else this.#marks.push({ index, atMs });
  }

  /** When the entry after `index` was reached, if it was. Forgets the entries up to `index`. */
  firstAfter(index: number): number | undefined {
    while ((this.#marks[0]?.index ?? Infinity) <= index) this.#marks.shift();
    return this.#marks[0]?.atMs;
  }
}
