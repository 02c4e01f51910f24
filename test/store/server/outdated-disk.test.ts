import { describe, expect, test } from 'vitest';
import { asLogIndex } from '../../../src/store/raft/index.ts';
import { decodePeerRecords } from '../../../src/store/server/members/peer-records.ts';
import { MemoryDisk, openMemoryStorage } from '../../../src/store/disk/index.ts';
import { encodeLogEntry, type Command } from '../../../src/store/state/index.ts';
import { resolveOperation, ServerCluster } from './support/server-cluster.ts';

const put = (key: string) => [resolveOperation(key, 'v', { supersede: true })];

const write = async (cluster: ServerCluster, at: number, count: number): Promise<void> => {
  const agent = cluster.agent(at);
  agent.open();
  for (let number = 0; number < count; number += 1)
    expect(await cluster.answer(agent, agent.write(put(`k/${number}`)))).toMatchObject({ kind: 'written' });
};

const diskOf = (cluster: ServerCluster, id: number): MemoryDisk => cluster.disks.get(id) as MemoryDisk;

const restart = async (cluster: ServerCluster, id: number): Promise<void> => {
  cluster.crash(id);
  await cluster.start(id);
};

/** A cluster of three, with a copy of a follower's disk from before `since` ran. */
const withCopy = async (since: (cluster: ServerCluster, id: number, leader: number) => Promise<void>) => {
  const cluster = await ServerCluster.start({ servers: 3 });
  const leader = cluster.leader as number;
  const [back] = cluster.followers as [number];
  await write(cluster, leader, 5);
  await cluster.time.run(1500);
  const copy = diskOf(cluster, back).copy();
  await since(cluster, back, leader);
  await write(cluster, leader, 5);
  await cluster.time.run(1500);
  return { cluster, leader, back, copy };
};

/** Kills a server and replaces its disk. */
const putBack = (cluster: ServerCluster, id: number, disk: MemoryDisk): void => {
  cluster.crash(id);
  cluster.disks.set(id, disk);
};

const expectOutdated = async (cluster: ServerCluster, id: number): Promise<void> => {
  await cluster.time.until('it has ended', () => !cluster.running.includes(id));
  expect(cluster.fatal.at(-1)).toMatchObject({ id, error: { code: 'DATA_OUTDATED' } });
  for (let again = 0; again < 3; again += 1)
    await expect(cluster.start(id)).rejects.toMatchObject({ code: 'DATA_OUTDATED' });
};

const expectReplaceable = async (cluster: ServerCluster, leader: number, id: number): Promise<void> => {
  await cluster.add(leader, 4, id);
  await cluster.start(4, { join: true });
  await cluster.settled(leader);
  await write(cluster, 4, 1);
};

describe('an older copy of a disk', () => {
  // Promise: outdated-disks-rejected
  test('from the last run is refused and marked, cannot be started again, and its member can be replaced', async () => {
    const { cluster, leader, back, copy } = await withCopy(() => Promise.resolve());
    putBack(cluster, back, copy);
    await cluster.start(back);
    await expectOutdated(cluster, back);
    await expectReplaceable(cluster, leader, back);
  });

  test('from the last run is refused even if all other servers have lost power since', async () => {
    const { cluster, back, copy } = await withCopy(() => Promise.resolve());
    // This write also stores what the servers have heard from each other.
    await write(cluster, cluster.leader as number, 1);
    putBack(cluster, back, copy);
    const others = cluster.ids.filter((id) => id !== back);
    for (const id of others) cluster.crash(id);
    for (const id of others) await cluster.start(id);
    await cluster.start(back);
    await expectOutdated(cluster, back);
  });

  test('from before the last start is refused, however often it was started while cut off', async () => {
    const { cluster, leader, back, copy } = await withCopy(restart);
    const seen = Math.floor(cluster.presence(back).incarnation / 2 ** 20);
    putBack(cluster, back, copy);
    cluster.network.isolate(back, cluster.ids);
    for (let again = 0; again < 4; again += 1) {
      await cluster.start(back);
      await cluster.time.run(100);
      cluster.crash(back);
    }
    await cluster.start(back);
    expect(Math.floor(cluster.presence(back).incarnation / 2 ** 20)).toBeGreaterThan(seen + 1);
    cluster.network.heal();
    await expectOutdated(cluster, back);
    expect(cluster.network.refusals.at(-1)).toMatch(
      /\(start \d+, which does not follow from start \d+ that the cluster/,
    );
    await expectReplaceable(cluster, leader, back);
  });

  test('is refused by a server that has a later start in its log, even if that entry is not applied yet', async () => {
    const { cluster, back, leader } = await withCopy(() => Promise.resolve());
    const disk = diskOf(cluster, leader);
    const present = cluster.presence(back);
    for (const id of cluster.ids) cluster.crash(id);
    const identity = { clusterId: 'c'.repeat(32), member: leader };
    const storage = await openMemoryStorage({ disk, identity });
    const last = storage.recovered.entries.at(-1);
    if (last === undefined) throw new Error('the log is empty');
    const incarnation = present.incarnation + 2 ** 20;
    const origin = { member: back, incarnation, request: 1 };
    const { diskId } = present;
    const started: Command = { origin, kind: 'server_started', member: back, incarnation, diskId };
    const payload = encodeLogEntry({ timeMs: 0, commands: [started] });
    const entry = { term: last.term, index: asLogIndex(last.index + 1), kind: 'commands', payload } as const;
    await storage.write({ entries: [entry], stateWrites: [], sync: true });
    await storage.close();
    await cluster.start(leader);
    expect(cluster.server(leader).refusePeer(back, present)).toMatchObject({
      reason: expect.stringMatching(/older copy/),
    });
    const status = { term: last.term, lastIndex: last.index };
    const next = { ...present, incarnation, lineage: [...present.lineage, present.incarnation], status };
    expect(cluster.server(leader).refusePeer(back, next)).toBeUndefined();
  });

  test.each([
    ['names the others', [1, 2, 3, 4]],
    ['names nobody else', [4]],
  ])(
    'gets no vote from a new server that restarts before it has the log, if its configuration file %s',
    async (_, file) => {
      const cluster = await ServerCluster.start({ servers: 3 });
      const leader = cluster.leader as number;
      const [back, dead] = cluster.followers as [number, number];
      await write(cluster, leader, 5);
      cluster.crash(dead);
      // Member 4 becomes a voter, but gets no entries.
      for (const id of cluster.ids)
        cluster.network.lose(id, 4, ({ raft }) => raft.some(({ kind }) => kind === 'append_request'));
      await cluster.add(leader, 4, dead);
      await cluster.start(4, { join: true, file });
      await cluster.settled(leader);
      await cluster.time.run(1500);
      const copy = diskOf(cluster, back).copy();
      const agent = cluster.agent(leader);
      agent.open();
      expect(await cluster.answer(agent, agent.write(put('answered')))).toMatchObject({ kind: 'written' });
      await cluster.time.run(1500);
      // A change of leader makes all servers store the new term, and with it what they have heard from each other.
      expect(
        await cluster.answer(agent, agent.send({ kind: 'transfer_leader', member: back })),
      ).toMatchObject({ kind: 'leader_transferred' });
      await cluster.time.run(1500);

      for (const id of [leader, back, 4]) cluster.crash(id);
      cluster.disks.set(back, copy);
      await cluster.start(4, { file });
      await cluster.start(back);
      await cluster.time.run(5000);
      // With the vote of member 4, the copy would have a majority in which nobody knows the acknowledged write.
      expect(cluster.leads).toBeUndefined();
      await expectOutdated(cluster, back);
      cluster.network.lose(leader, 4, () => false);
      await cluster.start(leader);
      await cluster.newLeader();
      const later = cluster.agent(leader);
      const read = later.send({ kind: 'get', key: 'answered', stale: false });
      expect(await cluster.answer(later, read)).toMatchObject({ future: { state: 'resolved' } });
    },
  );

  test('can be accepted by a new server that does not know the original, until the log shows the difference', async () => {
    const { cluster, leader, back, copy } = await withCopy(restart);
    const genuine = diskOf(cluster, back);
    putBack(cluster, back, copy);
    const known = cluster.ids.filter((id) => id !== back);
    for (const id of [4, back]) cluster.network.isolate(id, known);
    await cluster.start(4, { join: true });
    await cluster.start(back);
    const copied = cluster.presence(back);
    // Member 4 does not know either disk yet, so it accepts the copy for now.
    expect(cluster.server(4).refusePeer(back, copied)).toBeUndefined();
    expect(cluster.server(leader).refusePeer(back, copied)).toMatchObject({ outdated: true });
    putBack(cluster, back, genuine);
    await cluster.start(back);
    expect(cluster.server(leader).refusePeer(back, cluster.presence(back))).toBeUndefined();
    // Member 4 cannot tell the two disks apart. It refuses the second one for now, but does not call it outdated.
    const refusal = cluster.server(4).refusePeer(back, cluster.presence(back));
    expect(refusal).toMatchObject({ removed: false });
    expect(refusal).not.toHaveProperty('outdated');
  });
});

describe('what a server remembers about a peer', () => {
  const rememberedBy = async (cluster: ServerCluster, id: number) => {
    const identity = { clusterId: 'c'.repeat(32), member: id };
    const storage = await openMemoryStorage({ disk: diskOf(cluster, id), identity });
    const told = decodePeerRecords(storage.recovered.peerRecords);
    await storage.close();
    return told;
  };

  test('is on its disk after an orderly stop', async () => {
    const cluster = await ServerCluster.start({ servers: 3 });
    const [one, peer] = cluster.followers as [number, number];
    await cluster.time.run(1500);
    await write(cluster, cluster.leader as number, 3);
    const status = cluster.server(peer).status();
    cluster.network.inject(peer, one, { raft: [], forward: [], forwardTerm: 0, status });
    await cluster.stop(one);
    const told = await rememberedBy(cluster, one);
    expect(told.get(peer)?.now.applied).toBe(status.appliedIndex);
  });

  test('is forgotten if the peer is not a member and has been silent for a long time', async () => {
    const cluster = await ServerCluster.start({ servers: 1 });
    const introduction = { name: 'server-9', address: 's9:7422' };
    const status = { term: 0, lastIndex: 0 };
    const presence = {
      incarnation: 2 ** 20,
      diskId: Buffer.alloc(16, 9),
      status,
      lineage: [],
      introduction,
    };
    expect(cluster.server(1).refusePeer(9, presence)).toBeUndefined();
    await cluster.stop(1);
    expect([...(await rememberedBy(cluster, 1)).keys()]).toEqual([9]);
    await cluster.start(1);
    await cluster.time.run(50_000);
    await cluster.stop(1);
    expect([...(await rememberedBy(cluster, 1)).keys()]).toEqual([9]);
    await cluster.start(1);
    await cluster.time.run(61_000);
    await cluster.stop(1);
    expect([...(await rememberedBy(cluster, 1)).keys()]).toEqual([]);
  });
});

describe('an intact disk', () => {
  test('is never marked as outdated, however often its server restarts, connected or cut off', async () => {
    const cluster = await ServerCluster.start({ servers: 3 });
    const [often] = cluster.followers as [number];
    await cluster.converged();
    for (let round = 0; round < 8; round += 1) {
      await restart(cluster, often);
      await cluster.time.run(round * 150);
    }
    cluster.network.isolate(often, cluster.ids);
    for (let round = 0; round < 100; round += 1) await restart(cluster, often);
    cluster.network.heal();
    await cluster.time.run(5000);
    expect([cluster.network.refusals, cluster.fatal]).toEqual([[], []]);
  });

  test('is never marked as outdated when all servers restart in any order', async () => {
    const cluster = await ServerCluster.start({ servers: 3 });
    for (let round = 0; round < 12; round += 1) {
      const id = ((round * 5) % 3) + 1;
      await restart(cluster, id);
      await cluster.time.run((round % 4) * 700);
    }
    for (const id of cluster.ids) cluster.crash(id);
    for (const id of cluster.ids) await cluster.start(id);
    await write(cluster, await cluster.newLeader(), 3);
    expect([cluster.network.refusals, cluster.fatal]).toEqual([[], []]);
  });

  test('stores the number of a run before the server tells it to others', async () => {
    const disk = new MemoryDisk();
    const cluster = new ServerCluster({ servers: 1 });
    cluster.disks.set(1, disk);
    await cluster.start(1);
    const { incarnation } = cluster.presence(1);
    cluster.crash(1);
    const identity = { clusterId: 'c'.repeat(32), member: 1 };
    const storage = await openMemoryStorage({ disk, identity });
    expect(storage.recovered.lineage).toEqual([incarnation]);
    await storage.close();
  });
});
