/** All servers lose their data and their markers, and are restored one by one. The Puppet module's part is in puppet-restore.test.ts. */
import { createHash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { makeKey } from '../../src/cli/cluster/snapshot-keys.ts';
import { textOf, type Client } from '../../src/client/index.ts';
import { eventually, ProcessCluster, run } from '../support/process-cluster.ts';

const key = await makeKey(0);
const backup = { to_keys: [key.publicKey], directory: '../share', keep: 1 };
let cluster: ProcessCluster;
let client: Client;
let goodBackup: string;

const admin = (...args: readonly string[]) => run([...args, '--profile', cluster.path('admin.yaml')]);
const status = async (): Promise<string> => (await admin('status')).stdout;
const configure = (id: number, change: (settings: { cluster: object }) => object): void => {
  const settings = parse(readFileSync(cluster.configuration(id), 'utf8')) as { cluster: object };
  writeFileSync(cluster.configuration(id), stringify({ ...settings, ...change(settings) }));
};
const start = async (...ids: readonly number[]): Promise<void> => {
  for (const id of ids) cluster.startServer(id);
  await cluster.ready(ids);
};
const reinstall = async (): Promise<void> => {
  for (const id of cluster.ids) {
    await cluster.kill(id);
    for (const name of readdirSync(cluster.serverPath(id)))
      if (name.endsWith('data')) rmSync(cluster.serverPath(id, name), { recursive: true });
  }
};
/** Restarts server 1 with backups, and waits for its next one. */
const backUp = async (): Promise<void> => {
  const saved = (): number => cluster.log(1).split('saved a backup').length;
  const before = saved();
  await cluster.kill(1);
  configure(1, () => ({ backup }));
  await start(1);
  await eventually('a backup is saved', async () => saved() > before);
};
const checksum = (): string => createHash('sha256').update(readFileSync(goodBackup)).digest('hex');
const restore = (id: number, sha256 = checksum()) =>
  run([
    'snapshot',
    'restore',
    goodBackup,
    '--key',
    cluster.path('key'),
    '--sha256',
    sha256,
    '--config',
    cluster.configuration(id),
  ]);

beforeAll(async () => {
  cluster = await ProcessCluster.create({ settings: { found_with: 'majority', gateway: { workers: 0 } } });
  writeFileSync(cluster.path('key'), key.text);
  await start(1, 2);
  client = await cluster.connect({ server: 2 });
});
afterAll(() => cluster?.close());

test("acl get prints the server's policy file in a form that can be applied", async () => {
  const { code, stdout, stderr } = await admin('acl', 'get');
  expect([code, stderr]).toEqual([8, expect.stringContaining('no policies have been applied')]);
  expect((await client.access()).document).toHaveLength(0);
  writeFileSync(cluster.path('own.yaml'), stdout);
  expect(await admin('acl', 'apply', cluster.path('own.yaml'))).toMatchObject({ code: 0 });
  expect(await client.access()).not.toHaveProperty('fileDocument');
});

test("the last server of a new cluster starts, although the share has the others' backups", async () => {
  await client.resolve('k', 'kept');
  await backUp();
  goodBackup = cluster.path('share', readdirSync(cluster.path('share'))[0] ?? '');
  await expect.poll(status).toMatch(/^server-3 .* never +unknown /m);
  configure(3, () => ({ backup }));
  await start(3);
  configure(3, () => ({ backup: {} }));
});

// Promise: no-second-bootstrap
test('a reinstalled server that sees its backups does not start, and offers the restore', async () => {
  const changes = client.subscribe(['k'])[Symbol.asyncIterator]();
  // The value, and the end of the present state.
  await changes.next();
  await changes.next();
  expect(await status()).not.toMatch(/lost its data/);
  await reinstall();
  const { code, stderr } = await run(['server', '--config', cluster.configuration(1)]);
  expect([code, stderr]).toEqual([9, expect.stringContaining(`see its backup ${goodBackup}`)]);
  expect(stderr).toContain('futurestore snapshot restore');
  expect(existsSync(cluster.serverPath(1, 'data'))).toBe(false);
});

test('without the backups, a client that knew the cluster makes status warn', async () => {
  configure(1, () => ({ backup: {} }));
  await start(1, 2);
  await expect.poll(status).toMatch(/server-2: the cluster has lost its data.*restore a backup/);
});

// Promise: no-second-bootstrap
test("the empty cluster keeps the earlier one's backups, and warns about them", async () => {
  await backUp();
  await expect.poll(status).toContain(`the backups up to ${goodBackup} are older than this server's data`);
  expect(readdirSync(cluster.path('share')).filter((name) => name.includes('-1-'))).toHaveLength(2);
});

test('without a directory, snapshot restore prints the Hiera entry', async () => {
  const { code, stdout } = await run(['snapshot', 'restore', goodBackup]);
  expect(code).toBe(0);
  expect(parse(stdout.split('\n').slice(1, -2).join('\n'))).toMatchObject({
    'futurestore::server::restore': { sha256: checksum(), key: 'AGE-SECRET-KEY-…' },
  });
});

test('a restore refuses existing data, the old cluster id and another file', async () => {
  const refused = (problem: string) => ({ code: 2, stderr: expect.stringContaining(problem) as string });
  expect(await restore(1)).toMatchObject(refused('never replaces data'));
  await reinstall();
  expect(await restore(1)).toMatchObject(refused('under the same id'));
  expect(await restore(1, '0'.repeat(64))).toMatchObject(refused('give every server the same file'));
  expect(existsSync(cluster.serverPath(1, 'data'))).toBe(false);
});

test('two servers are restored with the applied policies, and the third gets the data from them', async () => {
  for (const id of cluster.ids)
    configure(id, (settings) => ({ join: true, cluster: { ...settings.cluster, id: 'b'.repeat(32) } }));
  for (const id of [1, 2]) expect((await restore(id)).stdout).toContain('applied policies remain in effect');
  await start(1, 2, 3);
  // The third one must vote.
  await cluster.kill(1);
  const third = await cluster.connect({ server: 3 });
  expect(textOf(await third.await('k'))).toBe('kept');
  await third.resolve('later', '');
  expect((await third.access()).revision).toBeGreaterThan(0);
  expect(await status()).not.toMatch(/lost its data/);
});
