/** This release opens the files that the first builds with a relay, with `sync` and with `export` have written. */
import { readdirSync, readFileSync } from 'node:fs';
import { expect, onTestFinished, test, type TestContext } from 'vitest';
import { ask } from '../relay/support/site.ts';
import { buildOf, firstRelease } from '../support/other-build.ts';
import { command, ProcessCluster, run } from '../support/process-cluster.ts';
import { RelayProcess } from '../support/relay-process.ts';

/** It also has the first format of `sync`. */
const firstWithExport = 'b11532f8';

/** A server of this release. It serves the old programs while they write their files. */
const start = async (revision: string, { skip }: Pick<TestContext, 'skip'>) => {
  const build = await buildOf(revision);
  if (typeof build === 'string') return skip(build);
  onTestFinished(() => build.close());
  const cluster = await ProcessCluster.start({ servers: 1 });
  onTestFinished(() => cluster.close());
  const env = { FUTURESTORE_PROFILE: cluster.path('admin.yaml') };
  const call = (program: string, ...args: string[]) =>
    run(args, { command: program, env, cwd: cluster.path() });
  return { old: build.command, cluster, call, admin: await cluster.connect() };
};

// Promise: relay-queue
test('the writes that a relay of 0.1.0 has queued are sent, in their order', async ({ skip }) => {
  const { old, cluster, call, admin } = await start(firstRelease, { skip });
  await call(command, 'cert', 'web1', '--dir', cluster.path());
  await cluster.signal(1, 'SIGTERM');
  const relay = new RelayProcess(cluster);
  onTestFinished(() => relay.stop());
  await relay.start(old);
  const writes = [
    ['resolve', { key: 'nodes/web1/out/url', value: 'first' }],
    ['resolve', { key: 'nodes/web1/out/url', value: 'second', supersede: true, ttl_ms: 3_600_000 }],
    ['resolve', { key: 'nodes/web1/out/token', value: 't0p', sensitive: true }],
    ['reject', { key: 'nodes/web1/out/cert', code: 'NO_CA' }],
  ] as const;
  for (const [kind, body] of writes)
    expect((await ask(relay.socket, `/v1/${kind}`, { body: { ...body, wait: 'queued' } })).status).toBe(202);
  await relay.stop('SIGKILL');

  await relay.start();
  expect((await relay.status()).queue.entries).toBe(writes.length);
  cluster.startServer(1);
  await expect(admin.await('nodes/web1/out/cert')).rejects.toMatchObject({ rejection: { code: 'NO_CA' } });
  const url = await admin.get('nodes/web1/out/url');
  expect([url?.generation, String(Buffer.from(url?.value ?? [])), typeof url?.expiresAtMs]).toEqual([
    2,
    'second',
    'number',
  ]);
  expect(await admin.get('nodes/web1/out/token')).toMatchObject({ state: 'resolved', sensitive: true });
}, 600_000);

// Promise: synced-files
test('sync continues with the first format of its state, and runs the command that was due', async ({
  skip,
}) => {
  const { old, cluster, call, admin } = await start(firstWithExport, { skip });
  const read = (name: string): string => readFileSync(cluster.path(name), 'utf8');
  const sync = (program: string, ...rest: string[]) => call(program, 'sync', 'shared/**', '--once', ...rest);
  const targets = [
    ['--directory', 'live'],
    ['--file', 'live.json'],
  ];
  await admin.resolve('shared/a', '1');
  await admin.resolve('shared/b', '2');
  for (const target of targets) expect((await sync(old, ...target, '--', 'false')).code).not.toBe(0);
  expect([read('live/a'), read('live/b')]).toEqual(['1', '2']);

  for (const target of targets)
    expect(await sync(command, ...target, '--', 'sh', '-c', 'echo ran >>runs')).toMatchObject({ code: 0 });
  expect(read('runs')).toBe('ran\nran\n');
  await admin.delete('shared/b');
  for (const target of targets) expect(await sync(command, ...target)).toMatchObject({ code: 0 });
  expect([readdirSync(cluster.path('live')), JSON.parse(read('live.json'))]).toEqual([['a'], { a: '1' }]);
}, 600_000);

test('the first format of an export is imported whole', async ({ skip }) => {
  const { old, call, admin } = await start(firstWithExport, { skip });
  await admin.resolve('shared/json', '{"port":80}', { contentType: 'application/json' });
  await admin.resolve('shared/bytes', Uint8Array.of(0, 255, 10));
  await admin.resolve('shared/token', 't0p', { sensitive: true, ttlMs: 3_600_000 });
  await admin.reject('shared/cert', { code: 'NO_CA', message: 'broken' });
  const contents = async () =>
    (await admin.list('shared/**', { values: true })).futures.map((future) => {
      const { key, state, value, contentType, sensitive, rejection, expiresAtMs } = future;
      return { key, state, value, contentType, sensitive, rejection, hasTtl: expiresAtMs !== undefined };
    });
  const before = await contents();
  expect(before).toHaveLength(4);
  expect(await call(old, 'export', 'shared/**', '--include-sensitive', '--output', 'keys')).toMatchObject({
    code: 0,
  });
  for (const { key } of before) await admin.delete(key);

  expect(await call(command, 'import', 'keys')).toMatchObject({ code: 0 });
  expect(await contents()).toEqual(before);
}, 600_000);
