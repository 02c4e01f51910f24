/** How a run waits for other runs of its plan. */
import { describe, expect, test } from 'vitest';
import { listPlanRuns, resumeRun, startPlan } from '../../../src/orchestration/operations/index.ts';
import { planResultKey, planRunKey } from '../../../src/protocol/keys/index.ts';
import { writePlanRun } from '../../../src/orchestration/plans/records/index.ts';
import { resolveOperation } from '../../store/server/support/server-cluster.ts';
import { textOf } from './support/plan-cluster.ts';
import { requesterPolicies } from './support/publishing.ts';
import { ask, cleanup, limited, loop, one, plain, planOf, Site } from './support/queue-site.ts';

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
    ['a plan without a limit, on one node', planOf(plain('fetch', 'db1'), plain('install', 'db1')), 2],
    ['a probe, a loop and a cleanup', planOf(plain('probe', 'web1'), loop, cleanup('web2')), 6],
  ])('waits for all of %s, and names the first run', async (_, text, orders) => {
    const site = await Site.begin(text);
    const first = await site.start();
    const second = await site.start();
    for (let left = orders; left > 0; left -= 1) {
      expect(site.working(second)).toEqual(['']);
      expect((await site.status(second)).steps[0]).toMatchObject({
        status: 'waiting',
        waitsForRun: first.run,
        reason: `waiting for run ${first.run}, which is ahead on the same nodes: only a run with --beside does not wait`,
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

  test('of a plan without a limit passes an approval only before the first order', async () => {
    const again = '{ name: again, approve: Sure? }';
    const site = await Site.begin(planOf(ask, plain('lock', 'web1'), again, plain('unlock', 'web2')));
    const [first, second] = [await site.start(), await site.start()];
    await site.approve(second);
    await site.finish(second, 1);
    await site.approve(first);
    expect((await site.status(second)).steps[2]?.asks).toBe('Sure?');
    expect(site.working(first)).toEqual(['']);
    expect(await site.awaitedBy(first)).toEqual([second.run]);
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
    expect(site.working(second, third)).toEqual(['web1', '']);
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
    const second = await site.start({ parameters: { nodes: 'web2' } });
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
