/**
 * The cost of one log entry: single writes through real servers, as packaged. All builds run at once, and get the load in turns of a second,
 * because the machine's speed changes within minutes.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { serverMemoryVariables } from '../../src/cli/daemons/server-memory.ts';
import { ProcessCluster } from '../../test/support/process-cluster.ts';
import type { FuturestoreClient } from '../load/futurestore-client.ts';
import { processorSeconds } from '../machine.ts';
import { median } from '../statistics.ts';
import { bundledNode } from '../systems/bundled-node.ts';
import { textTable } from '../tables.ts';
import { startWriters, writeInTurn } from './single-writes.ts';

interface Candidate {
  readonly build: string;
  readonly cluster: ProcessCluster;
  readonly clients: FuturestoreClient[];
  /** The figures of each turn, in the order of `columns`. */
  readonly turns: (readonly number[])[];
}

const columns = ['median ms', 'CPU ms', 'context switches', 'write calls'];
const warmUpMs = 25_000;
const turnMs = 1_000;
const turnsPerRound = 5;

const sumOf = (files: readonly string[], field: RegExp): number =>
  files
    .flatMap((file) => [...readFileSync(file, 'utf8').matchAll(field)])
    .reduce((sum, [, count]) => sum + Number(count), 0);

const countersOf = (cluster: ProcessCluster): readonly number[] => {
  const pids = cluster.ids.map((id) => cluster.processId(id));
  const threads = pids.flatMap((pid) =>
    readdirSync(`/proc/${pid}/task`).map((id) => `/proc/${pid}/task/${id}/status`),
  );
  const processes = pids.map((pid) => `/proc/${pid}/io`);
  return [
    1000 * processorSeconds(pids),
    sumOf(threads, /ctxt_switches:\s+(\d+)/g),
    sumOf(processes, /syscw: (\d+)/g),
  ];
};

const writeFor = (
  clients: readonly FuturestoreClient[],
  ms: number,
  prefix: string,
): Promise<readonly number[]> => {
  const endMs = performance.now() + ms;
  return writeInTurn(clients, prefix, () => performance.now() < endMs);
};

const start = async ({ build, cluster, clients }: Candidate): Promise<void> => {
  clients.push(...(await startWriters(cluster, build)));
  await Promise.all(clients.map((client, index) => writeFor([client], warmUpMs, `warm/${index}`)));
};

const takeTurn = async ({ cluster, clients, turns }: Candidate): Promise<void> => {
  const before = countersOf(cluster);
  const latenciesMs = await writeFor(clients, turnMs, `turn/${turns.length}`);
  const perWrite = countersOf(cluster).map(
    (count, at) => (count - (before[at] ?? Number.NaN)) / latenciesMs.length,
  );
  turns.push([median(latenciesMs), ...perWrite]);
};

export const entryTable = async (builds: readonly string[], rounds: number): Promise<string> => {
  const options = {
    node: await bundledNode(),
    env: serverMemoryVariables,
    settings: { gateway: { workers: 'auto' } },
  };
  const candidates: Candidate[] = [];
  try {
    for (const build of builds)
      candidates.push({ build, cluster: await ProcessCluster.create(options), clients: [], turns: [] });
    for (const candidate of candidates) await start(candidate);
    for (let turn = 0; turn < rounds * turnsPerRound; turn += 1)
      for (const candidate of candidates) await takeTurn(candidate);
  } finally {
    for (const { cluster } of candidates) await cluster.close();
  }
  const rows = candidates.map(({ build, turns }) => [
    build,
    ...columns.map((_, at) => median(turns.map((figures) => figures[at] ?? Number.NaN)).toFixed(2)),
  ]);
  return textTable([['per write, on three servers', ...columns], ...rows]);
};
