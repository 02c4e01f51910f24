/** Runs that the first build with the queue has queued or stopped, after an upgrade. And those of this build, after a rollback. */
import { writeFileSync } from 'node:fs';
import { afterAll, afterEach, beforeAll, expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../src/client/index.ts';
import {
  approvalKey,
  nodeRecordKey,
  orderResultKey,
  ordersOfRunPattern,
  parsePlanOrOrderKey,
  planResultKey,
} from '../../src/protocol/keys/index.ts';
import {
  readPlanResult,
  writeNodeRecord,
  writeOrderResult,
} from '../../src/orchestration/plans/records/index.ts';
import { buildOf, firstWithQueue, previousRelease, type OtherBuild } from '../support/other-build.ts';
import { command, ProcessCluster, run } from '../support/process-cluster.ts';

const work = (name: string, targets: string, more = ''): string =>
  `{ name: ${name}, command: ${name}, targets: ${targets}${more} }`;
const loop = '{ name: web, plan: one, for_each: { node: web* } }';
const planOf = (...steps: readonly string[]): string => `lockstep: true\nsteps: [${steps.join(', ')}]`;
const plans = {
  roll: planOf(loop),
  asking: planOf(
    work('mute', 'lb', ', repeat_on_resume: false'),
    '{ name: ask, approve: Go? }',
    loop,
    work('clear', 'lb', ', always: true'),
  ),
  fleet: planOf(work('update', 'web*', ', concurrency: 1, begin_within: 1s')),
  single: planOf(work('fetch', 'lb'), work('install', 'lb')),
  once: planOf(work('update', 'web*')),
  rotate: planOf(loop),
  side: planOf(loop.replace('web*', 'db*')),
  pair: planOf(work('backup', 'web1'), work('master', 'web2')),
  one: `parameters: { node: { type: String } }\n${planOf(work('drain', '$node'), work('enable', '$node'))}`,
};

let build: OtherBuild | string = 'not looked for';
let cluster: ProcessCluster | undefined;

beforeAll(async () => {
  build = await buildOf(firstWithQueue);
}, 1_200_000);

afterEach(() => cluster?.close());

afterAll(() => {
  if (typeof build !== 'string') build.close();
});

interface Run {
  readonly plan: string;
  readonly id: string;
}

/** The test answers the nodes' orders itself. */
class Site {
  readonly #cluster: ProcessCluster;
  readonly #admin: Client;
  #program: string;

  private constructor(servers: ProcessCluster, admin: Client, program: string) {
    this.#cluster = servers;
    this.#admin = admin;
    this.#program = program;
  }

  static async begin(program: string): Promise<Site> {
    const servers = await ProcessCluster.create({ servers: 1, command: program });
    cluster = servers;
    servers.startServer(1, { command: program });
    await servers.ready();
    for (const [name, text] of Object.entries(plans)) writeFileSync(servers.path(`${name}.yaml`), text);
    const admin = await servers.connect();
    const record = writeNodeRecord({
      version: '1',
      takes: ['command'],
      knows: ['command'],
      variables: {},
      start: '1',
    });
    for (const node of ['lb', 'web1', 'web2', 'db1', 'db2']) await admin.resolve(nodeRecordKey(node), record);
    return new Site(servers, admin, program);
  }

  /** For the server and the command. */
  async switchTo(program: string): Promise<void> {
    this.#program = program;
    await this.#cluster.signal(1, 'SIGTERM');
    this.#cluster.startServer(1, { command: program });
    await this.#cluster.ready();
  }

  async #plan(...args: string[]): Promise<string> {
    const profile = this.#cluster.path('admin.yaml');
    const { code, stdout, stderr } = await run(['plan', ...args, '--profile', profile], {
      command: this.#program,
    });
    expect(code, stderr).toBe(0);
    return stdout.trim();
  }

  async start(plan: keyof typeof plans): Promise<Run> {
    return { plan, id: await this.#plan('run', this.#cluster.path(`${plan}.yaml`), '--no-wait') };
  }

  async resume({ plan, id }: Run): Promise<Run> {
    return { plan, id: await this.#plan('resume', id, '--no-wait') };
  }

  async approve({ plan, id }: Run): Promise<void> {
    await this.#admin.resolve(approvalKey(plan, id, 'ask'), 'true');
  }

  /** Until the leader has stored the run's place with this text. */
  async hasPlace({ plan, id }: Run, text: string): Promise<void> {
    const records = async (): Promise<string> => {
      const { futures } = await this.#admin.list(`plans/${plan}/runs/${id}/approvals/**`, { values: true });
      return futures.map(({ value = new Uint8Array() }) => Buffer.from(value).toString()).join();
    };
    await expect.poll(records).toContain(text);
  }

  async orderCount({ id }: Run): Promise<number> {
    const { futures } = await this.#admin.list(ordersOfRunPattern(id));
    return futures.filter(({ key }) => parsePlanOrOrderKey(key)?.kind === 'order').length;
  }

  /** Waits for each of the orders, written `NODE STEP`, and reports this outcome. */
  async answer(
    { id }: Run,
    orders: readonly string[],
    outcome: 'changed' | 'failed' = 'changed',
  ): Promise<void> {
    for (const order of orders) {
      const key = `nodes/${order.replace(' ', `/orders/${id}/`)}.1`;
      await this.#admin.await(key);
      await this.#admin.resolve(orderResultKey(key), writeOrderResult({ outcome, runs: [] }));
    }
  }

  /** Its cause, or else its outcome. */
  async end({ plan, id }: Run): Promise<string> {
    const read = readPlanResult((await this.#admin.await(planResultKey(plan, id))).value ?? new Uint8Array());
    return read.ok ? (read.value.cause ?? read.value.outcome) : read.problem;
  }
}

const oldCommand = (skip: (reason: string) => never): string =>
  typeof build === 'string' ? skip(build) : build.command;

const pass = (node: string): readonly string[] => [`${node} web.drain@${node}`, `${node} web.enable@${node}`];
const rollout = [...pass('web1'), ...pass('web2')];

// Promise: mixed-versions
test('queued runs keep their order, and stopped ones clean up and are resumed', async ({ skip }) => {
  const site = await Site.begin(oldCommand(skip));
  const [going, waiting] = [await site.start('side'), await site.start('side')];
  await site.answer(going, pass('db1'));
  await site.hasPlace(waiting, going.id);

  const [failed, stopping, aside] = [
    await site.start('asking'),
    await site.start('asking'),
    await site.start('asking'),
  ];
  for (const one of [failed, stopping, aside]) await site.answer(one, ['lb mute']);
  await site.hasPlace(aside, 'aside');
  await site.approve(failed);
  await site.answer(failed, ['web1 web.drain@web1']);
  await site.answer(failed, ['web1 web.enable@web1'], 'failed');
  await site.answer(failed, ['lb clear']);
  await site.end(failed);
  await site.approve(stopping);
  await site.hasPlace(stopping, 'stoppedFor');

  await site.switchTo(command);
  const newer = await site.start('side');
  await site.hasPlace(newer, waiting.id);
  expect(await site.orderCount(waiting)).toBe(0);
  await site.answer(going, pass('db2'));
  for (const one of [waiting, newer]) await site.answer(one, [...pass('db1'), ...pass('db2')]);
  for (const one of [going, waiting, newer]) expect(await site.end(one)).toBe('ok');

  await site.answer(stopping, ['lb clear']);
  expect(await site.end(stopping)).toContain(`run ${failed.id} has left web1 half-way`);
  for (const [one, orders] of [
    [failed, rollout.slice(1)],
    [stopping, rollout],
  ] as const) {
    const resumed = await site.resume(one);
    await site.approve(resumed);
    await site.answer(resumed, [...orders, 'lb clear']);
    expect(await site.end(resumed)).toBe('ok');
    expect(await site.orderCount(resumed)).toBe(orders.length + 1);
  }
  await site.approve(aside);
  await site.answer(aside, [...rollout, 'lb clear']);
  expect(await site.end(aside)).toBe('ok');
});

// Promise: mixed-versions
test('a node that was switched off before the upgrade stops no queued run', async ({ skip }) => {
  const site = await Site.begin(oldCommand(skip));
  expect(await site.end(await site.start('fleet'))).toContain('did not start within');
  writeFileSync(
    cluster?.path('fleet.yaml') ?? '',
    planOf(work('fetch', 'lb'), work('update', 'web*', ', concurrency: 1')),
  );
  const [first, second] = [await site.start('fleet'), await site.start('fleet')];
  await site.hasPlace(second, first.id);
  await site.switchTo(command);
  await site.answer(first, ['lb fetch'], 'failed');
  await site.answer(second, ['lb fetch', 'web1 update', 'web2 update']);
  expect(await site.end(second)).toBe('ok');
});

// Promise: mixed-versions
test(
  'running and queued runs of this build finish after a rollback',
  { timeout: 1_200_000 },
  async ({ skip }) => {
    const found = await buildOf(previousRelease);
    const last = typeof found === 'string' ? skip(found) : found;
    onTestFinished(() => last.close());
    const site = await Site.begin(last.command);
    await site.switchTo(command);
    const [first, second] = [await site.start('pair'), await site.start('pair')];
    await site.hasPlace(second, first.id);
    const [fetching, next] = [await site.start('single'), await site.start('single')];
    await site.hasPlace(next, fetching.id);
    const asking = await site.start('asking');
    await site.answer(asking, ['lb mute']);
    await site.hasPlace(asking, 'aside');
    const failed = await site.start('roll');
    await site.answer(failed, pass('web1'));
    await site.answer(failed, ['web2 web.drain@web2'], 'failed');
    const reordered = await site.start('roll');
    await site.answer(reordered, ['web2 web.drain@web2']);
    const otherPlan = await site.start('rotate');
    await site.hasPlace(otherPlan, reordered.id);
    await site.switchTo(last.command);
    for (const one of [fetching, next]) await site.answer(one, ['lb fetch', 'lb install']);
    expect(await site.orderCount(reordered)).toBe(2);
    await site.answer(reordered, ['web2 web.enable@web2', ...pass('web1')]);
    await site.answer(otherPlan, rollout);
    for (const one of [fetching, next, reordered, otherPlan]) expect(await site.end(one)).toBe('ok');
    for (const one of [first, second]) {
      await site.answer(one, ['web1 backup', 'web2 master']);
      expect(await site.end(one)).toBe('ok');
    }
    await site.approve(asking);
    await site.answer(asking, [...rollout, 'lb clear']);
    expect(await site.end(asking)).toBe('ok');
  },
);

// Promise: mixed-versions
test(
  "the last release's queued runs continue, and its half-way nodes are known",
  { timeout: 1_200_000 },
  async ({ skip }) => {
    const found = await buildOf(previousRelease);
    const last = typeof found === 'string' ? skip(found) : found;
    onTestFinished(() => last.close());
    const site = await Site.begin(last.command);
    const [first, second] = [await site.start('once'), await site.start('once')];
    await site.hasPlace(second, first.id);
    const [failing, waiting] = [await site.start('roll'), await site.start('roll')];
    await site.answer(failing, pass('web1'));
    await site.hasPlace(waiting, failing.id);
    await site.switchTo(command);
    await site.answer(second, ['web1 update', 'web2 update']);
    expect(await site.end(second)).toBe('ok');
    await site.answer(failing, ['web2 web.drain@web2'], 'failed');
    // That release has not recorded whether the loop lists an order.
    expect(await site.end(waiting)).toContain(`run ${failing.id} has left web2 half-way`);
    const newer = await site.start('roll');
    await site.answer(newer, [...pass('web2'), ...pass('web1')]);
    expect(await site.end(newer)).toBe('ok');
  },
);
