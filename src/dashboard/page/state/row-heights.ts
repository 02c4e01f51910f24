import type { RowRange } from '../../models/index.ts';

const groupRows = 100;

/** Tracks row positions in a virtualized list. A row that has not been rendered yet is assumed to have the average height. */
export class RowHeights {
  readonly #measured = new Map<number, number>();
  /** The count and total height of the measured rows in each group of `groupRows` rows. They keep `heightBefore` fast while scrolling. */
  readonly #groups: { count: number; height: number }[] = [];
  readonly #estimate: number;
  #measuredHeight = 0;

  constructor(estimate: number) {
    this.#estimate = estimate;
  }

  /** Records a row's measured height. Returns whether it has changed. */
  record(row: number, height: number): boolean {
    const before = this.#measured.get(row);
    if (before === height) return false;
    this.#measured.set(row, height);
    const delta = height - (before ?? 0);
    this.#measuredHeight += delta;
    const groupIndex = Math.floor(row / groupRows);
    const group = this.#groups[groupIndex] ?? { count: 0, height: 0 };
    this.#groups[groupIndex] = group;
    group.height += delta;
    if (before === undefined) group.count += 1;
    return true;
  }

  /** The total height of the rows before this one. */
  heightBefore(row: number): number {
    const group = Math.floor(row / groupRows);
    let measuredCount = 0;
    let height = 0;
    // Add up the measured rows: first the whole groups before this row, then the earlier rows of its own group.
    for (let index = 0; index < group; index += 1) {
      measuredCount += this.#groups[index]?.count ?? 0;
      height += this.#groups[index]?.height ?? 0;
    }
    for (let other = group * groupRows; other < row; other += 1) {
      const rowHeight = this.#measured.get(other);
      if (rowHeight === undefined) continue;
      measuredCount += 1;
      height += rowHeight;
    }
    return height + (row - measuredCount) * this.#average();
  }

  /** The row at this distance from the beginning of the list. */
  rowAt(distance: number, rowCount: number): number {
    let low = 0;
    let high = Math.max(0, rowCount - 1);
    while (low < high) {
      const middle = Math.ceil((low + high) / 2);
      if (this.heightBefore(middle) <= distance) low = middle;
      else high = middle - 1;
    }
    return low;
  }

  #average(): number {
    return this.#measured.size === 0 ? this.#estimate : this.#measuredHeight / this.#measured.size;
  }
}

/** Rows are requested in blocks, so that small scrolls cause no request. */
const blockRows = 20;
const marginRows = blockRows / 2;
const requestedRowsMax = 200;

/** The rows to request before any has been measured. */
export const initialRowRange: RowRange = { from: 0, count: blockRows };

/** The rows to request for this visible range, with a margin on both sides, rounded outwards to whole blocks. */
export function rowRangeAround(first: number, last: number): RowRange {
  const from = Math.max(0, Math.floor((first - marginRows) / blockRows) * blockRows);
  const end = Math.ceil((last + marginRows) / blockRows) * blockRows;
  return { from, count: Math.min(requestedRowsMax, Math.max(blockRows, end - from)) };
}
