/**
 * Opens LevelDB's tables for direct reading. The Node.js binding allocates three objects per row, which makes loading a million futures
 * take 6 s instead of one.
 *
 * A table is a file of sorted rows. LevelDB's manifest lists the tables that are in use, and the file CURRENT names the manifest.
 */
import { open, readdir, readFile, type FileHandle } from 'node:fs/promises';
import { join } from 'node:path';
import { tableName, tablesIn, type LiveTable } from '../../lib/leveldb/index.ts';
import type { RowsToRead } from './level-merge.ts';
import { openFilesMax } from './open-files-max.ts';

/** A compaction can remove a table before it is opened. The second attempt nearly always succeeds. */
const attemptsMax = 5;

/**
 * The share of the open file limit that tables may use. All are held open, because LevelDB may delete them. With more tables, the
 * caller falls back to LevelDB's iterator.
 */
const shareOfFiles = 1 / 4;
/** Assumed if the system does not report its limit. */
const defaultFilesMax = 1024;

interface OpenTable extends LiveTable {
  readonly file: FileHandle;
}

/** Whether the range from the table's first to its last key overlaps the keys that start with `prefix`. */
const mayHavePrefix = ({ first, last }: LiveTable, prefix: Buffer): boolean => {
  const startsAfterPrefix = first.subarray(0, prefix.length).compare(prefix) > 0;
  const endsBeforePrefix = last.compare(prefix) < 0;
  return !startsAfterPrefix && !endsBeforePrefix;
};

/**
 * The tables of an open database at one moment. They may lack the latest writes, but have no gaps, because LevelDB moves writes from its
 * log to tables in order. The files stay readable when LevelDB removes them.
 */
export class LevelRows {
  readonly #tables: readonly OpenTable[];

  private constructor(tables: readonly OpenTable[]) {
    this.#tables = tables;
  }

  /** Returns `undefined` if LevelDB is changing its files too quickly, or if there are too many tables. */
  static async open(
    directory: string,
    filesMax = openFilesMax() ?? defaultFilesMax,
  ): Promise<LevelRows | undefined> {
    const tablesMax = filesMax * shareOfFiles;
    for (let attempt = 0; attempt < attemptsMax; attempt += 1) {
      const names = new Set(await readdir(directory));
      const tables: OpenTable[] = [];
      try {
        const current = await readFile(join(directory, 'CURRENT'), 'latin1');
        const manifest = await readFile(join(directory, current.trim()));
        const live = tablesIn(manifest, (what) => new RangeError(`the manifest ${what}`));
        if (live.length > tablesMax) return undefined;
        for (const table of live)
          tables.push({ ...table, file: await open(join(directory, tableName(table.number, names))) });
        return new LevelRows(tables);
      } catch {
        // LevelDB has merged a table that was about to be opened, and removed it.
        await Promise.all(tables.map(({ file }) => file.close()));
      }
    }
    return undefined;
  }

  /** What has to be read for the rows whose keys begin with the prefix. */
  withPrefix(prefix: string): RowsToRead {
    const runs = this.#runsWith(Buffer.from(prefix, 'latin1'));
    return {
      runs: runs.map((run) => run.map(({ number, bytes, file }) => ({ number, bytes, descriptor: file.fd }))),
      prefix,
    };
  }

  /**
   * Groups the tables that may have keys with the prefix into runs: sorted sequences of tables whose keys do not overlap. Level 0 tables
   * can overlap, so each is its own run. Any other level is one run.
   */
  #runsWith(prefix: Buffer): readonly OpenTable[][] {
    const runs: OpenTable[][] = [];
    const runByLevel = new Map<number, OpenTable[]>();
    for (const table of this.#tables) {
      if (!mayHavePrefix(table, prefix)) continue;
      if (table.level === 0) {
        runs.push([table]);
        continue;
      }
      let run = runByLevel.get(table.level);
      if (run === undefined) {
        run = [];
        runByLevel.set(table.level, run);
        runs.push(run);
      }
      run.push(table);
    }
    for (const run of runs) run.sort((one, other) => one.first.compare(other.first));
    return runs;
  }

  async close(): Promise<void> {
    await Promise.all(this.#tables.map(({ file }) => file.close()));
  }
}
