import { Deadlines } from '../../../lib/collections/index.ts';
import { assert } from '../assert.ts';
import { NumberColumn } from './columns.ts';

/** The value of a row that was never set. Times are stored plus one, so that the time 0 differs from it. */
const noTimer = 0;
const encodeTime = (atMs: number): number => atMs + 1;
const decodeTime = (stored: number): number => stored - 1;

/** The times at which rows are due. A row is the number that stands for a key or a session, and can have one timer. */
export class RowTimers {
  /** An array, indexed by row, of the encoded due time or `noTimer`. */
  readonly #dueTimes = NumberColumn.wide();
  /** The rows that `visitDue` has taken from the queue, and whose timers are not cancelled yet. */
  readonly #visited = new Set<number>();
  /** A priority queue by due time. Cancelled timers stay in it, and the callback tells which entries are still valid. */
  readonly #deadlines = new Deadlines<number>(
    (row, atMs) => this.#dueTimes.get(row) === encodeTime(atMs) && !this.#visited.has(row),
  );
  #size = 0;

  get size(): number {
    return this.#size;
  }

  has(row: number): boolean {
    return this.#dueTimes.get(row) !== noTimer;
  }

  /** The row must have no timer. */
  add(row: number, atMs: number): void {
    assert(Number.isSafeInteger(atMs) && atMs >= 0, 'an instant is no whole number of milliseconds');
    assert(!this.has(row), 'a row gets a second timer');
    this.#dueTimes.set(row, encodeTime(atMs));
    this.#deadlines.add(row, atMs);
    this.#size += 1;
  }

  cancel(row: number): void {
    assert(this.has(row), 'a timer is cancelled twice');
    this.#dueTimes.set(row, noTimer);
    this.#visited.delete(row);
    this.#size -= 1;
  }

  /** Frees the memory of cancelled timers, if they are many. */
  tidy(): void {
    this.#deadlines.dropObsolete(this.#size);
  }

  /**
   * Visits the rows of up to `limit` timers that are due at `nowMs`, the earliest first. A visit does not cancel the timer, but
   * the row is not visited again until `rearm` is called.
   */
  visitDue(nowMs: number, limit: number, visit: (row: number, atMs: number) => void): void {
    for (let left = limit; left > 0; left -= 1) {
      const row = this.#deadlines.takePassed(nowMs);
      if (row === undefined) return;
      this.#visited.add(row);
      visit(row, decodeTime(this.#dueTimes.get(row)));
    }
  }

  /** Puts the visited timers back in the queue. A new leader needs this, because the command that expires their rows may be lost. */
  rearm(): void {
    const rows = [...this.#visited];
    this.#visited.clear();
    for (const row of rows) this.#deadlines.add(row, decodeTime(this.#dueTimes.get(row)));
  }
}
