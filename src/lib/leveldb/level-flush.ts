/**
 * Moves completed writes from LevelDB's write-ahead log into synced tables.
 *
 * Compacting an empty range is the only way to request that, and it reports no failure. The request also waits in the queue of writes, and
 * is skipped if a write ahead of it takes it into its group. So the result is verified: LevelDB starts a new log, and deletes
 * the old one once its table is durable.
 */
import { open, readdir, statfs } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Level } from 'level';
import { codeOf } from '../values/index.ts';

type Database = Level<string, Buffer>;

/** The types of `level` omit these methods, because databases in a browser do not have them. */
export type NativeDatabase = Database & {
  compactRange(start: string, end: string): Promise<void>;
  approximateSize(start: string, end: string): Promise<number>;
  getProperty(name: string): string;
};

/** A key that sorts after all stored keys, which start with ASCII. */
const beyondAllKeys = '\x7f';

/** It sorts next to the keys that every batch has. */
const unusedKey = 'batch';

/** After the first attempt, only a `clear` can get ahead of the request. This many failures mean that LevelDB cannot write. */
const attemptsMax = 100;
/** The time for a request to reach LevelDB's queue. Batches do not wait for the whole flush, which can take seconds. */
const headStartMs = 5;

interface Log {
  readonly name: string;
  /** False if it is empty, or starts with the zeros that further writes leave in a file that was emptied. */
  readonly startsWithRecord: boolean;
}

const recordHeaderBytes = 7;

const startsWithRecord = async (path: string): Promise<boolean> => {
  const file = await open(path);
  try {
    const { buffer } = await file.read(Buffer.alloc(recordHeaderBytes));
    return buffer.some((byte) => byte !== 0);
  } finally {
    await file.close();
  }
};

const logsIn = async (directory: string): Promise<readonly Log[]> => {
  const logs: Log[] = [];
  for (const entry of await readdir(directory, { withFileTypes: true })) {
    const { name } = entry;
    if (!entry.isFile() || !/^\d+\.log$/.test(name)) continue;
    try {
      logs.push({ name, startsWithRecord: await startsWithRecord(join(directory, name)) });
    } catch (error) {
      if (codeOf(error) !== 'ENOENT') throw error;
    }
  }
  return logs;
};

export class LevelFlusher {
  readonly #database: NativeDatabase;
  readonly #batchesInProgress = new Set<Promise<void>>();
  /** Set while new batches must let a request go first. */
  #headStart: Promise<void> | undefined;
  /** LevelDB moves its logs into tables when it opens. */
  #hasWritten = false;

  constructor(database: Database | Level) {
    this.#database = database as NativeDatabase;
  }

  /** All batches are written through this, so that a steady stream of them cannot starve a flush. */
  async write(start: () => Promise<void>): Promise<void> {
    while (this.#headStart !== undefined) await this.#headStart;
    this.#hasWritten = true;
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
    if (!this.#hasWritten) return true;
    const before = new Map((await logsIn(location)).map((log) => [log.name, log.startsWithRecord]));
    for (let attempt = 0; attempt < attemptsMax; attempt += 1) {
      await (attempt === 0 ? this.#request() : this.#requestAheadOfBatches());
      const logs = await logsIn(location);
      const hasNewLog = logs.some(({ name }) => !before.has(name));
      if (hasNewLog && !logs.some(({ name }) => before.get(name) === true)) return true;
    }
    return false;
  }

  /** A flush that fills the disk would make LevelDB refuse all further writes. */
  async hasRoomToFlush(): Promise<boolean> {
    const { bavail, bsize } = await statfs(this.#database.location);
    return bavail * bsize > 2 * Number(this.#database.getProperty('leveldb.approximate-memory-usage'));
  }

  /** Whether LevelDB's next start would find the writes that are not in tables yet. */
  async hasLogsOnDisk(): Promise<boolean> {
    // After this, an intact log cannot be empty.
    await this.#database.del(unusedKey);
    const logs = await logsIn(this.#database.location);
    return logs.length > 0 && logs.every(({ startsWithRecord }) => startsWithRecord);
  }

  /**
   * Closes the database with all writes in tables, so that its next start needs no log. If that fails, the start checks what is left.
   *
   * `flush` waits for a compaction that is under way, which takes many seconds on a slow disk, whereas closing aborts one. So if the logs
   * are there, the database is opened once more instead: that also writes them to a table.
   */
  async flushAndClose(): Promise<void> {
    const database = this.#database;
    const reopens = this.#hasWritten && (await this.hasLogsOnDisk().catch(() => false));
    if (!reopens) await this.flush().catch(() => false);
    await database.close();
    if (!reopens) return;
    await database.open({ createIfMissing: false }).catch(() => undefined);
    await database.close();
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
