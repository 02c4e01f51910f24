/** Items that are added in any order, and read in the order of their revisions. They are in short sorted chunks, so adding one moves few. */

const chunkLengthMax = 512;

/** The first index below `length` whose revision is above `revision`, or `length`. The revisions must be sorted. */
const firstAbove = (revision: number, length: number, revisionAt: (index: number) => number): number => {
  let low = 0;
  let high = length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (revisionAt(middle) <= revision) low = middle + 1;
    else high = middle;
  }
  return low;
};

export class RevisionList<Item extends { readonly revision: number }> {
  /** Only a sole chunk may be empty. */
  readonly #chunks: Item[][] = [[]];

  add(item: Item): void {
    const { chunkIndex, chunk, index } = this.#placeAfter(item.revision);
    chunk.splice(index, 0, item);
    if (chunk.length > chunkLengthMax)
      this.#chunks.splice(chunkIndex + 1, 0, chunk.splice(chunkLengthMax / 2));
  }

  /** The items with a revision above `revision`, in order. */
  *after(revision: number): Generator<Item, void, undefined> {
    const { chunkIndex, chunk, index } = this.#placeAfter(revision);
    yield* chunk.slice(index);
    for (let next = chunkIndex + 1; next < this.#chunks.length; next += 1) yield* this.#chunks[next] ?? [];
  }

  /** The place behind all items up to this revision. */
  #placeAfter(revision: number): { chunkIndex: number; chunk: Item[]; index: number } {
    const chunks = this.#chunks;
    const chunkIndex = firstAbove(revision, chunks.length - 1, (at) => chunks[at]?.at(-1)?.revision ?? 0);
    const chunk = chunks[chunkIndex] ?? [];
    return { chunkIndex, chunk, index: firstAbove(revision, chunk.length, (at) => chunk[at]?.revision ?? 0) };
  }
}
