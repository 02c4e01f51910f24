/**
 * Moves completed writes from LevelDB's write-ahead log into synced tables.
 *
 * Compacting an empty range is the only way to request that, and it reports no failure. The request also waits in the queue of writes, and
 * is skipped if a write ahead of it takes it into its group. So the result is verified: LevelDB starts a new log, and deletes
 * the old one once its table is durable.
 */
import { readdir } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Level } from 'level';
import { rangeOf } from './keyspaces.ts';

type Database = Level<string, Buffer>;

/** The types of `level` omit these methods, because databases in a browser do not have them. */
export type NativeDatabase = Database & {
  compactRange(start: string, end: string): Promise<void>;
  approximateSize(start: string, end: string): Promise<number>;
  getProperty(name: string): string;
};

/** A key that sorts after all stored keys. */
const beyondAllKeys = rangeOf('').below;

/** After the first attempt, only a `clear` can get ahead of the request. This many failures mean that LevelDB cannot write. */
const attemptsMax = 100;
/** The time for a request to reach LevelDB's queue. Batches do not wait for the whole flush, which can take seconds. */
const headStartMs = 5;

const logsIn = async (directory: string): Promise<readonly string[]> =>
  (await readdir(directory)).filter((name) => /^\d+\.log$/.test(name));

export class LevelFlusher {
  readonly #database: NativeDatabase;
  readonly #batchesInProgress = new Set<Promise<void>>();
  /** Set while new batches must let a request go first. */
  #headStart: Promise<void> | undefined;

  constructor(database: Database) {
    this.#database = database as NativeDatabase;
  }

  /** All batches are written through this, so that a steady stream of them cannot starve a flush. */
  async write(start: () => Promise<void>): Promise<void> {
    while (this.#headStart !== undefined) await this.#headStart;
    const writing = start();
    this.#batchesInProgress.add(writing);
    try {
      await writing;
    } finally {
      this.#batchesInProgress.delete(writing);
    }
  }

  /** Returns whether the tables now have all writes that completed before the call. */
  async flush(): Promise<boolean> {
    const { location } = this.#database;
    // Missing or empty logs do not mean that there is nothing to flush: a cleanup job may have deleted or emptied them.
    const before = await logsIn(location);
    for (let attempt = 0; attempt < attemptsMax; attempt += 1) {
      await (attempt === 0 ? this.#request() : this.#requestAheadOfBatches());
      const logs = await logsIn(location);
      if (logs.length > 0 && !logs.some((name) => before.includes(name))) return true;
    }
    return false;
  }

  #request(): Promise<void> {
    return this.#database.compactRange(beyondAllKeys, beyondAllKeys);
  }

  async #requestAheadOfBatches(): Promise<void> {
    const idle = Promise.allSettled(this.#batchesInProgress);
    this.#headStart ??= idle.then(async () => {
      await sleep(headStartMs);
      this.#headStart = undefined;
    });
    await Promise.all([this.#headStart, idle.then(() => this.#request())]);
  }
}
