import { expect, test } from 'vitest';
import { ServerCluster } from './support/server-cluster.ts';

test('a server tells its gateways for how long it has known no leader', async () => {
  const cluster = await ServerCluster.start({ servers: 3 });
  const [cutOff, other] = cluster.followers as [number, number];
  const leaderless = (id: number): number => cluster.localStatus(id).leaderlessMs;
  // Gateways are notified at the next tick.
  await cluster.time.run(50);
  expect(cluster.ids.map(leaderless)).toEqual([0, 0, 0]);
  cluster.network.isolate(cutOff, cluster.ids);
  await cluster.time.run(10_000);
  // A follower notices the loss of its leader only after an election timeout.
  expect(leaderless(cutOff)).toBeGreaterThan(7000);
  expect(leaderless(cutOff)).toBeLessThanOrEqual(10_000);
  expect(leaderless(other)).toBe(0);
  await cluster.time.run(5000);
  expect(leaderless(cutOff)).toBeGreaterThan(12_000);
  cluster.network.heal();
  await cluster.time.run(3000);
  expect(leaderless(cutOff)).toBe(0);
});

test('a server that is cut off says so within an election, and no other one does', async () => {
  const cluster = await ServerCluster.start({ servers: 3 });
  const cutOff = (): readonly number[] => cluster.ids.filter((id) => cluster.localStatus(id).cutOff);
  await cluster.time.run(50);
  for (const alone of [cluster.followers[0] as number, await cluster.newLeader()]) {
    cluster.network.isolate(alone, cluster.ids);
    await cluster.time.run(3000);
    expect(cutOff()).toEqual([alone]);
    cluster.network.heal();
    await cluster.time.run(3000);
    expect(cutOff()).toEqual([]);
  }
});

test('a server that waits for an election with a majority is not cut off', async () => {
  const cluster = await ServerCluster.start({ servers: 3 });
  await cluster.time.run(50);
  const rest = cluster.followers;
  cluster.crash(await cluster.newLeader(), true);
  for (let step = 0; step < 100; step += 1) {
    await cluster.time.run(50);
    expect(rest.filter((id) => cluster.localStatus(id).cutOff)).toEqual([]);
  }
});
