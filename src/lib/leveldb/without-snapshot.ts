/**
 * Reads LevelDB without holding a snapshot while writes continue.
 *
 * A compaction keeps the versions of a key that an open snapshot needs, and may split them between two tables. LevelDB 1.20 can later
 * compact the newer version alone, which brings the older one back (google/leveldb#320). The Node.js binding takes a snapshot for each
 * iterator, `clear`, `get` and `getMany`, so each must either go through `withoutSnapshot` or finish before the next write starts.
 */
import type { Level } from 'level';

type Snapshot = ReturnType<Level['snapshot']>;

/**
 * Starts an iterator or a `clear` on an open database. `start` must pass the snapshot on as an option, before any `await`.
 *
 * The snapshot is released at once. The binding has created LevelDB's iterator by then, which stays consistent because it has copied the
 * sequence number and pins its memtables and files. Never use this for `get` or `getMany`: they would read the freed snapshot later.
 */
export const withoutSnapshot = <Result>(
  database: Pick<Level, 'snapshot'>,
  start: (snapshot: Snapshot) => Result,
): Result => {
  const snapshot = database.snapshot();
  // Reference counting would delay the release, and refuse reads after it.
  snapshot.ref = (): void => undefined;
  snapshot.unref = (): void => undefined;
  try {
    return start(snapshot);
  } finally {
    void snapshot.close();
  }
};
