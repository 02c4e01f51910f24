import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { textOf } from '../../src/client/index.ts';
import { eventually, freeBasePort, ProcessCluster, run } from '../support/process-cluster.ts';

let cluster: ProcessCluster;
beforeAll(async () => {
  cluster = await ProcessCluster.start();
  await (await cluster.connect()).resolve('k', 'kept');
});
afterAll(async () => {
  await cluster?.close();
});

const start = (file: string) => run(['server', '--config', file]);

// Promise: no-second-bootstrap
test('a restored cluster does not start empty if data in server.yaml names another place', async () => {
  const snapshot = cluster.path('backup.snapshot');
  const profile = ['--profile', cluster.path('admin.yaml')];
  expect(await run(['snapshot', 'save', snapshot, ...profile])).toMatchObject({ code: 0 });
  const port = `${await freeBasePort()}`;
  const restored = cluster.path('restored');
  expect(
    await run(['snapshot', 'restore', snapshot, restored, '--servers', '1', '--port', port]),
  ).toMatchObject({ code: 0 });
  const file = `${restored}/server-1/server.yaml`;
  writeFileSync(file, readFileSync(file, 'utf8').replace('data: data', 'data: ../disk'));
  const forgotten = await start(file);
  expect(forgotten).toMatchObject({ code: 9, stderr: expect.stringContaining('Move that directory to') });
  // Copied to its host without the data.
  renameSync(`${restored}/server-1/data`, `${restored}/left-behind`);
  expect(await start(file)).toMatchObject({
    code: 9,
    stderr: expect.stringContaining('previously had data'),
  });
});

// Promise: no-second-bootstrap
test('a cluster whose disks are not mounted does not begin anew, and has its data when they are back', async () => {
  const marked = (id: number) =>
    readdirSync(cluster.serverPath(id)).some((name) => name.endsWith('has-data'));
  await eventually('all remember that they have data', async () => cluster.ids.every(marked));
  for (const id of cluster.ids) await cluster.signal(id, 'SIGTERM');
  const disks = cluster.ids.map((id) => [
    cluster.serverPath(id, 'data'),
    cluster.serverPath(id, 'unmounted'),
  ]);
  for (const [mounted = '', away = ''] of disks) renameSync(mounted, away);
  for (const id of cluster.ids)
    expect(await start(cluster.configuration(id))).toMatchObject({
      code: 9,
      stderr: expect.stringContaining('Mount its disk'),
    });
  // The first disk comes back in another place, which --data-in names.
  const [[former = '', away = ''] = [], ...others] = disks;
  const elsewhere = cluster.path('elsewhere');
  mkdirSync(elsewhere);
  renameSync(away, `${elsewhere}/data`);
  for (const [mounted = '', unmounted = ''] of others) renameSync(unmounted, mounted);
  for (const id of cluster.ids) cluster.startServer(id, id === 1 ? { args: ['--data-in', elsewhere] } : {});
  await cluster.ready();
  expect(textOf(await (await cluster.connect()).await('k'))).toBe('kept');
  expect(existsSync(former)).toBe(false);
});
