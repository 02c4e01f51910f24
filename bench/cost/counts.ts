/** Counts the function calls that single writes cause in real servers. Unlike times, counts hardly depend on the machine. */
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import type { Profiler } from 'node:inspector';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import process from 'node:process';
import { eventually, ProcessCluster } from '../../test/support/process-cluster.ts';
import { bundledNode } from '../systems/bundled-node.ts';
import { textTable } from '../tables.ts';
import { startWriters, writeInTurn } from './single-writes.ts';

/** Calls per write on all three servers, by `FUNCTION FILE`. */
type Calls = ReadonlyMap<string, number>;

const writes = 900;

/** Each step is counted by a function that it calls exactly once. */
const steps: readonly (readonly [string, RegExp])[] = [
  ['JavaScript calls', /./],
  ['iterations of the loop', /^#runIteration /],
  ["calls of Raft's ready", /^#collectReady /],
  ['frames between servers', /^#onPeerBatch /],
  ['LevelDB puts', /^_put /],
];

const takeCalls = async (cluster: ProcessCluster, directory: string): Promise<Calls> => {
  const pids = cluster.ids.map((id) => cluster.processId(id));
  const files = pids.map((pid) => join(directory, `calls-${pid}.json`));
  for (const pid of pids) process.kill(pid, 'SIGUSR2');
  await eventually('the servers write their counts', async () => files.every((file) => existsSync(file)));
  const calls = new Map<string, number>();
  for (const file of files) {
    for (const { url, functions } of JSON.parse(readFileSync(file, 'utf8')) as Profiler.ScriptCoverage[])
      for (const { functionName, ranges } of functions) {
        const place = `${url.startsWith('node:') ? url : basename(url)}@${ranges[0]?.startOffset}`;
        const name = `${functionName || '(anonymous)'} ${place}`;
        calls.set(name, (calls.get(name) ?? 0) + (ranges[0]?.count ?? 0) / writes);
      }
    rmSync(file);
  }
  return calls;
};

const callsOf = async (build: string): Promise<Calls> => {
  const directory = mkdtempSync(join(tmpdir(), 'futurestore-counts-'));
  const preload = new URL('counts-preload.js', import.meta.url).href;
  const env = { NODE_OPTIONS: `--import=${preload}`, COUNTS_DIRECTORY: directory };
  // The cluster has no gateway threads, whose calls would not be counted.
  const cluster = await ProcessCluster.create({ node: await bundledNode(), env });
  try {
    const writers = await startWriters(cluster, build);
    await writeInTurn(writers, 'first', (count) => count < 30);
    await takeCalls(cluster, directory);
    await writeInTurn(writers, 'counted', (count) => count < writes);
    return await takeCalls(cluster, directory);
  } finally {
    await cluster.close();
    rmSync(directory, { recursive: true });
  }
};

const sumOf = (calls: Calls, pattern: RegExp): number =>
  [...calls].reduce((sum, [name, count]) => sum + (pattern.test(name) ? count : 0), 0);

/** `listed`: how many of the last build's most called functions follow the table. */
export const countsTable = async (builds: readonly string[], listed: number): Promise<string> => {
  const rows = [['per write, on three servers', ...steps.map(([name]) => name)]];
  let calls: Calls = new Map();
  for (const build of builds) {
    calls = await callsOf(build);
    rows.push([build, ...steps.map(([, pattern]) => sumOf(calls, pattern).toFixed(1))]);
  }
  const mostCalled = [...calls].sort(([, a], [, b]) => b - a).slice(0, listed);
  return [
    textTable(rows),
    ...mostCalled.map(([name, count]) => `${count.toFixed(1).padStart(8)}  ${name}`),
  ].join('\n');
};
