import { describe, expect, test } from 'vitest';
import { MemoryDisk } from '../../../src/store/disk/index.ts';
import { expectServing, started, voters, write } from './support/members.ts';
import { describeMember, type ServerCluster } from './support/server-cluster.ts';

describe('the addresses', () => {
  test('of members that are not in the configuration file come from the log, also after a restart', async () => {
    const cluster = await started(3);
    for (const id of [4, 5]) await cluster.grow(1, id);
    await cluster.converged();
    for (const id of [1, 2, 3, 4, 5]) cluster.crash(id);
    // No configuration file names members 4 and 5, so servers can find them only with the addresses on their disks.
    for (const id of [3, 4, 5]) await cluster.start(id);
    await cluster.time.until('somebody leads', () => cluster.leads !== undefined);
    for (const id of [3, 4, 5]) await expectServing(cluster, id);
    expect(cluster.fatal).toEqual([]);
  });

  test("of a new leader can come from the server's own configuration file", async () => {
    const cluster = await started(3);
    const away = cluster.followers[0] as number;
    cluster.crash(away);
    await cluster.grow(cluster.leader as number, 4);
    const agent = cluster.agent(4);
    await cluster.answer(agent, agent.send({ kind: 'transfer_leader', member: 4 }));
    await cluster.start(away, { file: [1, 2, 3, 4] });
    await expectServing(cluster, away);
    expect(cluster.leads).toBe(4);
  });
});

describe('members that a server does not know yet', () => {
  /** A cluster that has added voters while the server `away` was down. */
  const grownWithout = async (
    added: readonly number[],
    servers = 3,
  ): Promise<{ cluster: ServerCluster; away: number }> => {
    const cluster = await started(servers);
    const away = cluster.followers[0] as number;
    cluster.crash(away);
    for (const id of added) await cluster.grow(cluster.leader as number, id);
    return { cluster, away };
  };

  const lead = async (cluster: ServerCluster, member: number): Promise<void> => {
    const agent = cluster.agent(member);
    expect(await cluster.answer(agent, agent.send({ kind: 'transfer_leader', member }))).toEqual({
      kind: 'leader_transferred',
      member,
    });
  };

  test('introduce themselves, so that a server that was down can follow the new leader, catch up and vote', async () => {
    const { cluster, away } = await grownWithout([4]);
    await lead(cluster, 4);
    await write(cluster, 4, 20);
    await cluster.start(away);
    await expectServing(cluster, away);
    expect(cluster.leads).toBe(4);
    await cluster.converged();
    expect(await voters(cluster, away)).toEqual([1, 2, 3, 4]);
    // Three of four voters remain, so the next leader needs the vote of the server that was away.
    cluster.crash(4);
    await cluster.time.until('another one leads', () => cluster.leads !== undefined);
    await expectServing(cluster, away);
    expect(cluster.fatal).toEqual([]);
  });

  test('can form a majority with it, even if the members that it knows are gone', async () => {
    const { cluster, away } = await grownWithout([4, 5]);
    await write(cluster, 4, 20);
    const [first, second] = cluster.ids.filter((id) => id !== away) as [number, number];
    await cluster.converged();
    cluster.crash(first);
    cluster.crash(second);
    await cluster.time.run(3000);
    expect(cluster.leads).toBeUndefined();
    await cluster.start(away);
    await expectServing(cluster, away, 10_000);
    await expectServing(cluster, 4);
    // After another restart, the server knows them from its disk.
    cluster.crash(away);
    await cluster.start(away);
    await expectServing(cluster, away, 10_000);
    expect(await voters(cluster, away)).toEqual([1, 2, 3, 4, 5]);
    expect(cluster.fatal).toEqual([]);
  });

  test('can be the leader when it joins, even if its configuration file does not name them', async () => {
    const cluster = await started(3);
    await cluster.grow(1, 4);
    await lead(cluster, 4);
    expect(await cluster.add(1, 5)).toBe(5);
    await cluster.start(5, { join: true, file: [5] });
    await expectServing(cluster, 5);
    expect(cluster.leads).toBe(4);
    await cluster.time.run(1500);
    const { members } = await cluster.list(5);
    expect(members).toMatchObject([1, 2, 3, 4, 5].map((id) => ({ name: `server-${id}`, reachable: true })));
    await cluster.promote(5, 5);
    await cluster.settled(5);
    // Its configuration file does not name the first three members. It learns their addresses from them at each start.
    cluster.crash(5);
    await cluster.start(5, { file: [5] });
    await lead(cluster, 5);
    await expectServing(cluster, 5);
  });

  test('are refused once the log shows that they have left', async () => {
    const { cluster, away } = await grownWithout([6], 5);
    const others = cluster.ids.filter((id) => id !== away);
    // Member 6 has left, but is cut off and does not know it. The server `away` does not know it either.
    cluster.network.isolate(6, others);
    await cluster.remove(others[0] as number, 6);
    await cluster.settled(others[0] as number);
    cluster.network.isolate(away, others);
    await cluster.start(away);
    await cluster.time.run(3000);
    const refusal = () => cluster.server(away).refusePeer(6, cluster.presence(6));
    expect(refusal()).toBeUndefined();
    expect(cluster.removed.has(6)).toBe(false);
    cluster.network.heal(away, others);
    await cluster.time.until('it is told', () => cluster.removed.has(6));
    expect(refusal()).toMatchObject({ removed: true });
    await expectServing(cluster, away);
    expect(cluster.fatal).toEqual([]);
  });

  test('pitfall 31: are refused once the log shows that they have the wrong disk', async () => {
    const { cluster, away } = await grownWithout([4]);
    const others = cluster.ids.filter((id) => id !== away);
    const genuine = cluster.presence(4);
    cluster.crash(4);
    cluster.disks.set(4, new MemoryDisk());
    const apart = cluster.ids.filter((id) => id !== away);
    cluster.network.isolate(4, apart);
    cluster.network.isolate(away, others);
    await cluster.start(4, { join: true });
    await cluster.start(away);
    await cluster.time.run(3000);
    const wiped = cluster.presence(4);
    const refusal = (presence = wiped) => cluster.server(away).refusePeer(4, presence);
    // The server cannot know yet that member 4 lost its disk. This is safe because the two of them are no majority.
    expect(refusal()).toBeUndefined();
    expect(cluster.leads).not.toBe(4);
    cluster.network.heal();
    await expectServing(cluster, away);
    expect(refusal()?.reason).toMatch(/a different data directory/);
    await cluster.time.run(6000);
    expect(await cluster.member(away, 4)).toMatchObject({ reachable: false });
    // A server with the original disk would be accepted.
    expect(refusal(genuine)).toBeUndefined();
    expect(cluster.fatal).toMatchObject([{ id: 4, error: { code: 'DATA_OUTDATED' } }]);
  });

  describe('at one server', () => {
    const introduce = (cluster: ServerCluster, id: number, name = `server-${id}`) =>
      cluster.server(1).refusePeer(id, {
        incarnation: 2 ** 20,
        diskId: Buffer.alloc(16, id),
        status: { term: 0, lastIndex: 0 },
        lineage: [],
        introduction: { name, address: `s${id}:7422` },
      });
    const stranger = {
      reason: expect.stringMatching(/not a known member/) as string,
      removed: false,
    };

    test('are limited in number, and are forgotten only after a long silence', async () => {
      const cluster = await started(3);
      for (let id = 11; id <= 18; id += 1) expect(introduce(cluster, id)).toBeUndefined();
      expect(introduce(cluster, 19)).toEqual(stranger);
      expect(introduce(cluster, 11)).toBeUndefined();
      await cluster.time.run(50_000);
      expect(introduce(cluster, 19)).toEqual(stranger);
      cluster.network.inject(11, 1, { raft: [], forward: [], forwardTerm: 0 });
      await cluster.time.run(11_000);
      for (let id = 19; id <= 25; id += 1) expect(introduce(cluster, id)).toBeUndefined();
      expect(introduce(cluster, 26)).toEqual(stranger);
      expect(introduce(cluster, 11)).toBeUndefined();
    });

    test('replace no known member, and are not in the list of members', async () => {
      const cluster = await started(3);
      expect(introduce(cluster, 2)).toMatchObject({ removed: false });
      expect(introduce(cluster, 14)).toBeUndefined();
      const { members } = await cluster.list(1);
      expect(members).toMatchObject([1, 2, 3].map((id) => describeMember(id)));
      expect(cluster.localStatus(1).identity.endpoints).toHaveLength(3);
      expect(await cluster.add(1, 4)).toBe(4);
      await cluster.settled(1);
      expect((await cluster.list(1)).members).toHaveLength(4);
    });

    test('are refused if their name is not valid, or if they have left', async () => {
      const cluster = await started(3);
      expect(introduce(cluster, 9, 'no name')).toEqual(stranger);
      await cluster.grow(1, 4);
      await cluster.remove(1, 4);
      await cluster.settled(1);
      await cluster.time.run(1000);
      expect(introduce(cluster, 4)).toMatchObject({ removed: true });
    });
  });
});
