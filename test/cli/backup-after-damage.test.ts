import { join } from 'node:path';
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
  type AgentRequest,
} from '../store/server/support/server-cluster.ts';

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
  const ask = async (request: AgentRequest): Promise<unknown> => {
    const answer = await cluster.answer(agent, agent.send(request));
    if (answer.kind !== 'failed') return answer;
    failures.push(answer.failure.code);
    throw new FuturestoreError(answer.failure.code, answer.failure.message);
  };

  const directory = temporaryDirectory();
  const file = join(directory, 'backup.age');
  const job = {
    file,
    savedAtMs: 1,
    series: { id: 1, order: 1 },
    publicKeys: [(await makeKey(0)).publicKey],
    dataDirectory: directory,
  };
  await saveBackup({ ask: ask as InProcessClient['ask'] }, job);
  expect(failures).toEqual(['UNAVAILABLE']);
  expect(await verifySnapshotFile(file)).toMatchObject({ records: records.length });
});
