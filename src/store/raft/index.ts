/**
 * Consensus: Raft as a pure, synchronous core.
 *
 * For: agreeing on one log among the members, electing the leader that appends to it, and telling when a read is up to date.
 * Owns: the log in memory, terms, votes, progress, elections. It keeps nothing on disk: `Ready` says what to write.
 * May call: nothing. No input or output, clock, randomness of its own, promise, or other room.
 * Promises:
 * - A message that depends on a write does not leave before that write is on disk. The core holds the message back, or
 *   returns it in `afterDurable`.
 * - Every token either stands for an appended entry, or comes back exactly once in `reads` or `dropped`. An appended
 *   proposal is not reported again: the caller sees its entry applied, or overwritten.
 * - Each entry is handed out to be applied once, in order, when it is committed and on this member's disk.
 * - Repeated and late inputs are harmless.
 * - A broken invariant throws an InvariantViolation, and every later call throws too.
 */

export { InvariantViolation } from './assert.ts';
export { emptyConfiguration, initialConfiguration, membersOf } from './configuration.ts';
export { decodeConfiguration, encodeConfiguration } from './configuration-codec.ts';
export { describeConfiguration, describeMessage } from './describe.ts';
export { checkInvariants } from './invariants.ts';
export type { InvariantView } from './invariants.ts';
export { Raft } from './raft.ts';
export { asLogIndex, asMemberId, asTerm } from './types.ts';
export type * from './types.ts';
