/**
 * Finds the Puppet runs that are stuck, and explains why as the `waits` command does.
 *
 * A run is stuck, or stalled, if it awaits a value that nothing is working on. Each waiting run lists what it awaits in a waiting record.
 */
import { nodeRunKey } from '../../../protocol/keys/index.ts';
import type { NodeRun } from '../../waits/index.ts';
import type { StoreClient } from '../context.ts';
import { runKeyOfWaitingRecord } from '../nodes/node-runs.ts';
import { readProducerActivity, possibleProducers } from '../nodes/node-states.ts';
import { stalledRecords } from './list-waits.ts';
import { waitingRecords } from './wait-facts.ts';

/** For each stalled run: why the value is missing, and what to do. */
export const explainStalledRuns = async (
  client: StoreClient,
  runs: readonly NodeRun[],
  { timeoutMs, nowMs }: { readonly timeoutMs: number; readonly nowMs: number },
): Promise<ReadonlyMap<NodeRun, string>> => {
  const waitingRunsByKey = new Map(
    runs.filter(({ status }) => status === 'waiting').map((run) => [nodeRunKey(run.node, run.id), run]),
  );
  if (waitingRunsByKey.size === 0) return new Map();
  // Read the records of all nodes, because a value may be missing since its producer is waiting too.
  const records = await waitingRecords(client, timeoutMs);
  const producers = possibleProducers(/* keys */ [], records);
  const activity = await readProducerActivity(client, producers, { timeoutMs, nowMs, records });
  const causesByRecordKey = await stalledRecords(client, records, activity, timeoutMs);
  const explanations = new Map<NodeRun, string>();
  for (const record of records) {
    const run = waitingRunsByKey.get(runKeyOfWaitingRecord(record));
    const cause = causesByRecordKey.get(record.key);
    if (run !== undefined && cause !== undefined)
      explanations.set(run, `stuck: ${cause.explanation}. ${cause.advice}`);
  }
  return explanations;
};
