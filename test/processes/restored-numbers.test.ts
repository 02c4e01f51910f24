/** What the guides say about revisions and generations after a restore, with real servers. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, rmSync } from 'node:fs';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { textOf, type Client } from '../../src/client/index.ts';
import { command, ProcessCluster, run } from '../support/process-cluster.ts';

const key = 'shared/db/address';

let cluster: ProcessCluster;
let client: Client;
let lostGeneration: number;

/** Takes a cold backup, loses later writes, and turns the backup into a snapshot as the backup guide says. */
beforeAll(async () => {
  cluster = await ProcessCluster.start();
  client = await cluster.connect();
  await client.resolve(key, 'db1');
  for (const id of cluster.ids.toReversed()) await cluster.signal(id, 'SIGTERM');
  cpSync(cluster.serverPath(1, 'data'), cluster.path('cold'), { recursive: true });
  for (const id of cluster.ids) cluster.startServer(id);
  for (const address of ['db2', 'db3'])
    lostGeneration = (await client.resolve(key, address, { supersede: true })).generation;
  for (const id of cluster.ids) await cluster.kill(id);

  rmSync(cluster.serverPath(1, 'data'), { recursive: true });
  cpSync(cluster.path('cold'), cluster.serverPath(1, 'data'), { recursive: true });
  cluster.startServer(1);
  const save = [
    'snapshot',
    'save',
    '--stale',
    cluster.path('backup'),
    '--profile',
    cluster.path('admin.yaml'),
  ];
  expect(await run(save)).toMatchObject({ code: 0 });
  await cluster.kill(1);
});

afterAll(() => cluster?.close());

/** Restores at the first server's address. Returns the new server's configuration. */
const restore = async (name: string): Promise<string> => {
  const same = ['--servers', '1', '--port', `${cluster.port}`, '--authorities', cluster.path()];
  const directory = cluster.path('..', name);
  const said = await run(['snapshot', 'restore', cluster.path('backup'), directory, ...same]);
  expect([said.code, said.stderr]).toEqual([0, '']);
  return `${directory}/server-1/server.yaml`;
};

const serve = (configuration: string): void => {
  const server = spawn(process.execPath, [command, 'server', '--config', configuration], { stdio: 'ignore' });
  const exited = once(server, 'exit');
  onTestFinished(async () => {
    server.kill('SIGKILL');
    await exited;
  });
};

// Promise: numbers-are-never-reused
test('a cold backup that is restored as a snapshot reuses no generation', async () => {
  const next = client.await(key, { leastGeneration: lostGeneration + 1 });
  serve(await restore('renumbered'));
  expect(textOf(await client.await(key))).toBe('db1');
  await client.resolve(key, 'db4', { supersede: true });
  expect(textOf(await next)).toBe('db4');
});
