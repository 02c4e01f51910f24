/**
 * npm run bench -- plans: a plan with a thousand simulated nodes, on a cluster of three servers. Each node's second step depends on its first
 * one. Then a command on as many nodes, with ten lines from each. Prints how long the orders and the output take, and how many writes the
 * orchestrator makes. The times are those of the log, so it does not matter how late this process learns of them. Then it prints how long other
 * writes take while 30,000 nodes get orders. With `--other-writes` it measures only that.
 *
 * Last, on a new cluster, what finished runs cost: after 300, 900 and 3,000 commands. `--finished-runs` measures only that,
 * and `--runs N` replaces the 300.
 *
 * `--history` measures something else instead: what the leader pays to find half-way nodes.
 */
import process from 'node:process';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { connect, loadProfile, type Client } from '../../src/client/index.ts';
import {
  orderResultKey,
  planResultKey,
  planRunKey,
  parsePlanOrOrderKey,
} from '../../src/protocol/keys/index.ts';
import {
  readPlanResult,
  writeOrderResult,
  writePlanRun,
} from '../../src/orchestration/plans/records/index.ts';
import { processorSeconds } from '../machine.ts';
import { p99Text, percentile } from '../statistics.ts';
import { another, type RunningFuturestore } from '../systems/futurestore.ts';
import { FinishedRuns } from './finished-runs.ts';
import { historyFailures, measureHistory, type HistoryPlan } from './history.ts';
import { measureOtherWrites } from './other-writes.ts';
import { measureOutputs } from './outputs.ts';
import { stepFor } from './steps.ts';

const nodes = Array.from({ length: 1000 }, (_, index) => `web${index}.example.com`);
/** The nodes are through with each step after a random part of this time. */
const workMs = 5000;

interface Measured {
  /** From the end of the first step on a node to the order for the second one, in cluster time. */
  readonly waitsMs: readonly number[];
  /** Revisions in which orders were given. */
  readonly writes: number;
  readonly seconds: number;
}

const measure = async (client: Client): Promise<Measured> => {
  const steps = [stepFor(nodes, 'first', []), stepFor(nodes, 'second', ['first'])];
  const orderedAtMs = new Map<string, number>();
  const revisions = new Set<number>();
  const carryOut = async (key: string): Promise<void> => {
    await sleep(Math.random() * workMs);
    await client.resolve(orderResultKey(key), writeOrderResult({ outcome: 'changed', runs: [] }));
  };
  const stopped = new AbortController();
  const work = async (): Promise<void> => {
    for await (const event of client.subscribe('nodes/*/orders/*/*', { signal: stopped.signal })) {
      if (event.kind !== 'future' || parsePlanOrOrderKey(event.key)?.kind !== 'order') continue;
      revisions.add(event.revision);
      orderedAtMs.set(event.key, event.future.changedAtMs);
      void carryOut(event.key);
    }
  };
  const working = work().catch((error: unknown) => {
    if (!stopped.signal.aborted) throw error;
  });
  const began = performance.now();
  const plan = { name: 'bench', steps, timeoutMs: 600_000 };
  await client.resolve(planRunKey('bench', 'r1'), writePlanRun({ plan, noop: false, skip: [] }));
  const { value } = await client.await(planResultKey('bench', 'r1'));
  const seconds = (performance.now() - began) / 1000;
  const waitsMs: number[] = [];
  for await (const { key, changedAtMs } of client.listAll('nodes/*/orders/*/first.1/result')) {
    const next = orderedAtMs.get(key.replace('/first.1/result', '/second.1'));
    if (next !== undefined) waitsMs.push(next - changedAtMs);
  }
  stopped.abort();
  await working;
  const result = readPlanResult(value ?? new Uint8Array(0));
  if (!result.ok || result.value.outcome !== 'ok')
    throw new Error(`the run has failed: ${JSON.stringify(result)}`);
  return { waitsMs, writes: revisions.size, seconds };
};

const print = (what: string, value: string, goal = ''): void =>
  console.log(what.padEnd(50) + value.padStart(10) + goal.padStart(16));

const printNodes = async (client: Client, pids: readonly number[]): Promise<void> => {
  const before = processorSeconds(pids);
  const { waitsMs, writes, seconds } = await measure(client);
  const used = processorSeconds(pids) - before;
  print(`${nodes.length} nodes, two steps`, `${seconds.toFixed(1)} s`);
  print('a node waits for its second step, median', `${percentile(waitsMs, 0.5).toFixed(0)} ms`);
  print('at most', `${Math.max(...waitsMs).toFixed(0)} ms`, '200 ms');
  print('writes of orders a second', (writes / seconds).toFixed(1), '100');
  print('processor time of the three servers', `${used.toFixed(1)} s`);
};

const printOtherWrites = async (client: Client): Promise<void> => {
  const { quietMs, meanwhileMs, seconds } = await measureOtherWrites(client);
  print('30,000 nodes get an order each', `${seconds.toFixed(1)} s`);
  for (const [when, took] of [
    ['before', quietMs],
    ['meanwhile', meanwhileMs],
  ] as const) {
    print(`another write ${when}, median`, `${percentile(took, 0.5).toFixed(1)} ms`);
    print('99th percentile', p99Text(took));
    print('at most', `${Math.max(...took).toFixed(0)} ms`, when === 'meanwhile' ? '50 ms' : '');
  }
};

const printFinishedRuns = async (
  cluster: RunningFuturestore,
  client: Client,
  count: number,
): Promise<void> => {
  const runs = new FinishedRuns(cluster, client);
  await runs.start();
  try {
    for (const total of [count, 3 * count, 10 * count]) {
      const { bytes, peakBytes, takeOverSeconds } = await runs.measure(total);
      print(`the largest server after ${total} commands`, `${(bytes / 1e6).toFixed(0)} MB`, '600 MB');
      print('at most, with mapped files', `${(peakBytes / 1e6).toFixed(0)} MB`);
      print('processor time until a new leader has decided', `${takeOverSeconds.toFixed(1)} s`, '2 s');
    }
  } finally {
    await runs.stop();
  }
};

const printHistory = async (
  { pids }: RunningFuturestore,
  client: Client,
  plan: HistoryPlan,
  failures: (typeof historyFailures)[number],
): Promise<void> => {
  const { runs, bytes, ...starts } = await measureHistory(client, pids, plan, failures);
  print(`${plan}: ${runs} finished runs, failed: ${failures}`, `${(bytes / 2 ** 20).toFixed(0)} MiB`);
  for (const [name, { elapsedMs, serverMs }] of Object.entries(starts)) {
    print(`a ${name} start until its first order`, `${elapsedMs.toFixed(0)} ms`);
    print('processor time of the server', `${serverMs.toFixed(0)} ms`);
  }
};

const withCluster = async (
  work: (cluster: RunningFuturestore, client: Client) => Promise<void>,
  servers?: number,
): Promise<void> => {
  const cluster = await another({ setup: { node: process.execPath, workers: 0 } }, servers);
  const client = connect(loadProfile(cluster.profile));
  try {
    await work(cluster, client);
  } finally {
    await client.close();
    await cluster.stop();
  }
};

const { values: flags } = parseArgs({
  options: {
    'other-writes': { type: 'boolean', default: false },
    'finished-runs': { type: 'boolean', default: false },
    history: { type: 'boolean', default: false },
    runs: { type: 'string', default: '300' },
  },
});
if (!/^[1-9]\d*$/.test(flags.runs))
  throw new Error(`--runs must be a positive whole number, not ${flags.runs}`);

console.log(' '.repeat(60) + 'goal'.padStart(16));
if (flags.history)
  for (const plan of ['limited', 'loop'] as const)
    for (const failures of historyFailures)
      await withCluster((cluster, client) => printHistory(cluster, client, plan, failures), 1);
else if (!flags['finished-runs'])
  await withCluster(async (cluster, client) => {
    if (!flags['other-writes']) {
      await printNodes(client, cluster.pids);
      const shownMs = await measureOutputs(client, cluster.profile, nodes, workMs);
      print('ten lines of each are shown after the last one', `${shownMs.toFixed(0)} ms`, '1000 ms');
    }
    await printOtherWrites(client);
  });
if (!flags['other-writes'] && !flags.history) {
  await withCluster((cluster, client) => printFinishedRuns(cluster, client, Number(flags.runs)));
}
