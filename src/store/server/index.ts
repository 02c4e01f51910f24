/**
 * The loop of one server. It connects raft with the disk, the other servers and the replicated state, and serves the
 * gateways of agents.
 *
 * It owns the turn (what happens in which order), the tables of open requests, cluster time, and the leader's regular chores.
 * It may import raft, state, feed, disk, peers, scopes and protocol. Time, randomness, disk and network are passed in, so
 * the simulation runs the same code.
 *
 * It promises:
 * - Every request of a gateway gets exactly one answer, unless it is cancelled or its connection closes.
 * - A write that was answered is on the disks of a majority.
 * - A read that is not `stale` sees every write that was answered before the read was sent, on any server.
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
export type { MemberDescription } from './members/member-directory.ts';
export type { ServerOptions, ServerStatus } from './options.ts';
export { Server } from './server.ts';
export { startServer, type StartServerOptions } from './start.ts';
