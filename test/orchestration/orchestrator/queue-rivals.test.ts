/** Which runs queue for each other, and which do not. */
import { describe, expect, test } from 'vitest';
import {
  addSchedule,
  publishPlans,
  resumeRun,
  runSchedule,
  startPlan,
} from '../../../src/orchestration/operations/index.ts';
import type { RunAddress } from '../../../src/orchestration/operations/index.ts';
import { planOfWork } from '../../../src/orchestration/plans/engine/index.ts';
import { planRunKey, requestKey } from '../../../src/protocol/keys/index.ts';
import { writePlanRequest, writePlanRun } from '../../../src/orchestration/plans/records/index.ts';
import { resolveOperation } from '../../store/server/support/server-cluster.ts';
import { textOf } from './support/plan-cluster.ts';
import { requesterPolicies } from './support/publishing.ts';
import { cleanup, limited, loop, one, plain, planOf, Site } from './support/queue-site.ts';

describe('with beside', () => {
  test('a run neither waits nor holds up others, and nor does its resume', async () => {
    const site = await Site.begin(planOf(loop));
    const runs = [
      await site.start({ beside: true }),
      await site.start(),
      await site.start({ beside: true }),
    ] as const;
    expect(site.working(...runs)).toEqual(['web1', 'web1', 'web1']);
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
  });

  test('a run of a plan with one step and no limit', async () => {
    const site = await Site.begin(planOf(plain('build', 'web*')));
    expect(site.working(await site.start(), await site.start())).toEqual(['web1 web2', 'web1 web2']);
  });

  test('a run of a plan without a limit that only shares its controller', async () => {
    const site = await Site.begin(planOf(plain('build', '$nodes'), plain('register', 'db1')));
    const first = await site.start({ parameters: { nodes: 'web1' } });
    const second = await site.start({ parameters: { nodes: 'web2' } });
    expect(site.working(first, second)).toEqual(['web1', 'web2']);
  });

  test('a dry run, which waits for nobody either', async () => {
    const site = await Site.begin(planOf(loop));
    const runs = [await site.start({ noop: true }), await site.start(), await site.start({ noop: true })];
    expect(site.working(...runs)).toEqual(['web1', 'web1', 'web1']);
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

  test('another plan that rolls other nodes, or has no limit', async () => {
    const site = await Site.begin(planOf(loop, plain('tell', 'db1')));
    const runs = [
      await site.start({ plan: 'other', parameters: { nodes: 'web1' } }),
      await site.start({ parameters: { nodes: 'web2' } }),
      await site.startText('third', planOf(plain('look', 'web1'), plain('tell', 'db1'))),
    ];
    expect(site.working(...runs)).toEqual(['web1', 'web2', 'web1']);
  });
});

// Promise: second-runs-wait
describe('a run waits for', () => {
  test('another plan that rolls one of its nodes, also under a new leader', async () => {
    const site = await Site.begin(planOf(loop), 3);
    const first = await site.start();
    const second = await site.startText('other', planOf(limited('rotate')), {
      parameters: { nodes: 'web2' },
    });
    await site.cluster.plans.loseLeader();
    await site.pass(5000);
    expect(await site.awaitedBy(second)).toEqual([first.run]);
    await site.finish(first, 3);
    expect(site.working(first, second)).toEqual(['web2', '']);
    await site.finish(first, 1);
    expect(site.working(second)).toEqual(['web2']);
  });

  const build = [plain('build', '$nodes'), plain('register', 'db1')];

  test.each([
    ['whose nodes overlap with its own', planOf(...build), 'web*'],
    ['that lacks one of its steps', planOf(...build, plain('tell', 'web2')), 'web1'],
  ])('a run of its plan without a limit %s', async (_, text, nodes) => {
    const site = await Site.begin(planOf(...build));
    const first = await site.start({ parameters: { nodes: 'web1' } });
    expect(await site.awaitedBy(await site.startText('deploy', text, { parameters: { nodes } }))).toEqual([
      first.run,
    ]);
  });

  test("another schedule's run of a plan without a limit, on the same nodes", async () => {
    const site = await Site.begin(planOf(plain('backup', 'web1'), plain('tell', 'db1')));
    const { admin, cluster } = site;
    const nowMs = await cluster.act(admin.client.clock?.({}) ?? expect.unreachable());
    const schedule = { plan: 'deploy', begins: { kind: 'once', atMs: nowMs + 3000 }, zone: 'UTC' } as const;
    for (const name of ['shop', 'wiki']) await cluster.act(addSchedule(admin, { ...schedule, name }, nowMs));
    await site.pass(5000);
    const runs = cluster.runs.map(({ id }) => ({ plan: 'deploy', run: id }));
    expect(site.working(...runs).toSorted()).toEqual(['', 'web1']);
  });
});
