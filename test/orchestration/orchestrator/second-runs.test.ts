/** Several runs of one plan, with the real operations and orchestrator. */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import {
  addSchedule,
  cancelRun,
  listPlanRuns,
  previewPublished,
  publishPlans,
  resumeRun,
  runSchedule,
  runStatus,
  startPlan,
  startPublished,
} from '../../../src/orchestration/operations/index.ts';
import type { RunAddress } from '../../../src/orchestration/operations/index.ts';
import {
  approvalKey,
  confirmationWrite,
  LastRuns,
  orderResultKey,
  parsePlanOrOrderKey,
  planOfWork,
  planResultKey,
  planRunKey,
  writeOrderResult,
  writePlanRequest,
  writePlanRun,
} from '../../../src/orchestration/plans/index.ts';
import { questionKey, requestKey } from '../../../src/protocol/keys/index.ts';
import { resolveOperation } from '../../store/server/support/server-cluster.ts';
import { textOf } from './support/plan-cluster.ts';
import { PublishingCluster, requesterPolicies } from './support/publishing.ts';

const one = `parameters: { node: { type: String } }
steps:
  - { name: drain, command: drain, targets: $node }
  - { name: enable, command: enable, targets: $node }`;
const header = 'lockstep: true\nparameters: { nodes: { type: TargetSpec, default: "web*" } }\n';
const loop = '{ name: web, plan: one, for_each: { node: $nodes } }';
const limited = (name: string, more = ''): string =>
  `{ name: ${name}, command: ${name}, targets: $nodes, concurrency: 1, wait_for_all: true${more} }`;
const plain = (name: string, node: string): string => `{ name: ${name}, command: ${name}, targets: ${node} }`;
const cleanup = (node: string): string => `{ name: clear, command: clear, targets: ${node}, always: true }`;
const ask = '{ name: ask, approve: Go? }';
const planOf = (...steps: readonly string[]): string => `${header}steps: [${steps.join(', ')}]`;

/** Nodes start their orders, and finish them when the test says so. */
class Site {
  readonly cluster: PublishingCluster;
  readonly #texts: Readonly<Record<string, string>>;

  private constructor(cluster: PublishingCluster, texts: Readonly<Record<string, string>>) {
    this.cluster = cluster;
    this.#texts = texts;
  }

  static async begin(deploy: string, servers = 1, subPlan = one): Promise<Site> {
    const cluster = await PublishingCluster.begin({ servers });
    cluster.plans.nodes.behave = () => 'works';
    return new Site(cluster, { deploy, other: deploy, one: subPlan });
  }

  get admin() {
    return this.cluster.as('admin', this.#texts);
  }

  /** The warnings since the last call. */
  takeWarnings(): readonly string[] {
    return this.cluster.notices.splice(0).flatMap(({ kind, text }) => (kind === 'warning' ? text : []));
  }

  async start(request: Partial<Parameters<typeof startPlan>[1]> = {}): Promise<RunAddress> {
    const { plan, run } = await this.cluster.act(startPlan(this.admin, { plan: 'deploy', ...request }));
    await this.pass();
    return { plan, run };
  }

  /** From now on, the node claims no order. */
  switchOff(offline: string): void {
    this.cluster.plans.nodes.behave = (node) => (node === offline ? undefined : 'works');
  }

  pass(ms = 1500): Promise<void> {
    const { plans } = this.cluster;
    const endMs = plans.servers.time.nowMs + ms;
    return plans.until('time has passed', () => plans.servers.time.nowMs >= endMs, 2 * ms);
  }

  #openOrders({ run }: RunAddress): readonly string[] {
    const { futures } = this.cluster.plans.nodes;
    return [...futures.keys()].filter((key) => {
      const part = parsePlanOrOrderKey(key);
      const state = futures.get(orderResultKey(key))?.state ?? 'pending';
      return part?.kind === 'order' && part.run === run && state === 'pending';
    });
  }

  /** The nodes on which each run works now. */
  working(...runs: readonly RunAddress[]): readonly string[] {
    return runs.map((run) =>
      this.#openOrders(run)
        .map((key) => key.split('/')[1])
        .join(' '),
    );
  }

  /** Lets the run's nodes finish so many orders in a row. */
  async finish(
    run: RunAddress,
    count: number,
    outcome: 'changed' | 'failed' | 'lost' = 'changed',
  ): Promise<void> {
    const result = textOf(writeOrderResult({ outcome, runs: [] }));
    for (let done = 0; done < count; done += 1) {
      const orders = this.#openOrders(run);
      expect(orders).not.toEqual([]);
      await this.cluster.plans.write(orders.map((key) => resolveOperation(orderResultKey(key), result)));
      await this.pass();
    }
  }

  async approve({ plan, run }: RunAddress): Promise<void> {
    await this.cluster.plans.write([resolveOperation(approvalKey(plan, run, 'ask'), 'true')]);
    await this.pass();
  }

  async refuse({ plan, run }: RunAddress, reason: string): Promise<void> {
    await this.cluster.plans.write([confirmationWrite(approvalKey(plan, run, 'ask'), undefined, reason)]);
    await this.pass();
  }

  async cancel(run: RunAddress): Promise<void> {
    await this.cluster.act(cancelRun(this.admin, run));
    await this.pass();
  }

  status(run: RunAddress, name = 'admin') {
    return this.cluster.act(runStatus(this.cluster.as(name), run));
  }

  async awaitedBy(run: RunAddress, name?: string): Promise<readonly string[]> {
    const { waitsForRun } = await this.status(run, name);
    return waitsForRun === undefined ? [] : [waitsForRun];
  }
}

// Promise: second-runs-wait
describe('a second run', () => {
  test.each([
    ['a loop', planOf(loop), 4],
    ['a step with a limit', planOf(limited('update')), 2],
    ['two steps with a limit', planOf(limited('drain'), limited('enable')), 4],
    ['a step with a turn', planOf('{ name: update, command: update, targets: $nodes, turn: web }'), 2],
    [
      'a canary and the rest, with a test between them',
      planOf(
        '{ name: canary, plan: one, for_each: { node: web1 } }',
        '{ name: smoke, command: smoke, targets: db1 }',
        '{ name: rest, plan: one, for_each: { node: web2 } }',
      ),
      5,
    ],
    ['the leader, after the followers', planOf(limited('followers'), plain('leader', 'web1')), 3],
    [
      'a plan without a limit, on the same nodes',
      planOf(plain('backup', 'web1'), plain('master', 'web2')),
      2,
    ],
    ['a probe, a loop and a cleanup', planOf(plain('probe', 'web1'), loop, cleanup('web2')), 6],
  ])('waits for all of %s, and names the first run', async (_, text, orders) => {
    const site = await Site.begin(text);
    const first = await site.start();
    expect(site.takeWarnings()).toEqual([]);
    const second = await site.start();
    expect(site.takeWarnings()).toEqual([
      expect.stringMatching(
        `^run ${first.run} of this plan has not finished on web1, .*web2: see futurestore plan status ${first.run}$`,
      ),
    ]);
    for (let left = orders; left > 0; left -= 1) {
      expect(site.working(second)).toEqual(['']);
      expect((await site.status(second)).steps[0]).toMatchObject({
        status: 'waiting',
        waitsForRun: first.run,
        reason: `waiting for run ${first.run}, which is ahead with this plan on the same nodes: only a run with --beside does not wait`,
      });
      await site.finish(first, 1);
    }
    expect(await site.awaitedBy(second)).toEqual([]);
    await site.finish(second, orders);
    expect((await site.status(second)).outcome).toBe('ok');
  });

  test('of a plan without a limit keeps its place under a new leader', async () => {
    const site = await Site.begin(planOf(plain('backup', 'web1'), plain('master', 'web2')), 3);
    const [first, second] = [await site.start(), await site.start()];
    await site.finish(first, 1);
    await site.cluster.plans.loseLeader();
    await site.pass(5000);
    expect(site.working(first, second)).toEqual(['web2', '']);
    expect(await site.awaitedBy(second)).toEqual([first.run]);
  });

  test.each([
    ['a loop', loop],
    ['a step with a limit', limited('web', ', max_failures: 0')],
  ])('waits for a run that has failed in %s and asks whether to roll back', async (_, web) => {
    const site = await Site.begin(planOf(web, '{ name: ask, approve: Roll back?, when: web.failed }'));
    const [first, second] = [await site.start(), await site.start()];
    await site.finish(first, 1, 'failed');
    const third = await site.start();
    expect((await site.status(first)).steps.at(-1)?.asks).toBe('Roll back?');
    expect(site.working(second, third)).toEqual(['', '']);
    expect(await site.awaitedBy(second)).toEqual([first.run]);
    await site.refuse(first, 'no');
    expect((await site.status(second)).cause).toContain(`run ${first.run} has left web1 half-way`);
  });

  test('waits for a resumed run that asks before it continues with its half-way node', async () => {
    const site = await Site.begin(planOf(ask, loop));
    const failed = await site.start();
    await site.approve(failed);
    await site.finish(failed, 1, 'failed');
    const resumed = await site.cluster.act(resumeRun(site.admin, failed));
    const second = await site.start();
    await site.approve(second);
    expect(await site.awaitedBy(second)).toEqual([resumed.run]);
    await site.approve(resumed);
    await site.finish(resumed, 4);
    expect(site.working(second)).toEqual(['web1']);
  });

  test('is listed as waiting, and for which run', async () => {
    const site = await Site.begin(planOf(loop));
    const [first, second] = [await site.start(), await site.start()];
    const waits = async () =>
      (await site.cluster.act(listPlanRuns(site.admin))).map((run) => run.waitsForRun);
    expect(await waits()).toEqual([first.run, undefined]);
    await site.cancel(second);
    expect(await waits()).toEqual([undefined, undefined]);
  });

  test('never passes an older one that is itself waiting', async () => {
    const site = await Site.begin(planOf(limited('update')));
    const on = (nodes: string) => site.start({ parameters: { nodes } });
    const runs = [await on('web1'), await on('web*'), await on('web2'), await on('db1')] as const;
    expect(site.working(...runs)).toEqual(['web1', '', '', 'db1']);
    expect(await site.awaitedBy(runs[2])).toEqual([runs[1].run]);
  });

  test('waits for an approval inside a loop, and asks for none itself', async () => {
    const site = await Site.begin(planOf(loop));
    const admin = site.cluster.as('admin', {
      deploy: planOf(loop),
      one: one.replace('steps:', `lockstep: true\nsteps:\n  - ${ask}`),
    });
    const first = await site.cluster.act(startPlan(admin, { plan: 'deploy' }));
    const second = await site.cluster.act(startPlan(admin, { plan: 'deploy' }));
    await site.pass();
    expect(await site.awaitedBy(second)).toEqual([first.run]);
    expect((await site.status(second)).steps.filter(({ asks }) => asks !== undefined)).toEqual([]);
  });

  test('queues although its user may write nothing below approvals', async () => {
    const site = await Site.begin(planOf(limited('update')));
    const deny = { deny: ['resolve'], on: 'plans/*/runs/*/approvals/**' } as const;
    await site.cluster.apply({
      ...requesterPolicies,
      policies: { ...requesterPolicies.policies, 'no-approvals': [deny] },
      bindings: [
        ...requesterPolicies.bindings,
        { realm: 'agents', principal: 'admin', policies: ['no-approvals'] },
      ],
    });
    const [first, second] = [await site.start(), await site.start()];
    expect(await site.awaitedBy(second)).toEqual([first.run]);
    await site.finish(first, 2);
    expect(site.working(second)).toEqual(['web1']);
  });

  test('waits no longer for a run that can neither continue nor end, and stops for its node', async () => {
    const site = await Site.begin(planOf(loop));
    const { cluster } = site;
    const first = await cluster.act(
      startPlan(cluster.as('root', { deploy: planOf(loop), one }), { plan: 'deploy' }),
    );
    const second = await site.start();
    const bindings = requesterPolicies.bindings.filter(({ principal }) => principal !== 'root');
    await cluster.apply({ ...requesterPolicies, bindings });
    await site.finish(first, 1);
    expect((await site.status(second)).cause).toContain(`run ${first.run} has left web1 half-way`);
  });

  test('keeps waiting under a new leader, and goes before a third', async () => {
    const site = await Site.begin(planOf(limited('update')), 3);
    const runs = [await site.start(), await site.start(), await site.start()] as const;
    await site.cluster.plans.loseLeader();
    await site.pass(5000);
    expect(site.working(...runs)).toEqual(['web1', '', '']);
    await site.finish(runs[0], 2);
    expect(site.working(...runs)).toEqual(['', 'web1', '']);
    expect(await site.awaitedBy(runs[2])).toEqual([runs[1].run]);
    await site.finish(runs[1], 2);
    expect(site.working(...runs)).toEqual(['', '', 'web1']);
  });

  test('that is stored together with the first still goes second', async () => {
    const site = await Site.begin(planOf(limited('update')));
    await site.finish(await site.start(), 2);
    const { id: _id, future: _future, ...run } = site.cluster.runs[0] ?? expect.unreachable();
    const runs = ['a', 'b', 'c'].map((id) => ({ plan: 'deploy', run: id }));
    await site.cluster.plans.write(
      runs.map(({ run: id }) => resolveOperation(planRunKey('deploy', id), textOf(writePlanRun(run)))),
    );
    await site.pass();
    expect(site.working(...runs)).toEqual(['web1', '', '']);
  });

  test('and a first that take two rollouts in opposite order do not wait for each other', async () => {
    const site = await Site.begin(`lockstep: true
parameters: { a: { type: String }, b: { type: String } }
steps:
  - { name: a, plan: one, for_each: { node: $a } }
  - { name: b, plan: one, for_each: { node: $b } }`);
    const first = await site.start({ parameters: { a: 'web1', b: 'web2' } });
    const second = await site.start({ parameters: { a: 'web2', b: 'web1' } });
    expect(site.working(first, second)).toEqual(['web1', '']);
    await site.finish(first, 4);
    await site.finish(second, 4);
    expect((await site.status(second)).outcome).toBe('ok');
  });

  test('may repair the node whose kept turn the first run waits for', async () => {
    const site = await Site.begin(
      planOf('{ name: update, command: update, targets: $nodes, turn: web, max_failures: 1 }'),
    );
    const first = await site.start();
    await site.finish(first, 1, 'failed');
    const second = await site.start();
    expect(site.working(first, second)).toEqual(['', 'web1']);
    await site.finish(second, 1);
    expect(site.working(first, second)).toEqual(['web2', '']);
    await site.finish(first, 1);
    expect(site.working(first, second)).toEqual(['', 'web2']);
  });

  test('repairs no node with a kept turn while the first run does not need that turn', async () => {
    const site = await Site.begin(
      planOf('{ name: update, command: update, targets: web1, turn: web, catch_errors: true }', loop),
    );
    const first = await site.start({ parameters: { nodes: 'web2' } });
    await site.finish(first, 1, 'failed');
    expect(site.working(first, await site.start())).toEqual(['web2', '']);
  });

  test('repairs that node although another run waits in between, with the steps above and none below', async () => {
    const update = '{ name: update, command: update, targets: $nodes, turn: web, max_failures: 1 }';
    const site = await Site.begin(planOf(plain('probe', 'db1'), update, cleanup('db1')));
    const first = await site.start();
    await site.finish(first, 1);
    await site.finish(first, 1, 'failed');
    const second = await site.start({ parameters: { nodes: 'web2' } });
    const third = await site.start({ parameters: { nodes: 'web1' } });
    expect(site.working(first, second, third)).toEqual(['', '', 'db1']);
    await site.finish(third, 2);
    expect(site.working(first, second, third)).toEqual(['web2', '', '']);
  });

  test.each([
    ['a step with a limit', limited('fetch'), 1],
    ['a loop', loop, 2],
  ])('repairs that node also through %s above', async (_, above, orders) => {
    const update = '{ name: update, command: update, targets: $nodes, turn: web }';
    const site = await Site.begin(planOf(plain('probe', 'db1'), above, update));
    const failed = await site.start({ parameters: { nodes: 'web1' } });
    await site.finish(failed, 1 + orders);
    await site.finish(failed, 1, 'failed');
    const first = await site.start({ parameters: { nodes: 'web2' } });
    await site.finish(first, 1 + orders);
    const second = await site.start({ parameters: { nodes: 'web1' } });
    await site.finish(second, 2 + orders);
    expect(site.working(first)).toEqual(['web2']);
  });

  test('is ahead of a resume of the first', async () => {
    const site = await Site.begin(planOf(plain('probe', 'db1'), loop));
    const [first, second] = [await site.start(), await site.start()];
    await site.cancel(first);
    const resumed = await site.cluster.act(resumeRun(site.admin, first));
    await site.pass();
    expect(site.working(second, resumed)).toEqual(['db1', '']);
  });

  test('gets its first order only after those of a cancelled run have been ended, even by the next leader', async () => {
    const site = await Site.begin(planOf(plain('update', 'web1'), loop), 3);
    const [first, second] = [await site.start(), await site.start()];
    const { plans } = site.cluster;
    const cancelled = JSON.stringify({ outcome: 'cancelled', steps: [] });
    await plans.write([resolveOperation(planResultKey('deploy', first.run), cancelled)]);
    await plans.loseLeader();
    await site.pass(5000);
    const revisionOf = (key: string): number =>
      plans.nodes.futures.get(`nodes/web1/orders/${key}`)?.revision ?? NaN;
    expect(revisionOf(`${second.run}/update.1`)).toBeGreaterThan(revisionOf(`${first.run}/update.1/result`));
  });

  test.each([
    ['', planOf(loop)],
    [', not even to clean up', planOf(loop, cleanup('db1'))],
  ])('ends with its window, and gives no order%s', async (_, text) => {
    const site = await Site.begin(text);
    const first = await site.start();
    const second = await site.start({ windowMs: 5000 });
    await site.pass(5000);
    const { outcome, cause } = await site.status(second);
    expect(outcome).toBe('timed_out');
    expect(cause).toContain(`it was waiting for run ${first.run}`);
    expect(site.cluster.plans.nodes.orders).toHaveLength(1);
  });

  test('that has prepared before its approval still cleans up after its window, in its turn', async () => {
    const site = await Site.begin(planOf(plain('mute', 'db1'), ask, limited('update'), cleanup('db1')));
    const first = await site.start({ windowMs: 8000 });
    await site.finish(first, 1);
    const second = await site.start();
    await site.pass(8000);
    expect(site.working(first, second)).toEqual(['', 'db1']);
    await site.finish(second, 1);
    expect(site.working(first, second)).toEqual(['db1', '']);
  });

  test('has its whole timeout after the wait, also under a new leader', async () => {
    const site = await Site.begin(planOf(limited('update')), 3);
    const first = await site.start();
    const hasty = site.cluster.as('admin', { deploy: `timeout: 12s\n${planOf(limited('update'))}` });
    const second = await site.cluster.act(startPlan(hasty, { plan: 'deploy' }));
    await site.pass(13_000);
    await site.finish(first, 2);
    await site.cluster.plans.loseLeader();
    await site.pass(4000);
    expect(site.working(second)).toEqual(['web1']);
    await site.pass(9000);
    expect((await site.status(second)).outcome).toBe('timed_out');
  });
});

// Promise: waiting-runs-stop-for-half-way-nodes
describe('a run that has waited', () => {
  const stopOf = async (site: Site, run: RunAddress): Promise<string | undefined> =>
    /^run (.*) half-way, .* resume this one$/.exec((await site.status(run)).cause ?? '')?.[1];

  test.each(['failed', 'was cancelled'])(
    'stops, like those behind it, if the first %s half-way',
    async (how) => {
      const site = await Site.begin(planOf(loop, cleanup('db1')), 3);
      const [first, second, third] = [await site.start(), await site.start(), await site.start()];
      await site.finish(first, 3);
      await site.cluster.plans.loseLeader();
      await site.pass(5000);
      if (how === 'failed') {
        await site.finish(first, 1, 'failed');
        await site.finish(first, 1);
      } else await site.cancel(first);
      for (const run of [second, third]) {
        expect(await stopOf(site, run)).toBe(`${first.run} has left web2`);
        expect([...site.cluster.plans.nodes.futures.keys()].join()).not.toContain(`/orders/${run.run}/`);
      }
      site.takeWarnings();
      const resumed = await site.cluster.act(resumeRun(site.admin, second));
      await site.pass();
      expect(site.takeWarnings()).toContainEqual(
        expect.stringContaining(`${first.run} of this plan has left web2`),
      );
      expect(site.working(resumed)).toEqual(['web1']);
    },
  );

  test('stops for a run before the one that it waited for', async () => {
    const site = await Site.begin(planOf(loop));
    const failed = await site.start({ parameters: { nodes: 'web2' } });
    await site.finish(failed, 1, 'failed');
    const [first, second] = [await site.start({ parameters: { nodes: 'web1' } }), await site.start()];
    await site.finish(first, 2);
    expect(await stopOf(site, second)).toBe(`${failed.run} has left web2`);
  });

  test('continues if the node is not its own, or is one that it inherits', async () => {
    const site = await Site.begin(planOf(loop));
    const [first, second] = [await site.start(), await site.start({ parameters: { nodes: 'web1' } })];
    await site.finish(first, 2);
    await site.finish(first, 1, 'failed');
    const resumed = await site.cluster.act(resumeRun(site.admin, first));
    await site.pass();
    expect(site.working(second, resumed)).toEqual(['web1', '']);
    await site.finish(second, 2);
    expect(site.working(resumed)).toEqual(['web2']);
  });

  test('only for the orders of a run that was cancelled before its start continues, like any new start', async () => {
    const site = await Site.begin(planOf(limited('update')));
    const first = await site.start();
    const { id: _id, future: _future, ...run } = site.cluster.runs[0] ?? expect.unreachable();
    const { plans } = site.cluster;
    // The leader pauses after this decision, and then finds the cancellation and the start together.
    await site.cluster.act(startPlan(site.admin, { plan: 'other', parameters: { nodes: 'db1' } }));
    await plans.until('the other run has its order', () => plans.nodes.orders.length > 1);
    const cancelled = JSON.stringify({ outcome: 'cancelled', steps: [] });
    await plans.write([resolveOperation(planResultKey('deploy', first.run), cancelled)]);
    await plans.write([resolveOperation(planRunKey('deploy', 'next'), textOf(writePlanRun(run)))]);
    await site.pass();
    expect(plans.nodes.futures.has(questionKey('deploy', 'next', 'update'))).toBe(true);
    expect(site.working({ plan: 'deploy', run: 'next' })).toEqual(['web1']);
  });

  const impatient = one.replaceAll('$node }', '$node, begin_within: 5s }');

  describe.each([
    ['a step with a limit', limited('update', ', begin_within: 5s, max_failures: 1'), 1],
    [
      'a step with retries',
      limited('update', ', begin_within: 2s, tries: 2, try_sleep: 1s, max_failures: 1'),
      1,
    ],
    ['a loop', loop.replace(/ }$/, ', max_failures: 1 }'), 2],
  ])('behind %s with a node that is switched off', (_, web, orders) => {
    test.each(['ends', 'outlasts its window', 'is cancelled'])('continues if that run %s', async (how) => {
      const site = await Site.begin(planOf(web, plain('report', 'db1')), 1, impatient);
      site.switchOff('web1');
      const first = await site.start(how === 'outlasts its window' ? { windowMs: 8000 } : {});
      const second = await site.start();
      if (how === 'is cancelled') await site.cancel(first);
      else {
        await site.pass(6000);
        await site.finish(first, orders);
        if (site.working(first)[0] === 'db1') await site.finish(first, 1, 'failed');
      }
      expect((await site.status(first)).outcome).toMatch(/failed|timed_out|cancelled/);
      await site.pass(6000);
      expect(site.working(second)).toEqual(['web2']);
      site.takeWarnings();
      await site.cancel(await site.start({ parameters: { nodes: 'web1' } }));
      expect(site.takeWarnings().join()).not.toContain('half-way');
    });
  });

  test('continues if the first has failed only for a node that is switched off', async () => {
    const site = await Site.begin(planOf(limited('update', ', begin_within: 5s')));
    site.switchOff('web1');
    const [first, second] = [await site.start(), await site.start()];
    await site.pass(3000);
    expect((await site.status(first)).outcome).toBe('failed');
    expect(site.working(second)).toEqual(['web1']);
  });

  test('stops for a node that was drained on its balancer, and has then begun no order', async () => {
    const site = await Site.begin(planOf(loop), 1, impatient.replace('targets: $node', 'targets: db1'));
    site.switchOff('web1');
    const [first, second] = [await site.start(), await site.start()];
    await site.finish(first, 1);
    await site.pass(6000);
    expect(await stopOf(site, second)).toBe(`${first.run} has left web1`);
  });

  test('stops for a node that was lost during an order, and has then missed its retry', async () => {
    const site = await Site.begin(
      planOf(limited('update', ', begin_within: 2s, tries: 2, try_sleep: 1s, max_failures: 0')),
    );
    const [first, second] = [await site.start(), await site.start()];
    site.switchOff('web1');
    await site.finish(first, 1, 'lost');
    await site.pass(4000);
    expect(await stopOf(site, second)).toBe(`${first.run} has left web1`);
  });

  test('stops for a half-way node that the run ahead has found switched off', async () => {
    const site = await Site.begin(planOf(loop), 1, impatient);
    const failed = await site.start();
    await site.finish(failed, 1, 'failed');
    site.switchOff('web1');
    await site.start();
    const third = await site.start();
    await site.pass(6000);
    expect(await stopOf(site, third)).toBe(`${failed.run} has left web1`);
  });

  test('continues if the first has tolerated the failure', async () => {
    const site = await Site.begin(planOf(limited('update', ', max_failures: 1')));
    const [first, second] = [await site.start(), await site.start()];
    await site.finish(first, 1, 'failed');
    await site.finish(first, 1);
    expect(site.working(second)).toEqual(['web1']);
  });

  test('for an approval stops for what has happened since its start, and only for that', async () => {
    const site = await Site.begin(planOf(ask, loop));
    const [first, second] = [await site.start(), await site.start()];
    await site.approve(second);
    await site.finish(second, 1, 'failed');
    const third = await site.start();
    await site.approve(first);
    expect(await stopOf(site, first)).toBe(`${second.run} has left web1`);
    await site.approve(third);
    expect(site.working(third)).toEqual(['web1']);
  });

  /** The first run has muted and been approved, after the second has failed on web1. */
  const stopAfterPreparing = async (site: Site): Promise<readonly [RunAddress, RunAddress]> => {
    const [first, second] = [await site.start(), await site.start()];
    for (const run of [first, second]) await site.finish(run, 1);
    await site.approve(second);
    await site.finish(second, 1);
    await site.approve(first);
    await site.cancel(second);
    return [first, second];
  };

  test('cleans up what it has prepared before it stops, also under a new leader', async () => {
    const site = await Site.begin(planOf(plain('mute', 'db1'), ask, loop, cleanup('db1')), 3);
    const [first, second] = await stopAfterPreparing(site);
    expect(site.working(first)).toEqual(['db1']);
    // The node is repaired, but the rollout must not follow its own cleanup.
    const repair = await site.cluster.act(resumeRun(site.admin, second, { beside: true }));
    await site.approve(repair);
    await site.finish(repair, 1);
    await site.cluster.plans.loseLeader();
    await site.pass(5000);
    expect(site.working(first)).toEqual(['db1']);
    await site.finish(first, 1);
    expect(await stopOf(site, first)).toBe(`${second.run} has left web1`);
    expect((await site.status(first)).steps.at(-1)).toMatchObject({ name: 'clear', status: 'changed' });
    await site.cancel(repair);
    const resumed = await site.cluster.act(resumeRun(site.admin, first));
    await site.approve(resumed);
    await site.finish(resumed, 5);
    expect((await site.status(resumed)).outcome).toBe('ok');
  });

  test.each([
    ['is a loop', '{ name: undo, plan: one, for_each: { node: web2 }, always: true }'],
    ['has a limit', limited('undo', ', always: true')],
    ['has a turn', '{ name: undo, command: undo, targets: web2, turn: web, always: true }'],
  ])('names a cleanup that %s, and so would take other nodes out', async (_, undo) => {
    const site = await Site.begin(planOf(plain('mute', 'db1'), ask, loop, undo, cleanup('db1')));
    const [first] = await stopAfterPreparing(site);
    expect(site.working(first)).toEqual(['db1']);
    await site.finish(first, 1);
    expect((await site.status(first)).cause).toMatch(
      /half-way, .*; the cleanup undo did not run to the end$/,
    );
  });

  const rollback = '{ name: undo, command: undo, targets: $nodes, when: web.failed, always: true }';

  test.each([
    ['a loop', [loop, rollback]],
    ['a step with a limit', [limited('web'), rollback]],
    ['the test below it', [loop, plain('smoke', 'db1'), rollback.replace('web.failed', 'smoke.failed')]],
    [
      'a loop, by another loop',
      [loop, '{ name: undo, plan: one, for_each: { node: $nodes }, when: web.failed, always: true }'],
    ],
  ])('neither runs nor names the rollback of %s, which has given no order', async (_, steps) => {
    const site = await Site.begin(planOf(plain('mute', 'db1'), ask, ...steps, cleanup('db1')));
    const [first] = await stopAfterPreparing(site);
    expect(site.working(first)).toEqual(['db1']);
    await site.finish(first, 1);
    expect((await site.status(first)).cause).toMatch(/half-way, .* and then resume this one$/);
  });

  test('rolls nothing back if its window has closed in the queue', async () => {
    const site = await Site.begin(
      planOf(plain('mute', 'db1'), ask, limited('web'), rollback, cleanup('db1')),
    );
    const first = await site.start({ windowMs: 10_000 });
    await site.finish(first, 1);
    const second = await site.start();
    await site.approve(first);
    await site.pass(8000);
    await site.finish(second, 1);
    expect(site.working(first)).toEqual(['db1']);
  });

  test('names no cleanup of a loop that no node has entered', async () => {
    const tidying = `${one}\n  - { name: tidy, command: tidy, targets: $node, always: true }`;
    const site = await Site.begin(planOf(plain('mute', 'db1'), ask, loop, cleanup('db1')), 1, tidying);
    const [first] = await stopAfterPreparing(site);
    await site.finish(first, 1);
    expect((await site.status(first)).cause).toMatch(/half-way, .* and then resume this one$/);
  });

  describe.each([
    ['has prepared something', [plain('mute', 'db1')], cleanup('db1')],
    ['asks first', [], cleanup('db1')],
    [
      'has a cleanup with a limit',
      [],
      '{ name: clear, command: clear, targets: db1, concurrency: 1, always: true }',
    ],
  ])('and %s, but ends at its approval, cleans up and keeps its own cause', (_, above, clear) => {
    test.each([
      ['a refusal', '', {}, 'failed', 'bad build'],
      ['the timeout', 'timeout: 20s\n', {}, 'timed_out', 'did not finish within'],
      ['the window', '', { windowMs: 20_000 }, 'timed_out', 'window'],
    ])('after %s', async (end, timeout, options, outcome, cause) => {
      const site = await Site.begin(timeout + planOf(...above, ask, loop, clear, plain('tell', 'db1')));
      const [first, second] = [await site.start(options), await site.start()];
      for (const run of [first, second]) await site.finish(run, above.length);
      await site.approve(second);
      await site.finish(second, 1);
      await site.cancel(second);
      await (end === 'a refusal' ? site.refuse(first, cause) : site.pass(20_000));
      expect(site.working(first)).toEqual(['db1']);
      await site.finish(first, 1);
      expect(await site.status(first)).toMatchObject({ outcome, cause: expect.stringContaining(cause) });
    });
  });

  test('and is refused runs its step for that failure', async () => {
    const notify = '{ name: notify, command: notify, targets: db1, when: ask.failed }';
    const site = await Site.begin(planOf(ask, loop, notify));
    const [first, second] = [await site.start(), await site.start()];
    await site.approve(second);
    await site.cancel(second);
    await site.refuse(first, 'bad build');
    expect(site.working(first)).toEqual(['db1']);
  });

  test('does not clean up after a mere approval', async () => {
    const site = await Site.begin(planOf(ask, loop, cleanup('db1')));
    const [first, second] = [await site.start(), await site.start()];
    await site.approve(second);
    await site.approve(first);
    await site.cancel(second);
    expect(await stopOf(site, first)).toBe(`${second.run} has left web1`);
  });

  test.each([
    ['stops before its next step', [plain('report', 'db1')], 'failed'],
    ['succeeds if that was all its work', [], 'ok'],
  ])('finishes a repair that sleeps between its tries, cleans up, and %s', async (_, below, outcome) => {
    const update = limited('update', ', turn: web, max_failures: 1, tries: 2, try_sleep: 6s');
    const site = await Site.begin(planOf(limited('drain'), update, ...below, cleanup('web2')));
    const failed = await site.start({ parameters: { nodes: 'web1' } });
    await site.finish(failed, 1);
    await site.finish(failed, 1, 'failed');
    await site.pass(6000);
    await site.finish(failed, 1, 'failed');
    await site.finish(failed, below.length + 1);
    const first = await site.start({ parameters: { nodes: 'web2' } });
    await site.finish(first, 1);
    const second = await site.start({ parameters: { nodes: 'web1' } });
    await site.finish(second, 1);
    await site.finish(second, 1, 'failed');
    await site.cancel(first);
    expect(site.working(second)).toEqual(['']);
    await site.pass(6000);
    expect(site.working(second)).toEqual(['web1']);
    await site.finish(second, 1);
    expect(site.working(second)).toEqual(['web2']);
    await site.finish(second, 1);
    expect((await site.status(second)).outcome).toBe(outcome);
    if (outcome === 'failed') expect(await stopOf(site, second)).toBe(`${first.run} has left web2`);
  });

  test('stops although a run that was on the node earlier has ended later', async () => {
    const site = await Site.begin(planOf(limited('canary'), ask, plain('report', 'db1')));
    const first = await site.start({ parameters: { nodes: 'web1' } });
    await site.finish(first, 1);
    const second = await site.start({ parameters: { nodes: 'web1' } });
    await site.approve(first);
    const third = await site.start();
    await site.cancel(second);
    expect(await stopOf(site, first)).toBe(`${second.run} has left web1`);
    expect(await stopOf(site, third)).toBe(`${second.run} has left web1`);
  });
});

describe('with beside', () => {
  test('a run neither waits nor holds up others, and nor does its resume', async () => {
    const site = await Site.begin(planOf(loop));
    const runs = [
      await site.start({ beside: true }),
      await site.start(),
      await site.start({ beside: true }),
    ] as const;
    expect(site.working(...runs)).toEqual(['web1', 'web1', 'web1']);
    expect(site.takeWarnings().filter((text) => text.includes('does not wait for it'))).toHaveLength(3);
    await site.cancel(runs[2]);
    const queued = await site.start();
    await site.cancel(queued);
    const resumed = await site.cluster.act(resumeRun(site.admin, runs[2]));
    const freed = await site.cluster.act(resumeRun(site.admin, queued, { beside: true }));
    await site.pass();
    expect(site.working(resumed, freed)).toEqual(['web1', 'web1']);
  });

  test("so do a schedule's runs, which queue without it", async () => {
    const site = await Site.begin(planOf(loop));
    await site.start();
    const nowMs = await site.cluster.act(site.admin.client.clock?.({}) ?? expect.unreachable());
    const schedule = { plan: 'deploy', begins: { kind: 'once', atMs: nowMs + 3000 }, zone: 'UTC' } as const;
    await site.cluster.act(addSchedule(site.admin, { ...schedule, name: 'free', beside: true }, nowMs));
    await site.cluster.act(addSchedule(site.admin, { ...schedule, name: 'queued' }, nowMs));
    await site.cluster.act(runSchedule(site.admin, 'free'));
    await site.pass(5000);
    expect(site.cluster.runs).toHaveLength(4);
    expect(site.cluster.plans.nodes.orders).toHaveLength(3);
  });
});

// Promise: second-runs-wait
describe.each([
  ['a file', false],
  ['a published plan', true],
])('two schedules of %s that report to one host', (_, published) => {
  const text = planOf(limited('update'), cleanup('db1')).replace(
    'TargetSpec, default: "web*"',
    '"Enum[web1, web2]"',
  );
  const begin = async (...groups: readonly string[]): Promise<readonly [Site, ...RunAddress[]]> => {
    const site = await Site.begin(text, 3);
    const { admin, cluster } = site;
    if (published) await cluster.act(publishPlans(admin, { plan: 'deploy' }));
    const nowMs = await cluster.act(admin.client.clock?.({}) ?? expect.unreachable());
    for (const [index, nodes] of groups.entries()) {
      const begins = { kind: 'once', atMs: nowMs + 3000 + 1000 * index } as const;
      const schedule = {
        name: `group${index}`,
        plan: 'deploy',
        published,
        parameters: { nodes },
        begins,
        zone: 'UTC',
      };
      await cluster.act(addSchedule(admin, schedule, nowMs));
    }
    await site.pass(6000);
    return [site, ...cluster.runs.map(({ id }) => ({ plan: 'deploy', run: id }))];
  };

  test('do not wait for each other, also under a new leader', async () => {
    const [site, ...runs] = await begin('web1', 'web2');
    expect(site.working(...runs)).toEqual(['web1', 'web2']);
    await site.cluster.plans.loseLeader();
    await site.pass(5000);
    for (const run of runs) await site.finish(run, 1);
    expect(site.working(...runs)).toEqual(['db1', 'db1']);
  });

  test('queue if they roll a common node', async () => {
    const [site, ...runs] = await begin('web1', 'web1');
    expect(site.working(...runs)).toEqual(['web1', '']);
  });

  test("hold up a person's run", async () => {
    const [site, ...runs] = await begin('web1');
    expect(site.working(...runs, await site.start({ parameters: { nodes: 'web2' } }))).toEqual(['web1', '']);
  });

  if (published)
    test("hold up a request that has only the id of a schedule's", async () => {
      const [site] = await begin('web1');
      const { admin, cluster } = site;
      const atMs = await cluster.act(admin.client.clock?.({}) ?? expect.unreachable());
      const key = requestKey({
        plan: 'deploy',
        realm: 'agents',
        name: 'dev',
        id: `schedule-0123456789abcdef-${atMs}`,
      });
      const request = writePlanRequest({ kind: 'start', parameters: { nodes: 'web2' }, noop: false, atMs });
      await cluster.act(cluster.as('dev').client.batch([resolveOperation(key, textOf(request))], {}));
      await site.pass();
      expect(site.working(...cluster.runs.map(({ id }) => ({ plan: 'deploy', run: id })))).toEqual([
        'web1',
        '',
      ]);
    });
});

describe('nobody waits for', () => {
  test('a run on other nodes, although both drain on one balancer', async () => {
    const site = await Site.begin(planOf(loop));
    const texts = { deploy: planOf(loop), one: one.replace('targets: $node', 'targets: db1') };
    const start = (nodes: string): Promise<RunAddress> =>
      site.cluster.act(startPlan(site.cluster.as('admin', texts), { plan: 'deploy', parameters: { nodes } }));
    const first = await start('web1');
    await site.pass();
    const second = await start('web2');
    await site.pass();
    expect(site.working(first, second)).toEqual(['db1', 'db1']);
    expect(site.takeWarnings()).toEqual([]);
  });

  test('a run of a plan without a limit, which the start names', async () => {
    const site = await Site.begin(planOf(plain('build', 'web1')));
    const [first, second] = [await site.start(), await site.start()];
    expect(site.working(first, second)).toEqual(['web1', 'web1']);
    expect(site.takeWarnings()).toEqual([
      expect.stringContaining(
        `run ${first.run} of this plan has not finished on web1, and this run does not wait`,
      ),
    ]);
  });

  test.each([
    ['overlap', 'web2'],
    ['include them', 'web*'],
  ])('a run of a plan without a limit, whose nodes only %s', async (_, nodes) => {
    const site = await Site.begin(planOf(plain('build', '$nodes'), plain('register', 'db1')));
    const first = await site.start({ parameters: { nodes: 'web1' } });
    const second = await site.start({ parameters: { nodes } });
    expect(site.working(first, second)).toEqual(['web1', nodes === 'web2' ? 'web2' : 'web1 web2']);
    expect(site.takeWarnings()).toEqual([expect.stringContaining('this run does not wait')]);
  });

  test('a dry run, which waits for nobody either', async () => {
    const site = await Site.begin(planOf(loop));
    const runs = [await site.start({ noop: true }), await site.start(), await site.start({ noop: true })];
    expect(site.working(...runs)).toEqual(['web1', 'web1', 'web1']);
    expect(site.takeWarnings()).toEqual([]);
  });

  test('an ad hoc command', async () => {
    const site = await Site.begin(planOf(loop));
    const plan = planOfWork('run', { kind: 'agent', tags: [] }, ['web1', 'web2'], { concurrency: 1 });
    const value = textOf(writePlanRun({ plan, noop: false, skip: [] }));
    for (const id of ['a', 'b'])
      await site.cluster.plans.write([resolveOperation(planRunKey('run', id), value)]);
    await site.pass();
    const runs = [{ plan: 'run', run: 'a' }, { plan: 'run', run: 'b' }, await site.start()];
    expect(site.working(...runs)).toEqual(['web1', 'web1', 'web1']);
    expect(site.takeWarnings()).toEqual([]);
  });

  test('a run that waits for an approval, which then waits itself', async () => {
    const site = await Site.begin(planOf('{ name: ask, approve: Go? }', loop));
    const [first, second] = [await site.start(), await site.start()];
    const third = await site.start();
    await site.approve(third);
    await site.approve(second);
    await site.approve(first);
    expect(site.working(first, second, third)).toEqual(['', '', 'web1']);
    expect(await site.awaitedBy(second)).toEqual([third.run]);
    expect(await site.awaitedBy(first)).toEqual([second.run]);
  });

  test.each(['policy', 'revocation'])(
    'a run at an approval whose starter has lost all rights by a %s',
    async (how) => {
      const text = planOf('{ name: ask, approve: Go? }', loop);
      const site = await Site.begin(text);
      const { cluster } = site;
      await cluster.act(startPlan(cluster.as('root', { deploy: text, one }), { plan: 'deploy' }));
      const second = await site.start();
      const bindings = requesterPolicies.bindings.filter(({ principal }) => principal !== 'root');
      if (how === 'policy') await cluster.apply({ ...requesterPolicies, bindings });
      else
        await cluster.change({
          kind: 'acl_revoke',
          revocation: { kind: 'principal', realm: 'agents', name: 'root' },
        });
      await site.approve(second);
      expect(site.working(second)).toEqual(['web1']);
    },
  );

  test('a run that waits for an approval after its canary', async () => {
    const canary = '{ name: canary, command: update, targets: web1, concurrency: 1 }';
    const site = await Site.begin(planOf(canary, '{ name: ask, approve: Go? }', loop));
    const [first, second] = [await site.start(), await site.start()];
    await site.finish(first, 1);
    await site.approve(first);
    expect(site.working(first, second)).toEqual(['', 'web1']);
    await site.finish(second, 1);
    expect(site.working(first, second)).toEqual(['web1', '']);
  });

  test('another plan, of which the start warns', async () => {
    const site = await Site.begin(planOf(loop));
    const first = await site.start({ plan: 'other' });
    const second = await site.start({ parameters: { nodes: 'web2' } });
    expect(site.working(first, second)).toEqual(['web1', 'web2']);
    expect(site.takeWarnings()).toEqual([
      expect.stringContaining(
        `run ${first.run} of the plan other is rolling on web2, and this run does not wait`,
      ),
    ]);
  });
});

describe('a start names the nodes that were left half-way', () => {
  test.each([
    ['inside a loop', planOf(loop), 3, 'web2'],
    ['in a step with a limit', planOf(limited('update')), 1, 'web2'],
    ['between two steps with a limit', planOf(limited('drain'), limited('enable')), 2, 'web1, web2'],
  ])('%s, until a run has finished them', async (_, text, orders, nodes) => {
    const site = await Site.begin(text);
    const first = await site.start();
    await site.finish(first, orders);
    await site.cancel(first);
    await site.cancel(await site.start({ parameters: { nodes: 'db1' } }));
    expect(site.takeWarnings()).toEqual([]);

    const second = await site.start();
    expect(site.takeWarnings()).toEqual([
      expect.stringContaining(`run ${first.run} of this plan has left ${nodes} half-way`),
    ]);
    while (site.working(second)[0] !== '') await site.finish(second, 1);
    await site.start();
    expect(site.takeWarnings()).toEqual([]);
  });

  test('also after many runs on other nodes', async () => {
    const site = await Site.begin(planOf(loop));
    const first = await site.start();
    await site.finish(first, 1, 'failed');
    for (let count = 0; count < 27; count += 1)
      await site.finish(await site.start({ parameters: { nodes: 'db1' } }), 2);
    await site.start();
    expect(site.takeWarnings()).toEqual([
      expect.stringContaining(`run ${first.run} of this plan has left web1`),
    ]);
  });

  test('and parses none of the runs that have not rolled them', async () => {
    const site = await Site.begin(planOf(plain('fetch', 'web*'), limited('update')));
    const first = await site.start({ parameters: { nodes: 'web1' } });
    await site.finish(first, 1);
    await site.finish(first, 1, 'failed');
    for (let count = 0; count < 3; count += 1)
      await site.finish(await site.start({ parameters: { nodes: 'db1' } }), 2);
    const added = vi.spyOn(LastRuns.prototype, 'add');
    onTestFinished(() => added.mockRestore());
    await site.start();
    expect(site.takeWarnings()).toEqual([
      expect.stringContaining(`run ${first.run} of this plan has left web1`),
    ]);
    expect(added.mock.calls.map(([{ id }]) => id)).toEqual([first.run]);
  });

  test('also if the last run has only inherited them', async () => {
    const site = await Site.begin(
      planOf('{ name: probe, command: probe, targets: db1, repeat_on_resume: true }', loop),
    );
    const first = await site.start();
    await site.finish(first, 1);
    await site.finish(first, 1, 'failed');
    const resumed = await site.cluster.act(resumeRun(site.admin, first));
    await site.pass();
    await site.finish(resumed, 1, 'failed');
    site.takeWarnings();
    await site.start();
    expect(site.takeWarnings()).toEqual([
      expect.stringContaining(`run ${resumed.run} of this plan has left web1`),
    ]);
  });

  test('but not those on which a probe has failed', async () => {
    const site = await Site.begin(planOf(limited('probe', ', catch_errors: true')));
    await site.finish(await site.start(), 1, 'failed');
    await site.start();
    expect(site.takeWarnings()).toEqual([]);
  });

  test('and a resume says where they continue', async () => {
    const site = await Site.begin(planOf(loop));
    const first = await site.start();
    await site.finish(first, 1, 'failed');
    await site.cluster.act(resumeRun(site.admin, first));
    expect(site.takeWarnings()).toEqual([
      expect.stringMatching(/^web1 was left half-way, and starts over at step web.drain/),
    ]);
  });
});

describe('the requester of a published plan', () => {
  const begin = async (): Promise<Site> => {
    const site = await Site.begin(
      'steps: [{ name: update, command: update, targets: web*, concurrency: 1 }]',
    );
    await site.cluster.act(publishPlans(site.admin, { plan: 'deploy' }));
    site.takeWarnings();
    return site;
  };
  const request = async (site: Site, name: string): Promise<RunAddress> => {
    const started = await site.cluster.act(startPublished(site.cluster.as(name), { plan: 'deploy' }));
    await site.pass();
    return started;
  };

  test("waits for another person's run, and is told so", async () => {
    const site = await begin();
    const [first, second] = [await request(site, 'eve'), await request(site, 'dev')];
    expect(site.takeWarnings()).toEqual([
      expect.stringContaining(`run ${first.run} of this plan has not finished`),
    ]);
    expect(site.working(first, second)).toEqual(['web1', '']);
    await site.finish(first, 2);
    expect(site.working(first, second)).toEqual(['', 'web1']);
  });

  test('is warned of a half-way node in the preview, in the words of the start', async () => {
    const site = await begin();
    const first = await request(site, 'eve');
    await site.cancel(first);
    await site.cluster.act(previewPublished(site.cluster.as('dev'), { plan: 'deploy' }));
    const warnings = site.takeWarnings();
    expect(warnings).toEqual([
      expect.stringContaining(`run ${first.run} of this plan has left web1 half-way`),
    ]);
    await request(site, 'dev');
    expect(site.takeWarnings()).toEqual(warnings);
  });

  test('skips the queue only if the publisher says so', async () => {
    const site = await begin();
    const cancelled = await request(site, 'dev');
    await site.cancel(cancelled);
    const dev = site.cluster.as('dev');
    const begins = { kind: 'again', calendar: '0 3 * * *' } as const;
    const schedule = { name: 'own', plan: 'deploy', published: true, beside: true, begins, zone: 'UTC' };
    await expect(site.cluster.act(resumeRun(dev, cancelled, { beside: true }))).rejects.toThrow(
      'only the publisher',
    );
    await expect(site.cluster.act(addSchedule(dev, schedule, 0))).rejects.toThrow('only the publisher');
    await site.cluster.act(publishPlans(site.admin, { plan: 'deploy', beside: true }));
    expect(site.working(await request(site, 'eve'), await request(site, 'dev'))).toEqual(['web1', 'web1']);
  });

  test('sees the wait for a run from a file, whose orders they cannot read', async () => {
    const site = await begin();
    const first = await site.start();
    expect(await site.awaitedBy(await request(site, 'dev'), 'dev')).toEqual([first.run]);
  });

  test('learns nothing of a plan that they may not read, and causes no denied request', async () => {
    const site = await begin();
    await site.start({ plan: 'other' });
    const dev = site.cluster.as('dev');
    const list = vi.spyOn(dev.client, 'list');
    await site.cluster.act(startPublished(dev, { plan: 'deploy' }));
    expect(new Set(list.mock.settledResults.map(({ type }) => type))).toEqual(new Set(['fulfilled']));
    expect(site.takeWarnings()).toEqual([]);
    await request(site, 'admin');
    expect(site.takeWarnings()).toContainEqual(expect.stringContaining('of the plan other is rolling'));
  });
});
