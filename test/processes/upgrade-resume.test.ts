/** Runs that real builds have cancelled without a record are resumed, once the server has been stopped and started with this release. */
import { writeFileSync } from 'node:fs';
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import type { Client } from '../../src/client/index.ts';
import { ordersOfRunPattern, planResultKey } from '../../src/protocol/keys/index.ts';
import { readPlanResult } from '../../src/orchestration/plans/records/index.ts';
import { buildOf, firstWithLoops, lastWithoutLoops, type OtherBuild } from '../support/other-build.ts';
import { playNode, type PlayedNode } from '../support/played-node.ts';
import { command, ProcessCluster, run } from '../support/process-cluster.ts';

const loop = 'steps: [{ name: web, plan: one, for_each: { node: web* } }]';
const plans = {
  plain: 'steps: [{ name: web, apply: shop, targets: web*, concurrency: 1 }]',
  lockstep: `lockstep: true
steps:
  - { name: first, apply: shop, targets: web1 }
  - { name: second, apply: shop, targets: web*, concurrency: 1 }`,
  // Only the newest run of a plan can be resumed on a node.
  roll: loop,
  failing: loop,
  recent: loop,
  one: `parameters: { node: { type: String } }
steps:
  - { name: drain, apply: { drain: { node: $node } }, targets: lb }
  - { name: update, apply: shop, targets: $node }`,
};

let builds: readonly (OtherBuild | string)[] = [];
let cluster: ProcessCluster | undefined;

beforeAll(async () => {
  builds = [await buildOf(lastWithoutLoops), await buildOf(firstWithLoops)];
}, 1_200_000);

afterEach(() => cluster?.close());

afterAll(() => {
  for (const build of builds) if (typeof build !== 'string') build.close();
});

/** The commands of both builds. */
const oldCommands = (skip: (reason: string) => never): readonly string[] =>
  builds.map((build) => (typeof build === 'string' ? skip(build) : build.command));

class Site {
  readonly #cluster: ProcessCluster;
  readonly admin: Client;
  readonly web2: PlayedNode;

  private constructor(servers: ProcessCluster, admin: Client, web2: PlayedNode) {
    this.#cluster = servers;
    this.admin = admin;
    this.web2 = web2;
  }

  static async start(old: string): Promise<Site> {
    const servers = await ProcessCluster.create({ servers: 1, command: old });
    cluster = servers;
    servers.startServer(1, { command: old });
    await servers.ready();
    for (const [name, text] of Object.entries(plans)) writeFileSync(servers.path(`${name}.yaml`), text);
    const play = async (node: string): Promise<PlayedNode> => {
      await run(['cert', node, '--dir', servers.path()], { command: old });
      return playNode(servers, node);
    };
    await play('lb');
    await play('web1');
    return new Site(servers, await servers.connect(), await play('web2'));
  }

  async upgrade(): Promise<void> {
    await this.#cluster.signal(1, 'SIGTERM');
    this.#cluster.startServer(1);
    await this.#cluster.ready();
  }

  plan(program: string, ...args: string[]): ReturnType<typeof run> {
    return run(['plan', ...args, '--profile', this.#cluster.path('admin.yaml')], { command: program });
  }

  async #keysOf(id: string): Promise<readonly string[]> {
    return (await this.admin.list(ordersOfRunPattern(id))).futures.map(({ key }) => key);
  }

  /** As NODE/ORDER. */
  async ordersOf(id: string): Promise<readonly string[]> {
    const parts = (await this.#keysOf(id)).map((key) => key.split('/'));
    return parts.filter(({ length }) => length === 5).map(([, node, , , order]) => `${node}/${order}`);
  }

  /** Starts a run that gets as far as web2, whose work then fails or, with `never`, does not end. */
  async startUntilWeb2(program: string, plan: string, fails: string): Promise<string> {
    this.web2.fails = fails;
    const started = await this.plan(program, 'run', this.#cluster.path(`${plan}.yaml`), '--no-wait');
    const id = started.stdout.trim();
    await expect.poll(async () => (await this.#keysOf(id)).join()).toMatch(/web2\/orders\/[^,]*\/result/);
    if (fails !== 'never') await this.admin.await(planResultKey(plan, id));
    return id;
  }

  async cancelled(starter: string, canceller: string, plan: string): Promise<string> {
    const id = await this.startUntilWeb2(starter, plan, 'never');
    expect(await this.plan(canceller, 'cancel', id)).toMatchObject({ code: 0 });
    return id;
  }

  /** As the cleaner of an older leader does after an hour. */
  async deleteOrders(id: string): Promise<void> {
    for (const key of await this.#keysOf(id)) await this.admin.delete(key);
  }

  /** Resumes the run with today's command, and returns the orders of the new run. */
  async resume(id: string): Promise<readonly string[]> {
    this.web2.fails = undefined;
    const { code, stdout, stderr } = await this.plan(command, 'resume', id, '--json');
    expect(code, stderr + stdout).toBe(0);
    return this.ordersOf((JSON.parse(stdout) as { run: string }).run);
  }
}

// Promise: mixed-versions
test('runs that a command without loops has started and cancelled are resumed after the upgrade', async ({
  skip,
}) => {
  const [old = '', server = ''] = oldCommands(skip);
  const site = await Site.start(server);
  const cancelled = await site.cancelled(old, old, 'plain');
  const longAgo = await site.cancelled(old, old, 'plain');
  await site.deleteOrders(longAgo);
  await site.upgrade();
  for (const id of [cancelled, longAgo]) expect(await site.resume(id)).toEqual(['web2/web.1']);
});

// Promise: mixed-versions
test('a run that was cancelled by a command that could not read it is resumed from its orders, or refused', async ({
  skip,
}) => {
  const [withoutLoops = '', withLoops = ''] = oldCommands(skip);
  const site = await Site.start(withLoops);
  const withOrders = await site.cancelled(withLoops, withoutLoops, 'lockstep');
  const incomplete = await site.cancelled(withLoops, withoutLoops, 'lockstep');
  await site.deleteOrders(incomplete);
  await site.upgrade();
  expect(await site.resume(withOrders)).toEqual(['web2/second.1']);
  expect(await site.plan(command, 'resume', incomplete, '--no-wait')).toMatchObject({
    stderr: expect.stringContaining('no record of which nodes were left half-way: check the nodes') as string,
  });
});

// Promise: mixed-versions
test('failed and cancelled runs of the first build with loops are resumed after the upgrade', async ({
  skip,
}) => {
  const [, old = ''] = oldCommands(skip);
  const site = await Site.start(old);
  const failed = await site.startUntilWeb2(old, 'failing', 'it broke');
  const cancelled = await site.cancelled(old, old, 'recent');
  const longAgo = await site.cancelled(old, old, 'roll');
  await site.deleteOrders(longAgo);
  const lockstep = await site.cancelled(old, old, 'lockstep');
  await site.upgrade();

  for (const id of [failed, cancelled, longAgo])
    expect(await site.resume(id)).toEqual(['web2/web.update@web2.1']);
  expect(await site.resume(lockstep)).toEqual(['web2/second.1']);
  // Without orders, the new leader has left the stored result alone.
  const { value = new Uint8Array() } = await site.admin.await(planResultKey('roll', longAgo));
  expect(readPlanResult(value)).not.toHaveProperty('value.cancelledAtMs');
});
