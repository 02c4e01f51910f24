/** Locks and registrations need nothing of the servers that older ones lack. */
import { afterAll, expect, test } from 'vitest';
import { textOf } from '../../src/client/index.ts';
import { buildOf, firstWithLoops } from '../support/other-build.ts';
import { ProcessCluster } from '../support/process-cluster.ts';

const ends: (() => unknown)[] = [];
afterAll(async () => {
  for (const end of ends.toReversed()) await end();
});

test('all their options work with an older server', { timeout: 1_200_000 }, async ({ skip }) => {
  const found = await buildOf(firstWithLoops);
  const build = typeof found === 'string' ? skip(found) : found;
  ends.push(() => build.close());
  const { command } = build;
  const cluster = await ProcessCluster.create({ servers: 1, command });
  ends.push(() => cluster.close());
  cluster.startServer(1, { command });
  await cluster.ready();
  const [one, other] = [await cluster.connect(), await cluster.connect()];
  const [key, ttlMs] = ['shared/leader', 60_000];
  const options = { ttlMs, timeoutMs: 0, value: 'db1:5432' };

  const { generation, release } = await one.lock(key, options);
  expect(textOf(await other.await(key))).toBe('db1:5432');
  await expect(other.lock(key, options)).rejects.toMatchObject({ code: 'LOCK_HELD' });
  const write = (text: string) =>
    one.batch((batch) =>
      batch.resolve('shared/data', text, { supersede: true }).touch(key, ttlMs, { ifGeneration: generation }),
    );

  // The registration's writes overtake some of these.
  const registered = one.register('shared/entry', 'up', { ttlMs: 400, onError: () => undefined });
  const writes = await Promise.all(Array.from({ length: 100 }, (_, at) => write(String(at).padEnd(100_000))));
  expect(writes.map(({ results }) => results[0]?.generation)).toEqual(writes.map((_, at) => at + 1));

  const first = await registered;
  await one.register('shared/entry', 'draining', { ttlMs });
  await first.release();
  expect(textOf(await other.await('shared/entry', { timeoutMs: ttlMs }))).toBe('draining');

  await release();
  await other.lock(key, options);
  await expect(write('too late')).rejects.toMatchObject({ code: 'PRECONDITION_FAILED' });
});
