/** Gateways are notified of sessions that were opened at other servers, so that they can close older connections. */
import { describe, expect, test } from 'vitest';
import type { PeerBatch } from '../../../src/store/peers/index.ts';
import { put, write } from './support/members.ts';
import { ServerCluster } from './support/server-cluster.ts';

const told = (cluster: ServerCluster, id: number): string[] =>
  cluster
    .sessionsOpened(id)
    .filter(({ newerThan }) => newerThan === undefined)
    .map(({ session }) => session);

const newer = (cluster: ServerCluster, id: number) =>
  cluster
    .sessionsOpened(id)
    .flatMap(({ session, newerThan }) => (newerThan === undefined ? [] : [{ session, newerThan }]));

const opened = { kind: 'session_opened' };

describe('opened sessions', () => {
  test('are reported to the gateways of every other server, once and in the order of the log', async () => {
    const cluster = await ServerCluster.start({ servers: 3 });
    const agents = [cluster.agent(1), cluster.agent(2), cluster.agent(1)];
    for (const agent of agents) await cluster.answer(agent, agent.open());
    await cluster.time.run(1000);
    const [first, second, third] = agents.map(({ session }) => session) as [string, string, string];
    expect(told(cluster, 1)).toEqual([second]);
    expect(told(cluster, 2)).toEqual([first, third]);
    // Server 3 knows of no agents of its own, but a gateway thread may have agents that the server does not know about yet.
    expect(told(cluster, 3)).toEqual([first, second, third]);
    for (const { agoMs, principal } of cluster.sessionsOpened(3)) {
      expect(principal).toBe('agents:test');
      expect(agoMs).toBeLessThan(1000);
    }
  });

  test('are reported again when an agent resumes them on another connection', async () => {
    const cluster = await ServerCluster.start({ servers: 3 });
    const [before, after] = [cluster.agent(1), cluster.agent(2)];
    await cluster.answer(before, before.open());
    const moved = cluster.agent(2, before.session);
    expect(await cluster.answer(moved, moved.open(true))).toEqual(opened);
    expect(await cluster.answer(after, after.open())).toEqual(opened);
    await cluster.time.run(1000);
    expect(told(cluster, 1)).toEqual([before.session, after.session]);
    expect(told(cluster, 2)).toEqual([before.session]);
    expect(told(cluster, 3)).toEqual([before.session, before.session, after.session]);
  });

  test('are not reported again when a server that was cut off attaches them again', async () => {
    const cluster = await ServerCluster.start({ servers: 3 });
    const [cut, other] = cluster.followers as [number, number];
    const agent = cluster.agent(cut);
    expect(await cluster.answer(agent, agent.open())).toEqual(opened);
    cluster.network.isolate(cut, cluster.ids);
    await cluster.time.run(8000);
    cluster.network.heal();
    await cluster.time.run(3000);
    expect(await cluster.answer(agent, agent.write(put('k')))).toMatchObject({ kind: 'written' });
    expect(told(cluster, other)).toEqual([agent.session]);
  });

  test('are not revived by a server that was cut off, if their agent has since moved away and died', async () => {
    const cluster = await ServerCluster.start({ servers: 3 });
    const [cut, other] = cluster.followers as [number, number];
    const agent = cluster.agent(cut);
    expect(await cluster.answer(agent, agent.open(false, 60_000))).toEqual(opened);
    cluster.network.isolate(cut, cluster.ids);
    const moved = cluster.agent(other, agent.session);
    expect(await cluster.answer(moved, moved.open(true, 60_000))).toEqual(opened);
    moved.close();
    await cluster.time.run(8000);
    cluster.network.heal();
    await cluster.time.run(3000);
    expect(told(cluster, other)).toEqual([agent.session]);
  });

  test('are reported with the time since the request, including any wait for a leader', async () => {
    const cluster = await ServerCluster.start({ servers: 3 });
    const [cut, other] = cluster.followers as [number, number];
    const agent = cluster.agent(cut);
    cluster.network.isolate(cut, cluster.ids);
    agent.open();
    await cluster.time.run(3000);
    cluster.network.heal();
    await cluster.time.until('it is told', () => told(cluster, other).includes(agent.session));
    expect(cluster.sessionsOpened(other)[0]?.agoMs).toBeGreaterThan(2500);
  });

  test('are not reported if they were refused', async () => {
    const cluster = await ServerCluster.start({ servers: 3 });
    const agent = cluster.agent(1);
    expect(await cluster.answer(agent, agent.open(true))).toMatchObject({ kind: 'failed' });
    expect(cluster.sessionsOpened(2)).toEqual([]);
  });
});

describe('a command to open a session that is twice in the log', () => {
  /** Opens a session at a follower. Returns a function that sends the same command again. */
  const openTwice = async (cluster: ServerCluster) => {
    const [at, other] = cluster.followers as [number, number];
    const leader = cluster.leader as number;
    let forwarded: PeerBatch | undefined;
    cluster.network.lose(at, leader, (batch) => {
      if (batch.forward.length > 0) forwarded = batch;
      return false;
    });
    const agent = cluster.agent(at);
    expect(await cluster.answer(agent, agent.open())).toEqual(opened);
    cluster.network.lose(at, leader, () => false);
    const again = async (): Promise<void> => {
      if (forwarded === undefined) throw new Error('nothing was forwarded');
      cluster.network.inject(at, leader, { ...forwarded, raft: [] });
      await cluster.time.run(200);
    };
    return { at, other, agent, again };
  };

  test('is reported once, because another agent may have opened a newer session in between', async () => {
    const cluster = await ServerCluster.start({ servers: 3 });
    const { at, other, agent, again } = await openTwice(cluster);
    const second = cluster.agent(other);
    expect(await cluster.answer(second, second.open())).toEqual(opened);
    await again();
    expect(told(cluster, other)).toEqual([agent.session]);
    expect(told(cluster, at)).toEqual([second.session]);
  });

  test('makes the server of the current connection close it, if it has left the session detached', async () => {
    const cluster = await ServerCluster.start({ servers: 3 });
    const { other, agent, again } = await openTwice(cluster);
    const moved = cluster.agent(other, agent.session);
    expect(await cluster.answer(moved, moved.open(true))).toEqual(opened);
    agent.close();
    const isDetached = (): boolean => moved.log.some(({ kind }) => kind === 'session_detached');
    await cluster.time.run(1000);
    expect(isDetached()).toBe(false);
    await again();
    await cluster.time.run(800);
    expect(isDetached()).toBe(true);
  });

  test('does not attach the session again if its connection has closed in between', async () => {
    const cluster = await ServerCluster.start({ servers: 3 });
    const { agent, again } = await openTwice(cluster);
    agent.close();
    await cluster.time.run(200);
    await again();
    // The session's grace period is 5 s.
    await cluster.time.run(8000);
    const late = cluster.agent(cluster.leader as number, agent.session);
    expect(await cluster.answer(late, late.open(true))).toMatchObject({
      failure: { code: 'SESSION_EXPIRED' },
    });
  });
});

describe('two sessions of one principal at two servers', () => {
  test('are reported to the server of the older one after some time, and repeatedly', async () => {
    const cluster = await ServerCluster.start({ servers: 3 });
    const [older, younger] = [cluster.agent(1), cluster.agent(2)];
    for (const agent of [older, younger]) expect(await cluster.answer(agent, agent.open())).toEqual(opened);
    await cluster.time.run(1500);
    expect(newer(cluster, 1)).toEqual([]);
    await cluster.time.run(2000);
    const said = { session: younger.session, newerThan: older.session };
    expect(newer(cluster, 1)).toEqual([said]);
    await cluster.time.run(40_000);
    expect(newer(cluster, 1)).toEqual([said, said]);
    for (const id of [2, 3]) expect(newer(cluster, id)).toEqual([]);
    younger.close();
    await cluster.time.run(60_000);
    expect(newer(cluster, 1)).toHaveLength(2);
  });

  test('are reported even if a server learns of the newer one only from a snapshot', async () => {
    for (let seed = 1; seed <= 5; seed += 1) {
      const cluster = await ServerCluster.start({ servers: 3, seed, logRetainBytes: 16 * 1024 });
      const [cut, other] = cluster.followers as [number, number];
      const older = cluster.agent(cut);
      expect(await cluster.answer(older, older.open())).toEqual(opened);
      cluster.network.isolate(cut, cluster.ids);
      const younger = cluster.agent(other);
      expect(await cluster.answer(younger, younger.open())).toEqual(opened);
      await write(cluster, other, 60, 100_000);
      await cluster.time.run(1000);
      cluster.network.heal();
      await cluster.time.run(6000);
      expect(cluster.network.snapshotsSent).toBeGreaterThan(0);
      expect(newer(cluster, cut).map(({ newerThan }) => newerThan)).toContain(older.session);
      expect(newer(cluster, other).map(({ newerThan }) => newerThan)).not.toContain(younger.session);
    }
  });
});
