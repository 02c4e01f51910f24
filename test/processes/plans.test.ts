/** A plan over real servers and relays. A script stands in for Puppet, so that the test decides when a node is done. */
import { execFile } from 'node:child_process';
import {
  appendFileSync,
  existsSync,
  mkdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { textOf } from '../../src/client/index.ts';
import { example, exampleLastLine, prepareExample } from '../support/orchestration-example.ts';
import { eventually, ProcessCluster, run } from '../support/process-cluster.ts';
import { PuppetAgents } from '../support/puppet-agents.ts';

let cluster: ProcessCluster;
let agents: PuppetAgents;

const plan = `
steps:
  - name: database
    apply: profile::database
    targets: db1
  - name: web
    apply: profile::shop
    targets: web1
`;

/** A run says that it has begun, and ends with a change when the test allows it. The relay also asks for a setting. */
const puppet = (begun: string, goOn: string): string => `#!/bin/sh
if [ "$1" = config ]; then echo '${begun}.lock'; exit; fi
echo "$0" >> '${begun}'
while [ ! -e '${goOn}' ]; do sleep 0.1; done
exit 2
`;

const runsOfPuppet = (): readonly string[] => readFileSync(cluster.path('begun'), 'utf8').trim().split('\n');

beforeAll(async () => {
  cluster = await ProcessCluster.start();
  agents = new PuppetAgents(cluster);
  const program = cluster.path('puppet');
  writeFileSync(program, puppet(cluster.path('begun'), cluster.path('go-on')), { mode: 0o755 });
  await Promise.all(
    ['db1', 'web1'].map(async (node) => {
      await agents.add(node);
      await agents.stopRelay(node);
      appendFileSync(
        cluster.path('agents', `${node}.yaml`),
        `orders: { take: [apply], puppet: '${program}' }\n`,
      );
      agents.startRelay(node);
    }),
  );
  const client = await cluster.connect();
  // The first relays of these nodes took no orders, and said so.
  await eventually('both relays take orders', async () => {
    const { futures } = await client.list('nodes/*/relay', { values: true });
    return futures.filter((nodeRecord) => textOf(nodeRecord).includes('"takes":["apply"]')).length === 2;
  });
  await client.close();
});

afterAll(async () => {
  await agents?.close();
  await cluster?.close();
});

test('a plan ends well though the leader is killed in the middle, and each node works once', async () => {
  writeFileSync(cluster.path('release.yaml'), plan);
  const profile = ['--profile', cluster.path('admin.yaml')];
  const ended = run(['plan', 'run', cluster.path('release.yaml'), ...profile]);
  await expect.poll(() => existsSync(cluster.path('begun'))).toBe(true);
  const killed = await cluster.someLeader();
  await cluster.kill(killed);
  writeFileSync(cluster.path('go-on'), '');
  const { code, stdout, stderr } = await ended;
  expect([code, stderr]).toEqual([0, '']);
  expect(stdout).toMatch(/^database +changed +1 of 1\nweb +changed +1 of 1$/m);
  expect(runsOfPuppet()).toHaveLength(2);
  cluster.startServer(killed);
  await cluster.ready();
});

test('the example of futurestore/orchestration starts a plan and follows it', async () => {
  const project = cluster.path('project');
  prepareExample(project, cluster);
  mkdirSync(join(project, 'node_modules'));
  symlinkSync(resolve('.'), join(project, 'node_modules', 'futurestore'));
  writeFileSync(join(project, 'example.mjs'), example);
  writeFileSync(cluster.path('go-on'), '');
  const { stdout, stderr } = await promisify(execFile)(process.execPath, ['example.mjs'], { cwd: project });
  const lines = stdout.trim().split('\n');
  expect([lines.at(-1), stderr]).toEqual([exampleLastLine, '']);
  expect(lines[0]).toMatch(/^running database=/);
  expect(example.trim().split('\n').length).toBeLessThanOrEqual(10);
});

test('two schedules meet on a node while the leader is killed: each of them runs once, one after the other', async () => {
  rmSync(cluster.path('begun'), { force: true });
  rmSync(cluster.path('go-on'), { force: true });
  const profile = ['--profile', cluster.path('admin.yaml')];
  const client = await cluster.connect();
  const ordersForWeb = async (): Promise<number> =>
    (await client.list('nodes/web1/orders/*/web.1')).futures.length;
  const ordersBefore = await ordersForWeb();
  // The time must still be ahead when both commands have started, also on a busy machine.
  const atMs = Math.ceil(Date.now() / 1000) * 1000 + 15_000;
  const at = new Date(atMs).toISOString().replace('.000', '');
  const add = async (name: string): Promise<void> => {
    writeFileSync(
      cluster.path(`${name}.yaml`),
      `steps: [{ name: web, apply: 'profile::${name}', targets: web1 }]`,
    );
    const added = await run(['schedule', 'add', name, cluster.path(`${name}.yaml`), '--at', at, ...profile]);
    expect([added.code, added.stderr]).toEqual([0, '']);
  };
  await Promise.all(['one', 'other'].map(add));
  const leader = await cluster.someLeader();
  await sleep(atMs - Date.now());
  await cluster.kill(leader);
  const resultsOf = async (): Promise<readonly string[]> =>
    (await client.list('plans/*/runs/*/result', { values: true })).futures.flatMap((result) =>
      result.key.startsWith('plans/o') && result.state === 'resolved' ? [textOf(result)] : [],
    );
  await expect.poll(() => existsSync(cluster.path('begun'))).toBe(true);
  await expect.poll(ordersForWeb).toBe(ordersBefore + 2);
  // The node works for one of them, and people see that the other one waits for its turn there.
  expect(runsOfPuppet()).toHaveLength(1);
  const standing = await Promise.all(
    ['one', 'other'].map((name) => run(['plan', 'status', name, ...profile])),
  );
  expect(standing.filter(({ stdout }) => stdout.includes('the node has not started'))).toHaveLength(1);
  writeFileSync(cluster.path('go-on'), '');
  await expect.poll(async () => (await resultsOf()).length).toBe(2);
  expect((await resultsOf()).every((result) => result.includes('"outcome":"ok"'))).toBe(true);
  expect(runsOfPuppet()).toHaveLength(2);
  await client.close();
});
