/**
 * Compacts a range in slices. LevelDB cannot cancel a requested compaction, and closing waits for it, so each request must be
 * short however large the store is.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { KeyRange } from './keyspaces.ts';
import type { NativeDatabase } from '../../lib/leveldb/index.ts';

/** Each request rewrites level 1. LevelDB's own compactions bring that below 30 MiB, or 15 tables, even under a flood of writes. */
const level1TablesMax = 16;
const pollMs = 100;

/** The size and the last key of a table, in the property `leveldb.sstables`. */
const tableLine = /^ \d+:(\d+)\[.* \.\. '(.*)' @ \d+ : \d+\]$/gm;

export class LevelCompactor {
  readonly #database: NativeDatabase;
  readonly #sliceBytes: number;
  #isRequestRunning = false;
  #countdown = Number.MAX_SAFE_INTEGER;

  constructor(database: NativeDatabase, sliceBytes: number) {
    this.#database = database;
    this.#sliceBytes = sliceBytes;
  }

  /**
   * A key that does not exist, for the next batch to delete. LevelDB repeats a request for level 0 for as long as new tables reach
   * the last key of the previous ones, which may be for a whole import. These keys sort last and descend, so no table does.
   */
  nextFence(): string | undefined {
    if (!this.#isRequestRunning) return undefined;
    this.#countdown -= 1;
    return `~${this.#countdown}`;
  }

  /** Once `signal` aborts, it starts no further slice. */
  async compact(range: KeyRange, signal: AbortSignal): Promise<void> {
    let { from } = range;
    while (from < range.below && !signal.aborted) {
      if (Number(this.#database.getProperty('leveldb.num-files-at-level1')) > level1TablesMax) {
        await sleep(pollMs);
        continue;
      }
      const below = this.#endOfSlice({ from, below: range.below });
      this.#isRequestRunning = true;
      await this.#database.compactRange(from, below).finally(() => (this.#isRequestRunning = false));
      from = below;
    }
  }

  #endOfSlice({ from, below }: KeyRange): string {
    const tables = [...this.#database.getProperty('leveldb.sstables').matchAll(tableLine)]
      .map(([, bytes, lastKey = '']) => ({ bytes: Number(bytes), lastKey }))
      .filter(({ lastKey }) => from < lastKey && lastKey < below)
      .sort((one, other) => (one.lastKey < other.lastKey ? -1 : 1));
    let sumBytes = 0;
    for (const { bytes, lastKey } of tables) {
      sumBytes += bytes;
      if (sumBytes >= this.#sliceBytes) return lastKey;
    }
    return below;
  }
}
