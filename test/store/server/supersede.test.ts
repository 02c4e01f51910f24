import { expect, test } from 'vitest';
import { resolveOperation, touchOperation } from '../../../src/client/index.ts';
import { ServerCluster } from './support/server-cluster.ts';

/** Writes a value with a TTL, and then again without one. Returns the key on each running server after that TTL. */
const writtenTwice = async (
  cluster: ServerCluster,
  key: string,
  supersede: boolean,
  servers = cluster.ids,
) => {
  const writer = await cluster.node(cluster.followers[0] ?? 0, key);
  for (const options of [{ ttlMs: 1000 }, { supersede }])
    expect(await cluster.answer(writer, writer.write([resolveOperation(key, 'on', options)]))).toMatchObject({
      kind: 'written',
    });
  await cluster.time.run(3000);
  return servers.map((id) => cluster.server(id).inspect().store.get(key));
};

// Promise: consistent-expiry
test.each([
  { supersede: true, state: 'resolved' },
  { supersede: false, state: 'expired' },
])(
  'the same value without a TTL, with supersede $supersede, is $state later',
  async ({ supersede, state }) => {
    const cluster = await ServerCluster.start({ servers: 3 });
    await cluster.time.run(2000);
    expect(await writtenTwice(cluster, 'k', supersede)).toMatchObject(
      cluster.ids.map(() => ({ state, generation: 1 })),
    );
  },
);

test('the TTL also ends if its write is still unanswered', async () => {
  const cluster = await ServerCluster.start({ servers: 3 });
  await cluster.time.run(2000);
  const [leader = 0, follower = 0] = [cluster.leader, ...cluster.followers];
  const writer = await cluster.node(follower, 'web1');
  const put = (value: string, ttl = {}): number =>
    writer.write([resolveOperation('k', value, { supersede: true, ...ttl })]);
  const touch = (): number => writer.write([touchOperation('k', 1000)]);
  const outlastsTtl = async (value: string): Promise<void> => {
    await cluster.answer(writer, put(value));
    await cluster.time.run(3000);
    expect(cluster.server(leader).inspect().store.get('k')?.state, value).toBe('resolved');
  };
  put('with a TTL', { ttlMs: 1000 });
  await outlastsTtl('with a TTL');
  put('on');
  touch();
  await outlastsTtl('on');
  touch();
  await outlastsTtl('on');
});

// Promise: conflicts-refused
test("the TTL also ends if the writer's server has not applied it yet", async () => {
  const cluster = await ServerCluster.start({ servers: 3 });
  await cluster.time.run(2000);
  const [leader = 0, follower = 0] = [cluster.leader, ...cluster.followers];
  const [first, second] = [await cluster.node(leader, 'web1'), await cluster.node(follower, 'web2')];
  const stored = (id: number) => cluster.server(id).inspect().store.get('k');
  let isBehind = true;
  cluster.network.lose(leader, follower, () => isBehind);
  await cluster.answer(first, first.write([resolveOperation('k', 'on', { ttlMs: 5000 })]));
  const request = second.write([resolveOperation('k', 'on', { supersede: true })]);
  await cluster.time.run(100);
  expect(stored(follower)).toBeUndefined();
  isBehind = false;
  expect(await cluster.answer(second, request)).toMatchObject({ kind: 'written' });
  await cluster.time.run(10_000);
  expect(cluster.ids.map(stored)).toMatchObject(
    cluster.ids.map(() => ({ state: 'resolved', generation: 1 })),
  );
});
