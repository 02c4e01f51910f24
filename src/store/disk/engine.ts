/**
 * The key-value engine under the storage: LevelDB, or a simulated disk. Checksums and record formats are above this interface, so both
 * share them.
 */
import type { PackedRecords } from '../../protocol/index.ts';
import type { KeyRange } from './keyspaces.ts';

export type Row = readonly [key: string, value: Buffer];

/** Written as a whole or not at all. If a key occurs twice, the later operation counts. */
export interface EngineBatch {
  put(key: string, value: Buffer): void;
  remove(key: string): void;
  readonly isEmpty: boolean;
  /**
   * With `sync`, the batch is durable when the promise resolves. A power failure can lose any unsynced batch, even if later ones
   * survive.
   */
  write(sync: boolean): Promise<void>;
}

/** Reads the rows of a range in the order of their keys. */
export interface Cursor {
  /** Returns at least one row, or none at the end. */
  next(): Promise<readonly Row[]>;
  close(): Promise<void>;
}

/** All rows as they were at one moment. */
export interface View {
  /**
   * The rows under `prefix`, in order, with the prefix removed. Each page is valid until the next is requested. Throws DATA_DAMAGED for
   * malformed data. The caller must verify the rows' checksums, and read one prefix at a time.
   */
  rows(prefix: string): AsyncIterable<PackedRecords>;
  close(): Promise<void>;
}

export interface Engine {
  /** The directory, for messages. */
  readonly where: string;
  batch(): EngineBatch;
  lastKey(range: KeyRange): Promise<string | undefined>;
  /** A consistent view with every batch that completed before the call, and perhaps some that complete during it. */
  view(): Promise<View>;
  /** Checks the engine's own files, as `open` does, while writes continue. Yields the number of bytes read in each step. */
  checkFiles(): AsyncIterable<number> | Iterable<number>;
  /** Makes all earlier writes durable, including unsynced ones. If it cannot, either it or the next write fails. */
  flush(): Promise<void>;
  /** Removes a range, in any number of batches without a sync. */
  clear(range: KeyRange): Promise<void>;
  /** How much the engine collects in memory before it writes a table. */
  readonly bufferBytes: number;
  /** The approximate disk space of a range, including removed and replaced rows. */
  usedBytes(range: KeyRange): Promise<number>;
  /** Frees the space of such rows. It changes no row, and writes may continue. It returns soon after `signal` aborts. */
  compact(range: KeyRange, signal: AbortSignal): Promise<void>;
  /**
   * The last batch number that was passed to `markSynced` before the engine was opened, if any. It is stored apart from the rows, so that
   * recovery can detect that synced batches were lost.
   */
  readonly syncedMark: number | undefined;
  /** Records that the batch with this number is durable. Does not wait until the mark itself is durable. */
  markSynced(batchNumber: number): void;
  close(): Promise<void>;
}

/** All rows under a prefix that has few, with their whole keys. */
export const allRows = async (view: View, prefix: string): Promise<Row[]> => {
  const rows: Row[] = [];
  for await (const page of view.rows(prefix))
    for (const { key, record } of page) rows.push([prefix + key, Buffer.from(record)]);
  return rows;
};
