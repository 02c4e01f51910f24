/**
 * The data directory of a server: raft's log and hard state, the records of the state machine, and snapshots that are
 * being sent, received or saved to a file.
 *
 * It owns LevelDB's files, the file `synced` beside them, and the format of snapshot files. It may call raft and
 * protocol. It does not know what log entries and records mean.
 *
 * Promises:
 * - A write happens as a whole or not at all. If it was asked to sync, it is on disk when it is answered.
 * - After a crash, the storage has all writes up to some point, and at least all synced ones.
 * - Anything damaged is refused with DATA_DAMAGED, never repaired.
 * - After a failed write nothing more is written.
 * - A snapshot file is complete, or it does not exist.
 */
export { MemoryDisk } from './memory-disk.ts';
export { makeDataDirectory } from './new-directory.ts';
export { openFilesMax } from './open-files-max.ts';
export { openMemoryStorage, openStorage } from './open.ts';
export { snapshotPointFromMessage, snapshotPointToMessage } from './points.ts';
export { SnapshotFileReader, SnapshotFileWriter, verifySnapshotFile } from './snapshot-file.ts';
export type { SnapshotFileInfo, SnapshotFileSummary } from './snapshot-info.ts';
export * from './types.ts';
