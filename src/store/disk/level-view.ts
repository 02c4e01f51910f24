/**
 * A consistent view of an open database's rows. It reads LevelDB's table files directly, because LevelDB's iterator takes three times as
 * long. LevelDB also maps the tables that it reads into memory, and those pages then count as the process's memory.
 */
import assert from 'node:assert/strict';
import type { Level } from 'level';
import type { PackedRecords } from '../../protocol/index.ts';
import { damaged, levelReadError } from './damage.ts';
import type { View } from './engine.ts';
import { rangeOf, wholeRange } from './keyspaces.ts';
import { LevelCursor } from './level-cursor.ts';
import type { LevelFlusher } from '../../lib/leveldb/index.ts';
import { isTableDamage, mergedRows } from './level-merge.ts';
import { LevelRows } from './level-rows.ts';
import { packedRows } from './page-packer.ts';

type Database = Level<string, Buffer>;

class TablesView implements View {
  readonly #directory: string;
  readonly #tables: LevelRows;

  constructor(directory: string, tables: LevelRows) {
    this.#directory = directory;
    this.#tables = tables;
  }

  async *rows(prefix: string): AsyncGenerator<PackedRecords, void, undefined> {
    try {
      yield* mergedRows(this.#tables.withPrefix(prefix));
    } catch (error) {
      throw isTableDamage(error) ? damaged(this.#directory, `LevelDB's ${error.message}`, error) : error;
    }
  }

  close(): Promise<void> {
    return this.#tables.close();
  }
}

/** The fallback if the tables are incomplete or cannot all be opened. It has a single iterator, because several would need a snapshot. */
class IteratorView implements View {
  readonly #directory: string;
  readonly #cursor: LevelCursor;
  #isReading = false;

  constructor(database: Database) {
    this.#directory = database.location;
    this.#cursor = new LevelCursor(database, wholeRange);
  }

  async *rows(prefix: string): AsyncGenerator<PackedRecords, void, undefined> {
    assert(!this.#isReading, 'two prefixes of a view were read at the same time');
    this.#isReading = true;
    try {
      await this.#cursor.moveTo(rangeOf(prefix));
      yield* packedRows(this.#cursor, prefix.length);
    } catch (error) {
      throw levelReadError(this.#directory, error);
    } finally {
      this.#isReading = false;
    }
  }

  close(): Promise<void> {
    return this.#cursor.close();
  }
}

/** `filesMax` overrides the system's limit on open files. */
export const openLevelView = async (
  database: Database,
  flusher: LevelFlusher,
  filesMax?: number,
): Promise<View> => {
  // Rows that are only in LevelDB's write-ahead log would be missing from the table files.
  const isFlushed = (await flusher.hasRoomToFlush()) && (await flusher.flush());
  const tables = isFlushed ? await LevelRows.open(database.location, filesMax) : undefined;
  return tables === undefined ? new IteratorView(database) : new TablesView(database.location, tables);
};
