/** What a node says in one step decides about it in the next one, and becomes a parameter. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { onTestFinished, expect, test } from 'vitest';
import { canRepeat } from '../../../src/orchestration/operations/index.ts';
import { readOrder, readPlanRun } from '../../../src/orchestration/plans/records/index.ts';
import type { Order, OrderOutput, OrderResult } from '../../../src/orchestration/plans/model/index.ts';
import { runCommand, temporaryDirectory } from '../support/command.ts';
import { nodeRecordOf, catalogKey, FakeCluster } from './support.ts';

const kinds = ['apply', 'command', 'task', 'script'] as const;
const nodeRecord = nodeRecordOf({ takes: kinds, knows: kinds, catalogKey });

const inSite = (plan: string): { readonly workingDirectory: string } => {
  const directory = temporaryDirectory();
  const { path } = directory;
  onTestFinished(() => directory.remove());
  const tasks = join(path, 'modules', 'shop', 'tasks');
  mkdirSync(tasks, { recursive: true });
  writeFileSync(join(tasks, 'status.sh'), '');
  const parameters = { url: { type: 'String' }, key: { type: 'Optional[String]', sensitive: true } };
  writeFileSync(join(tasks, 'install.json'), JSON.stringify({ parameters }));
  writeFileSync(join(tasks, 'install.sh'), '');
  writeFileSync(join(path, 'p.yaml'), `steps:\n${plan}`);
  return { workingDirectory: path };
};

const versions: Readonly<Record<string, string>> = { web1: '2.3', web2: '2.4' };

const worker = (node: string, { work }: Order): OrderResult => {
  if (work.kind === 'task' && work.name === 'shop::status')
    return {
      outcome: 'changed',
      runs: [],
      data: { version: versions[node] ?? '', at: { url: `of-${node}` } },
    };
  const output =
    node === 'db1'
      ? { text: 'no locale\nstandby\n', bytes: 18, stdout: 'standby\n', stderr: 'no locale\n' }
      : { text: 'standby\n', bytes: 8 };
  return { outcome: 'changed', runs: [], ...(work.kind === 'command' && { output }) };
};

const ordersIn = (cluster: FakeCluster, step: string) =>
  cluster.matching(`nodes/*/orders/*/${step}.1`).map(({ key, value }) => {
    const read = readOrder(value ?? new Uint8Array());
    return [key.split('/')[1], read.ok && 'parameters' in read.value.work && read.value.work.parameters];
  });

const update = `
  - { name: status, task: shop::status, targets: web*, repeat_on_resume: false }
  - name: update
    task: shop::install
    parameters: { url: $status.at.url }
    targets: web*
    when: status.data.version != 2.4
  - { name: after, command: id, targets: web* }`;

test('only the nodes that have something to do get an order, each with its own value', async () => {
  const cluster = new FakeCluster({ web1: nodeRecord, web2: nodeRecord }, worker);
  const { code, stdout, stderr } = await runCommand(['plan', 'run', './p.yaml'], {
    ...inSite(update),
    client: cluster.client,
  });
  expect([code, stderr]).toEqual([0, '']);
  expect(ordersIn(cluster, 'update')).toEqual([['web1', { url: 'of-web1' }]]);
  expect(ordersIn(cluster, 'after')).toHaveLength(2);
  expect(stdout).toContain('update: web2 unchanged: nothing to do: status.data.version is 2.4\n');
});

test('what one node says can decide for all, by its stdout alone', async () => {
  const cluster = new FakeCluster({ db1: nodeRecord, web1: nodeRecord, web2: nodeRecord }, worker);
  const plan = `
  - { name: role, command: pg_role, targets: db1, repeat_on_resume: true }
  - { name: promote, command: promote, targets: web*, when: role.output == 'primary' }
  - { name: follow, command: follow, targets: web*, when: role.output == standby }`;
  await runCommand(['plan', 'run', './p.yaml'], { ...inSite(plan), client: cluster.client });
  expect(ordersIn(cluster, 'promote')).toEqual([]);
  expect(ordersIn(cluster, 'follow')).toHaveLength(2);
});

test('a member that was too large for the outcome fails the node, and is not taken for a missing one', async () => {
  const cluster = new FakeCluster({ web1: nodeRecord, web2: nodeRecord }, (node) => ({
    outcome: 'changed',
    runs: [],
    data: { at: { url: 'a' }, ...(node === 'web1' && { version: '2.3' }) },
    isDataPartial: true,
  }));
  const { code, stdout } = await runCommand(['plan', 'run', './p.yaml'], {
    ...inSite(update),
    client: cluster.client,
  });
  expect([code, ordersIn(cluster, 'update')]).toEqual([3, [['web1', { url: 'a' }]]]);
  expect(stdout).toContain('the result of step status is too large, and version is not in the part');
});

const [full, shorter] = ['x'.repeat(4096), 'x'.repeat(4095)];

const afterOutput = async (output: OrderOutput, use: string) => {
  const cluster = new FakeCluster({ web1: nodeRecord }, () => ({ outcome: 'changed', runs: [], output }));
  const plan = `
  - { name: bundle, command: bundle, targets: web1, repeat_on_resume: true }
  - { name: trust, targets: web1, ${use} }`;
  const ran = await runCommand(['plan', 'run', './p.yaml'], { ...inSite(plan), client: cluster.client });
  return { ...ran, orders: ordersIn(cluster, 'trust') };
};

const asParameter = 'task: shop::install, parameters: { url: $bundle.output }';

test.each<[string, OrderOutput]>([
  ['one byte too long', { text: full, bytes: 4097 }],
  ['cut inside a character', { text: shorter, bytes: 4097 }],
  ['cut, beside a warning', { text: full, bytes: 4099, stdout: full, stderr: 'w\n' }],
  ['cut, like its stderr', { text: full, bytes: 20_000, stdout: shorter, stderr: full }],
  ['cut, and not in UTF-8', { text: '\uFFFD'.repeat(4096), bytes: 4097 }],
])('an output that is %s fails the step that would get it', async (_, output) => {
  const { code, stdout, orders } = await afterOutput(output, asParameter);
  expect([code, orders]).toEqual([3, []]);
  expect(stdout).toMatch(/output of step bundle is longer than the 4 KiB .* a task's result/);
});

test.each<[string, OrderOutput, string]>([
  ['of exactly 4 KiB', { text: full, bytes: 4096 }, full],
  ['of 4 KiB beside a warning', { text: full, bytes: 4098, stdout: full, stderr: 'w\n' }, full],
  ['beside a long stderr', { text: full, bytes: 20_000, stdout: 'short\n', stderr: full }, 'short'],
])('an output %s arrives whole', async (_, output, url) => {
  expect(await afterOutput(output, asParameter)).toMatchObject({ code: 0, orders: [['web1', { url }]] });
});

test('a cut output can be compared, unless only its lost beginning could show a difference', async () => {
  const use = 'command: work, when: bundle.output != none';
  const differs = await afterOutput({ text: full, bytes: 5000 }, use);
  expect([differs.code, differs.orders.length]).toEqual([0, 1]);
  expect(await afterOutput({ text: 'none'.padStart(4096), bytes: 5000 }, use)).toMatchObject({
    code: 3,
    orders: [],
  });
});

test('a cut output fails no node that the step does not select', async () => {
  const use = `${asParameter}, when: bundle.output == none`;
  expect(await afterOutput({ text: full, bytes: 5000 }, use)).toMatchObject({ code: 0, orders: [] });
});

test('a sandbox does not prevent a run that skips its step', async () => {
  const web2 = { ...nodeRecord, sandboxed: ['command'] };
  const { client } = new FakeCluster({ web1: nodeRecord, web2 }, worker);
  const site = inSite(`
  - { name: work, command: work, targets: web1 }
  - { name: tell, command: tell, targets: web2 }`);
  const run = async (...flags: string[]) =>
    (await runCommand(['plan', 'run', './p.yaml', ...flags], { ...site, client })).code;
  expect([await run(), await run('--skip', 'tell')]).toEqual([2, 0]);
});

test('a value that was not said fails the node, and nothing is run without it', async () => {
  const cluster = new FakeCluster({ web1: nodeRecord }, worker);
  const plan = `
  - { name: status, task: shop::status, targets: web1 }
  - { name: update, task: shop::install, parameters: { url: $status.none }, targets: web1 }`;
  const { code, stdout } = await runCommand(['plan', 'run', './p.yaml'], {
    ...inSite(plan),
    client: cluster.client,
  });
  expect([code, ordersIn(cluster, 'update')]).toEqual([3, []]);
  expect(stdout).toContain('step status returned no value for the parameter url');
});

test.each(['when: status.data.version != 2.4', 'parameters: { from: $status.version }'])(
  'rerun refuses a step with %s',
  async (use) => {
    const cluster = new FakeCluster({ web1: nodeRecord, web2: nodeRecord }, worker);
    const { client } = cluster;
    const site = inSite(`  - { name: status, task: shop::status, targets: web*, repeat_on_resume: false }
  - { name: install, apply: shop, targets: web*, ${use} }
`);
    expect(await runCommand(['plan', 'run', 'p.yaml'], { client, ...site })).toMatchObject({ code: 0 });
    const { code, stderr } = await runCommand(['rerun', 'web*'], { client });
    expect([code, stderr]).toEqual([
      2,
      expect.stringMatching(
        /step install of run \S+ uses the result of step status, .* start the plan p again/,
      ),
    ]);
    expect(cluster.matching('plans/*/runs/*')).toHaveLength(1);
    // The dashboard offers to resume the whole run, but not to rerun the step.
    const read = readPlanRun(cluster.matching('plans/*/runs/*')[0]?.value ?? new Uint8Array());
    const steps = read.ok ? read.value.plan.steps : [];
    const records = new Map([
      ['web1', nodeRecord],
      ['web2', nodeRecord],
    ]);
    expect([canRepeat(steps, records), canRepeat(steps.slice(1), records)]).toEqual([true, false]);
  },
);
