/**
 * The waiting record: how agents tell what they wait for. And turns: how nodes ask to be the only ones that do something.
 *
 * Owns the formats, which are stored, and the keys where records, verdicts and turns are. The client writes records and asks for turns.
 * Orchestration finds the waits that can never end, and grants turns. May call protocol and scopes.
 *
 * Promises:
 * - A record that this version can't use is refused as a whole, with what is wrong. Unknown fields are ignored.
 * - A record that is written can be read.
 * - Every change to a turn is one conditional write that is built here. It fails if what it was decided on has changed.
 */
export * from './record.ts';
export {
  readWaitingRecord,
  shortened,
  waitingRecordContentType,
  writeWaitingRecord,
} from './record-codec.ts';
export type { ReadRecord } from './record-codec.ts';
export { deleted } from './turn-operations.ts';
export * from './turn-steps.ts';
export * from './turn-writes.ts';
export * from './turns.ts';
