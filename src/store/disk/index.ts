/**
 * A server's data directory: Raft's log and hard state, the state machine's records, and snapshots that are being sent,
 * received or saved.
 *
 * Owns LevelDB's files, the `synced` file next to them, and the snapshot file format. May call raft and protocol.
 * Treats log entries and records as opaque bytes.
 *
 * Guarantees:
 * - A write is atomic. A synced write is durable when it completes.
 * - After a crash, the storage holds a prefix of the writes that includes all synced ones.
 * - Damaged data is refused with DATA_DAMAGED, never repaired. That includes records that are missing or have come back.
 * - After a failed write, nothing more is written.
 * - A snapshot file is either complete or absent.
 */
export { DamagedDirectoryError } from './damage.ts';
export { MemoryDisk } from './memory-disk.ts';
export { makeDataDirectory } from './new-directory.ts';
export { openFilesMax } from './open-files-max.ts';
export { openMemoryStorage, openStorage } from './open.ts';
export { snapshotPointFromMessage, snapshotPointToMessage } from './points.ts';
export {
  SnapshotFileReader,
  SnapshotFileWriter,
  encryptedSnapshotInfo,
  verifySnapshotFile,
} from './snapshot-file.ts';
export type { SnapshotFileInfo, SnapshotFileSummary } from './snapshot-info.ts';
export { snapshotOfRecords } from './snapshot-parts.ts';
export * from './types.ts';
export { outdatedDataAdvice } from './recovery.ts';
