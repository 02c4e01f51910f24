/**
 * The store: the replicated state machine. It turns the entries of the log into futures, sessions and answers.
 *
 * - `commands/`: what each command does. The rules of futures are in `transitions.ts`.
 * - `records/`: the tables, each with its records on disk. `tables.ts` has the list of them.
 * - `log/`: log entries and commands as bytes.
 * - `indexes/`: data structures that know nothing of futures.
 *
 * It may call scopes and protocol. It is pure and synchronous: no I/O, no clock, no randomness, no promise.
 *
 * Promises:
 * - The result of `apply` depends only on the state and the entry.
 * - Loading the records of a state gives the same state.
 * - A future is settled at most once in a generation, and no generation of a key is used twice.
 * - The id of a member is assigned once.
 * - The work of every call is bounded.
 */
export {
  decodeCommand,
  decodeLogEntry,
  encodeCommand,
  encodeLogEntry,
  encodeLogEntryFromCommands,
} from './log/log-codec.ts';
export { Store } from './store.ts';
export { policiesOf } from './records/policies.ts';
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
  SessionId,
  StateRecord,
  StateWrite,
  StoreOptions,
  Subject,
} from './types.ts';
