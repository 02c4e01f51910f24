import { describe, expect, test } from 'vitest';
import type { ClusterStatus } from '../../../src/protocol/index.ts';
import { expectServing, put, started, write } from './support/members.ts';
import type { ServerCluster } from './support/server-cluster.ts';

const hung = (): number => 1e9;

const settled = async (servers: number, seed = 1) => {
  const cluster = await started(servers, { seed });
  await cluster.time.run(2000);
  const followers = cluster.followers as [number, number, number, number];
  return { cluster, leader: await cluster.newLeader(), followers };
};

const redirecting = (cluster: ServerCluster): readonly number[] =>
  cluster.running.filter((id) => cluster.localStatus(id).redirectReason !== undefined);

const unready = (cluster: ServerCluster): readonly number[] =>
  cluster.running.filter((id) => !cluster.server(id).readiness().ready);

const expectNoRedirectFor = async (cluster: ServerCluster, ms: number): Promise<void> => {
  for (let passedMs = 0; passedMs < ms; passedMs += 20) {
    await cluster.time.run(20);
    expect(redirecting(cluster)).toEqual([]);
  }
};

const expectStalled = async (cluster: ServerCluster, id: number, problem: string, withinMs: number) => {
  await cluster.time.until('a server redirects', () => redirecting(cluster).length > 0, withinMs);
  expect([redirecting(cluster), unready(cluster)]).toEqual([[id], [id]]);
  expect(cluster.localStatus(id).redirectReason).toBe(problem);
  expect(cluster.server(id).readiness().reasons.join()).toContain(problem);
};

const statusAt = async (cluster: ServerCluster, id: number): Promise<ClusterStatus> => {
  const agent = cluster.agent(id);
  return ((await cluster.answer(agent, agent.send({ kind: 'status' }))) as { status: ClusterStatus }).status;
};

const suspend = (cluster: ServerCluster, ids: readonly number[], ms: number): void => {
  for (const [id, clock] of cluster.clocks)
    if (ids.includes(id)) clock.stoppedUntilMs = cluster.time.nowMs + ms;
};

const drain = async (cluster: ServerCluster, members: readonly number[]): Promise<void> => {
  for (const member of members) {
    const agent = cluster.agent(member);
    const answer = await cluster.answer(agent, agent.send({ kind: 'drain_server', member, end: false }));
    expect(answer.kind).not.toBe('failed');
  }
};

describe('a server is not ready, and redirects its agents,', () => {
  test('while it is cut off', async () => {
    const { cluster, leader, followers } = await settled(3);
    for (const alone of [followers[0], leader]) {
      cluster.network.isolate(alone, cluster.ids);
      await expectStalled(cluster, alone, 'cannot reach a majority of the servers', 3000);
      cluster.network.heal();
      await cluster.time.run(3000);
      expect([redirecting(cluster), unready(cluster)]).toEqual([[], []]);
    }
  });

  // Promise: served-by-a-majority
  test.each(['leader', 'follower'])('while its disk hangs, as a %s', async (role) => {
    const { cluster, leader, followers } = await settled(3);
    const sick = role === 'leader' ? leader : followers[0];
    let syncMs = 20_000;
    cluster.slowDisk(sick, () => syncMs);
    await write(cluster, followers[1], 1);
    await expectStalled(cluster, sick, 'has fallen behind the other servers', 5000);
    await cluster.time.run(100);
    const { members } = await statusAt(cluster, followers[1]);
    expect(members[sick - 1]?.warnings).toEqual([expect.stringMatching(/^not ready: it has fallen behind/)]);
    syncMs = 1;
    await cluster.time.run(21_000);
    expect([redirecting(cluster), unready(cluster)]).toEqual([[], []]);
  });

  test('without a break, while only its own disk is slow', async () => {
    const { cluster, leader, followers } = await settled(3);
    cluster.slowDisk(followers[0], () => 2500 * (0.5 + cluster.time.random()));
    let readiness = '';
    for (let count = 0; count < 200; count += 1) {
      await write(cluster, leader, 1);
      await cluster.time.run(200);
      readiness += unready(cluster).length;
    }
    expect(readiness).toMatch(/^0+1+$/);
  });

  test('if nobody hears it, although nothing is written, and the others then list it as unreachable', async () => {
    const { cluster, leader, followers } = await settled(3);
    for (const id of cluster.ids) cluster.network.lose(followers[0], id, () => true);
    await expectStalled(cluster, followers[0], 'cannot reach a majority of the servers', 5000);
    expect((await statusAt(cluster, leader)).members[followers[0] - 1]?.role).toBe('unreachable');
    expect((await cluster.list(leader)).members[followers[0] - 1]?.reachable).toBe(false);
  });

  test('if only its status reports arrive', async () => {
    const { cluster, leader, followers } = await settled(3);
    cluster.network.lose(followers[0], leader, ({ status }) => status === undefined);
    await write(cluster, leader, 1);
    await expectStalled(cluster, followers[0], 'has fallen behind the other servers', 5000);
  });

  test('while it cannot reach the leader, until a server leads that reaches all', async () => {
    const { cluster, leader, followers } = await settled(3);
    const { term } = cluster.status(leader);
    cluster.network.isolate(followers[0], [leader]);
    await expectStalled(cluster, followers[0], 'cannot reach the leader', 3000);
    await expectServing(cluster, followers[0]);
    await cluster.time.run(30_000);
    expect(cluster.status(followers[1])).toMatchObject({ role: 'leader', term: term + 1 });
    expect(unready(cluster)).toEqual([]);
  });
});

describe('no server redirects its agents', () => {
  test('during an election', async () => {
    const { cluster, leader } = await settled(3);
    cluster.crash(leader, true);
    await expectNoRedirectFor(cluster, 5000);
  });

  test('after a long pause of one server or of all, which also causes no election', async () => {
    const { cluster, leader, followers } = await settled(3);
    const { term } = cluster.status(leader);
    for (const ids of [[followers[0]], cluster.ids]) {
      await write(cluster, leader, 3);
      suspend(cluster, ids, 8000);
      await expectNoRedirectFor(cluster, 14_000);
    }
    expect(cluster.status(leader)).toMatchObject({ role: 'leader', term });
  });

  // Promise: slow-is-not-down
  test.each([700, 1200, 5000])('if all syncs take about %d ms, and the leader stays', async (syncMs) => {
    const { cluster, leader, followers } = await settled(3);
    const { term } = cluster.status(leader);
    for (const id of cluster.ids) cluster.slowDisk(id, () => syncMs * (0.5 + cluster.time.random()));
    const agent = cluster.agent(followers[0]);
    agent.open();
    let last = 0;
    for (let count = 0; count < 20; count += 1) {
      last = agent.write(put('k', String(count)));
      await expectNoRedirectFor(cluster, syncMs / 2);
      expect(unready(cluster)).toEqual([]);
    }
    expect(await cluster.answer(agent, last, 5 * syncMs)).toMatchObject({ kind: 'written' });
    expect(cluster.status(leader)).toMatchObject({ role: 'leader', term });
  });

  // Promise: slow-is-not-down
  test.each([
    { share: 0.1, slowMs: 700 },
    { share: 0.02, slowMs: 700 },
    { share: 0.02, slowMs: 1500 },
  ])(
    'if $share of the syncs on all disks take $slowMs ms, and the leadership does not go round',
    async ({ share, slowMs }) => {
      const { cluster, leader } = await settled(3);
      const { term } = cluster.status(leader);
      for (const id of cluster.ids) cluster.slowDisk(id, () => (cluster.time.random() < share ? slowMs : 5));
      const agent = cluster.agent(leader);
      agent.open();
      for (let count = 0; count < 600; count += 1) {
        agent.write(put('k', String(count)));
        await cluster.time.run(200);
        expect(redirecting(cluster)).toEqual([]);
      }
      // A server's first slow sync cannot be told from the start of a hang.
      expect(cluster.status(leader).term - term).toBeLessThanOrEqual(cluster.ids.length);
    },
  );

  test('if all disks hang, but after half a minute none is ready', async () => {
    const { cluster, leader } = await settled(3);
    for (const id of cluster.ids) cluster.slowDisk(id, hung);
    cluster.agent(leader).open();
    await expectNoRedirectFor(cluster, 29_000);
    expect(unready(cluster)).toEqual([]);
    await expectNoRedirectFor(cluster, 2000);
    expect(unready(cluster)).toEqual(cluster.ids);
  });
});

describe('a leader whose disk hangs', () => {
  test('is replaced within two election timeouts, even if all servers were slow a while ago', async () => {
    const { cluster, leader, followers } = await settled(3);
    suspend(cluster, cluster.ids, 8000);
    await cluster.time.run(20_000);
    cluster.slowDisk(leader, hung);
    cluster.agent(followers[0]).open();
    await cluster.time.until('another one leads', () => followers.includes(cluster.leads as number), 2100);
  });

  test('hands over to a drained server if nothing else lets writes continue', async () => {
    const { cluster, leader, followers } = await settled(3);
    await drain(cluster, [followers[1]]);
    cluster.slowDisk(leader, hung);
    cluster.network.isolate(leader, [followers[0]]);
    cluster.agent(leader).open();
    await expectServing(cluster, followers[0], 2000);
  });
});

describe('if all other servers are drained', () => {
  test('a leader that was slow keeps its term', async () => {
    const { cluster, leader, followers } = await settled(3);
    const { term } = cluster.status(leader);
    await drain(cluster, followers);
    suspend(cluster, [leader], 650);
    await cluster.time.run(5000);
    cluster.slowDisk(leader, () => 700);
    await write(cluster, leader, 10);
    expect(cluster.status(leader)).toMatchObject({ role: 'leader', term });
  });

  // Promise: served-by-a-majority
  test('and the disk of the last one hangs, one of them serves agents again', async () => {
    const { cluster, leader, followers } = await settled(3);
    await drain(cluster, followers);
    cluster.slowDisk(leader, hung);
    cluster.agent(leader).open();
    await cluster.time.run(35_000);
    const first = Math.min(...followers);
    expect(unready(cluster)).toEqual(cluster.ids.filter((id) => id !== first));
    await expectServing(cluster, first, 100);
  });
});

describe('an election finishes', () => {
  test.each([
    { syncsMs: [1200, 1200] },
    { syncsMs: [8000, 8000] },
    { syncsMs: [1, 5000] },
    { syncsMs: [1, 1, 5000] },
    { syncsMs: [3000, 3000, 3000] },
  ])('among the only survivors, with syncs of $syncsMs ms', async ({ syncsMs }) => {
    for (const seed of [1, 2, 3]) {
      const { cluster, leader, followers } = await settled(2 * syncsMs.length - 1, seed);
      for (const [place, id] of [...followers, leader].entries()) {
        const syncMs = syncsMs[place];
        if (syncMs === undefined) cluster.crash(id, true);
        else cluster.slowDisk(id, () => syncMs);
      }
      const slowestMs = Math.max(...syncsMs);
      await expectNoRedirectFor(cluster, 3000 + 4 * slowestMs);
      const { term } = cluster.status(followers[0]);
      await expectServing(cluster, followers[0], 4 * slowestMs);
      expect(cluster.status(followers[0]).term).toBe(term);
    }
  });
});

describe('a leader that gets answers to its heartbeats, but cannot commit, makes way for a majority', () => {
  test('if its disk hangs, and it reaches only one follower', async () => {
    const { cluster, leader, followers } = await settled(3);
    cluster.slowDisk(leader, hung);
    cluster.network.isolate(leader, [followers[0]]);
    await expectServing(cluster, followers[1], 2000);
  });

  test('if it depends on followers whose disks hang', async () => {
    const { cluster, leader } = await settled(7);
    const [sick, well] = [cluster.followers.slice(0, 2), cluster.followers.slice(2)];
    for (const id of sick) {
      cluster.slowDisk(id, hung);
      cluster.network.isolate(id, well);
    }
    cluster.network.isolate(leader, well.slice(2));
    await expectServing(cluster, well[0] as number, 8000);
  });
});
