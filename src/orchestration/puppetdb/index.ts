/**
 * Outcomes for nodes that have a Puppet agent and no relay. PuppetDB has their reports.
 *
 * Owns the questions to PuppetDB, and the bridge that does in the store what the relay of such a node would do. May call client, plans,
 * protocol and scopes.
 *
 * Promises:
 * - It never begins an order of a node that has a relay.
 * - An order ends with the first run that the node began after the order was given, whatever the node's clock says.
 * - It remembers nothing outside of the store, so it can be stopped and started at any time.
 */
export { Bridge } from './bridge.ts';
export type { BridgeLogger, BridgeOptions } from './bridge.ts';
export { PuppetDb } from './puppet-db.ts';
export { parsePuppetDbUrl, readTlsFiles } from './settings.ts';
export type { TlsFiles } from './settings.ts';
