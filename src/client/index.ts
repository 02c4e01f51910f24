/**
 * The client library: `import { connect } from 'futurestore'`.
 *
 * Owns one connection to a server, and the state that outlives it: the idempotency session, pending requests and
 * subscriptions. May call protocol. Sockets, time and randomness come from a ClientEnvironment, so the simulation runs
 * the same code; `connect` passes the real ones.
 *
 * Guarantees:
 * - A request completes exactly once: with its result, a FuturestoreError, or a timeout. Until its timeout, it waits
 *   for a connection and a leader.
 * - A write is applied at most once. It is retried only with its original session and sequence number. If those are
 *   lost, it fails with OUTCOME_UNKNOWN.
 * - A subscription delivers each key's latest state in revision order, across reconnects and in bounded memory. It
 *   reports when it cannot resume (`reset`), and why it ended.
 * - A mirror shows only states that the store had.
 * - A stream delivers each byte once and in order, across reconnects and in bounded memory, or it fails.
 * - Requests made in the same event loop iteration share a frame.
 */
export * from './public.ts';
/** @internal */
export { checkArguments, checkMethods, is } from './argument-checks.ts';
/** @internal */
export type { Check, Fields } from './argument-checks.ts';
/** @internal */
export { learnServers } from './server-memory.ts';
