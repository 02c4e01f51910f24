/**
 * Outcomes for nodes that have a Puppet agent but no relay, taken from their reports in PuppetDB.
 *
 * Owns the PuppetDB queries, and the bridge that writes to the store what such a node's relay would write. May call client,
 * plans, protocol and scopes.
 *
 * Guarantees:
 * - It never claims an order of a node that has a relay.
 * - An order finishes with the first Puppet run that the node started after the order was written, regardless of the node's
 *   clock.
 * - All its state is in the store, so it can be restarted at any time.
 */
export { Bridge } from './bridge.ts';
export type { BridgeLogger, BridgeOptions } from './bridge.ts';
export { PuppetDb } from './puppet-db.ts';
export { parsePuppetDbUrl, readTlsFiles } from './settings.ts';
export type { TlsFiles } from './settings.ts';
