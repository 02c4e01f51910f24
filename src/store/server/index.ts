/**
 * The main loop of a server. It connects Raft to the disk, the peers and the replicated state, and serves the gateways.
 *
 * Owns the order of work in each loop iteration, the tables of open requests, cluster time, and the leader's periodic
 * tasks. May import raft, state, feed, disk, peers, scopes and protocol. Time, randomness, disk and network are
 * injected, so the simulation runs the same code.
 *
 * Guarantees:
 * - Every gateway request gets exactly one response, unless it is cancelled or its connection closes.
 * - An acknowledged write is on the disks of a majority.
 * - On any server, a read that is not `stale` sees every write that was acknowledged before the read was sent.
 */
export {
  nodeEnvironment,
  noMetrics,
  silentLogger,
  type Environment,
  type Logger,
  type ServerMetrics,
  type ServerObserver,
  type Timer,
} from './environment.ts';
export type * from './port.ts';
export type { AgentsMove, PolicyTrial } from '../peers/index.ts';
export type { Subject } from '../state/index.ts';
export {
  restoreInto,
  restoreSnapshotFile,
  type Restored,
  type RestoredFutures,
  type RestoreOptions,
} from './state/restore.ts';
export { snapshotFutures } from './state/snapshot-futures.ts';
export { sizeOfFuture } from '../state/index.ts';
export type { FoundWith } from './members/founding.ts';
export type { MemberDescription } from './members/member-directory.ts';
export type { ServerOptions, ServerStatus } from './options.ts';
export { Server } from './server.ts';
export { startServer, type StartServerOptions } from './start.ts';
