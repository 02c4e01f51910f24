/** A snapshot from the middle of a plan is restored after the plan has ended, with a real server and relay. */
import { spawn } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { command, eventually, ProcessCluster, run } from '../support/process-cluster.ts';
import { PuppetAgents } from '../support/puppet-agents.ts';

let cluster: ProcessCluster;
let agents: PuppetAgents;

const asAdmin = (...line: readonly string[]) =>
  run([...line, '--profile', cluster.path('admin.yaml')], { cwd: cluster.path() });

const done = async (...line: readonly string[]): Promise<string> => {
  const { code, stdout, stderr } = await asAdmin(...line);
  expect(code, `${line.join(' ')}: ${stderr}`).toBe(0);
  return stdout;
};

const work = (): string => readFileSync(cluster.path('work'), 'utf8');

const shop = (): string => `steps:
  - name: prepare
    targets: web1
    command: echo prepare >> ${cluster.path('work')}
  - name: migrate
    targets: web1
    require: prepare
    command: echo migrate >> ${cluster.path('work')}; until [ -e ${cluster.path('go')} ]; do sleep 0.1; done
    tries: 2
  - name: undo
    targets: web1
    when: [prepare.ok, migrate.failed]
    command: echo undo >> ${cluster.path('work')}
`;

beforeAll(async () => {
  cluster = await ProcessCluster.start({ servers: 1 });
  agents = new PuppetAgents(cluster);
  await agents.add('web1', '', 'orders: { take: [command] }\n');
  await done('await', 'nodes/web1/relay');
  writeFileSync(cluster.path('work'), '');
  writeFileSync(cluster.path('shop.yaml'), shop());
  await done('command', 'run', 'true', '--nodes', 'web1');
  for (const name of ['later', 'resting'])
    await done('schedule', 'add', name, 'shop.yaml', '--at', '2099-01-01 03:00');
  await done('schedule', 'pause', 'resting');
  await done('resolve', 'schedules/secret', await done('get', 'schedules/later'), '--sensitive');
  await done('resolve', 'reruns/settings', '{"mode":"on"}');
  writeFileSync(cluster.path('ask.yaml'), 'steps: [{ name: ask, approve: Ready? }]');
  const asking = (await done('plan', 'run', 'ask.yaml', '--no-wait')).trim();
  await done('resolve', 'plans/secret/runs/1', await done('get', `plans/ask/runs/${asking}`), '--sensitive');
  await done('plan', 'cancel', asking);
  const steps =
    "{ name: prepare, targets: web1, command: 'true' }, { name: fail, targets: web1, command: 'false' }";
  writeFileSync(cluster.path('broken.yaml'), `steps: [${steps}]`);
  expect((await asAdmin('plan', 'run', 'broken.yaml')).code).toBe(3);
  expect((await asAdmin('plan', 'resume', 'broken')).stderr).not.toContain('restored');
  const ended = done('plan', 'run', 'shop.yaml');
  await eventually('the migration has begun', () => Promise.resolve(work().includes('migrate')));
  await done('snapshot', 'save', 'backup');
  writeFileSync(cluster.path('go'), '');
  await ended;
  await cluster.kill(1);
});

afterAll(async () => {
  await agents?.close();
  await cluster?.close();
});

/** At the old address and with the old authorities, so the relay and the administrator get in. Returns what the command has said. */
const restore = async (name: string, ...options: readonly string[]): Promise<string> => {
  const same = ['--servers', '1', '--port', `${cluster.port}`, '--authorities', cluster.path()];
  const made = cluster.path('..', name);
  const said = await run(['snapshot', 'restore', cluster.path('backup'), made, ...same, ...options]);
  expect([said.code, said.stderr]).toEqual([0, '']);
  const serve = [command, 'server', '--config', `${made}/server-1/server.yaml`];
  const server = spawn(process.execPath, serve, { stdio: 'ignore' });
  const ended = new Promise((resolve) => server.once('exit', resolve));
  onTestFinished(async () => {
    server.kill('SIGKILL');
    await ended;
  });
  await eventually('it serves', async () => (await asAdmin('status')).code === 0);
  return said.stdout;
};

// Promise: safe-restores
test('a restore cancels the run and pauses the schedule and reruns, and a person lets all continue', async () => {
  const said = await restore('halted');
  expect(said).toMatch(/runs were cancelled.*\n {2}secret 1\n {2}shop \S+\n.*schedules were paused/);
  expect(said).toMatch(/schedules were paused.*\n {2}later\n {2}secret\nreruns were paused.*\nstart its/);
  expect(await done('reruns')).toContain('paused by system:restore');
  expect((await asAdmin('plan', 'status', 'shop')).stdout).toContain('cancelled by a restore');
  expect(await done('schedule', 'list')).toMatch(/^later .* paused/m);
  // The node does one order after the other, so it has had its chance to do those of the run.
  await done('command', 'run', 'true', '--nodes', 'web1');
  expect(work()).toBe('prepare\nmigrate\n');
  expect(await asAdmin('plan', 'resume', 'shop')).toMatchObject({
    code: 0,
    stderr: expect.stringContaining('a restore has cancelled this run'),
  });
  // The node could have been put back since the snapshot, so it does everything again.
  expect(work()).toBe('prepare\nmigrate\nprepare\nmigrate\n');
  // This run had failed before the snapshot, and may have been resumed after it.
  expect((await asAdmin('plan', 'resume', 'broken')).stderr).toMatch(/was restored, .* omits prepare where/);
  expect(await done('schedule', 'resume', 'later')).toContain('2099-01-01');
  await done('reruns', 'resume');
  expect(await done('reruns')).not.toContain('paused');
});

test('with --keep-running, all are as they were in the snapshot', async () => {
  await agents.stopRelay('web1');
  expect(await restore('running', '--keep-running')).not.toMatch(/cancelled|paused/);
  expect(await done('list', 'plans/shop/runs/*/result')).toContain('pending');
  expect(await done('reruns')).not.toContain('paused');
  expect(await done('schedule', 'list')).toMatch(/^later .* 2099-01-01/m);
});
