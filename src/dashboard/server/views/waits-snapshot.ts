/**
 * A snapshot of the missing values and their waiters, indexed by key and by node.
 *
 * Waiters are known from two sources: the servers list their open awaits, and clients publish waiting records that say what they are
 * blocked on.
 */
import {
  queueFor,
  missingKeys,
  withEffectiveWaits,
  principalDisplayName,
  diagnoseKey,
  diagnosisText,
  WaitGraph,
  waitersFor,
  type JudgedWaiter,
  type WaitContext,
  type MissingKey,
  type Diagnosis,
  type DiagnosisReader,
} from '../../../orchestration/waits/index.ts';
import { turnSubkeysPattern } from '../../../protocol/waiting/index.ts';
import { parsePattern } from '../../../protocol/scopes/index.ts';
import { workLeftOf } from '../../../orchestration/plans/engine/index.ts';
import type { Facts } from '../facts/facts.ts';
import type { NodesSnapshot } from './nodes-snapshot.ts';
import type { PlansSnapshot } from './plans-snapshot.ts';
import { waitCauses, type WaitCause } from './wait-causes.ts';

/** One wait of a node, and one of the keys that it is for. */
interface NodeWaiting {
  readonly waiter: JudgedWaiter;
  readonly missing: MissingKey;
}

export interface WaitsSnapshot {
  /** The most urgent first. */
  readonly missing: readonly MissingKey[];
  readonly byKey: ReadonlyMap<string, MissingKey>;
  readonly byNode: ReadonlyMap<string, readonly NodeWaiting[]>;
  /** The root causes: missing values that no other missing value explains. */
  readonly causes: readonly WaitCause[];
  /** Explains why a key has no value, as data (`diagnosis`) and as a sentence (`text`). */
  readonly explainKey: (key: string) => { readonly diagnosis: Diagnosis; readonly text: string };
}

const allKeysPattern = parsePattern('**');

/** Finds all waiters, and builds the graph of who waits for whom. */
const waitersAndGraph = (
  { awaits, records, states: awaitedFutures }: Facts['waits'],
  known: Pick<WaitContext, 'futureOf' | 'nodes'>,
): {
  readonly waiters: ReturnType<typeof waitersFor>['waiters'];
  readonly graph: WaitGraph;
} => {
  if (!allKeysPattern.ok) throw new Error('** is not a valid pattern');
  const waitingRecords = [...records.values()].map((fact) => fact.stored);
  const { waiters, syntheticRecords } = waitersFor(allKeysPattern.pattern, {
    awaits,
    records: waitingRecords,
    writtenAtMs: (recordKey) => records.get(recordKey)?.writtenAtMs,
  });
  const graph = new WaitGraph();
  // The graph consists of waiting records, so each await without one is represented by a synthetic record.
  for (const record of [...waitingRecords, ...syntheticRecords])
    graph.setRecord(withEffectiveWaits(record, known));
  for (const [key, future] of awaitedFutures) graph.setFuture(key, future?.revision ?? 0, future);
  return { waiters, graph };
};

/**
 * Awaiting a key that does not exist yet is the store's normal use. It is a problem only if the key's node is offline, or if a waiter has
 * reported in a waiting record that it is blocked, as a Puppet run does.
 */
const isOrdinaryWait = (
  { key, rootCauseKey, cause, node, waiters }: MissingKey,
  { records }: Facts['waits'],
  nodes: NodesSnapshot['byName'],
): boolean =>
  cause === 'unannounced' &&
  rootCauseKey === key &&
  (node === undefined || nodes.get(node)?.connection.kind !== 'away') &&
  !waiters.some(({ record }) => records.has(record));

const notStalled = (missing: MissingKey): MissingKey => ({
  ...missing,
  isStalled: false,
  waiters: missing.waiters.map((waiter) => ({ ...waiter, isStalled: false })),
});

export const waitsSnapshot = (
  { waits, nowMs }: Pick<Facts, 'waits' | 'nowMs'>,
  { byName }: NodesSnapshot,
  { runs }: PlansSnapshot,
): WaitsSnapshot => {
  const { states: awaitedFutures, similarKeys: similarKeyByKey, futuresByPattern } = waits;
  const known: Pick<WaitContext, 'futureOf' | 'nodes'> = {
    futureOf: (key) => awaitedFutures.get(key),
    nodes: { stateOf: (node) => byName.get(node), planFor: planForNodes(runs), nowMs },
  };
  const { waiters, graph } = waitersAndGraph(waits, known);
  const context: WaitContext = {
    ...known,
    graph,
    // An undeclared key may be a typo of a similar key. The map has '' if no similar key exists.
    nearestTo: (key) => similarKeyByKey.get(key) || undefined,
    queueOfTurn: (turn) => queueFor(turn, futuresByPattern.get(turnSubkeysPattern(turn)) ?? []),
  };
  const similarKeys = new Set(similarKeyByKey.values());
  // Explanations may name only the keys that the viewer was able to read.
  const reader: DiagnosisReader = {
    nowMs,
    canSeeKey: (key) => awaitedFutures.has(key) || similarKeys.has(key),
  };
  const missing = missingKeys({
    waiters,
    context,
    reader,
    futuresOf: (pattern) => futuresByPattern.get(pattern) ?? [],
  }).map((one) => (isOrdinaryWait(one, waits, byName) ? notStalled(one) : one));
  // Stalled keys stay at the top.
  missing.sort((a, b) => Number(b.isStalled) - Number(a.isStalled));
  const byKey = new Map(missing.map((missingKey) => [missingKey.key, missingKey]));
  return {
    missing,
    byKey,
    byNode: waitingNodes(missing),
    causes: waitCauses(missing, byKey, waits),
    explainKey: (key) => {
      const diagnosis = diagnoseKey(key, context);
      return { diagnosis, text: diagnosisText(diagnosis, reader) };
    },
  };
};

interface PlanWork {
  readonly plan: string;
  readonly workByNode: ReturnType<typeof workLeftOf>;
}

/** Returns a lookup of the running plan that still has work left for a node. The work is computed on first use. */
const planForNodes = (runs: PlansSnapshot['runs']): ((node: string) => string | undefined) => {
  const runningPlans = runs.filter(({ facts }) => facts.result === undefined);
  let work: readonly PlanWork[] | undefined;
  return (node) => {
    work ??= runningPlans.map(({ facts, view }) => ({
      plan: facts.plan,
      workByNode: workLeftOf(facts, view()),
    }));
    return work.find(({ workByNode }) => workByNode.get(node) === 'left')?.plan;
  };
};

const waitingNodes = (missing: readonly MissingKey[]): ReadonlyMap<string, readonly NodeWaiting[]> => {
  const nodes = new Map<string, NodeWaiting[]>();
  for (const missingKey of missing)
    for (const waiter of missingKey.waiters) {
      const name = principalDisplayName(waiter.principal);
      const waits = nodes.get(name);
      if (waits === undefined) nodes.set(name, [{ waiter, missing: missingKey }]);
      else waits.push({ waiter, missing: missingKey });
    }
  return nodes;
};
