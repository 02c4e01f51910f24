import { describe, expect, test } from 'vitest';
import { resolveOperation, ServerCluster } from './support/server-cluster.ts';

const minuteMs = 60_000;
const hourMs = 60 * minuteMs;

/** Steps all wall clocks, and lets the servers compare them. */
const stepClocks = async (cluster: ServerCluster, byMs: number): Promise<void> => {
  for (const clock of cluster.clocks.values()) clock.wallOffsetMs += byMs;
  await cluster.time.run(5000);
};

/** `clockStepMs` is the outage as the wall clocks show it. */
const restartAll = async (
  cluster: ServerCluster,
  clockStepMs: number,
  catchUpTime = false,
): Promise<void> => {
  for (const id of cluster.ids) await cluster.stop(id);
  await stepClocks(cluster, clockStepMs);
  for (const id of cluster.ids) await cluster.start(id, { catchUpTime });
  await cluster.newLeader();
};

const write = async (cluster: ServerCluster, key: string, ttlMs: number): Promise<void> => {
  const writer = await cluster.node(1, 'web1');
  await cluster.answer(writer, writer.write([resolveOperation(key, 'v', { ttlMs })]));
};

const stateOf = async (cluster: ServerCluster, key: string): Promise<unknown> => {
  const reader = cluster.agent(1);
  const body = await cluster.answer(reader, reader.send({ kind: 'get', key, stale: false }));
  return body.kind === 'got' ? body.future?.state : body;
};

const minutesBehind = (cluster: ServerCluster): number =>
  Math.round(Math.abs(cluster.status(cluster.leader as number).clusterTimeAheadMs) / minuteMs);

// Promise: consistent-expiry
describe('after all machines were paused for an hour', () => {
  const paused = async (ttlMs: number): Promise<ServerCluster> => {
    const cluster = await ServerCluster.start({ servers: 1 });
    await write(cluster, 'k', ttlMs);
    await stepClocks(cluster, hourMs);
    return cluster;
  };

  test.each([
    { catchUpTime: false, state: 'resolved' },
    { catchUpTime: true, state: 'expired' },
  ])(
    'a restart with catchUpTime $catchUpTime leaves a short-lived value $state',
    async ({ catchUpTime, state }) => {
      const cluster = await paused(10 * minuteMs);
      await restartAll(cluster, 0, catchUpTime);
      expect(await stateOf(cluster, 'k')).toBe(state);
    },
  );

  test.each([
    { outage: 59, behind: 60, state: 'resolved' },
    { outage: 61, behind: 0, state: 'expired' },
  ])(
    'an outage of $outage minutes leaves cluster time $behind minutes behind',
    async ({ outage, behind, state }) => {
      const cluster = await paused(hourMs);
      await restartAll(cluster, outage * minuteMs);
      expect([minutesBehind(cluster), await stateOf(cluster, 'k')]).toEqual([behind, state]);
      const jumps = cluster.loggedWarnings.filter(({ message }) => message.startsWith('moving cluster time'));
      expect(jumps.map(({ byMs = 0 }) => Math.round(byMs / minuteMs))).toEqual(behind === 0 ? [60] : []);
    },
  );

  test('time without writes does not count as an outage', async () => {
    const cluster = await paused(90 * minuteMs);
    await cluster.time.run(10 * minuteMs);
    await restartAll(cluster, 54 * minuteMs);
    expect(await stateOf(cluster, 'k')).toBe('resolved');
  });

  test('clocks that jump a day after a restart move cluster time by no more than that hour', async () => {
    const cluster = await paused(2 * hourMs);
    await restartAll(cluster, 0);
    await stepClocks(cluster, 24 * hourMs);
    await stepClocks(cluster, -24 * hourMs);
    expect([minutesBehind(cluster), await stateOf(cluster, 'k')]).toEqual([0, 'resolved']);
  });
});

// Promise: consistent-expiry
describe.each([1, 3])('%d servers that are off for twelve hours each night', (servers) => {
  const nightMs = 12 * hourMs;

  test('stay two hours behind if their clocks are that late at each boot, and keep the TTLs of each morning', async () => {
    const cluster = await ServerCluster.start({ servers });
    for (const day of [1, 2, 3]) {
      await restartAll(cluster, nightMs - 2 * hourMs);
      await write(cluster, `day/${day}`, minuteMs);
      await stepClocks(cluster, 2 * hourMs);
      expect([minutesBehind(cluster), await stateOf(cluster, `day/${day}`)]).toEqual([120, 'resolved']);
    }
  });

  test('stay one night behind if their clocks stand still meanwhile, and count the later nights', async () => {
    const cluster = await ServerCluster.start({ servers });
    for (const day of [1, 2, 3]) {
      await write(cluster, `day/${day}`, nightMs - hourMs);
      await restartAll(cluster, 0);
      await stepClocks(cluster, nightMs);
      expect(minutesBehind(cluster)).toBe(nightMs / minuteMs);
    }
    expect(await stateOf(cluster, 'day/3')).toBe('expired');
  });
});
