/** The short end-to-end scenario with real processes that `npm test` runs. Everything else about them is in test/processes. */
import { afterAll, expect, test } from 'vitest';
import { textOf, type Future } from '../src/client/index.ts';
import { eventually, ProcessCluster, run } from './support/process-cluster.ts';

let cluster: ProcessCluster | undefined;
afterAll(() => cluster?.close());

test('a resolve ends an await, and the cluster outlives its leader and a restart of all servers', async () => {
  const started = await ProcessCluster.start();
  cluster = started;
  const { ids } = started;
  const profile = ['--profile', started.path('admin.yaml')];
  const client = await started.connect();

  const waiting = run(['await', 'nodes/db1/out/port', ...profile]);
  await eventually('a server has the await', async () => {
    const waits = await Promise.all(ids.map((id) => started.metric(id, 'futurestore_waits')));
    return waits.some((count) => count === 1);
  });
  expect(await run(['resolve', 'nodes/db1/out/port', '5432', ...profile])).toMatchObject({ code: 0 });
  expect(await waiting).toMatchObject({ code: 0, stdout: expect.stringContaining('5432') as string });

  const leader = await started.someLeader();
  await started.kill(leader);
  await client.resolve('nodes/db1/out/after', 'the leader was killed');
  expect(await started.someLeader()).not.toBe(leader);
  started.startServer(leader);
  await started.ready();

  for (const id of ids) expect(await started.signal(id, 'SIGTERM')).toBe(0);
  for (const id of ids) started.startServer(id);
  await started.ready();
  const values: (Future | undefined)[] = [];
  for (const key of ['nodes/db1/out/port', 'nodes/db1/out/after']) values.push(await client.get(key));
  expect(values.map((future) => future && textOf(future))).toEqual(['5432', 'the leader was killed']);
});
