/** Real relays that are killed, change their release, or find another node's certificate in their profile. */
import { copyFileSync } from 'node:fs';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { ask } from '../relay/support/site.ts';
import { buildOf, lastWithoutRelayChecksums } from '../support/other-build.ts';
import { command, eventually, ProcessCluster, run } from '../support/process-cluster.ts';
import { RelayProcess } from '../support/relay-process.ts';

let cluster: ProcessCluster;
let relay: RelayProcess;

beforeEach(async () => {
  cluster = await ProcessCluster.start({ servers: 1 });
  relay = new RelayProcess(cluster);
  expect(await run(['cert', 'web1', '--dir', cluster.path()])).toMatchObject({ code: 0 });
});
afterEach(async () => {
  await relay.stop('SIGKILL');
  await cluster.close();
});

// Promise: relay-queue
test('two releases take turns with one directory, are stopped or killed, and lose nothing and report nothing', async ({
  skip,
}) => {
  const old = await buildOf(lastWithoutRelayChecksums);
  if (typeof old === 'string') {
    skip(old);
    return;
  }
  const accepted: string[] = [];
  const write = async (key: string): Promise<void> => {
    const reply = await ask(relay.socket, '/v1/resolve', {
      body: { key, value: key.padEnd(3000), wait: 'queued' },
    });
    if (reply.status === 200 || reply.status === 202) accepted.push(key);
  };
  const programs = [old.command, command, command, old.command, command, old.command, old.command, command];
  let count = 0;
  try {
    for (const signal of ['SIGTERM', 'SIGKILL'] as const)
      for (const [round, program] of programs.entries()) {
        // During the outage, each relay leaves a queue to the next.
        if (round === 0) await cluster.kill(1);
        if (round === 4) cluster.startServer(1);
        await relay.start(program);
        expect(await relay.status()).not.toHaveProperty('damage');
        // The signal arrives while writes are being accepted and sent.
        const writes = Array.from({ length: 30 }, () =>
          write(`nodes/web1/out/${count++}`).catch(() => undefined),
        );
        await writes[20];
        await relay.stop(signal);
        await Promise.all(writes);
      }
  } finally {
    old.close();
  }
  await relay.start();
  await eventually('the queue is empty', async () => (await relay.status()).queue.entries === 0);
  const { futures } = await (await cluster.connect()).list('nodes/web1/out/*', { limit: 1000 });
  expect(accepted.length).toBeGreaterThanOrEqual(2 * programs.length);
  expect(futures.map(({ key }) => key)).toEqual(expect.arrayContaining(accepted));
  expect(relay.log()).not.toContain('damaged');
});

test("a relay keeps its name when it reconnects with another node's files in its profile", async () => {
  await relay.start();
  await eventually('the relay is connected', async () => (await relay.status()).connected);
  await run(['cert', 'db1', '--dir', cluster.path()]);
  for (const type of ['pem', 'key'])
    copyFileSync(cluster.path('agents', `db1.${type}`), cluster.path('agents', `web1.${type}`));
  await cluster.kill(1);
  await eventually('the relay is disconnected', async () => !(await relay.status()).connected);
  cluster.startServer(1);
  await eventually('the relay is connected again', async () => (await relay.status()).connected);
  expect((await relay.status()).principal).toBe('agents:web1');
});
