import { describe, expect, test } from 'vitest';
import { busyPauseMs, reconnectBackoff } from '../../../src/client/connection/backoff.ts';
import { gracePausesMax } from '../../../src/store/peers/index.ts';
import { backoffMsMax, GraceClock, graceDelayMsMax } from '../../../src/store/server/agents/grace-clock.ts';
import { Overload } from '../../../src/store/server/agents/overload.ts';
import { silentLogger, type Environment } from '../../../src/store/server/index.ts';
import { put } from './support/members.ts';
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

const isLost = (cluster: ServerCluster): boolean =>
  cluster.running.some((id) => cluster.server(id).inspect().store.get('tied')?.state === 'rejected');

/** `meanwhile` is called once a second. */
const secondsUntilLost = async (
  cluster: ServerCluster,
  meanwhile?: (second: number) => unknown,
): Promise<number> => {
  let seconds = 0;
  for (; !isLost(cluster) && seconds < 200; seconds += 1) {
    await meanwhile?.(seconds);
    await cluster.time.run(1_000);
  }
  return seconds;
};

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

  test('that excuse ends, even if the overload does not', () => {
    let nowMs = 0;
    const own = new Overload({
      environment: { monotonicMs: () => nowMs } as Environment,
      logger: silentLogger,
    });
    for (; nowMs <= graceDelayMsMax; nowMs += 1_000) own.reported();
    expect([own.isActive, own.isStorm]).toEqual([true, false]);
  });

  // Promise: lost-producers
  test.each(['leader', 'follower'])('no session expires, but deadlines pass: the %s', async (role) => {
    const cluster = await withDetachedProducer();
    await overload(cluster, (role === 'leader' ? cluster.leader : cluster.followers[0]) as number, 20);
    // The agent may still be backing off.
    await cluster.time.run(20_000);
    expect([stateOf(cluster, 'tied'), stateOf(cluster, 'due')]).toEqual(['pending', 'rejected']);
    const back = cluster.agent(2, session);
    expect(await cluster.answer(back, back.open(true))).toEqual({ kind: 'session_opened' });
    await cluster.time.run(20_000);
    expect(stateOf(cluster, 'tied')).toBe('pending');
  });

  test('a new leader continues the pause', async () => {
    const cluster = await withDetachedProducer();
    await overload(cluster, cluster.followers[0] as number, 20);
    await cluster.time.run(10_000);
    cluster.crash(cluster.leader as number);
    const seconds = await secondsUntilLost(cluster);
    expect(seconds).toBeGreaterThan(20);
    expect(seconds).toBeLessThan(32);
  });

  test('the outage ends when that server dies', async () => {
    const cluster = await withDetachedProducer();
    const [busy] = cluster.followers as [number];
    await overload(cluster, busy, 5);
    cluster.crash(busy);
    expect(await secondsUntilLost(cluster)).toBeLessThan(24);
  });

  test('an endless overload does not hide a lost producer for ever', async () => {
    const cluster = await withDetachedProducer(1);
    await overload(cluster, 1, graceDelayMsMax / 1000);
    expect(stateOf(cluster, 'tied')).toBe('pending');
    await overload(cluster, 1, 6);
    expect(stateOf(cluster, 'tied')).toBe('rejected');
  });
});

// Promise: lost-producers
describe('a dead producer is reported', () => {
  test('although the programs of another node keep returning late', async () => {
    const cluster = await withDetachedProducer(1, 60_000);
    const seconds = await secondsUntilLost(cluster, async (second) => {
      if (second % 25 !== 0) return;
      const programs = Array.from({ length: 20 }, (_, at) => cluster.agent(1, String(at).padStart(32, '0')));
      for (const program of programs) program.open(second > 0, 60_000);
      await cluster.time.run(100);
      for (const program of programs) program.close();
    });
    expect(seconds).toBeLessThanOrEqual(61);
  });

  test('although the leadership keeps moving after an overload', async () => {
    const cluster = await withDetachedProducer(3, 20_000);
    await overload(cluster, 1, 10);
    const seconds = await secondsUntilLost(cluster, (second) => {
      if (second % 5 === 0) cluster.agent(cluster.leader ?? 1).send({ kind: 'transfer_leader' });
    });
    expect(cluster.status(1).term).toBeGreaterThan(5);
    expect(seconds).toBeLessThan(50);
  });

  test('within 30 s and its grace period after a restart of all servers, but not sooner than that period', async () => {
    const cluster = await withDetachedProducer(3, 10_000);
    await overload(cluster, 1, 20);
    for (const id of cluster.ids) cluster.crash(id);
    for (const id of cluster.ids) await cluster.start(id);
    await cluster.newLeader();
    const seconds = await secondsUntilLost(cluster);
    expect(seconds).toBeGreaterThanOrEqual(10);
    expect(seconds).toBeLessThanOrEqual(41);
  });
});

// Promise: lost-producers
test.each([8, 10, 11, 13, 30])(
  'a producer that waits keeps a grace period of 10 s in an outage of %i s',
  async (seconds) => {
    const cluster = await withDetachedProducer(3, 10_000);
    await cluster.time.run(100);
    for (const id of cluster.ids) cluster.network.isolate(id, cluster.ids);
    await cluster.time.run(1_000 * seconds);
    cluster.network.heal();
    await cluster.newLeader();
    await cluster.time.run(5_000);
    const back = cluster.agent(2, session);
    expect(await cluster.answer(back, back.open(true))).toEqual({ kind: 'session_opened' });
  },
);

// Promise: lost-producers
describe.each([1, 3])('with %i servers whose disks', (servers) => {
  const withDisks = async (graceMs: number, syncMs: (elapsedMs: number) => number) => {
    const cluster = await withDetachedProducer(servers, graceMs);
    const writer = cluster.agent(1, 'b'.repeat(32));
    await cluster.answer(writer, writer.open());
    const startMs = cluster.time.nowMs;
    for (const id of cluster.ids) cluster.slowDisk(id, () => syncMs(cluster.time.nowMs - startMs));
    return { cluster, write: (number: number) => writer.write(put(`k${number}`)) };
  };

  test.each([4, 25])('hang for %i s, a producer keeps a grace period of 3 s', async (seconds) => {
    const { cluster, write } = await withDisks(3_000, (elapsedMs) =>
      Math.max(1, 1_000 * seconds - elapsedMs),
    );
    write(0);
    await cluster.time.run(1_000 * seconds + 1_000);
    const back = cluster.agent(1, session);
    expect(await cluster.answer(back, back.open(true))).toEqual({ kind: 'session_opened' });
    expect(stateOf(cluster, 'tied')).toBe('pending');
  });

  test('are steadily slow, a dead producer is reported', async () => {
    const { cluster, write } = await withDisks(20_000, () => 1_800);
    expect(await secondsUntilLost(cluster, write)).toBeLessThan(35);
  });
});

describe('the clock for grace periods', () => {
  const startMs = 1_000_000;
  const started = (): GraceClock => {
    const clock = new GraceClock(1_000);
    clock.lead(1, 0, startMs);
    return clock;
  };
  const runBetween = (clock: GraceClock, fromMs: number, untilMs: number): void => {
    for (let nowMs = fromMs; nowMs <= untilMs; nowMs += 500) clock.run(startMs + nowMs);
  };

  test.each([
    { fromMs: 0, untilMs: 5_000, delayMs: 0 },
    { fromMs: 0, untilMs: 60_000, delayMs: 8_000 },
    { fromMs: 15_000, untilMs: 16_000, delayMs: 3_000 },
    { fromMs: 20_000, untilMs: 21_000, delayMs: 0 },
  ])('after an outage from 10 to 14 s, delays the period %o', ({ fromMs, untilMs, delayMs }) => {
    const clock = started();
    runBetween(clock, 0, 10_000);
    runBetween(clock, 14_000, 30_000);
    expect(clock.endOf(startMs + fromMs, startMs + untilMs, startMs + 30_000)).toBe(
      startMs + untilMs + delayMs,
    );
  });

  test('loses no time when there are more pauses than a status can have', () => {
    const clock = started();
    const outages = 3 * gracePausesMax;
    for (let count = 0; count <= outages; count += 1)
      runBetween(clock, 10_000 * count, 10_000 * count + 8_000);
    const [nowMs, untilMs] = [startMs + 10_000 * outages + 8_000, startMs + 3_600_000];
    expect(clock.reading?.pauses).toHaveLength(gracePausesMax);
    expect(clock.endOf(startMs, untilMs, nowMs)).toBe(untilMs + 4_000 * outages);
  });

  test('ignores a deposed leader that has run for longer', () => {
    const clock = started();
    clock.lead(2, startMs, startMs);
    clock.adopt({ term: 1, ranAtMs: startMs + 5_000, pauses: [] });
    expect(clock.reading).toMatchObject({ term: 2, ranAtMs: startMs });
  });

  test("outlasts a client's longest backoff", () => {
    expect(busyPauseMs(reconnectBackoff, Infinity, 1)).toBeLessThanOrEqual(backoffMsMax);
  });
});
