import type { Iterator, Level } from 'level';
import { withoutSnapshot } from '../../lib/leveldb/index.ts';
import type { Cursor, Row } from './engine.ts';
import type { KeyRange } from './keyspaces.ts';

type Database = Level<string, Buffer>;

/** How much a cursor reads at a time. Each read is a trip to another thread. */
const cursorRows = 2000;
const cursorBytes = 256 * 1024;

/** Reads rows through LevelDB, as they were when the cursor was created. */
export class LevelCursor implements Cursor {
  readonly #rows: Iterator<Database, string, Buffer>;
  /** The next rows. LevelDB's thread reads them while the caller works on the present ones. */
  #ahead: Promise<Row[]> | undefined;
  #below: string;

  constructor(database: Database, { from, below }: KeyRange) {
    const options = { gte: from, lt: below, highWaterMarkBytes: cursorBytes, fillCache: false };
    this.#rows = withoutSnapshot(database, (snapshot) =>
      database.iterator<string, Buffer>({ ...options, snapshot }),
    );
    this.#below = below;
  }

  /** Restarts with any part of the original range. */
  async moveTo({ from, below }: KeyRange): Promise<void> {
    await this.#ahead;
    this.#ahead = undefined;
    this.#rows.seek(from);
    this.#below = below;
  }

  async next(): Promise<readonly Row[]> {
    const page = await (this.#ahead ?? this.#rows.nextv(cursorRows));
    const rows = page.filter(([key]) => key < this.#below);
    this.#ahead = undefined;
    if (rows.length > 0) {
      this.#ahead = this.#rows.nextv(cursorRows);
      // An error is reported to the next caller of `next`. There may be none.
      this.#ahead.catch(() => undefined);
    }
    return rows;
  }

  close(): Promise<void> {
    return this.#rows.close();
  }
}
