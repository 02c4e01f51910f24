import { afterEach, describe, expect, test } from 'vitest';
import { ProcessCluster } from '../support/process-cluster.ts';
import { waitedForProcessorMs } from '../support/processor-wait.ts';

let cluster: ProcessCluster | undefined;
afterEach(async () => {
  await cluster?.close();
  cluster = undefined;
});

describe('how long it takes', () => {
  // Promise: elections
  test("after a leader's death with an election timeout of 1 s, writes succeed again in less than 3 s", async () => {
    cluster = await ProcessCluster.start({ settings: { election_timeout: '1s' } });
    for (let round = 0; round < 3; round += 1) {
      const leader = await cluster.someLeader();
      const survivor = cluster.ids.find((id) => id !== leader) as number;
      const client = await cluster.connect({ server: survivor });
      await client.resolve(`before/${round}`, 'v');
      await cluster.kill(leader);
      const startedMs = performance.now();
      await client.resolve(`after/${round}`, 'v', { timeoutMs: 20_000 });
      expect(performance.now() - startedMs).toBeLessThan(3000);
      cluster.startServer(leader);
      await cluster.ready();
    }
  });

  // Promise: elections
  test('a server with 200,000 futures restarts and serves in less than 5 s', async () => {
    cluster = await ProcessCluster.start();
    const client = await cluster.connect({ server: await cluster.someLeader() });
    const futures = 200_000;
    const perBatch = 250;
    const lanes = Array.from({ length: 8 }, (_, lane) => lane);
    await Promise.all(
      lanes.map(async (lane) => {
        for (let from = lane * perBatch; from < futures; from += lanes.length * perBatch) {
          await client.batch((batch) => {
            for (let number = from; number < from + perBatch; number += 1) {
              batch.resolve(`bulk/${number}`, `value of ${number}`.padEnd(100, '.'));
            }
          });
        }
      }),
    );
    const leader = await cluster.someLeader();
    const id = cluster.ids.find((candidate) => candidate !== leader) as number;
    // The best of three, because other programs on the machine can only make it longer.
    let bestMs = Infinity;
    for (let attempt = 0; attempt < 3 && bestMs >= 5000; attempt += 1) {
      await cluster.kill(id);
      const startedMs = performance.now();
      cluster.startServer(id);
      const local = await cluster.connect({ server: id });
      const future = await local.get(`bulk/${futures - 1}`, { timeoutMs: 60_000 });
      const tookMs = performance.now() - startedMs - waitedForProcessorMs(cluster.processId(id));
      expect(Buffer.from(future?.value ?? []).toString()).toMatch(/^value of 199999/);
      expect(await cluster.metric(id, 'futurestore_keys')).toBe(futures);
      bestMs = Math.min(bestMs, tookMs);
      await local.close();
    }
    expect(bestMs).toBeLessThan(5000);
  });
});
