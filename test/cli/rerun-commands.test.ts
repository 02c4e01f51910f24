import { expect, test } from 'vitest';
import { notificationOfEvent } from '../../src/console/notifications/run-events.ts';
import type { RunEvent } from '../../src/protocol/events/index.ts';
import { ModelSite } from '../orchestration/reruns/support/model-site.ts';
import { names, pool } from '../orchestration/reruns/support/sites.ts';
import { FakeCluster } from './runs/support.ts';
import { runCommand } from './support/command.ts';

/** lb was rerun for web2. The Puppet agent on monitor is disabled. */
const cluster = (): FakeCluster => {
  const site = new ModelSite();
  site.put('shared/db', {}, 'db1');
  site.export('web1', 'Member', '80');
  site.add('lb', { collects: ['Member'], reads: ['shared/db', 'shared/*'] });
  site.add('monitor', {
    collects: ['Member'],
    orderResult: { outcome: 'skipped', cause: 'Puppet is disabled' },
  });
  site.pass(30);
  site.export('web2', 'Member', '80');
  site.pass(30);
  const fake = new FakeCluster({});
  for (const [key, future] of site.futures) fake.futures.set(key, future);
  return fake;
};

const printed = async ({ client }: FakeCluster, line: string): Promise<string> => {
  const { stdout, stderr } = await runCommand(line.split(' '), { client });
  return stderr + stdout;
};

test('reruns shows who uses what from whom, and who is out of date', async () => {
  expect(await printed(cluster(), 'reruns')).toMatchInlineSnapshot(`
    "NODE     USES            STATE    FROM
    lb       Member <<| |>>  current  web1, web2
    lb       shared/db       current  db1
    lb       shared/*        current  db1
    monitor  Member <<| |>>  changed  web1, web2

    NODE     STATUS  DETAIL
    monitor  held    web2 exported Member[web2]; its rerun ended as skipped: Puppet is disabled

    Reruns are on. Nodes that are up to date: 1 of 2.
    "
  `);
  expect(JSON.parse(await printed(cluster(), 'reruns lb --json'))).toMatchObject({
    mode: 'on',
    nodes: [{ node: 'lb', status: 'current' }],
  });
});

test('on a large site, reruns starts with what needs attention, and lists inputs only for named nodes', async () => {
  const site = pool(5, 2);
  for (const node of names('app', 120)) site.add(node, { reads: ['shared/version'] });
  site.pass(30);
  site.put('shared/version', {});
  site.deactivate(...names('web', 5));
  site.pass(30);
  const fake = new FakeCluster({});
  for (const [key, future] of site.futures) fake.futures.set(key, future);
  expect(await printed(fake, 'reruns')).toMatchInlineSnapshot(`
    "NODES                             STATUS  DETAIL
    lb1, lb2                          held    web1 no longer exports Member[web1], web2 no longer exports Member[web2], web3 no longer exports Member[web3], and 2 more; Member <<| |>> has 0 of its 5 producers left: if that is intended, run futurestore reruns resume
    app1, app10, app100 and 117 more  held    admin published shared/version, but that is left to regular Puppet runs: it affects more nodes than consumers_max (100)

    Reruns are on. Nodes that are up to date: 0 of 122.
    To see who uses what, name nodes: futurestore reruns 'lb*'
    "
  `);
  expect((await printed(fake, 'reruns app*')).match(/shared\/version +changed/g)).toHaveLength(120);
});

test('reruns says if they are off, or their settings are invalid', async () => {
  const empty = new FakeCluster({});
  expect(await printed(empty, 'reruns')).toContain('Reruns are off');
  empty.resolve('reruns/settings', Buffer.from('{"mode":"on","concurrency":0}'));
  expect(await printed(empty, 'reruns')).toContain('concurrency must be a whole number of at least 1');
});

test('reruns off and on name the commands that do that', async () => {
  expect(await printed(cluster(), 'reruns off')).toContain('no command off: use futurestore reruns pause');
  expect(await printed(cluster(), 'reruns on lb')).toContain('no command on: use futurestore reruns resume');
  expect(await printed(cluster(), 'reruns lbb')).toContain('there is no node lbb');
});

test('the help of rerun and of reruns each name the other', async () => {
  expect(await printed(cluster(), 'rerun --help')).toContain(
    'without executing anything: futurestore reruns',
  );
  expect(await printed(cluster(), 'reruns --help')).toContain('again now: futurestore rerun NODE');
});

test('the site and nodes are paused separately, and resume retries a stopped node', async () => {
  const site = cluster();
  expect(await printed(site, 'reruns pause')).toBe('reruns are paused for the site\n');
  expect(await printed(site, 'reruns pause mon*')).toBe('reruns are paused for monitor\n');
  expect(await printed(site, 'reruns resume')).toContain('paused by name stay paused');
  expect(await printed(site, 'reruns monitor')).toContain('paused by operators:admin');
  await printed(site, 'reruns resume monitor');
  expect(await printed(site, 'reruns monitor')).toMatch(/monitor +waiting/);
});

test('resume prints each held change that it accepts, also those behind a pause or another hold', async () => {
  const site = pool(5, 2);
  site.export('web1', 'Member', 'broken');
  site.pass(60);
  site.put('reruns/paused', {});
  site.export('web2', 'Member', '81', { trial: 'noop' });
  site.deactivate('web3', 'web4', 'web5');
  site.pass(30);
  const fake = new FakeCluster({});
  for (const [key, future] of site.futures) fake.futures.set(key, future);
  expect((await printed(fake, 'reruns resume')).split('\n')).toEqual([
    expect.stringMatching(/^accepted for lb1, lb2: .*web3 no longer exports.*\(mass_loss: .* has 2 of its 5/),
    expect.stringMatching(/^accepted for lb1, lb2: web2 changed Member\[web2\] \(trial: .*noop run/),
    expect.stringMatching(/^accepted for lb2: .*\(bad_change: .*failed on lb1 after the change by web1/),
    'reruns are resumed for the site',
    '',
  ]);
});

test('runs and plan list say why a node ran, and a rerun is never the default run', async () => {
  const site = cluster();
  expect(await printed(site, 'runs lb')).toContain('rerun: web2 exported Member[web2]');
  expect(await printed(site, 'plan list')).toContain('rerun of lb: web2 exported Member[web2]');
  expect(await printed(site, 'plan status')).toContain('no runs are visible');
});

test('a failed rerun sends no notification of its own', async () => {
  const client = { get: () => Promise.resolve(undefined) };
  const failed = (plan: string) =>
    ({ id: '1', kind: 'ended', atMs: 1, plan, run: 'r1', outcome: 'failed' }) as RunEvent;
  expect(await notificationOfEvent(client, failed('run'))).toBeDefined();
  expect(await notificationOfEvent(client, failed('auto-rerun'))).toBeUndefined();
});
