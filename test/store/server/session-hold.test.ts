import { describe, expect, test } from 'vitest';
import { sessionHoldMsMax } from '../../../src/store/server/agents/session-hold.ts';
import { ServerCluster } from './support/server-cluster.ts';

const session = 'a'.repeat(32);
const declare = { kind: 'declare', preconditions: {}, renew: false } as const;

const withDetachedProducer = async (servers = 3, graceMs = 5_000): Promise<ServerCluster> => {
  const cluster = await ServerCluster.start({ servers });
  const producer = cluster.agent(1, session);
  producer.open(false, graceMs);
  const tied = { ...declare, key: 'tied', tied: true };
  await cluster.answer(
    producer,
    producer.write([tied, { ...declare, key: 'due', tied: false, deadlineMs: 8_000 }]),
  );
  producer.close();
  return cluster;
};

const newGateway = (cluster: ServerCluster, id: number) =>
  cluster.server(id).attachGateway({ connections: 0, deliver: () => undefined });

const overload = async (cluster: ServerCluster, id: number, seconds: number): Promise<void> => {
  const port = newGateway(cluster, id);
  for (let second = 0; second < seconds; second += 1) {
    port.notify([{ kind: 'overloaded' }]);
    await cluster.time.run(1_000);
  }
};

const stateOf = (cluster: ServerCluster, key: string): string | undefined =>
  cluster
    .server(cluster.leader as number)
    .inspect()
    .store.get(key)?.state;

describe('while a server keeps new connections waiting', () => {
  test('a pause of its event loop does not cost it the leadership', async () => {
    const cluster = await ServerCluster.start({ servers: 3 });
    const leader = await cluster.newLeader();
    await overload(cluster, leader, 2);
    const clock = cluster.clocks.get(leader);
    if (clock) clock.stoppedUntilMs = cluster.time.nowMs + 650;
    await cluster.time.run(20_000);
    expect(cluster.leader).toBe(leader);
  });

  // Promise: lost-producers
  test.each(['leader', 'follower'])('no session expires, but deadlines pass: the %s', async (role) => {
    const cluster = await withDetachedProducer();
    await overload(cluster, (role === 'leader' ? cluster.leader : cluster.followers[0]) as number, 20);
    // The agent may still be backing off.
    await cluster.time.run(40_000);
    expect([stateOf(cluster, 'tied'), stateOf(cluster, 'due')]).toEqual(['pending', 'rejected']);
    const back = cluster.agent(2, session);
    expect(await cluster.answer(back, back.open(true))).toEqual({ kind: 'session_opened' });
    await cluster.time.run(20_000);
    expect(stateOf(cluster, 'tied')).toBe('pending');
  });

  test('a new leader lets none expire either, until the overload is over', async () => {
    const cluster = await withDetachedProducer();
    await overload(cluster, cluster.followers[0] as number, 20);
    cluster.crash(cluster.leader as number);
    await cluster.time.run(40_000);
    expect(stateOf(cluster, 'tied')).toBe('pending');
    await cluster.time.run(7_000);
    expect(stateOf(cluster, 'tied')).toBe('rejected');
  });

  // Promise: lost-producers
  test.each([
    { graceMs: 5_000, heldMs: 5_000, start: 'quiet' },
    { graceMs: 30_000, heldMs: 20_000, start: 'quiet' },
    { graceMs: 30_000, heldMs: 20_000, start: 'busy' },
  ])('a $start restart of all servers leaves a held agent $heldMs ms', async ({ graceMs, heldMs, start }) => {
    const cluster = await withDetachedProducer(3, graceMs);
    await overload(cluster, 1, graceMs / 1000 + 10);
    for (const id of cluster.ids) cluster.crash(id);
    for (const id of cluster.ids) {
      await cluster.start(id);
      if (start === 'busy') newGateway(cluster, id).notify([{ kind: 'overloaded' }]);
    }
    await cluster.newLeader();
    await cluster.time.run(heldMs - 1_000);
    expect(stateOf(cluster, 'tied')).toBe('pending');
    await cluster.time.run(2_000);
    expect(stateOf(cluster, 'tied')).toBe('rejected');
  });

  test('the hold ends when that server dies', async () => {
    const cluster = await withDetachedProducer();
    const [busy] = cluster.followers as [number];
    await overload(cluster, busy, 20);
    cluster.crash(busy);
    await cluster.time.run(7_000);
    expect(stateOf(cluster, 'tied')).toBe('rejected');
  });

  test('a brief overload holds sessions only briefly', async () => {
    const cluster = await withDetachedProducer(1);
    await overload(cluster, 1, 2);
    await cluster.time.run(9_000);
    expect(stateOf(cluster, 'tied')).toBe('rejected');
  });

  test('an endless overload does not hide a lost producer for ever', async () => {
    const cluster = await withDetachedProducer(1);
    await overload(cluster, 1, sessionHoldMsMax / 1000);
    expect(stateOf(cluster, 'tied')).toBe('pending');
    await overload(cluster, 1, 6);
    expect(stateOf(cluster, 'tied')).toBe('rejected');
  });
});

test.each([
  { who: 'a crowd that is still returning keeps its sessions', agents: 80, everyMs: 1_000, expired: 0 },
  { who: 'a few late agents delay no expiry', agents: 10, everyMs: 7_000, expired: 2 },
])('$who', async ({ agents, everyMs, expired }) => {
  const cluster = await ServerCluster.start({ servers: 1 });
  const sessions = Array.from({ length: agents }, (_, index) => String(index).padStart(32, '0'));
  const connected = sessions.map((id) => cluster.agent(1, id));
  for (const agent of connected) await cluster.answer(agent, agent.open(false, 60_000));
  for (const agent of connected) agent.close();
  const answers: string[] = [];
  for (const id of sessions) {
    await cluster.time.run(everyMs);
    const back = cluster.agent(1, id);
    answers.push((await cluster.answer(back, back.open(true, 60_000))).kind);
  }
  expect(answers.filter((kind) => kind !== 'session_opened')).toHaveLength(expired);
});
