/**
 * Outcomes for nodes that have a Puppet agent but no relay, taken from their reports in PuppetDB; and the present answers
 * to the collections and queries that reruns depend on.
 *
 * Owns the PuppetDB queries, and the bridge that writes to the store what such a node's relay would write. May call client,
 * plans, reruns, work, protocol and scopes.
 *
 * Guarantees:
 * - It never claims an order of a node that has a relay.
 * - An order finishes with the first regular Puppet run that PuppetDB shows to have requested its catalog after the order
 *   was written. The report is judged by the same code as on a relay.
 * - All its state is in the store, so it can be restarted at any time.
 */
export { Bridge } from './bridge.ts';
export type { BridgeLogger, BridgeOptions } from './bridge.ts';
export { PuppetDb } from './puppet-db.ts';
export { parsePuppetDbUrl, readTlsFiles } from './settings.ts';
export type { TlsFiles } from './settings.ts';
export { PuppetDbError } from './connection.ts';
export type { PuppetDbRequest } from './question-queries.ts';
export { QuestionSecret } from './question-secret.ts';
export { QuestionService } from './question-service.ts';
export { serveQueueChecks } from './queue-service.ts';
