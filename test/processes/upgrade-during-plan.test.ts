/** A site of the first version with plans is stopped while a plan runs, and started with this release. A script plays Puppet. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { buildOf, firstWithPlans } from '../support/other-build.ts';
import type { OtherBuild } from '../support/other-build.ts';
import { command, eventually, ProcessCluster, run } from '../support/process-cluster.ts';
import { PuppetAgents } from '../support/puppet-agents.ts';

const nodes = ['db1', 'web1', 'web2'];

const plans = {
  earlier: "steps: [{ name: prepare, apply: 'profile::prepare', targets: db1 }]",
  both: "steps: [{ name: all, apply: 'profile::all', targets: [db1, 'web*'] }]",
  release: `
steps:
  - { name: database, apply: 'profile::database', targets: db1 }
  - { name: web, apply: 'profile::shop', targets: 'web*', concurrency: 1 }
  - { name: ask, approve: 'Go on?' }
  - { name: smoke, apply: 'profile::smoke', targets: [db1, web2] }
`,
};

let found: OtherBuild | string = 'not looked for';
let cluster: ProcessCluster;
let agents: PuppetAgents;

beforeAll(async () => {
  found = await buildOf(firstWithPlans);
  if (typeof found === 'string') console.warn(`SKIPPED: no upgrade during a plan is tested: ${found}`);
}, 1_200_000);

afterAll(async () => {
  await agents?.close();
  await cluster?.close();
  if (typeof found !== 'string') found.close();
});

/** Each run notes its node, and waits while the file `hold-NODE` has a text. */
const puppet = (node: string): string => `#!/bin/sh
cd '${cluster.path()}'
if [ "$1" = config ]; then echo "$PWD/${node}.lock"; exit; fi
echo ${node} >> begun
while [ -s hold-${node} ]; do sleep 0.1; done
exit 2
`;

const hold = (node: string, isHeld: boolean): void =>
  writeFileSync(cluster.path(`hold-${node}`), isHeld ? 'held' : '');

const begun = (): readonly string[] =>
  existsSync(cluster.path('begun')) ? readFileSync(cluster.path('begun'), 'utf8').trim().split('\n') : [];

const plan = (program: string, ...args: string[]) =>
  run(['plan', ...args, '--profile', cluster.path('admin.yaml')], { command: program });

const startSite = async (old: string): Promise<void> => {
  cluster = await ProcessCluster.create({ command: old });
  for (const id of cluster.ids) cluster.startServer(id, { command: old });
  await cluster.ready();
  agents = new PuppetAgents(cluster);
  for (const node of nodes) {
    const program = cluster.path(`puppet-${node}`);
    writeFileSync(program, puppet(node), { mode: 0o755 });
    await agents.add(node, '', `orders: { take: [apply], puppet: '${program}' }\n`, old);
  }
  // This release's client refuses these servers.
  for (const node of nodes)
    await eventually(`the relay of ${node} has said what it takes`, async () => {
      const line = ['get', `nodes/${node}/relay`, '--profile', cluster.path('admin.yaml')];
      return (await run(line, { command: old })).stdout.includes('"apply"');
    });
  for (const [name, text] of Object.entries(plans)) writeFileSync(cluster.path(`${name}.yaml`), text);
};

const upgradeServers = async (): Promise<void> => {
  await Promise.all(cluster.ids.map((id) => cluster.signal(id, 'SIGTERM')));
  for (const id of cluster.ids) cluster.startServer(id);
  await cluster.ready();
};

const upgradeRelay = async (node: string): Promise<void> => {
  await agents.stopRelay(node, 'SIGTERM');
  agents.startRelay(node);
  await agents.connected(node);
};

// Promise: mixed-versions
test('the plan ends well, each node works once for each step, and earlier runs can be read', async ({
  skip,
}) => {
  if (typeof found === 'string') {
    skip(found);
    return;
  }
  const old = found.command;
  await startSite(old);
  expect(await plan(old, 'run', cluster.path('earlier.yaml'))).toMatchObject({ code: 0 });

  hold('db1', true);
  const started = await plan(old, 'run', cluster.path('release.yaml'), '--no-wait');
  expect(started).toMatchObject({ code: 0 });
  await expect.poll(begun).toEqual(['db1', 'db1']);
  await upgradeServers();
  // The new relay of db1 finds the order that the old one has begun.
  for (const node of nodes) await upgradeRelay(node);
  hold('db1', false);

  await eventually('the plan asks', async () =>
    /^ask +asks you/m.test((await plan(command, 'status', 'release')).stdout),
  );
  expect(await plan(command, 'approve', 'release', 'ask')).toMatchObject({ code: 0, stderr: '' });
  await (await cluster.connect()).await(`plans/release/runs/${started.stdout.trim()}/result`);
  expect((await plan(command, 'status', 'release')).stdout).toMatch(/^smoke +changed +2 of 2$/m);
  expect(begun().toSorted()).toEqual(['db1', 'db1', 'db1', 'web1', 'web2', 'web2']);
  expect((await plan(command, 'status', 'earlier')).stdout).toMatch(/^prepare +changed +1 of 1$/m);

  // A new plan runs with the policies of the old version.
  expect(await plan(command, 'run', cluster.path('both.yaml'))).toMatchObject({ code: 0 });
  expect(begun().slice(6).toSorted()).toEqual(nodes);
});
