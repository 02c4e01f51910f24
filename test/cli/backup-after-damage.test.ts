import { readdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, test } from 'vitest';
import { makeKey } from '../../src/cli/cluster/snapshot-keys.ts';
import type { InProcessClient } from '../../src/cli/daemons/upkeep/port-client.ts';
import { saveBackup } from '../../src/cli/daemons/upkeep/save-backup.ts';
import { FuturestoreError } from '../../src/protocol/index.ts';
import { verifySnapshotFile } from '../../src/store/index.ts';
import { temporaryDirectory } from '../store/disk/directories.ts';
import {
  resolveOperation,
  ServerCluster,
  type Agent,
  type AgentRequest,
} from '../store/server/support/server-cluster.ts';

/** `failures` gets the code of each failed request. */
const backUp = async (
  cluster: ServerCluster,
  agent: Agent,
  file: string,
  failures: string[] = [],
): Promise<void> => {
  const ask = async (request: AgentRequest): Promise<unknown> => {
    const answer = await cluster.answer(agent, agent.send(request));
    if (answer.kind !== 'failed') return answer;
    failures.push(answer.failure.code);
    throw new FuturestoreError(answer.failure.code, answer.failure.message);
  };
  const publicKeys = [(await makeKey(0)).publicKey];
  const job = { file, savedAtMs: 1, series: { id: 1, order: 1 }, publicKeys, dataDirectory: dirname(file) };
  await saveBackup({ ask: ask as InProcessClient['ask'] }, job);
};

// Promise: consistent-snapshots
test('a scheduled backup that begins as its server is cut off fails, and leaves no file', async () => {
  const cluster = await ServerCluster.start({ servers: 3 });
  const [alone] = cluster.followers as [number];
  cluster.network.isolate(
    alone,
    cluster.ids.filter((id) => id !== alone),
  );
  expect(cluster.status(alone).leader).toBeDefined();
  const directory = temporaryDirectory();
  await expect(backUp(cluster, cluster.agent(alone), join(directory, 'backup.age'))).rejects.toThrow(
    'no leader',
  );
  expect(readdirSync(directory)).toEqual([]);
});

// Promise: consistent-snapshots
test('a scheduled backup that meets damage after its first parts is made again at once', async () => {
  const cluster = await ServerCluster.start({ servers: 1 });
  const agent = cluster.agent(1);
  agent.open();
  for (let number = 0; number < 10; number += 1)
    await cluster.answer(agent, agent.write([resolveOperation(`k/${number}`, 'x'.repeat(100_000))]));
  await cluster.time.run(2000);
  const disk = cluster.disks.get(1);
  const records = disk?.keys('state/') ?? [];
  disk?.loseRecord(records.find((key) => key.endsWith('/k/9')) ?? '');
  const failures: string[] = [];
  const file = join(temporaryDirectory(), 'backup.age');
  await backUp(cluster, agent, file, failures);
  expect(failures).toEqual(['UNAVAILABLE']);
  expect(await verifySnapshotFile(file)).toMatchObject({ records: records.length });
});
