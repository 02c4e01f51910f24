/** A running server whose disk has lost a record. */
import { describe, expect, test, vi } from 'vitest';
import { PackedRecords, type SnapshotReadPart } from '../../../src/protocol/index.ts';
import type { MemoryDisk } from '../../../src/store/disk/index.ts';
import { KeyValueStorage } from '../../../src/store/disk/key-value-storage.ts';
import { keys as diskKeys } from '../../../src/store/disk/keyspaces.ts';
import { resolveOperation, ServerCluster, type ServerClusterOptions } from './support/server-cluster.ts';

const keyCount = 30;

const fill = async (cluster: ServerCluster, bytes: number): Promise<void> => {
  const agent = cluster.agent(cluster.leader as number);
  agent.open();
  for (let number = 0; number < keyCount; number += 1)
    await cluster.answer(agent, agent.write([resolveOperation(`k/${number}`, 'x'.repeat(bytes))]));
  await cluster.time.run(2000);
};

const loseKey = (cluster: ServerCluster, id: number): void => {
  const disk = cluster.disks.get(id) as MemoryDisk;
  expect(disk.loseRecord(disk.keys('state/').find((key) => key.endsWith('/k/7')) ?? '')).toBe(true);
};

const filled = async (options: ServerClusterOptions, bytes = 10): Promise<ServerCluster> => {
  const cluster = await ServerCluster.start(options);
  await fill(cluster, bytes);
  return cluster;
};

/** How many keys a backup gets, or the code of its failure. */
const backUp = async (cluster: ServerCluster, id: number): Promise<number | string> => {
  const agent = cluster.agent(id);
  let keys = 0;
  for (let last: SnapshotReadPart | undefined; last?.last !== true;) {
    const place = last === undefined ? { part: 0 } : { part: last.part + 1, snapshot: last.snapshot };
    const body = await cluster.answer(agent, agent.send({ kind: 'snapshot_read', ...place }));
    if (body.kind !== 'snapshot_part') return body.kind === 'failed' ? body.failure.code : body.kind;
    last = body.part;
    expect(last.revision).toBe(cluster.status(id).revision);
    for (const { key } of new PackedRecords(Buffer.from(last.records), 0))
      if (key.startsWith('f/k/')) keys += 1;
  }
  return keys;
};

const warningsAt = async (cluster: ServerCluster, at: number): Promise<string[]> => {
  await cluster.time.run(2000);
  const agent = cluster.agent(at);
  const body = await cluster.answer(agent, agent.send({ kind: 'status' }));
  if (body.kind !== 'status') throw new Error(`answered ${JSON.stringify(body)}`);
  return body.status.members.flatMap(({ name, warnings = [] }) => warnings.map((text) => `${name}: ${text}`));
};

// Promise: consistent-snapshots
describe('a backup that meets the damage', () => {
  test('before its first part gets all keys from memory', async () => {
    const cluster = await filled({ servers: 1 });
    loseKey(cluster, 1);
    expect(await backUp(cluster, 1)).toBe(keyCount);
    expect(cluster.status(1).isDataDamaged).toBe(true);
  });

  test('later fails, and the next one gets all keys', async () => {
    const cluster = await filled({ servers: 1 }, 30_000);
    loseKey(cluster, 1);
    expect(await backUp(cluster, 1)).toBe('UNAVAILABLE');
    expect(await backUp(cluster, 1)).toBe(keyCount);
  });
});

// Promise: damaged-data-refused
test.each([10, 30_000])(
  'a damaged leader gives a follower the whole state (values of %i bytes)',
  async (bytes) => {
    const cluster = await ServerCluster.start({ servers: 3, logRetainBytes: 500 });
    const leader = cluster.leader as number;
    const [away] = cluster.followers as [number];
    cluster.crash(away);
    await fill(cluster, bytes);
    loseKey(cluster, leader);
    await cluster.start(away);
    await cluster.converged();
    expect(cluster.status(away).keys).toBe(keyCount);
    expect(cluster.leader).toBe(leader);
    expect(await warningsAt(cluster, away)).toEqual([
      expect.stringMatching(`^server-${leader}: .*damaged.*snapshot save.*member replace`),
    ]);
    await cluster.stop(away);
    await cluster.start(away);
    expect(cluster.status(away).keys).toBe(keyCount);
  },
);

// Promise: damaged-data-refused
test('the periodic check finds the damage, and the server keeps serving and repairs nothing', async () => {
  const cluster = await filled({ servers: 1, diskCheckEveryMs: 10_000 });
  await cluster.time.run(25_000);
  expect(await warningsAt(cluster, 1)).toEqual([]);
  loseKey(cluster, 1);
  await cluster.time.run(11_000);
  expect(cluster.status(1)).toMatchObject({ isDataDamaged: true, keys: keyCount });
  expect(cluster.server(1).readiness().ready).toBe(true);
  await cluster.stop(1);
  await expect(cluster.start(1)).rejects.toMatchObject({ code: 'DATA_DAMAGED' });
});

test('the state is protected from the start of a server, before it has applied anything', async () => {
  const cluster = await filled({ servers: 3 });
  for (const id of cluster.ids) cluster.crash(id);
  // As an earlier release leaves it.
  for (const key of [diskKeys.totals, diskKeys.lastStartWithTotals]) cluster.disks.get(1)?.loseRecord(key);
  await cluster.start(1);
  cluster.crash(1);
  loseKey(cluster, 1);
  await expect(cluster.start(1)).rejects.toMatchObject({ code: 'DATA_DAMAGED' });
});

test('an error of the operating system is no damage: backups come from memory until the disk can be read again', async () => {
  const cluster = await filled({ servers: 1 });
  const open = vi.spyOn(KeyValueStorage.prototype, 'openSnapshot');
  open.mockRejectedValueOnce(new Error('EIO: i/o error, read'));
  try {
    expect(await backUp(cluster, 1)).toBe(keyCount);
    expect(await warningsAt(cluster, 1)).toEqual([
      'server-1: its data directory cannot be read: EIO: i/o error, read',
    ]);
    expect(cluster.status(1).isDataDamaged).toBe(false);
    await cluster.time.run(60_000);
    expect(await warningsAt(cluster, 1)).toEqual([]);
    expect(await backUp(cluster, 1)).toBe(keyCount);
    expect(open).toHaveBeenCalledTimes(2);
  } finally {
    open.mockRestore();
  }
});
