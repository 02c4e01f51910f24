/** Real servers whose files are damaged, unreadable, or were last used by another release. */
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, chownSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import process from 'node:process';
import { expect, onTestFinished, test } from 'vitest';
import * as library from '../../src/client/index.ts';
import { buildOf, firstRelease, lastWithoutTotals, previousRelease } from '../support/other-build.ts';
import { eventually, ProcessCluster, run, type ClusterOptions } from '../support/process-cluster.ts';

const created = async (options: ClusterOptions): Promise<ProcessCluster> => {
  const cluster = await ProcessCluster.create(options);
  onTestFinished(() => cluster.close());
  return cluster;
};

const started = async (): Promise<ProcessCluster> => {
  const cluster = await created({ servers: 1 });
  cluster.startServer(1);
  await cluster.ready();
  return cluster;
};

const tablesOf = (cluster: ProcessCluster): string[] =>
  readdirSync(cluster.serverPath(1, 'data'))
    .filter((name) => name.endsWith('.ldb'))
    .map((name) => cluster.serverPath(1, 'data', name));

const exitCodeOf = async (cluster: ProcessCluster, prefix: readonly string[] = []): Promise<unknown> =>
  (await once(cluster.startServer(1, { prefix }), 'exit'))[0];

// Promise: damaged-data-refused
// Promise: consistent-snapshots
test('a server whose table is damaged saves a whole snapshot, and tells the operator', async () => {
  const cluster = await started();
  const admin = (...args: readonly string[]) => run([...args, '--profile', cluster.path('admin.yaml')]);
  const client = await cluster.connect();
  // The last value is in a late part, so the server cannot start again unnoticed.
  for (let number = 10; number < 40; number += 1)
    await client.resolve(`big/${number}`, `value ${number}`.padEnd(60_000));
  expect((await admin('snapshot', 'save', cluster.path('before'))).code).toBe(0);
  expect(await cluster.metric(1, 'futurestore_data_damaged')).toBe(0);
  for (const path of tablesOf(cluster)) {
    const table = readFileSync(path);
    const at = table.lastIndexOf('value 39');
    if (at >= 0) writeFileSync(path, table.fill('w', at, at + 1), { flag: 'r+' });
  }

  expect(await admin('snapshot', 'save', cluster.path('after'))).toMatchObject({ code: 0 });
  const exported = await run([
    'export',
    'big/*',
    '--snapshot',
    cluster.path('after'),
    '--output',
    cluster.path('keys.json'),
  ]);
  expect(exported.code).toBe(0);
  expect(readFileSync(cluster.path('keys.json'), 'utf8').match(/value \d\d/g)).toHaveLength(30);
  const advice = 'server-1: its data directory is damaged.*snapshot save.*member replace';
  expect((await admin('status')).stdout).toMatch(new RegExp(advice));
  const examined = await admin('doctor', '--config', cluster.configuration(1), '--timeout', '100s');
  expect(examined.stdout).toMatch(new RegExp(`^fail.* ${advice}`, 'm'));
  expect(await cluster.metric(1, 'futurestore_data_damaged')).toBe(1);
  await client.resolve('still/serving', 'yes');

  await cluster.signal(1, 'SIGTERM');
  expect(await exitCodeOf(cluster)).toBe(9);
});

test('a file of another owner is named, and is no damage', async ({ skip }) => {
  skip(process.getuid?.() !== 0, 'needs root');
  const cluster = await started();
  await (await cluster.connect()).resolve('kept', 'value');
  await cluster.signal(1, 'SIGTERM');
  const [table = ''] = tablesOf(cluster);
  chownSync(table, Number(execFileSync('id', ['-u', 'nobody'])), 0);
  chmodSync(table, 0o600);
  // Without these capabilities, root is subject to permissions.
  const asOrdinaryUser = ['setpriv', '--bounding-set=-dac_override,-dac_read_search'];
  expect(await exitCodeOf(cluster, asOrdinaryUser)).toBe(2);
  expect(cluster.log(1)).toContain(`The user root may not use the file ${table}, which belongs to nobody`);
  expect(cluster.log(1)).not.toContain('damaged');
  chownSync(table, 0, 0);
  cluster.startServer(1, { prefix: asOrdinaryUser });
  await cluster.ready();
  expect(await (await cluster.connect()).get('kept')).toMatchObject({ state: 'resolved' });
});

// Promise: mixed-versions
test.for([
  { revision: firstRelease, builds: ['old', 'old', 'new', 'new'] },
  { revision: lastWithoutTotals, builds: ['old', 'old', 'new', 'new'] },
  { revision: previousRelease, builds: ['old', 'new', 'old', 'new', 'new'] },
])(
  'a data directory of $revision raises no alarm under the builds $builds',
  { timeout: 1_200_000 },
  async ({ revision, builds }, { skip }) => {
    const found = await buildOf(revision);
    const old = typeof found === 'string' ? skip(found) : found;
    onTestFinished(() => old.close());
    // This build's client refuses a server that is too old.
    const oldLibrary = (await import(join(old.command, '../../client/index.js'))) as typeof library;
    const cluster = await created({
      servers: 1,
      command: old.command,
      settings: { election_timeout: '500ms', heartbeat_interval: '50ms' },
    });
    for (const [round, build] of builds.entries()) {
      const isOld = build === 'old';
      cluster.startServer(1, isOld ? { command: old.command } : {});
      await cluster.ready();
      const client = (isOld ? oldLibrary : library).connectWithProfile(cluster.path('admin.yaml'));
      onTestFinished(() => client.close());
      // Futures that expire together are rewritten later, without a new log entry.
      await Promise.all(
        Array.from({ length: 300 }, (_, number) =>
          client.resolve(`brief/${round}/${number}`, '', { ttlMs: 1000 }),
        ),
      );
      await client.resolve(`kept/${round}`, 'value');
      if (round > 0) await client.delete(`brief/${round - 1}/0`);
      await eventually(
        'they have expired',
        async () => (await client.get(`brief/${round}/299`))?.state === 'expired',
      );
      if (!isOld) {
        let parts = 0;
        for await (const _ of client.readSnapshot()) parts += 1;
        expect(parts).toBeGreaterThan(0);
        expect(await cluster.metric(1, 'futurestore_data_damaged')).toBe(0);
        expect((await client.list('kept/*')).futures).toHaveLength(round + 1);
      }
      await client.close();
      await cluster.signal(1, round % 2 === 0 ? 'SIGKILL' : 'SIGTERM');
    }
    expect(cluster.log(1)).not.toContain('damaged');
  },
);
