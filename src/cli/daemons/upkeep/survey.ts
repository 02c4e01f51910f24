/** For the metrics, counts problems with nodes, plans, schedules, turns and waits. It reads the store as the commands do, so both agree. */
import {
  allWaits,
  inParallel,
  keysOfAwait,
  listAll,
  listRuns,
  readProducerActivity,
  possibleProducers,
  nodeStates,
  diagnoseWaits,
  waitingRecords,
} from '../../../orchestration/operations/index.ts';
import type { DatedRecord, StoreReader } from '../../../orchestration/operations/index.ts';
import { autoRerunPlanName } from '../../../orchestration/plans/model/index.ts';
import { readPlanResult } from '../../../orchestration/plans/records/index.ts';
import { knownSchedule } from '../../../orchestration/schedules/index.ts';
import { hasTurn, nodeRun, toneOf, turnQueuesIn } from '../../../orchestration/waits/index.ts';
import type { NodeState } from '../../../orchestration/waits/index.ts';
import type { Future } from '../../../protocol/index.ts';
import {
  nodeRunKey,
  planResultKey,
  parseScheduleKey,
  schedulesPattern,
  stateKeyOfSchedule,
  turnsGrantedPattern,
} from '../../../protocol/keys/index.ts';
import { requestTimeoutMs as timeoutMs } from './port-client.ts';

/** Times are in seconds, as Prometheus wants them. */
export interface Survey {
  readonly nodes: number;
  readonly offlineNodes: number;
  /** Nodes whose last finished run failed. */
  readonly failedNodes: number;
  /** When the last finished run of a plan failed, by plan. */
  readonly failedPlans: ReadonlyMap<string, number>;
  readonly failedSchedules: ReadonlyMap<string, number>;
  /** For how long the earliest holder has had the turn, by turn. */
  readonly heldTurns: ReadonlyMap<string, number>;
  readonly stuckWaits: number;
  readonly longestStuckSeconds: number;
}

/** Limits the time series of each metric, because any node can invent turn names. */
const namesMax = 100;

/** Keeps the `namesMax` names with the highest values: the latest failures, or the turns that were held longest. */
const keepHighest = (values: readonly (readonly [string, number])[]): ReadonlyMap<string, number> =>
  new Map(values.toSorted(([, one], [, other]) => other - one).slice(0, namesMax));

/** Counts the nodes whose last finished Puppet run failed. The records of runs are large, so no others are read. */
const failedNodes = async (client: StoreReader, nodes: readonly NodeState[]): Promise<number> => {
  let failed = 0;
  await inParallel(nodes, async ({ node, runs }) => {
    // Finished runs are sorted newest first.
    const lastFinished = runs.find(({ isRunning }) => !isRunning);
    if (lastFinished === undefined) return;
    const future = await client.get(nodeRunKey(node, lastFinished.id), { timeoutMs });
    if (future === undefined) return;
    const { status } = nodeRun(future, /* waiting */ undefined);
    if (toneOf(status) === 'bad') failed += 1;
  });
  return failed;
};

/** When a plan run failed, or undefined if it has not failed. An unreadable result counts as a failure. */
const failedAtMs = (result: Future | undefined): number | undefined => {
  if (result === undefined || result.state === 'pending') return undefined;
  const read = readPlanResult(result.value ?? new Uint8Array());
  if (!read.ok) return result.changedAtMs;
  const { outcome, isUnfinished } = read.value;
  // `isUnfinished` means that the run's time window closed before all nodes had started, which is not a failure.
  const hasFailed = outcome === 'failed' || (outcome === 'timed_out' && isUnfinished !== true);
  return hasFailed ? result.changedAtMs : undefined;
};

const failedPlans = async (client: StoreReader): Promise<Survey['failedPlans']> => {
  const latestResults = new Map<string, Future>();
  for (const { plan, result } of await listRuns(client, '*', { timeoutMs })) {
    const latestRevision = latestResults.get(plan)?.revision ?? 0;
    if (result !== undefined && result.revision > latestRevision) latestResults.set(plan, result);
  }
  // A failed rerun counts among the failed nodes.
  latestResults.delete(autoRerunPlanName);
  const failed: [string, number][] = [];
  // Read the results' values one at a time to save memory, because each lists all nodes of its run.
  for (const [plan, { key }] of latestResults) {
    const atMs = failedAtMs(await client.get(key, { timeoutMs }));
    if (atMs !== undefined) failed.push([plan, atMs / 1000]);
  }
  return keepHighest(failed);
};

const failedSchedules = async (client: StoreReader, nowMs: number): Promise<Survey['failedSchedules']> => {
  const failed: [string, number][] = [];
  for (const { key, state } of await listAll(client, schedulesPattern, { timeoutMs })) {
    if (state !== 'resolved') continue;
    const future = await client.get(key, { timeoutMs });
    if (future === undefined) continue;
    const schedule = knownSchedule(future, await client.get(stateKeyOfSchedule(key), { timeoutMs }));
    const name = parseScheduleKey(key)?.name ?? '';
    if (schedule === undefined) {
      // An unreadable schedule never starts, so it is reported as failing now.
      failed.push([name, nowMs / 1000]);
      continue;
    }
    const { isPaused, run: lastRun, leftOut: skippedStart } = schedule.state;
    if (isPaused) continue;
    const result = lastRun && (await client.get(planResultKey(lastRun.plan, lastRun.id), { timeoutMs }));
    // A start that was skipped after the last run is a failure too.
    const atMs = skippedStart?.atMs ?? failedAtMs(result);
    if (atMs !== undefined) failed.push([name, atMs / 1000]);
  }
  return keepHighest(failed);
};

const heldTurns = async (client: StoreReader, nowMs: number): Promise<Survey['heldTurns']> => {
  const queues = turnQueuesIn(await listAll(client, turnsGrantedPattern, { timeoutMs }));
  const heldSeconds: [string, number][] = [];
  for (const [turn, queue] of queues) {
    const grantTimesMs = queue.filter(hasTurn).map(({ granted }) => granted.changedAtMs);
    if (grantTimesMs.length === 0) continue;
    const earliestMs = grantTimesMs.reduce((one, other) => Math.min(one, other));
    heldSeconds.push([turn, Math.max(0, nowMs - earliestMs) / 1000]);
  }
  return keepHighest(heldSeconds);
};

/** Counts the waits for values that nothing is working on (`isStalled`). `records` are the agents' own reports of what they wait for. */
const stuckWaits = async (
  client: StoreReader,
  records: readonly DatedRecord[],
  nowMs: number,
): Promise<Pick<Survey, 'stuckWaits' | 'longestStuckSeconds'>> => {
  const { awaits } = await allWaits(client, '**', timeoutMs);
  // Find the nodes that could publish the awaited keys, and read their status.
  const names = possibleProducers(awaits.flatMap(keysOfAwait), records);
  const nodes = await readProducerActivity(client, names, { timeoutMs, nowMs, records });
  const missingKeys = await diagnoseWaits(client, { pattern: '**', awaits, records, nodes, timeoutMs });
  const stuck = new Set<string>();
  let earliestStuckMs = nowMs;
  for (const missingKey of missingKeys) {
    if (!missingKey.isStalled) continue;
    for (const waiter of missingKey.waiters) {
      // A waiter of a stalled key may still have an alternative key that is being worked on.
      if (!waiter.isStalled) continue;
      // A wait is listed once for each key that it misses, so identify it by its record and its position there.
      stuck.add(`${waiter.record} ${waiter.index}`);
      const stuckSinceMs = Math.max(missingKey.troubleSinceMs, waiter.sinceMs);
      earliestStuckMs = Math.min(earliestStuckMs, stuckSinceMs);
    }
  }
  return { stuckWaits: stuck.size, longestStuckSeconds: (nowMs - earliestStuckMs) / 1000 };
};

/** `nowMs`: cluster time. */
export const survey = async (client: StoreReader, nowMs: number): Promise<Survey> => {
  const records = await waitingRecords(client, timeoutMs);
  const nodes = [...(await nodeStates(client, '*', { timeoutMs, nowMs, records })).values()];
  return {
    nodes: nodes.length,
    offlineNodes: nodes.filter(({ connection }) => connection.kind === 'away').length,
    failedNodes: await failedNodes(client, nodes),
    failedPlans: await failedPlans(client),
    failedSchedules: await failedSchedules(client, nowMs),
    heldTurns: await heldTurns(client, nowMs),
    ...(await stuckWaits(client, records, nowMs)),
  };
};
