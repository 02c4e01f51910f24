/**
 * Reads Puppet runs from the store, and finds the nodes that use outdated values.
 *
 * A waiting record is the future in which a blocked Puppet run lists what it awaits.
 */
import type { Future } from '../../../protocol/index.ts';
import { nodeOfKey, nodeRunKey } from '../../../protocol/keys/index.ts';
import { nodeRun } from '../../waits/index.ts';
import type { NodeRun, StoredRecord } from '../../waits/index.ts';
import type { StoreClient } from '../context.ts';
import { listAll, readFutureStates } from '../reads.ts';
import { waitingRecords } from '../waits/wait-facts.ts';

/** A used value of which there is a newer generation. */
export interface ReplacedValue {
  readonly key: string;
  readonly generation: number;
  /** The key's current generation. `generation` is the one that the node used. */
  readonly present: number;
}

/** Each node's last finished run, which determines the values that the node uses. */
export const lastFinishedRuns = (runs: readonly NodeRun[]): readonly NodeRun[] => {
  const last = new Map<string, NodeRun>();
  for (const run of runs) {
    const before = last.get(run.node);
    if (run.isRunning || run.outcome === undefined) continue;
    if (before === undefined || before.changedAtMs < run.changedAtMs) last.set(run.node, run);
  }
  return [...last.values()];
};

/** The key of the Puppet run that wrote this waiting record. */
export const runKeyOfWaitingRecord = ({ key, record }: StoredRecord): string =>
  nodeRunKey(nodeOfKey(key) ?? '', record.run ?? '');

const runningThenNewest = (a: NodeRun, b: NodeRun): number =>
  Number(b.isRunning) - Number(a.isRunning) || b.changedAtMs - a.changedAtMs;

/** Builds the sorted list of Puppet runs from their futures and waiting records. */
export const puppetRunsIn = (
  futures: readonly Future[],
  records: readonly StoredRecord[],
): readonly NodeRun[] => {
  const waiting = new Map(records.map((stored) => [runKeyOfWaitingRecord(stored), stored]));
  return futures.map((future) => nodeRun(future, waiting.get(future.key))).sort(runningThenNewest);
};

/** With more nodes than this, one wildcard listing replaces a request per node. */
const singleReadsMax = 20;

/** Reads the Puppet runs of `nodes`, or of all nodes by default. */
export const readPuppetRuns = async (
  client: StoreClient,
  timeoutMs: number,
  nodes?: readonly string[],
): Promise<readonly NodeRun[]> => {
  const selectedNodes = nodes && new Set(nodes);
  const patterns =
    selectedNodes === undefined || selectedNodes.size > singleReadsMax ? ['*'] : [...selectedNodes];
  const listings = await Promise.all(
    patterns.map((node) => listAll(client, nodeRunKey(node, '*'), { timeoutMs, values: true })),
  );
  const isSelected = ({ key }: Future): boolean =>
    selectedNodes === undefined || selectedNodes.has(nodeOfKey(key) ?? '');
  const futures = listings.flat().filter(isSelected);
  return futures.length === 0 ? [] : puppetRunsIn(futures, await waitingRecords(client, timeoutMs));
};

/** The outdated values that each node used in its last finished run. Nodes that use only current values are omitted. */
export const outdatedValuesByNode = async (
  client: StoreClient,
  runs: readonly NodeRun[],
  timeoutMs: number,
): Promise<ReadonlyMap<string, readonly ReplacedValue[]>> => {
  const lastRuns = lastFinishedRuns(runs);
  const usedKeys = lastRuns.flatMap(({ used }) => used.map(({ key }) => key));
  const states = await readFutureStates(client, usedKeys, timeoutMs);
  const outdatedByNode = new Map<string, readonly ReplacedValue[]>();
  for (const { node, used } of lastRuns) {
    const outdated = used
      .map(({ key, generation }) => ({ key, generation, present: states.get(key)?.generation ?? 0 }))
      .filter(({ generation, present }) => present > generation);
    if (outdated.length > 0) outdatedByNode.set(node, outdated);
  }
  return outdatedByNode;
};
