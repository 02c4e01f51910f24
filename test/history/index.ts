/**
 * The checker of client histories, in the manner of etcd's `tests/robustness`.
 *
 * For: judging the store's guarantees by the requests of programs and their responses, through the library and through relays.
 * Owns: the format of a history (records.ts), and one file for each family of rules (rules/).
 * May call: nothing of the product. A rule states a promise as a user would, so that it cannot share a mistake with the code.
 * Promises: a violation is certain, given the tolerances. A case that the history leaves open is counted as undecided, never as kept.
 */
export { checkHistory, problemsOf } from './check.ts';
export type { Tolerances } from './evidence.ts';
export { writeHistory } from './file.ts';
export { countsText, type Rule, type RuleCounts } from './findings.ts';
export { undecidedShareMax } from './linearizability/search.ts';
export { isOperation } from './records.ts';
export type {
  History,
  HistoryError,
  HistoryEvent,
  HistoryFault,
  HistoryFuture,
  HistoryMirrorState,
  HistoryProducer,
  HistoryRecord,
  HistoryRestore,
  HistorySeen,
  HistoryWrite,
  HistoryWritten,
} from './records.ts';
