/** Avoids faults of LevelDB that concern each of our databases: those of servers, relays and consoles. */
export { discardHalfCreatedDatabase, isInUse, isLocked } from './before-opening.ts';
export { batchRecordPrefix, CheckedLevel } from './checked-level.ts';
export { readIfThere, type DamageFolder } from './damage-folder.ts';
export { LevelFlusher, type NativeDatabase } from './level-flush.ts';
export {
  blockTrailerBytes,
  footerBytes,
  handlesIn,
  hasRightChecksum,
  internalKeyBytes,
  manifestNamedIn,
  readFooter,
  tableName,
  tablesIn,
  type BlockHandle,
  type LiveTable,
} from './level-format.ts';
export { SyncedMark, syncedMarkName } from './synced-mark.ts';
export { fileProblem, findUnusableFile, type FileProblem } from './unusable-files.ts';
export { withoutSnapshot } from './without-snapshot.ts';
