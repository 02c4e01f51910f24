/**
 * The relay: a daemon on each machine with agents. It holds the machine's one connection to the servers, and serves
 * local programs over a Unix socket with HTTP and JSON.
 *
 * Owns its sockets and its state directory: queued writes, their outcomes, cached values. May call client (the
 * connection) and protocol (errors, checks, limits). The caller passes in how a future looks as JSON.
 *
 * Promises:
 * - An accepted write is on disk before the program is told. Writes are sent in the order of acceptance, and each
 *   happens once, even if this process is killed. A full queue refuses new writes, and never drops old ones.
 * - A value is given out only if it is certainly fresh: also after a restart or a reboot, and if the wall clock is
 *   wrong.
 * - While a server is connected, only awaits of followed keys are answered from the cache, which has their latest
 *   state. Other answers from the cache are marked, and are given only while no server can be reached. A relay that the
 *   servers have refused gives none.
 * - On disk, sensitive values are only in queued writes. They are never in a listing, a watch or a log.
 * - Every request, body, watch, queue and cache has a limit.
 * - A turn that a program has taken through the relay lasts as long as the program's processes, and ends as the program has asked,
 *   also across a restart of the relay.
 * - No order is carried out unless the profile allows it, and none twice, even if this process is killed.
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
export { readOrderSettings } from './orders/settings.ts';
export type { OrderSettings } from './orders/settings.ts';
// For the simulation, which stands in for the machine, its programs and the child processes.
export type { Files } from './files.ts';
export type { Host } from './host.ts';
export { findRoute } from './http/routes.ts';
export type { Interface } from './http/routes.ts';
export { outputName } from './orders/kept-output.ts';
export type { Runners } from './orders/runner-processes.ts';
export { taskFiles } from './orders/task.ts';
export type { Command, Task } from './orders/task.ts';
export type { Database } from './state-directory.ts';
export type { Cancel, Timers } from './timers.ts';
