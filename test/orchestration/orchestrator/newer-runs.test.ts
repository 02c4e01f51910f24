/** When the leader stops a resumed or approved run, because it would undo the work of a newer one. */
import { describe, expect, test } from 'vitest';
import { addSchedule, type RunAddress } from '../../../src/orchestration/operations/index.ts';
import { planResultKey } from '../../../src/protocol/keys/index.ts';
import { readPlanResult } from '../../../src/orchestration/plans/records/index.ts';
import { ask, cleanup, limited, loop, plain, planOf, Site } from './support/queue-site.ts';

const on = (nodes: string) => ({ parameters: { nodes } });

const expectStop = async (site: Site, older: RunAddress, newer: RunAddress, nodes: string): Promise<void> => {
  expect(await site.status(older)).toMatchObject({
    outcome: 'failed',
    cause: `the newer run ${newer.run} has already worked on ${nodes}, and this run could undo that: start a new run, or resume that one if it has failed`,
  });
  const stored = await site.cluster.act(site.admin.client.get(planResultKey(older.plan, older.run), {}));
  expect(readPlanResult(stored?.value ?? new Uint8Array())).toMatchObject({ value: { newerRun: newer.run } });
};

const failedRun = async (site: Site, request = {}, successes = 0): Promise<RunAddress> => {
  const run = await site.start(request);
  await site.finish(run, successes);
  await site.finish(run, 1, 'failed');
  return run;
};

// Promise: old-runs-do-not-undo-new-ones
describe('a resumed run', () => {
  test.each([
    ['plain steps', planOf(plain('first', 'web1'), plain('second', 'web2')), 1, 'web2'],
    ['one step', planOf(plain('install', 'web1')), 0, 'web1'],
    ['a loop', planOf(loop), 2, 'web2'],
  ])('of %s stops after a newer run, however often it is resumed', async (_, text, successes, node) => {
    const site = await Site.begin(text, 3);
    const older = await failedRun(site, {}, successes);
    const newer = await site.start();
    await site.complete(newer);
    await site.cluster.plans.loseLeader();
    await site.pass(5000);
    const resumed = await site.resume(older);
    await expectStop(site, resumed, newer, node);
    await expectStop(site, await site.resume(resumed), newer, node);
    expect(site.working(await site.resume(older, { beside: true }))).toEqual([node]);
  });

  test('stops when its wait for the newer run is over', async () => {
    const site = await Site.begin(planOf(plain('fetch', 'db1'), limited('update')));
    const older = await failedRun(site, {}, 2);
    const newer = await site.start();
    const resumed = await site.resume(older);
    expect(await site.awaitedBy(resumed)).toEqual([newer.run]);
    await site.complete(newer);
    await expectStop(site, resumed, newer, 'web2');
  });

  test('stops for a newer run of one step that is still working', async () => {
    const site = await Site.begin(planOf(plain('install', 'web1')));
    const older = await failedRun(site);
    const newer = await site.start();
    await expectStop(site, await site.resume(older), newer, 'web1');
  });

  test('stops for a newer run whose step has another name', async () => {
    const site = await Site.begin(planOf(plain('install', 'web1'), plain('smoke', 'db1')));
    const older = await failedRun(site);
    const newer = await site.startText('deploy', planOf(plain('put', 'web1'), plain('smoke', 'db1')));
    await site.finish(newer, 1, 'failed');
    await expectStop(site, await site.resume(older), newer, 'web1');
  });

  test('continues after a run for another node, with the same controller', async () => {
    const site = await Site.begin(planOf(plain('deploy', '$nodes'), plain('tell', 'db1')));
    const older = await failedRun(site, on('web1'));
    await site.complete(await site.start(on('web2')));
    expect(await site.complete(await site.resume(older))).toEqual(['web1', 'db1']);
  });

  test('continues after a dry run, another plan, and a run that has only checked and cleaned up', async () => {
    const check = '{ name: check, command: check, targets: web1, repeat_on_resume: true }';
    const site = await Site.begin(planOf(check, plain('deploy', 'web1'), cleanup('web1')));
    const older = await failedRun(site, {}, 1);
    await site.complete(older);
    await site.complete(await site.start({ noop: true }));
    await site.complete(await site.start({ plan: 'other' }));
    await site.complete(await failedRun(site));
    expect(await site.complete(await site.resume(older))).toHaveLength(3);
  });

  test('continues after the resume of an older run', async () => {
    const site = await Site.begin(planOf(plain('fetch', 'db1'), plain('deploy', 'web1')));
    const older = await failedRun(site, {}, 1);
    const newer = await failedRun(site);
    await site.complete(await site.resume(older));
    expect(await site.complete(await site.resume(newer))).toEqual(['db1', 'web1']);
  });

  test('continues after another resume of the same run, unless that has finished a node', async () => {
    const site = await Site.begin(planOf(loop));
    const older = await failedRun(site);
    await site.finish(await site.resume(older), 1, 'failed');
    const sibling = await site.resume(older);
    await site.finish(sibling, 2);
    await site.finish(sibling, 1, 'failed');
    await expectStop(site, await site.resume(older), sibling, 'web1');
  });

  test("of a schedule continues after a person's run", async () => {
    const site = await Site.begin(planOf(limited('patch')));
    const { admin, cluster } = site;
    const nowMs = await cluster.act(admin.client.clock?.({}) ?? expect.unreachable());
    const begins = { kind: 'again', calendar: '* * * * *' } as const;
    await cluster.act(
      addSchedule(admin, { name: 'nightly', plan: 'deploy', begins, zone: 'UTC', windowMs: 5000 }, nowMs),
    );
    const scheduled = async (count: number): Promise<RunAddress> => {
      await cluster.plans.until('the schedule has started', () => cluster.runs.length === count, 70_000);
      await site.pass();
      const [last] = cluster.runs.toSorted((one, other) => other.future.revision - one.future.revision);
      return { plan: 'deploy', run: last?.id ?? '' };
    };
    const first = await scheduled(1);
    await site.pass(5000);
    await site.finish(first, 1);
    await site.complete(await site.start(on('web2')));
    expect(await site.complete(await scheduled(3))).toEqual(['web2']);
  });
});

// Promise: old-runs-do-not-undo-new-ones
describe('an approved run', () => {
  const pipeline = (fetch: string): string => planOf(fetch, ask, limited('deploy'), cleanup('db1'));
  const twoAsking = async (text: string): Promise<readonly [Site, RunAddress, RunAddress]> => {
    const site = await Site.begin(text);
    const runs = [await site.start(), await site.start()] as const;
    for (const run of runs) await site.complete(run);
    return [site, ...runs];
  };

  test('cleans up and stops after a newer run has deployed', async () => {
    const [site, older, newer] = await twoAsking(pipeline(plain('fetch', 'web*')));
    await site.approve(newer);
    await site.approve(older);
    await site.complete(newer);
    expect(await site.complete(older)).toEqual(['db1']);
    await expectStop(site, older, newer, 'web1, web2');
  });

  test.each([
    ['still asks', plain('fetch', 'web*')],
    ['still asks, after a throttled step', limited('fetch')],
    ['was refused', plain('fetch', 'web*')],
  ])('continues if the newer run %s', async (how, fetch) => {
    const [site, older, newer] = await twoAsking(pipeline(fetch));
    if (how === 'was refused') await site.refuse(newer, 'bad build');
    await site.complete(newer);
    await site.approve(older);
    expect(await site.complete(older)).toEqual(['web1', 'web2', 'db1']);
  });

  test('that has kept its place stops for a run that has passed it with beside', async () => {
    const site = await Site.begin(planOf(plain('fetch', 'web1'), ask, plain('deploy', 'web1')));
    const older = await site.start();
    await site.complete(older);
    const newer = await site.start({ beside: true });
    await site.complete(newer);
    await site.approve(newer);
    await site.complete(newer);
    await site.approve(older);
    await expectStop(site, older, newer, 'web1');
  });

  test('that has continued is not checked again by a new leader', async () => {
    const site = await Site.begin(planOf(ask, limited('deploy')), 3);
    const older = await site.start();
    await site.approve(older);
    const newer = await site.start({ beside: true });
    await site.approve(newer);
    await site.complete(newer);
    await site.cluster.plans.loseLeader();
    await site.pass(5000);
    expect(await site.complete(older)).toEqual(['web1', 'web2']);
  });
});
