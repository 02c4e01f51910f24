/**
 * The relay: the daemon on each node. It holds the node's only connection to the servers, and serves local programs over a Unix
 * socket with HTTP and JSON.
 *
 * Owns its sockets and its state directory: queued writes, their outcomes, cached values. May call client (the connection),
 * protocol (errors, checks, limits) and the orchestration modules that define orders and turns. The caller supplies the JSON
 * format of a future.
 *
 * Guarantees:
 * - An accepted write is on disk before it is acknowledged. Writes are sent in the order of acceptance, and each is applied
 *   once, even if this process is killed. A full queue refuses new writes, and never drops old ones. A write whose TTL or
 *   deadline has ended is not sent.
 * - No damaged record is sent or served. Writes that are lost with damaged records are reported.
 * - A value is returned only if it is certainly fresh, even after a restart or a reboot, or if the wall clock is wrong.
 * - While a server is connected, only awaits of followed keys are served from the cache, which has their latest state. Other
 *   cached responses are marked, and are returned only once no server has been reachable for 5 s. A relay that the servers have refused
 *   returns none.
 * - On disk, sensitive values appear only in queued writes and in the files of orders. They never appear in a listing, `/v1/watch` or a log.
 * - Every request, body, watch, queue and cache has a limit.
 * - A turn acquired through the relay lasts as long as the program's processes, and ends as the program requested, even across
 *   a relay restart.
 * - No order is executed unless the profile allows it, and none twice, even if this process is killed.
 */
export { startRelay } from './relay.ts';
export type { Relay, RelayOptions } from './relay.ts';
export type { MachineClock } from './clock.ts';
export { relayLimits } from './limits.ts';
export type { RelayLimits } from './limits.ts';
export type { RelayLogger } from './uplink.ts';
export type { NodeOptions } from './orders/order-parts.ts';
export type { Versions } from './orders/updates.ts';
export { readFactNames } from './orders/node-facts.ts';
export { ownCertificate, ownNames } from './orders/own-names.ts';
export { processRunners } from './orders/runner-processes.ts';
export { PuppetConfiguration } from './orders/puppet-settings.ts';
export { isInSandbox } from './orders/sandbox.ts';
export { readOrderSettings } from './orders/settings.ts';
export type { OrderSettings } from './orders/settings.ts';
// For the simulation, which stands in for the machine, its programs and the child processes.
export type { Files } from './files.ts';
export type { ListeningHost } from './system-host.ts';
export { findRoute } from './http/routes.ts';
export type { RelayServices } from './http/routes.ts';
export { outputName } from './orders/kept-output.ts';
export type { Runners } from './orders/runner-processes.ts';
export { runnerFiles } from './orders/task.ts';
export type { Command, RunnerInput } from './orders/task.ts';
export type { Database } from './state-database.ts';
export type { Cancel, Timers } from './timers.ts';
