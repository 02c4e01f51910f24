/** Turns during an upgrade: servers, relays, commands and the Puppet module of the last release, beside this build's. */
import { existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { buildOf, previousRelease, type OtherBuild } from '../support/other-build.ts';
import { command, ProcessCluster, run } from '../support/process-cluster.ts';
import { PuppetAgents, puppetVersion } from '../support/puppet-agents.ts';

/** The other build takes ten seconds on a quiet machine, and minutes on a busy one. */
const buildTimeoutMs = 1_200_000;

let old: OtherBuild | string = 'not looked for';
let cluster: ProcessCluster;
let agents: PuppetAgents;

beforeAll(async () => {
  old = await buildOf(previousRelease);
  if (typeof old === 'string') return console.warn(`SKIPPED: turns are not tested during an upgrade: ${old}`);
  cluster = await ProcessCluster.create({ servers: 1, command: old.command });
  cluster.startServer(1, { command: old.command });
  await cluster.ready();
  agents = new PuppetAgents(cluster);
  await Promise.all([agents.add('db1', '', '', old.command), agents.add('db2')]);
}, buildTimeoutMs);

afterAll(async () => {
  await agents?.close();
  await cluster?.close();
  if (typeof old !== 'string') old.close();
});

const log = (): string => (existsSync(cluster.path('log')) ? readFileSync(cluster.path('log'), 'utf8') : '');

const take = (program: string, node: string, name: string, then = 'true') =>
  run(['turn', 't', '--', 'sh', '-c', `echo ${name} >> log; ${then}`], {
    command: program,
    cwd: cluster.path(),
    env: { FUTURESTORE_SOCKET: agents.socket(node) },
  });

const turns = async (): Promise<string> =>
  (await run(['turns', '--profile', cluster.path('admin.yaml')])).stdout;

// Promise: mixed-versions
test('a turn stays held while servers and relays are upgraded, and each release continues the turns of the other', async ({
  skip,
}) => {
  const build = typeof old === 'string' ? skip(old) : old;
  expect((await take(build.command, 'db1', 'old fails', 'false')).code).toBe(1);
  const waiting = take(command, 'db2', 'new fails', 'false');
  await expect.poll(turns).toMatch(/db1 +keeps its turn.*\n.*db2 +waits/);
  // The new command through the old relay, granted by the old server.
  expect((await take(command, 'db1', 'new repairs')).stderr).toContain('from before');
  expect((await waiting).code).toBe(1);

  const holding = take(build.command, 'db1', 'old holds', 'until [ -e go ]; do sleep 0.1; done');
  await expect.poll(turns).toMatch(/db2 +keeps its turn.*\n.*db1 +waits/);
  await cluster.kill(1);
  cluster.startServer(1);
  await cluster.ready();
  expect((await take(build.command, 'db2', 'old repairs')).stderr).toContain('from before');
  await expect.poll(log).toContain('old holds');

  await agents.stopRelay('db1', 'SIGTERM');
  agents.startRelay('db1');
  await agents.connected('db1');
  const others = ['db1', 'db2'].map((node) => take(command, node, 'new follows'));
  await expect.poll(turns).toMatch(/db1 +has its turn.*\n.*db2 +waits/);
  expect(log()).toBe('old fails\nnew repairs\nnew fails\nold repairs\nold holds\n');
  writeFileSync(cluster.path('go'), '');
  expect((await Promise.all([holding, ...others])).map(({ code }) => code)).toEqual([0, 0, 0]);
  expect(await turns()).toBe('TURN  NODE  STATUS  FOR  DETAIL\n');
});

test.skipIf(!puppetVersion)(
  'the old Puppet module waits for a new holder, and takes its turn through a new relay',
  async ({ skip }) => {
    const build = typeof old === 'string' ? skip(old) : old;
    mkdirSync(cluster.path('old-modules'));
    symlinkSync(build.module, cluster.path('old-modules', 'futurestore'));
    writeFileSync(cluster.path('log'), '');
    await take(command, 'db1', 'new fails', 'false');
    const manifest = `
    file { '${agents.path('db2', 'work', 'my.cnf')}': content => 'changed' }
    ~> futurestore_turn { 't': }
    ~> exec { '/bin/sh -c "echo puppet >> ${cluster.path('log')}"': refreshonly => true }`;
    const applying = agents.apply('db2', manifest, { args: ['--modulepath', cluster.path('old-modules')] });
    await expect.poll(turns).toMatch(/db2 +waits/);
    await take(command, 'db1', 'new repairs');
    expect([(await applying.ended).code, log()]).toEqual([2, 'new fails\nnew repairs\npuppet\n']);
    expect(await turns()).toBe('TURN  NODE  STATUS  FOR  DETAIL\n');
  },
);
