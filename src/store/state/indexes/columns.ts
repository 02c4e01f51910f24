/**
 * Columnar storage for the numeric properties of rows. Typed arrays save 17 MB over plain arrays with a million futures. Columns grow
 * in chunks, because copying a large array would block the event loop.
 */
const chunkBits = 12;
const chunkRows = 1 << chunkBits;
const offsetMask = chunkRows - 1;

type Numbers = Float64Array | Uint32Array;

/** One number per row, initially 0. The garbage collector does not scan it, and a chunk is allocated only for a non-zero value. */
export class NumberColumn {
  readonly #make: (length: number) => Numbers;
  readonly #chunks: (Numbers | undefined)[] = [];

  private constructor(make: (length: number) => Numbers) {
    this.#make = make;
  }

  /** For safe integers. */
  static wide(): NumberColumn {
    return new NumberColumn((length) => new Float64Array(length));
  }

  /** For whole numbers below 2^32. */
  static narrow(): NumberColumn {
    return new NumberColumn((length) => new Uint32Array(length));
  }

  copy(): NumberColumn {
    const copy = new NumberColumn(this.#make);
    for (const chunk of this.#chunks) copy.#chunks.push(chunk?.slice());
    return copy;
  }

  get(row: number): number {
    return this.#chunks[row >>> chunkBits]?.[row & offsetMask] ?? 0;
  }

  set(row: number, value: number): void {
    const chunkIndex = row >>> chunkBits;
    let chunk = this.#chunks[chunkIndex];
    if (chunk === undefined) {
      if (value === 0) return;
      while (this.#chunks.length < chunkIndex) this.#chunks.push(undefined);
      chunk = this.#make(chunkRows);
      this.#chunks[chunkIndex] = chunk;
    }
    chunk[row & offsetMask] = value;
  }
}
