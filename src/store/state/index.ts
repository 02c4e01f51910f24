/**
 * The replicated state machine. It turns log entries into futures, sessions and responses.
 *
 * - `commands/`: the effect of each command. The rules for futures are in `transitions.ts`.
 * - `records/`: the tables and their on-disk records, listed in `tables.ts`.
 * - `log/`: the encoding of log entries and commands.
 * - `indexes/`: general data structures, independent of futures.
 *
 * May call scopes and protocol. It is pure and synchronous: no I/O, clock, randomness or promise.
 *
 * Guarantees:
 * - The result of `apply` depends only on the state and the entry.
 * - Loading a state's records reproduces that state.
 * - A future is settled at most once per generation, and a key's generations are never reused.
 * - A member ID is never reused.
 * - Every call does bounded work.
 */
export {
  decodeCommand,
  decodeLogEntry,
  encodeCommand,
  encodeLogEntry,
  encodeLogEntryFromCommands,
} from './log/log-codec.ts';
export { growthBytesMaxOf } from './records/usage.ts';
export type { Holder } from './records/usage.ts';
export type { Answer as WriteAnswer } from './records/remembered-answers.ts';
export { Store } from './store.ts';
export { visibleAt } from './commands/transitions.ts';
export { decodeKeyRecord, keyRecordPrefix } from './records/key-record-codec.ts';
export { sizeOfFuture } from './records/usage.ts';
export { policiesOf } from './records/policies.ts';
export { restoreWriteRecords } from './records/renumbering.ts';
export { revocationId } from './records/revocations.ts';
export { ticketKeyBytes } from './records/ticket-keys.ts';
export type { TicketKeys } from './records/ticket-keys.ts';
export type {
  Access,
  AccessCommand,
  Applied,
  AskedBy,
  Authorship,
  ChangesPage,
  ChangesQuery,
  Command,
  CommandBody,
  CommandResult,
  Due,
  DueFuture,
  DueSession,
  ListPage,
  ListQuery,
  LogEntry,
  MemberRecord,
  Origin,
  Pin,
  Quotas,
  SessionId,
  StateRecord,
  StateWrite,
  StoreOptions,
  Subject,
  WriteEvents,
  WriteLimits,
} from './types.ts';
export { withCorrectedTimes, type TimeCorrection } from './records/time-correction.ts';
