/**
 * Transfers: what the caller of an attached order and the order's process on the node exchange. The caller is the program that gave
 * the order. Both ends use this module; servers and relays only forward its bytes.
 *
 * Owns the messages in the order's stream, and reads and writes the files that are sent. May call plans and protocol.
 *
 * Guarantees:
 * - A receiver's memory is limited, whatever the other end sends.
 * - Received files are written only below a private staging directory, and appear at their destination by a rename.
 * - A destination with a mount in it is never replaced.
 */
export { Channel, disconnectedMsMax, StreamEnded } from './channel.ts';
export type { ByteStream } from './channel.ts';
export { EntryReport } from './entry-report.ts';
export { fileProblem, TransferError } from './errors.ts';
export { expectNote, readNote, sendBytes, sendNote } from './notes.ts';
export type { Entry, Verdict } from './notes.ts';
export { treeContentOf, pathIn, sendTree, treeSizeOf } from './read-tree.ts';
export type { ReadOptions } from './read-tree.ts';
export { checkNoMounts, Staging } from './staging.ts';
export { isSameContent } from './tree-sum.ts';
export { receiveTree } from './write-tree.ts';
export type { Access } from './write-tree.ts';
