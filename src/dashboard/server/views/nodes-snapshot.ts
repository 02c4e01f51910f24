/**
 * Computes the status of all nodes from their Puppet runs, the records that their relays publish, and their connections. This happens after
 * each change, for thousands of nodes, so results are reused while their inputs are the same objects.
 */
import {
  bySeverity,
  isGone,
  principalDisplayName,
  nodeRun,
  nodeState,
  type ConnectionHint,
  type NodeFacts,
  type NodeRun,
  type NodeState,
  type StoredRecord,
} from '../../../orchestration/waits/index.ts';
import { nodeOfKey } from '../../../protocol/keys/index.ts';
import type { Facts, PuppetRunFact } from '../facts/facts.ts';

export interface NodesSnapshot {
  readonly byName: ReadonlyMap<string, NodeState>;
  /** Nodes with problems first, then by name. */
  readonly sorted: readonly NodeState[];
}

/** Reuses the unchanged nodes and the order of the `previous` snapshot. */
export const nodesSnapshot = (
  { nodes, waits, nowMs }: Pick<Facts, 'nodes' | 'waits' | 'nowMs'>,
  previous?: NodesSnapshot,
): NodesSnapshot => {
  const { runs, nodeRecords, connections } = nodes;
  const waitingRecords = waitingRecordsByRun(waits);
  const connectionHints = inferConnections(waits);
  const byName = new Map<string, NodeState>();
  for (const node of nodeNames(nodes, previous)) {
    const nodeRecord = nodeRecords.get(node);
    const connection = connections.get(node);
    const connectionHint = connectionHints.get(node);
    const inputs: NodeFacts = {
      node,
      runs: runsOf(node, runs.get(node), waitingRecords),
      ...(nodeRecord !== undefined && { nodeRecord }),
      ...(connection !== undefined && { connection }),
      ...(connectionHint !== undefined && { heard: connectionHint }),
    };
    if (isGone(inputs, nodes.countedAtMs?.get(node), nowMs)) continue;
    byName.set(node, reuseOrComputeState(previous?.byName.get(node), inputs, nowMs));
  }
  return { byName, sorted: [...byName.values()].sort(bySeverity) };
};

/** The names of all nodes. They keep the order of the previous snapshot, because a nearly sorted list sorts quickly. */
const nodeNames = (
  { runs, nodeRecords, connections }: Facts['nodes'],
  previous: NodesSnapshot | undefined,
): ReadonlySet<string> => {
  const names = new Set<string>();
  for (const { node } of previous?.sorted ?? []) {
    const stillExists = runs.has(node) || nodeRecords.has(node) || connections.has(node);
    if (stillExists) names.add(node);
  }
  for (const factsByNode of [runs, nodeRecords, connections])
    for (const node of factsByNode.keys()) names.add(node);
  return names;
};

const waitingRecordId = (node: string, run: string): string => `${node} ${run}`;

/** What each Puppet run is waiting for, by `waitingRecordId`. */
const waitingRecordsByRun = ({ records }: Facts['waits']): ReadonlyMap<string, StoredRecord> => {
  const byRun = new Map<string, StoredRecord>();
  for (const { stored } of records.values())
    byRun.set(waitingRecordId(nodeOfKey(stored.key) ?? '', stored.record.run ?? ''), stored);
  return byRun;
};

/** Policies can hide a relay's connection, so it is also inferred from its awaits and pending futures. */
const inferConnections = ({ awaits, states }: Facts['waits']): ReadonlyMap<string, ConnectionHint> => {
  const connectionHints = new Map<string, ConnectionHint>();
  for (const future of states.values()) {
    // This time is set on a pending future while its producer is disconnected.
    if (future?.producerGoneSinceMs === undefined) continue;
    connectionHints.set(principalDisplayName(future.producer), {
      kind: 'away',
      sinceMs: future.producerGoneSinceMs,
    });
  }
  for (const { principal } of awaits)
    connectionHints.set(principalDisplayName(principal), { kind: 'connected' });
  return connectionHints;
};

/** The facts from which each state was computed, to detect unchanged nodes. */
const inputsOfState = new WeakMap<NodeState, NodeFacts>();

const reuseOrComputeState = (
  previous: NodeState | undefined,
  inputs: NodeFacts,
  nowMs: number,
): NodeState => {
  if (previous !== undefined && isUpToDate(previous, inputs)) return previous;
  const state = nodeState(inputs, nowMs);
  inputsOfState.set(state, inputs);
  return state;
};

const isUpToDate = (state: NodeState, inputs: NodeFacts): boolean => {
  // A node without a relay can become offline merely because time passes.
  const hasNoRelay = inputs.nodeRecord?.ownSchedule !== undefined;
  if (hasNoRelay) return false;
  const oldInputs = inputsOfState.get(state);
  return (
    oldInputs !== undefined &&
    oldInputs.runs === inputs.runs &&
    oldInputs.nodeRecord === inputs.nodeRecord &&
    oldInputs.connection === inputs.connection &&
    // Connection hints are new objects in each snapshot, so they are compared by value.
    JSON.stringify(oldInputs.heard) === JSON.stringify(inputs.heard)
  );
};

/** The waiting record, if any, that a run in progress had when it was cached. */
interface UsedRecord {
  readonly runId: string;
  readonly record: StoredRecord | undefined;
}

interface CachedRuns {
  readonly runs: readonly NodeRun[];
  readonly usedRecords: readonly UsedRecord[];
}

/** Caches the result of `runsOf`. The key is a node's map of runs, which is replaced whenever a run changes. */
const runsCache = new WeakMap<ReadonlyMap<string, PuppetRunFact>, CachedRuns>();

/** Shared, because `isUpToDate` compares runs by identity. */
const noRuns: readonly NodeRun[] = [];

/** A node's Puppet runs: those in progress first, then the newest. */
const runsOf = (
  node: string,
  facts: ReadonlyMap<string, PuppetRunFact> | undefined,
  records: ReadonlyMap<string, StoredRecord>,
): readonly NodeRun[] => {
  if (facts === undefined) return noRuns;
  const recordOf = (runId: string): StoredRecord | undefined => records.get(waitingRecordId(node, runId));
  const isUnchanged = ({ runId, record }: UsedRecord): boolean => record === recordOf(runId);
  const cacheEntry = runsCache.get(facts);
  if (cacheEntry !== undefined && cacheEntry.usedRecords.every(isUnchanged)) return cacheEntry.runs;
  const runs: NodeRun[] = [];
  const usedRecords: UsedRecord[] = [];
  for (const { future, run } of runningThenNewest(facts)) {
    if (run.isRunning) {
      // Rebuild the run, to include what it is waiting for.
      const record = recordOf(run.id);
      runs.push(nodeRun(future, record));
      usedRecords.push({ runId: run.id, record });
    } else {
      runs.push(run);
    }
  }
  runsCache.set(facts, { runs, usedRecords });
  return runs;
};

const runningThenNewest = (runs: ReadonlyMap<string, PuppetRunFact>): readonly PuppetRunFact[] =>
  [...runs.values()].sort(
    (a, b) => Number(b.run.isRunning) - Number(a.run.isRunning) || b.run.changedAtMs - a.run.changedAtMs,
  );
