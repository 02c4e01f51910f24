/**
 * Reads the status of nodes from the store.
 *
 * It combines each node's record, its relay's connection, its Puppet runs, and its waiting records, in which blocked runs list what they
 * await.
 */
import type { Future } from '../../../protocol/index.ts';
import {
  connectionKey,
  nodeRecordKey,
  nodeOfKey,
  nodeRunKey,
  offlineTimeKey,
  ordersOfRunPattern,
  planRunKey,
} from '../../../protocol/keys/index.ts';
import { planView, readRunFacts, workLeftOf, type WorkLeft } from '../../plans/engine/index.ts';
import { readNodeRecord } from '../../plans/records/index.ts';
import type { NodeRecord } from '../../plans/model/index.ts';
import { isGone, isLongOffline, nodeState } from '../../waits/index.ts';
import type {
  ConnectionHint,
  KnownNodes,
  NodeRun,
  NodeState,
  PlanHold,
  StoredRecord,
} from '../../waits/index.ts';
import type { StoreReader } from '../context.ts';
import { listAll } from '../reads.ts';
import { listRuns } from '../runs/find-run.ts';
import { heldProducers } from '../waits/held-producers.ts';
import { keysOfRecord } from '../waits/wait-facts.ts';
import { puppetRunsIn } from './node-runs.ts';

export interface NodeStatesOptions {
  readonly timeoutMs: number;
  /** The cluster's time. */
  readonly nowMs: number;
  /** The waiting records of the nodes. */
  readonly records: readonly StoredRecord[];
  /** Also reads the outcomes of the last runs, which is much slower for thousands of nodes. */
  readonly outcomes?: boolean;
}

const nodeOf = (key: string): string => nodeOfKey(key) ?? '';

const byNode = (runs: readonly NodeRun[]): ReadonlyMap<string, readonly NodeRun[]> => {
  const nodes = new Map<string, NodeRun[]>();
  for (const run of runs) {
    const nodeRuns = nodes.get(run.node);
    if (nodeRuns === undefined) nodes.set(run.node, [run]);
    else nodeRuns.push(run);
  }
  return nodes;
};

/** Infers each node's connection status from its Puppet runs in progress, because policies can hide that status. */
const connectionHints = (runs: readonly Future[]): ReadonlyMap<string, ConnectionHint> => {
  const hints = new Map<string, ConnectionHint>();
  for (const { key, state, producerGoneSinceMs: offlineSinceMs } of runs) {
    if (state !== 'pending') continue;
    const node = nodeOf(key);
    const previous = hints.get(node);
    // One connected run is enough: a relay that lost its state directory is connected, although its old runs look offline.
    if (previous?.kind === 'connected') continue;
    if (offlineSinceMs === undefined) hints.set(node, { kind: 'connected' });
    else hints.set(node, { kind: 'away', sinceMs: Math.min(offlineSinceMs, previous?.sinceMs ?? Infinity) });
  }
  return hints;
};

/** Undefined if this version can't read it. */
const nodeRecordOf = ({ value }: Future): NodeRecord | undefined => {
  const read = value === undefined ? undefined : readNodeRecord(value);
  return read?.ok === true ? read.value : undefined;
};

/** A node's status together with its node record, which selectors need. */
export interface NodeStateWithRecord extends NodeState {
  readonly nodeRecord?: NodeRecord;
}

/** Reads the status of nodes, by name. `pattern` is a node name, or `*` for all. Keys that the caller may not list are omitted. */
export const nodeStates = async (
  client: StoreReader,
  pattern: string,
  { timeoutMs, nowMs, records: waitingRecords, outcomes = false }: NodeStatesOptions,
): Promise<ReadonlyMap<string, NodeStateWithRecord>> => {
  const [nodeRecords, connections, runs] = await Promise.all([
    listAll(client, nodeRecordKey(pattern), { timeoutMs, values: true }),
    listAll(client, connectionKey(pattern), { timeoutMs }),
    listAll(client, nodeRunKey(pattern, '*'), { timeoutMs, values: outcomes }),
  ]);
  const counts = connections.some((connection) => isLongOffline(connection, nowMs))
    ? await listAll(client, offlineTimeKey(pattern), { timeoutMs })
    : [];
  const countedAtMs = new Map(counts.map(({ key, changedAtMs }) => [nodeOf(key), changedAtMs]));
  // A stored record can have a TTL.
  const unexpiredRecords = nodeRecords.filter(({ state }) => state === 'resolved');
  const recordByNode = new Map(unexpiredRecords.map((future) => [nodeOf(future.key), future]));
  const connectionByNode = new Map(connections.map((future) => [nodeOf(future.key), future]));
  const runsByNode = byNode(puppetRunsIn(runs, waitingRecords));
  const hintByNode = connectionHints(runs);
  const names = new Set([...recordByNode.keys(), ...connectionByNode.keys(), ...runsByNode.keys()]);
  const states = new Map<string, NodeStateWithRecord>();
  for (const node of names) {
    const recordFuture = recordByNode.get(node);
    const nodeRecord = recordFuture && nodeRecordOf(recordFuture);
    const connection = connectionByNode.get(node);
    const connectionHint = hintByNode.get(node);
    const facts = {
      node,
      runs: runsByNode.get(node) ?? [],
      ...(recordFuture !== undefined && {
        nodeRecord: { ...nodeRecord, writtenAtMs: recordFuture.changedAtMs },
      }),
      ...(connection !== undefined && { connection }),
      ...(connectionHint !== undefined && { heard: connectionHint }),
    };
    if (isGone(facts, countedAtMs.get(node), nowMs)) continue;
    const state = nodeState(facts, nowMs);
    states.set(node, nodeRecord === undefined ? state : { ...state, nodeRecord });
  }
  return states;
};

/** With more nodes than this, one wildcard listing replaces a request per node. */
const separateRequestsMax = 20;

const awaitedPatterns = ({ record }: StoredRecord): readonly string[] =>
  record.waits.flatMap((wait) => (wait.kind === 'pattern' ? [wait.pattern] : []));

/** The nodes that wrote the waiting records, and those that could publish one of `keys` or a key in a record. `['*']` means all nodes. */
export const possibleProducers = (
  keys: readonly string[],
  waitingRecords: readonly StoredRecord[],
): readonly string[] => {
  const names = new Set(waitingRecords.map(({ key }) => nodeOf(key)));
  const keysAndPatterns = [
    ...keys,
    ...waitingRecords.flatMap(awaitedPatterns),
    ...waitingRecords.flatMap(keysOfRecord),
  ];
  // Any node can publish a key that belongs to no node.
  for (const key of keysAndPatterns) names.add(nodeOfKey(key) ?? '*');
  return names.has('*') || names.size > separateRequestsMax ? ['*'] : [...names];
};

/** Reads the status of the nodes that could publish an awaited key, and their unfinished plans. `names` comes from `possibleProducers`. */
export const readProducerActivity = async (
  client: StoreReader,
  names: readonly string[],
  options: Omit<NodeStatesOptions, 'outcomes'>,
): Promise<KnownNodes> => {
  const { nowMs } = options;
  const [states, plans] = await Promise.all([
    Promise.all(names.map((name) => nodeStates(client, name, options))),
    runningPlans(client, options),
  ]);
  return {
    stateOf: (node) => states.find((statesByNode) => statesByNode.has(node))?.get(node),
    planFor: (node) =>
      plans.find(({ workByNode, holds }) => workByNode.get(node) === 'left' && !holds.has(node))?.plan,
    holdOf: (node) => plans.find(({ holds }) => holds.has(node))?.holds.get(node),
    nowMs,
  };
};

interface RunningPlan {
  readonly plan: string;
  readonly workByNode: ReadonlyMap<string, WorkLeft>;
  readonly holds: ReadonlyMap<string, PlanHold>;
}

const runningPlans = async (
  client: StoreReader,
  { timeoutMs, records }: Pick<NodeStatesOptions, 'timeoutMs' | 'records'>,
): Promise<readonly RunningPlan[]> => {
  const runs = await listRuns(client, '*', { timeoutMs });
  const open = runs.filter(({ result }) => result === undefined);
  const plans = await Promise.all(
    open.map(async ({ plan, run, future }) => {
      // The run's own record, the records below it (such as approvals), and its orders.
      const patterns = [future.key, `${planRunKey(plan, run)}/**`, ordersOfRunPattern(run)];
      const listings = await Promise.all(
        patterns.map((pattern) => listAll(client, pattern, { timeoutMs, values: true })),
      );
      const futureByKey = new Map(listings.flat().map((entry) => [entry.key, entry]));
      const facts = readRunFacts(futureByKey);
      if (facts === undefined) return [];
      const view = planView(facts);
      return [{ plan, workByNode: workLeftOf(facts, view), holds: heldProducers(facts, view, records) }];
    }),
  );
  return plans.flat();
};
