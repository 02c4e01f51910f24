/** Output of real commands on real relays, copied round by round with the console's own permissions. */
import { mkdirSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { text } from 'node:stream/consumers';
import { pino } from 'pino';
import { afterAll, afterEach, beforeAll, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { readPolicyDocument } from '../../../src/cli/daemons/server-files.ts';
import type { Client } from '../../../src/client/index.ts';
import { History } from '../../../src/console/history/history.ts';
import type { HistoryReader } from '../../../src/console/history/visibility.ts';
import type { StartPart } from '../../../src/console/part.ts';
import type { OutputSettings } from '../../../src/console/settings.ts';
import {
  planDirectory,
  runShell,
  startPlan,
  type RunAddress,
} from '../../../src/orchestration/operations/index.ts';
import { autoRerunPlanName, runIdAt } from '../../../src/orchestration/plans/model/index.ts';
import { planOfWork } from '../../../src/orchestration/plans/engine/index.ts';
import { writePlanRun } from '../../../src/orchestration/plans/records/index.ts';
import {
  connectionKey,
  ordersOfRunPattern,
  planResultKey,
  planRunKey,
} from '../../../src/protocol/keys/index.ts';
import { deleteAll, runRelay } from '../support/relay.ts';
import { Rig } from '../support/rig.ts';

const admin: HistoryReader = { allows: () => true };
const dayMs = 24 * 3600 * 1000;
const defaults = { retain_days: 90, node_size: 2 ** 20, run_size: 2 ** 26, total_size: 2 ** 31 };
/** What `seq 3000` prints. It is more than a result holds. */
const numbers = Array.from({ length: 3000 }, (_, index) => `${index + 1}\n`).join('');

let rig: Rig;
let own: Client;
let history: History;
let stopWeb2: () => Promise<void>;
const logged: string[] = [];

beforeAll(async () => {
  const peek: StartPart = (host) => {
    if (host.kind === 'console') own = host.own.client;
    return {};
  };
  rig = await Rig.start({ parts: [peek] });
  await runRelay(rig, 'web1');
  stopWeb2 = await runRelay(rig, 'web2');
});
afterAll(() => rig.close());

const open = async (): Promise<void> => void (history = await History.open(rig.path('history'), 400));

beforeEach(open);
afterEach(async () => {
  await history.close();
  rmSync(rig.path('history'), { recursive: true });
  await deleteAll(rig, 'plans/*/runs/*');
});

const run = async (...steps: readonly object[]): Promise<RunAddress> => {
  const named = steps.map((step, index) => ({ name: `s${index + 1}`, targets: 'web1', ...step }));
  writeFileSync(rig.path('deploy.yaml'), JSON.stringify({ steps: named }));
  const started = await startPlan(rig.adminContext(planDirectory(rig.directory)), { plan: 'deploy.yaml' });
  await rig.admin.await(planResultKey(started.plan, started.run));
  return started;
};

/** One round of each of the console's loops, `aheadMs` from now. */
const collect = async (settings: Partial<OutputSettings> = {}, aheadMs = 0): Promise<void> => {
  await history.catchUp(own);
  const clock = vi.spyOn(own, 'clock').mockResolvedValue((await rig.admin.clock()) + aheadMs);
  const collector = history.collector({ ...defaults, ...settings });
  await collector.readServers(own);
  await collector.readNodes(own, pino({}, { write: (line) => void logged.push(line) }));
  clock.mockRestore();
};

const entryOf = async (address: RunAddress) =>
  (await history.run(admin, address.plan, address.run)) ?? expect.unreachable('the run has no entry');
const outputOf = async (address: RunAddress, node = 'web1', reader = admin) =>
  history.output(reader, await entryOf(address), node);
const logOf = async (address: RunAddress, reader = admin) =>
  text(history.log(reader, await entryOf(address)));
const whole = (printed: string, step = 's1', attempt = 1) => ({
  step,
  attempt,
  text: printed,
  omittedBytes: 0,
});

test.each(['still have', 'have deleted'])(
  'keeps each step and try, if the servers %s the orders',
  async (orders) => {
    const failed = await run(
      { command: 'seq 3000' },
      { command: String.raw`printf '\033[31mno\033[0m\n# web2'; exit 3`, tries: 2, try_sleep: '1ms' },
      { command: 'true', targets: 'web2', require: 's2' },
    );
    if (orders === 'have deleted') await deleteAll(rig, ordersOfRunPattern(failed.run));
    await collect();
    // This event must not make the console copy the run again.
    await deleteAll(rig, 'plans/*/runs/*');
    await collect();
    expect(await outputOf(failed)).toEqual({
      outputs: [whole(numbers), whole('no\n# web2\n', 's2'), whole('no\n# web2\n', 's2', 2)],
    });
    expect(await logOf(failed)).toContain(
      '# web1, step s2, try 2\nweb1 | no\nweb1 | # web2\n\n# web2: The node has no output of this run.\n',
    );
  },
);

test('has the end of an offline node’s output, and fetches the rest after a restart', async () => {
  const address = await run({ command: 'seq 3000', targets: ['web1', 'web2'] });
  await stopWeb2();
  await expect
    .poll(() => rig.admin.get(connectionKey('web2')))
    .toSatisfy((future) => future.state !== 'pending' || future.producerGoneSinceMs !== undefined);
  await collect();
  stopWeb2 = await runRelay(rig, 'web2');
  expect((await outputOf(address)).outputs).toEqual([whole(numbers)]);
  expect((await outputOf(address, 'web2')).outputs).toMatchObject([
    {
      text: numbers.slice(-4096),
      note: expect.stringMatching(/^The first 9.6 KiB .* offline.* keeps trying/),
    },
  ]);
  await history.close();
  await deleteAll(rig, 'plans/*/runs/*', ordersOfRunPattern(address.run));
  await open();
  await collect({}, dayMs);
  expect((await outputOf(address, 'web2')).outputs).toEqual([whole(numbers)]);
});

test('reports output that the node has lost, and a run that the servers have deleted', async () => {
  const deleted = await run({ command: 'echo one' });
  await deleteAll(rig, 'plans/*/runs/*');
  const lost = await run({ command: 'seq 3000' });
  rmSync(rig.path('web1', 'outputs'), { recursive: true });
  await collect();
  expect(await logOf(lost)).toMatch(/the node did not have it[^]*web1 \| 3000\n$/);
  expect(await logOf(deleted)).toContain('the servers had deleted the run');
});

test('reports a relay without streams', async () => {
  const { client } = await rig.node('old');
  const record = { version: '0.2.0', takes: ['apply'], variables: {}, start: '1' };
  const address = await run({ apply: 'shop', targets: 'old' });
  await client.resolve('nodes/old/relay', { json: record }, { supersede: true });
  await collect();
  expect(await logOf(address)).toMatch(/The output is missing: .* too old/);
});

test('names the permission that the console lacks, and stops trying after three days', async () => {
  const address = await run({ command: 'seq 3000' });
  const before = readPolicyDocument(rig.path('policy.yaml'));
  const apply = async (document: object): Promise<void> =>
    void (await rig.admin.applyPolicies(Buffer.from(JSON.stringify(document))));
  await apply({
    ...before,
    policies: { ...before.policies, blind: [{ deny: ['get', 'list'], on: 'nodes/*/orders/**' }] },
    bindings: [...before.bindings, { realm: 'console', policies: ['blind'] }],
  });
  onTestFinished(async () => {
    await apply(before);
    await vi.waitFor(() => own.get('nodes/web1/orders/any'), 50_000);
  });
  await expect.poll(() => own.get('nodes/web1/orders/any').catch(() => 'denied')).toBe('denied');
  const streams = vi.spyOn(own, 'openStream');
  await collect();
  for (const told of [await logOf(address), logged.join('')])
    expect(told).toContain('Allow console:console to get');
  await collect({}, 3 * dayMs);
  await collect({}, 4 * dayMs);
  expect(streams).toHaveBeenCalledTimes(2);
  expect(await logOf(address)).not.toContain('keeps trying');
});

// Promise: history-output
test('shows output only to a reader who may get the order’s result', async () => {
  const address = await run({ command: 'echo hello', targets: ['web1', 'web2'] });
  await collect();
  const reader: HistoryReader = {
    allows: (_, key) => key !== `nodes/web2/orders/${address.run}/s1.1/result`,
  };
  expect(await outputOf(address, 'web2', reader)).toEqual({
    outputs: [],
    note: "You lack permission to read this node's output.",
  });
  expect((await logOf(address, reader)).match(/.*hello/g)).toEqual(['web1 | hello']);
});

// Promise: history-output
test('keeps nothing that is private or sensitive', async () => {
  mkdirSync(rig.path('modules', 'shop', 'tasks'), { recursive: true });
  writeFileSync(
    rig.path('modules', 'shop', 'tasks', 'key.sh'),
    `#!/bin/sh\necho '{"id":"${'k'.repeat(5000)}","_sensitive":"hunter2"}'`,
  );
  const task = await run({ task: 'shop::key' });
  const discard = (): Promise<void> => Promise.resolve();
  const raw = await runShell(rig.adminContext(), {
    node: 'web1',
    label: 'raw',
    line: 'echo hunter2',
    stdout: discard,
    stderr: discard,
  });
  await rig.admin.await(planResultKey(raw.plan, raw.run));
  const marked = await run({ command: 'echo hunter2' });
  await rig.admin.resolve(`nodes/web1/orders/${marked.run}/s1.1/result`, 'x', {
    supersede: true,
    sensitive: true,
  });
  await collect();
  expect((await outputOf(task)).outputs).toEqual([whole(`{"id":"${'k'.repeat(5000)}"}\n`)]);
  for (const address of [raw, marked])
    expect(await logOf(address)).toMatch(/private or sensitive, so it is never kept.\n$/);
});

test('keeps the end of long output within the node’s limit, and short output whole', async () => {
  const address = await run({ command: 'echo hi' }, { command: 'yes €€€ | head -n 30000' });
  // Without a size in a result, the console reads all of it, as for a Puppet run.
  await deleteAll(rig, ordersOfRunPattern(address.run));
  await collect({ node_size: 10_009 });
  expect((await outputOf(address)).outputs).toEqual([
    whole('hi\n'),
    {
      ...whole(`€\n${'€€€\n'.repeat(1000)}`, 's2'),
      omittedBytes: 289_996,
      note: 'The first 283.2 KiB were not kept, as history.output.node_size specifies.',
    },
  ]);
});

test('divides the run’s limit, and gives half of it to the failed nodes', async () => {
  await runRelay(rig, 'web3');
  const address = await run(
    { command: 'seq 3000', targets: ['web2', 'web3'] },
    { command: 'seq 3000; false' },
  );
  await collect({ run_size: 12_000 });
  for (const [node, bytes] of Object.entries({ web1: 6000, web2: 3000, web3: 3000 }))
    expect((await outputOf(address, node)).outputs).toMatchObject([
      { text: numbers.slice(-bytes), note: expect.stringContaining('run_size') },
    ]);
});

test('deletes the oldest output beyond the compressed total, and frees its space', async () => {
  const older = await run({ command: 'head -c 600000 /dev/urandom | base64' });
  const newer = await run({ command: 'yes | head -c 800000' });
  const diskBytes = (): number =>
    readdirSync(rig.path('history')).reduce((sum, name) => sum + statSync(rig.path('history', name)).size, 0);
  await collect();
  // Reopening moves the output from LevelDB's log into a table.
  await history.close();
  await open();
  expect(diskBytes()).toBeGreaterThan(600_000);
  await collect({ total_size: 100_000 });
  expect(await outputOf(older)).toEqual({ outputs: [], note: expect.stringContaining('total_size') });
  expect((await outputOf(newer)).outputs[0]?.text).toHaveLength(800_000);
  expect(diskBytes()).toBeLessThan(100_000);
});

test('deletes the output of reruns before that of any other run', async () => {
  const noisy = { command: 'head -c 60000 /dev/urandom | base64' };
  const older = await run(noisy);
  const plan = planOfWork(autoRerunPlanName, { kind: 'command', ...noisy }, ['web1'], {});
  const rerun = { plan: autoRerunPlanName, run: runIdAt(Date.now(), Buffer.alloc(32)) };
  await rig.admin.resolve(planRunKey(rerun.plan, rerun.run), writePlanRun({ plan, noop: false, skip: [] }));
  await rig.admin.await(planResultKey(rerun.plan, rerun.run));
  await collect();
  expect((await outputOf(rerun)).outputs).toHaveLength(1);
  await collect({ total_size: 100_000 });
  expect(await outputOf(rerun)).toEqual({ outputs: [], note: expect.stringContaining('total_size') });
  expect((await outputOf(older)).outputs).toHaveLength(1);
});

test('deletes output after the retention time by both clocks, and keeps none if that is 0', async () => {
  const unwanted = await run({ command: 'echo one' });
  await collect({ retain_days: 0 });
  expect(await logOf(unwanted)).toMatch(/retain_days was 0.\n$/);
  const address = await run({ command: 'echo two' });
  await collect({}, 91 * dayMs);
  expect((await outputOf(address)).outputs).toEqual([whole('two\n')]);
  await collect({ retain_days: 1 / dayMs });
  expect(await outputOf(address)).toEqual({ outputs: [], note: expect.stringContaining('has expired') });
});
