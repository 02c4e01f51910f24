/**
 * One copy of the state could have given all answers to writes and current reads, including those of a relay that are not marked as
 * cached. A restored cluster continues the part of the history that its snapshot had. Counts keys.
 */
import type { Eras } from '../eras.ts';
import type { Evidence } from '../evidence.ts';
import type { Findings } from '../findings.ts';
import { checkLinearizable } from '../linearizability/search.ts';
import { recordsOf, type HistoryOperation, type HistoryRestore } from '../records.ts';
import { writesOf } from '../sightings.ts';

/** An await of one key is a read: at some moment while it was open, a get could have given the same answer. */
const awaitsAsGets = ({ history }: Evidence): HistoryOperation[] =>
  recordsOf(history, 'await').flatMap(({ client, callMs, returnMs, output }) => {
    const [only, ...others] = output === 'open' || 'error' in output ? [] : output;
    if (only === undefined || others.length > 0) return [];
    return { kind: 'get', client, callMs, returnMs, key: only.key, output: only.seen };
  });

/** A snapshot has everything that was answered before it was requested, and every change up to its revision. */
const isInSnapshot = (operation: HistoryOperation, { saveMs, revision }: HistoryRestore): boolean =>
  (operation.returnMs ?? Infinity) < saveMs ||
  writesOf(operation).some(
    ({ output }) => output !== 'unknown' && !output.unchanged && output.revision <= revision,
  );

const operationsOfEra = (all: readonly HistoryOperation[], eras: Eras, era: number): HistoryOperation[] =>
  all.flatMap((operation): HistoryOperation | [] => {
    if (eras.ofCall(operation.callMs) > era) return [];
    const answeredIn = operation.output === 'unknown' ? undefined : eras.ofAnswer(operation);
    if (answeredIn === undefined)
      return operation.kind === 'get' ? [] : { ...operation, output: 'unknown', returnMs: undefined };
    const since = eras.restores.slice(answeredIn, era);
    return since.every((restore) => isInSnapshot(operation, restore)) ? operation : [];
  });

export const checkOrder = (evidence: Evidence, findings: Findings): void => {
  const { eras, tolerances } = evidence;
  const all = [...evidence.operations, ...awaitsAsGets(evidence)];
  const [first] = eras.restores;
  for (let era = 0; era <= eras.last; era += 1) {
    // A restore gives back the rest of each TTL. The rules of expiry account for that.
    const restored = era > 0 && first !== undefined && { restoredMs: first.startMs, lateSlackMs: Infinity };
    const operations = first === undefined ? all : operationsOfEra(all, eras, era);
    const verdict = checkLinearizable(operations, { ...tolerances, ...restored });
    if (verdict.kind === 'violated') {
      findings.judged('linearizable', verdict.explanation);
      continue;
    }
    const undecided = verdict.kind === 'undecided' ? verdict.undecided : 0;
    findings.judged('linearizable', undefined, verdict.keys - undecided);
    findings.undecided('linearizable', undecided);
  }
};
