import { describe, expect, test } from 'vitest';
import { resolveOperation, ServerCluster } from './support/server-cluster.ts';

const dayMs = 24 * 3_600_000;
const ttlMs = 20_000;

const writeWithTtl = async (cluster: ServerCluster, at: number, key: string): Promise<void> => {
  const agent = cluster.agent(at);
  agent.open();
  const write = agent.write([resolveOperation(key, 'v', { ttlMs })]);
  expect(await cluster.answer(agent, write)).toMatchObject({ kind: 'written' });
};

const stateOf = async (cluster: ServerCluster, at: number, key: string): Promise<unknown> => {
  const agent = cluster.agent(at);
  const body = await cluster.answer(agent, agent.send({ kind: 'get', key, stale: false }));
  return body.kind === 'got' ? body.future?.state : body;
};

const setClock = (cluster: ServerCluster, id: number, wallOffsetMs: number): void => {
  const clock = cluster.clocks.get(id);
  if (clock === undefined) throw new Error(`server ${id} has no clock`);
  clock.wallOffsetMs = wallOffsetMs;
};

// Promise: consistent-expiry
describe('a server that restarts with a wrong clock', () => {
  test('takes cluster time from a server that still knows it, even if it becomes the leader itself', async () => {
    const cluster = await ServerCluster.start({ servers: 3 });
    const leader = cluster.leader as number;
    const [behind, other] = cluster.followers as [number, number];
    await cluster.time.run(2000);
    // The last write is on the leader and on `other` only, so `behind` cannot be elected later.
    cluster.network.isolate(behind, cluster.ids);
    await writeWithTtl(cluster, leader, 'k');
    cluster.crash(leader);
    cluster.crash(other);
    cluster.network.heal();
    setClock(cluster, other, dayMs);
    await cluster.start(other);
    await cluster.time.until('it leads', () => cluster.leads === other);
    await cluster.time.run(5000);
    expect(await stateOf(cluster, other, 'k')).toBe('resolved');
    expect(await stateOf(cluster, behind, 'k')).toBe('resolved');
  });

  test.each([dayMs, -dayMs])(
    'does not set cluster time alone after all servers were down (its clock is wrong by %d ms)',
    async (wrongByMs) => {
      // Any of the three servers can be elected, so try each one with the wrong clock.
      for (const wrong of [1, 2, 3]) {
        const cluster = await ServerCluster.start({ servers: 3 });
        await writeWithTtl(cluster, cluster.leader as number, 'k');
        await cluster.time.run(2000);
        for (const id of cluster.ids) cluster.crash(id);
        setClock(cluster, wrong, wrongByMs);
        await cluster.time.run(ttlMs / 2);
        for (const id of cluster.ids) await cluster.start(id);
        const leader = await cluster.newLeader();
        expect(await stateOf(cluster, leader, 'k')).toBe('resolved');
        await cluster.time.run(ttlMs / 2);
        expect(await stateOf(cluster, leader, 'k')).toBe('expired');
      }
    },
  );
});

// Promise: nothing-starts-after-its-window
describe('after an outage of all servers, with the clock of one of the first two a day behind', () => {
  const outageMs = 90_000;

  const restart = async (): Promise<ServerCluster> => {
    const cluster = await ServerCluster.start({ servers: 3 });
    await writeWithTtl(cluster, cluster.leader as number, 'k');
    await cluster.time.run(2000);
    for (const id of cluster.ids) cluster.crash(id);
    await cluster.time.run(outageMs);
    setClock(cluster, 1, -dayMs);
    for (const id of [1, 2]) await cluster.start(id);
    await cluster.newLeader();
    await cluster.time.run(5000);
    // One clock alone moves nothing.
    expect(await stateOf(cluster, 2, 'k')).toBe('resolved');
    return cluster;
  };

  const behindMs = (cluster: ServerCluster): number =>
    -cluster.status(cluster.leader as number).clusterTimeAheadMs;

  test.each([
    ['that clock is corrected', (cluster: ServerCluster) => Promise.resolve(setClock(cluster, 1, 0))],
    ['the third server is back', (cluster: ServerCluster) => cluster.start(3)],
  ])('cluster time catches up when %s', async (_when, heal) => {
    const cluster = await restart();
    await heal(cluster);
    await cluster.time.run(3000);
    expect(Math.abs(behindMs(cluster))).toBeLessThan(1000);
    expect(await stateOf(cluster, 2, 'k')).toBe('expired');
    // Only once: later jumps of the clocks move nothing.
    for (const id of cluster.ids) setClock(cluster, id, dayMs);
    await cluster.time.run(3000);
    expect(behindMs(cluster)).toBeGreaterThan(dayMs - 1000);
  });

  test('a leader that cannot commit the correction does not move its own time either', async () => {
    const cluster = await restart();
    const leader = cluster.leader as number;
    setClock(cluster, 1, 0);
    // The leader keeps hearing that the clocks agree, but its entries reach nobody.
    const other = leader === 1 ? 2 : 1;
    cluster.network.cut(leader, other);
    await cluster.time.run(3000);
    const { clusterMs } = cluster.server(leader).inspect();
    expect(Math.abs(clusterMs() - cluster.server(other).inspect().clusterMs())).toBeLessThan(1000);
  });

  test('the leader only reports the difference if the clocks agree more than ten minutes later', async () => {
    const cluster = await restart();
    await cluster.time.run(600_000);
    setClock(cluster, 1, 0);
    await cluster.time.run(3000);
    expect(behindMs(cluster)).toBeGreaterThan(outageMs - 1000);
  });
});

// Promise: no-expired-values
describe('a restarted server that reaches no peer', () => {
  test.each([0, dayMs, -dayMs])(
    'reports a value with a TTL neither as valid nor as expired (its clock is wrong by %d ms)',
    async (wrongByMs) => {
      const cluster = await ServerCluster.start({ servers: 3 });
      const [restarted] = cluster.followers as [number];
      const writer = cluster.agent(cluster.leader as number);
      writer.open();
      const operations = [
        resolveOperation('k/short', 'v', { ttlMs }),
        resolveOperation('k/long', 'v', { ttlMs: dayMs / 2 }),
        resolveOperation('plain', 'v'),
      ];
      await cluster.answer(writer, writer.write(operations));
      await cluster.converged();
      await cluster.stop(restarted);
      cluster.network.isolate(restarted, cluster.ids);
      await cluster.time.run(2 * ttlMs);
      setClock(cluster, restarted, wrongByMs);
      await cluster.start(restarted);
      const reader = cluster.agent(restarted);
      const get = (key: string) => cluster.answer(reader, reader.send({ kind: 'get', key, stale: true }));
      const list = { kind: 'list', pattern: 'k/*', after: '', limit: 10, values: true, stale: true } as const;
      const refused = { kind: 'failed', failure: { code: 'UNAVAILABLE' } };
      expect(await get('plain')).toMatchObject({ future: { state: 'resolved' } });
      expect(await get('k/short')).toMatchObject(refused);
      expect(await get('k/long')).toMatchObject(refused);
      expect(await cluster.answer(reader, reader.send(list))).toMatchObject(refused);
      cluster.network.heal();
      await cluster.converged();
      expect(await get('k/short')).toMatchObject({ future: { state: 'expired' } });
      expect(await get('k/long')).toMatchObject({ future: { state: 'resolved' } });
    },
  );
});

// Promise: no-expired-values
test('a restarted server gives no expired value to a stale read that arrives with the vote that elects it', async () => {
  const cluster = await ServerCluster.start({ servers: 3 });
  await writeWithTtl(cluster, cluster.leader as number, 'k');
  await cluster.converged();
  for (const id of cluster.ids) await cluster.stop(id);
  await cluster.time.run(2 * ttlMs);
  for (const id of cluster.ids) await cluster.start(id);
  const answers: (() => unknown)[] = [];
  for (const to of cluster.ids) {
    const reader = cluster.agent(to);
    const readOnArrival = (): boolean => {
      cluster.time.after(cluster.network.delayMs, () => {
        const request = reader.send({ kind: 'get', key: 'k', stale: true });
        answers.push(() => {
          const body = reader.answer(request);
          return body?.kind === 'got' ? body.future?.state : body?.kind;
        });
      });
      return false;
    };
    for (const from of cluster.ids) if (from !== to) cluster.network.lose(from, to, readOnArrival);
  }
  await cluster.time.run(10_000);
  const seen = new Set(answers.map((answer) => answer()).filter((state) => state !== undefined));
  expect(seen).toEqual(new Set(['failed', 'expired']));
});

// Promise: consistent-expiry
describe('a server whose peers were paused together, with their clocks', () => {
  const pauseMs = 50_000;

  /** Returns the third server when it has just heard its leader again. */
  const pausePeers = async (cluster: ServerCluster): Promise<number> => {
    const [third] = cluster.followers as [number];
    const clocks = [...cluster.clocks].flatMap(([id, clock]) => (id === third ? [] : clock));
    cluster.network.isolate(third, cluster.ids);
    for (const clock of clocks) clock.stoppedUntilMs = cluster.time.nowMs + pauseMs;
    await cluster.time.run(pauseMs - 1);
    for (const clock of clocks) clock.missedMs = pauseMs - 1;
    cluster.network.heal();
    return third;
  };

  const aheadMs = (cluster: ServerCluster, id: number): number =>
    cluster.server(id).inspect().clusterMs() -
    cluster
      .server(cluster.leader as number)
      .inspect()
      .clusterMs();

  test('sets its estimate back, although nobody reads from it', async () => {
    const cluster = await ServerCluster.start({ servers: 3 });
    const third = await pausePeers(cluster);
    expect(aheadMs(cluster, third)).toBeGreaterThan(pauseMs - 100);
    await cluster.time.until('it has a leader', () => cluster.status(third).leader !== undefined);
    await cluster.time.run(300);
    expect(Math.abs(aheadMs(cluster, third))).toBeLessThan(100);
    await cluster.time.run(15_000);
    expect(Math.abs(aheadMs(cluster, third))).toBeLessThan(100);
    expect(cluster.loggedWarnings.filter(({ byMs }) => byMs !== undefined)).toMatchObject([{ id: third }]);
  });

  test('answers the first read of a live key with its value', async () => {
    const cluster = await ServerCluster.start({ servers: 3 });
    await writeWithTtl(cluster, cluster.leader as number, 'k');
    expect(await stateOf(cluster, await pausePeers(cluster), 'k')).toBe('resolved');
  });

  test("answers the first question for the time with its leader's", async () => {
    const cluster = await ServerCluster.start({ servers: 3 });
    const agent = cluster.agent(await pausePeers(cluster));
    const body = await cluster.answer(agent, agent.send({ kind: 'clock' }));
    const leaderMs = cluster
      .server(cluster.leader as number)
      .inspect()
      .clusterMs();
    expect(body).toMatchObject({ clusterTimeMs: expect.closeTo(leaderMs, -3) as number });
  });

  test('completes an await whose value has arrived before the correction', async () => {
    const cluster = await ServerCluster.start({ servers: 3 });
    const agent = cluster.agent(cluster.followers[0] as number);
    const waiting = agent.send({ kind: 'await', alternatives: [['k']] });
    await cluster.time.run(100);
    const leader = cluster.leader as number;
    cluster.network.isolate(await pausePeers(cluster), cluster.ids);
    await cluster.time.run(10);
    await writeWithTtl(cluster, leader, 'k');
    // The entry then overtakes the answer to the round trip.
    cluster.network.delayMs = 50;
    cluster.network.heal();
    expect(await cluster.answer(agent, waiting)).toMatchObject({ kind: 'awaited' });
  });
});

// Promise: no-expired-values
test("a server does not set its estimate back because the leader's messages are late", async () => {
  const cluster = await ServerCluster.start({ servers: 3, electionTimeoutMs: 4000 });
  await cluster.time.run(1000);
  cluster.network.delayMs = 1500;
  await cluster.time.run(15_000);
  expect(cluster.loggedWarnings.filter(({ byMs }) => byMs !== undefined)).toEqual([]);
});
