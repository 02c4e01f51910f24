/**
 * npm run bench -- waits, the second half: how long the command waits takes in a cluster with 10,000 waiting runs and 100,000 waits that
 * each miss a key of its own.
 */
import { execFileSync } from 'node:child_process';
import process from 'node:process';
import { declareOperation, resolveOperation } from '../../src/client/index.ts';
import { writeWaitingRecord } from '../../src/protocol/waiting/index.ts';
import { limits, type Operation } from '../../src/protocol/index.ts';
import { command, ProcessCluster } from '../../test/support/process-cluster.ts';
import { median } from '../statistics.ts';
import { earlierOnes, keyOf, recordKeyOf, recordOf, runs, waitsPerRun } from './runs.ts';

const rounds = 3;
const writesAtOnce = 16;

function* operations(): Generator<Operation> {
  for (let producer = 0; producer <= runs; producer += 1)
    for (let number = 0; number < waitsPerRun; number += 1) yield declareOperation(keyOf(producer, number));
  for (let waiter = 0; waiter < runs; waiter += 1)
    yield resolveOperation(recordKeyOf(waiter), writeWaitingRecord(recordOf(earlierOnes, waiter).record), {});
}

const fill = async (cluster: ProcessCluster): Promise<void> => {
  const client = await cluster.connect();
  const all = [...operations()];
  const next = async (): Promise<void> => {
    while (all.length > 0) await client.batch(all.splice(0, limits.operationsPerWriteMax));
  };
  await Promise.all(Array.from({ length: writesAtOnce }, next));
};

const cluster = await ProcessCluster.create({ servers: 1 });
try {
  for (const id of cluster.ids) cluster.startServer(id);
  await cluster.ready();
  await fill(cluster);
  for (const args of [['waits'], ['waits', 'nodes/web7.example.com/**'], ['waits', '--stuck']]) {
    const times: number[] = [];
    for (let round = 0; round < rounds; round += 1) {
      const begun = performance.now();
      const options = ['--timeout', '2m', '--profile', cluster.path('admin.yaml')];
      execFileSync(process.execPath, [command, ...args, ...options], {
        stdio: ['ignore', 'ignore', 'inherit'],
      });
      times.push(performance.now() - begun);
    }
    console.log(`futurestore ${args.join(' ')}`.padEnd(50), `${(median(times) / 1000).toFixed(1)} s`);
  }
} finally {
  await cluster.close();
}
process.exit(0);
