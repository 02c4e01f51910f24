/**
 * The store: one of the servers that keep the futures of a cluster.
 *
 * `startMember` puts a server of the cluster together from the rooms in this folder and starts it. Whoever runs it, such as the command
 * `futurestore server`, reads the settings and the files that they name, and passes them in. Snapshot files are written, checked
 * and restored here, too.
 *
 * Its own files may import all rooms of the store. Other programs import only this door, with one exception: the entry points of
 * threads import `store/gateway` and `store/threads`, so that no thread loads more than it runs.
 *
 * Promises:
 * - If a start fails, everything that it had opened is closed again.
 * - A stop lets agents leave and hands leadership over before connections and disk are closed.
 */
export {
  checkRealms,
  defaultGatewayThreads,
  fileReader,
  gatewayLimits,
  lookEveryMs,
  parsePolicyFile,
} from './gateway/index.ts';
export type { FileReader, GatewayThreadData } from './gateway/index.ts';
export { startMember } from './running-member.ts';
export type { RunningMember, StartMemberOptions, MemberSettings } from './running-member.ts';
export { nodeEnvironment, restoreSnapshotFile } from './server/index.ts';
export type { GatewayEvent, Restored, RestoredFutures, RestoreOptions } from './server/index.ts';
export { SnapshotFileWriter, verifySnapshotFile } from './disk/index.ts';
export type { SnapshotFileSummary } from './disk/index.ts';
export { RemoteGateway } from './threads/index.ts';
