import { vi } from 'vitest';
import { LevelFlusher } from '../../../src/lib/leveldb/index.ts';

/** Leaves the files as a killed process does: the latest writes are only in LevelDB's log. */
export const crash = async (database: { close(): Promise<void> }): Promise<void> => {
  const flush = vi.spyOn(LevelFlusher.prototype, 'flush').mockResolvedValue(true);
  const logs = vi.spyOn(LevelFlusher.prototype, 'hasLogsOnDisk').mockResolvedValue(false);
  try {
    await database.close();
  } finally {
    flush.mockRestore();
    logs.mockRestore();
  }
};
