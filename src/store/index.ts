/**
 * The store: one server of the replicated cluster.
 *
 * `startMember` assembles a server from the modules in this folder and starts it. The caller, such as `futurestore
 * server`, reads the settings and the files that they name. This module also writes, reads and restores snapshot
 * files.
 *
 * Its own files may import every module of the store. Other code imports only this entry point, except that thread
 * scripts import `store/gateway` and `store/threads` directly, so that a thread loads only what it runs.
 *
 * Guarantees:
 * - A failed start closes everything that it opened.
 * - A stop moves the agents and transfers leadership before it closes the connections and the disk.
 */
export {
  checkRealms,
  defaultGatewayThreads,
  fileReader,
  gatewayLimits,
  filePollMs,
  parsePolicyFile,
} from './gateway/index.ts';
export type { FileReader, GatewayCredentials, GatewayThreadData } from './gateway/index.ts';
export { startMember } from './running-member.ts';
export type { RunningMember, StartMemberOptions, MemberSettings } from './running-member.ts';
export { nodeEnvironment, restoreSnapshotFile, sizeOfFuture, snapshotFutures } from './server/index.ts';
export type { GatewayEvent, Restored, RestoredFutures, RestoreOptions } from './server/index.ts';
export { encryptedSnapshotInfo, SnapshotFileWriter, verifySnapshotFile } from './disk/index.ts';
export type { SnapshotFileSummary } from './disk/index.ts';
export { RemoteGateway } from './threads/index.ts';
