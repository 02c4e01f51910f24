/**
 * Consensus: Raft as a pure, synchronous core. It elects a leader, replicates one log, and confirms that reads are up
 * to date.
 *
 * The design closely follows etcd-io/raft. docs/internals/consensus.md lists the differences, and links the paper and
 * the dissertation whose sections the comments cite.
 *
 * Owns the in-memory log, terms, votes, follower progress and elections. It performs no I/O: `Ready` lists what to
 * write and send. It calls no other module, and has no clock, promises or randomness of its own.
 *
 * Guarantees:
 * - A message that depends on a write is not sent before that write is durable. The core holds it back, or returns it
 *   in `afterDurable`.
 * - Every token either stands for an appended entry, or is returned exactly once in `reads` or `dropped`. An appended
 *   proposal is not reported again: the caller sees its entry applied or overwritten.
 * - Each entry is returned for applying once, in order, when it is committed and durable on this member.
 * - Duplicate and late inputs are harmless.
 * - A broken invariant throws an InvariantViolation, and so does every later call.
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
