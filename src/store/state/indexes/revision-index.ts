/**
 * Keys in the order of their latest revisions. A key is identified by its row number, and its position in this index is called its place.
 *
 * A row that changes leaves a hole and moves to the end, so the index stays sorted and a binary search finds any revision. The holes are
 * closed when they are the majority. After row 7 has changed in revision 13:
 *
 *   place      1     2   3   4
 *   row        4  hole   0   7
 *   revision  10    11  12  13
 */
import { assert } from '../assert.ts';
import { NumberColumn } from './columns.ts';

/** Fewer holes than this are left alone. */
const holesMin = 1024;
/** The row number of a hole. */
const hole = -1;
/** The place of a row that is not in the index. Real places start at 1. */
const noPlace = 0;

export class RevisionIndex {
  /** By place: the row plus one, because the column is unsigned. */
  readonly #rows = NumberColumn.narrow();
  /** By place: the revision. It never decreases from one place to the next, holes included. */
  readonly #revisions = NumberColumn.wide();
  /** By row: its place. */
  readonly #places = NumberColumn.narrow();
  /** The first place that may have a row, and the place behind the last one. */
  #from = 1;
  #end = 1;
  #size = 0;

  get size(): number {
    return this.#size;
  }

  /** How many places there are, holes included. */
  get places(): number {
    return this.#end - this.#from;
  }

  /** The row with the lowest revision. */
  get first(): number | undefined {
    return this.#size === 0 ? undefined : this.#rowAt(this.#from);
  }

  /** The revision of a row. 0 if it is not here. */
  revisionOf(row: number): number {
    const place = this.#places.get(row);
    return place === noPlace ? 0 : this.#revisions.get(place);
  }

  /** The revision must be at least that of all others. The row must not be in the index. */
  append(row: number, revision: number): void {
    assert(this.#places.get(row) === noPlace, 'a row is in the revision index twice');
    assert(this.#size === 0 || revision >= this.#revisions.get(this.#end - 1), 'a revision goes backwards');
    this.#put(this.#end, row, revision);
    this.#end += 1;
    this.#size += 1;
  }

  remove(row: number): void {
    const place = this.#places.get(row);
    assert(place !== noPlace, 'a row is not in the revision index');
    this.#places.set(row, noPlace);
    this.#setRowAt(place, hole);
    this.#size -= 1;
    while (this.#from < this.#end && this.#rowAt(this.#from) === hole) this.#from += 1;
    const lastPlace = this.#end - 1;
    const holes = lastPlace - this.#size;
    if (holes > this.#size + holesMin) this.#closeHoles();
  }

  /** Visits all rows with a revision above `after`, in order, until `visit` returns false. */
  walk(after: number, visit: (row: number, revision: number) => boolean): void {
    for (let place = this.#firstAbove(after); place < this.#end; place += 1) {
      const row = this.#rowAt(place);
      if (row !== hole && !visit(row, this.#revisions.get(place))) return;
    }
  }

  #firstAbove(revision: number): number {
    let low = this.#from;
    let high = this.#end;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#revisions.get(middle) <= revision) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  #rowAt(place: number): number {
    return this.#rows.get(place) - 1;
  }

  #setRowAt(place: number, row: number): void {
    this.#rows.set(place, row + 1);
  }

  #put(place: number, row: number, revision: number): void {
    this.#setRowAt(place, row);
    this.#revisions.set(place, revision);
    this.#places.set(row, place);
  }

  #closeHoles(): void {
    const end = this.#end;
    let next = 1;
    for (let place = this.#from; place < end; place += 1) {
      const row = this.#rowAt(place);
      if (row === hole) continue;
      this.#put(next, row, this.#revisions.get(place));
      next += 1;
    }
    this.#from = 1;
    this.#end = next;
  }
}
