/** What a new run does about a node that an earlier one has left half-way, and what clears that mark. */
import { describe, expect, test } from 'vitest';
import { addSchedule, type RunAddress } from '../../../src/orchestration/operations/index.ts';
import { planResultKey, planRunKey } from '../../../src/protocol/keys/index.ts';
import { writePlanResult, writePlanRun } from '../../../src/orchestration/plans/records/index.ts';
import { resolveOperation } from '../../store/server/support/server-cluster.ts';
import { planOf as storedPlanOf, runOf, stepOf } from '../plans/engine/support/plans.ts';
import { textOf } from './support/plan-cluster.ts';
import { ask, cleanup, limited, loop, plain, planOf, Site } from './support/queue-site.ts';

const on = (nodes: string) => ({ parameters: { nodes } });
const web2First = ['web2', 'web2', 'web1', 'web1'];
const inOrder = ['web1', 'web1', 'web2', 'web2'];

/** A run of the plan `deploy` has left web2 drained. */
const afterFailure = async (text = planOf(loop), servers = 1): Promise<readonly [Site, RunAddress]> => {
  const site = await Site.begin(text, servers);
  const failed = await site.startText('deploy', planOf(loop));
  await site.finish(failed, 3);
  await site.finish(failed, 1, 'failed');
  return [site, failed];
};

const stopFor = ({ run }: RunAddress): string =>
  `run ${run} has left web2 half-way, perhaps out of service, and this run would take other nodes out first: put those nodes back in service, and then resume this run`;

const causeOf = async (site: Site, run: RunAddress): Promise<string | undefined> =>
  (await site.status(run)).cause;

const loseLeader = async (site: Site): Promise<void> => {
  await site.cluster.plans.loseLeader();
  await site.pass(5000);
};

// Promise: half-way-nodes-go-first
describe('a half-way node goes first', () => {
  test.each([
    ['a loop', planOf(loop), web2First],
    ['a loop with room for two', planOf(loop.replace(/ }$/, ', concurrency: 2 }')), web2First],
    ['a step with a limit', planOf(limited('web')), ['web2', 'web1']],
    ['a loop below a plain step', planOf(plain('fetch', 'web*'), loop), ['web1 web2', ...web2First]],
    ['a loop below a throttled step', planOf(limited('fetch'), loop), ['web2', 'web1', ...web2First]],
    ['a loop that lists it first', planOf(loop.replace('$nodes', '[web2, web1]')), web2First],
  ])('in %s, and only once', async (_, text, rounds) => {
    const [site] = await afterFailure(text);
    expect(await site.complete(await site.start())).toEqual(rounds);
    expect(await site.complete(await site.startText('deploy', planOf(loop)))).toEqual(inOrder);
  });

  test('under a new leader, and the status says so', async () => {
    const [site] = await afterFailure(planOf(plain('fetch', 'db1'), loop), 3);
    const run = await site.start();
    await loseLeader(site);
    await site.finish(run, 1);
    const { steps, waitsForRun } = await site.status(run);
    expect(waitsForRun).toBeUndefined();
    expect(steps[1]?.targets[0]?.reason).toBe('waiting for web2, which an earlier run has left half-way');
    expect(await site.complete(run)).toEqual(web2First);
  });

  test('in a run that has waited for the failed one', async () => {
    const site = await Site.begin(planOf(loop));
    const [first, second] = [await site.start(), await site.start()];
    await site.finish(first, 3);
    await site.cancel(first);
    expect(await site.complete(second)).toEqual(web2First);
  });

  test('in a scheduled run', async () => {
    const [site] = await afterFailure();
    const { admin, cluster } = site;
    const nowMs = await cluster.act(admin.client.clock?.({}) ?? expect.unreachable());
    const begins = { kind: 'once', atMs: nowMs + 3000 } as const;
    await cluster.act(addSchedule(admin, { name: 'nightly', plan: 'deploy', begins, zone: 'UTC' }, nowMs));
    await site.pass(5000);
    const runs = cluster.runs.map(({ id }) => ({ plan: 'deploy', run: id }));
    expect(site.working(...runs).join('')).toBe('web2');
  });

  test("in another plan's loop, which clears the mark", async () => {
    const [site] = await afterFailure();
    expect(await site.complete(await site.start({ plan: 'other' }))).toEqual(web2First);
    expect(await site.complete(await site.start())).toEqual(inOrder);
  });

  test.each([
    ['takes one node at a time', limited('update')],
    ['has a turn', '{ name: update, command: update, targets: $nodes, turn: web }'],
  ])("in another plan's loop, if it was left in a step that %s", async (_, step) => {
    const site = await Site.begin(planOf(limited('update'), loop));
    await site.finish(await site.startText('other', planOf(step), on('web2')), 1, 'failed');
    expect(await site.complete(await site.start())).toEqual(['web2', 'web1', ...web2First]);
  });

  test('in the resume of a run that has not left it', async () => {
    const site = await Site.begin(planOf(plain('fetch', 'db1'), loop));
    const older = await site.start();
    await site.finish(older, 1, 'failed');
    await site.finish(await site.startText('other', planOf(loop), on('web2')), 1, 'failed');
    expect(await site.complete(await site.resume(older))).toEqual(['db1', ...web2First]);
  });

  test('although the run has throttled a download to it before its approval', async () => {
    const [site] = await afterFailure(planOf(limited('fetch'), ask, loop));
    const run = await site.start();
    await site.complete(run);
    await site.approve(run);
    expect(await site.complete(run)).toEqual(web2First);
  });

  test('and no other node follows if it fails again', async () => {
    const [site] = await afterFailure();
    const run = await site.start();
    await site.finish(run, 1, 'failed');
    expect(await causeOf(site, run)).toMatch(/^step web failed on web2/);
    expect(await site.complete(await site.start())).toEqual(web2First);
  });

  test('and the others follow if the plan tolerates that it is switched off', async () => {
    const [site] = await afterFailure(planOf(limited('web', ', max_failures: 1, begin_within: 2s')));
    site.switchOff('web2');
    const run = await site.start();
    await site.pass(3000);
    expect(await site.complete(run)).toEqual(['web1']);
    expect(site.working(await site.start())).toEqual(['web1']);
  });

  test('and a failed check above the loop names it', async () => {
    const [site, failed] = await afterFailure(planOf(plain('health', 'web*'), loop));
    const run = await site.start();
    await site.finish(run, 1, 'failed');
    expect(await causeOf(site, run)).toContain(`if that is because run ${failed.run} has left web2 half-way`);
    const stored = await site.cluster.act(site.admin.client.get(planResultKey(run.plan, run.run), {}));
    expect(textOf(stored?.value ?? new Uint8Array())).toContain('"hasAdvice":true');
  });
});

// Promise: half-way-nodes-go-first
describe('a run stops before its first order, and goes on when it is resumed, if', () => {
  const canary = '{ name: canary, plan: one, for_each: { node: web1 } }';

  test.each([
    ['a canary comes first', planOf(plain('migrate', 'db1'), canary, loop), {}],
    ['its loop lists an order', planOf(plain('migrate', 'db1'), loop.replace('$nodes', '[web1, web2]')), {}],
    ['a parameter lists an order', planOf(plain('migrate', 'db1'), limited('web')), on('web1,web2')],
    ['it rolls only the other nodes', planOf(plain('migrate', 'db1'), loop), on('web* and not web2')],
  ])('%s', async (_, text, request) => {
    const [site, failed] = await afterFailure(text, 3);
    const stopped = await site.start(request);
    expect(await causeOf(site, stopped)).toBe(stopFor(failed));
    expect(await causeOf(site, await site.start(request))).toBe(stopFor(failed));
    await loseLeader(site);
    const rounds = await site.complete(await site.resume(stopped));
    expect(rounds.slice(0, 2)).toEqual(['db1', 'web1']);
    expect(site.working(await site.start(request))).toEqual(['db1']);
  });
});

describe('a run whose comparison does not select the node', () => {
  const probe = '{ name: now, command: version, targets: web*, repeat_on_resume: false }';
  const text = planOf(probe, loop.replace(/ }$/, ', when: now.output != v1 }'), cleanup('db1'));

  // Promise: half-way-nodes-go-first
  test('cleans up and stops, and goes on when it is resumed', async () => {
    const [site, failed] = await afterFailure(text);
    const stopped = await site.start();
    await site.finish(stopped, 1, 'changed', { web1: 'v2', web2: 'v1' });
    expect(await site.complete(stopped)).toEqual(['db1']);
    expect(await causeOf(site, stopped)).toBe(stopFor(failed));
    const resumed = await site.resume(stopped);
    await site.finish(resumed, 1, 'changed', { web1: 'v2', web2: 'v1' });
    expect(await site.complete(resumed)).toEqual(['web1', 'web1', 'db1']);
  });

  test('succeeds if it selects no other either, and leaves the mark', async () => {
    const [site] = await afterFailure(text);
    const idle = await site.start();
    await site.finish(idle, 1, 'changed', { web1: 'v1', web2: 'v1' });
    await site.complete(idle);
    expect((await site.status(idle)).outcome).toBe('ok');
    expect(await site.complete(await site.startText('deploy', planOf(loop)))).toEqual(web2First);
  });
});

// Promise: half-way-nodes-go-first
test('a run stops if it has left the half-way node out, after a tolerated failure', async () => {
  const backup = '{ name: backup, command: backup, targets: web*, max_failures: 1, begin_within: 4s }';
  const [site, failed] = await afterFailure(planOf(backup, loop));
  site.switchOff('web2');
  const run = await site.start();
  await site.finish(run, 1, 'changed', {}, 'web1');
  await site.pass(5000);
  expect(await causeOf(site, run)).toBe(stopFor(failed));
});

describe('a mark', () => {
  const listed = on('web1, web2');

  test("is neither obeyed nor cleared by another plan's limited step", async () => {
    const [site] = await afterFailure();
    const report = planOf(limited('report'));
    expect(await site.complete(await site.startText('other', report))).toEqual(['web1', 'web2']);
    expect(await site.complete(await site.start())).toEqual(web2First);
  });

  test('of a merely throttled step stops no other plan', async () => {
    const site = await Site.begin(planOf(loop));
    const report = planOf(limited('report').replace('concurrency: 1', 'concurrency: 50'));
    await site.finish(await site.startText('other', report), 1, 'failed');
    expect(await site.complete(await site.start(listed))).toEqual(inOrder);
  });

  test('is not set by a step that passes failed nodes, unless it is interrupted', async () => {
    const site = await Site.begin(planOf(limited('backup')).replace('lockstep: true', 'lockstep: false'));
    const failed = await site.start(listed);
    await site.finish(failed, 1);
    await site.finish(failed, 1, 'failed');
    const next = await site.start(listed);
    expect(site.working(next)).toEqual(['web1']);
    await site.finish(next, 1);
    await site.cancel(next);
    expect(await site.complete(await site.start())).toEqual(['web2', 'web1']);
  });

  test('is not cleared by a run that skips the loop', async () => {
    const [site] = await afterFailure(planOf(limited('fetch'), loop));
    const fetching = await site.start({ skip: ['web'], beside: true });
    expect(await site.complete(fetching)).toEqual(['web1', 'web2']);
    expect(await site.complete(await site.startText('deploy', planOf(loop)))).toEqual(web2First);
  });

  test('keeps the failed run in the store, however many of its plan follow, until it is cleared', async () => {
    const [site, failed] = await afterFailure(planOf(loop), 3);
    const { plans } = site.cluster;
    const stored = textOf(writePlanRun(runOf(storedPlanOf(stepOf('web', { targets: ['db1'] })))));
    const result = textOf(writePlanResult({ outcome: 'ok', steps: [] }));
    for (let count = 0; count < 52; count += 1)
      await plans.write([
        resolveOperation(planRunKey('deploy', `r${count}`), stored),
        resolveOperation(planResultKey('deploy', `r${count}`), result),
      ]);
    const isStored = async (id: string): Promise<boolean> =>
      (await site.cluster.act(site.admin.client.get(planRunKey('deploy', id), {}))) !== undefined;
    await plans.lose(61 * 60_000);
    await site.pass(60_000);
    expect([await isStored(failed.run), await isStored('r0')]).toEqual([true, false]);
    await loseLeader(site);
    expect(await site.complete(await site.start())).toEqual(web2First);
    await site.pass(5000);
    expect(await isStored(failed.run)).toBe(false);
  });

  test('is ignored with beside, and cleared by such a run', async () => {
    const [site] = await afterFailure();
    expect(await site.complete(await site.start({ ...listed, beside: true }))).toEqual(inOrder);
    expect(await site.complete(await site.start(listed))).toEqual(inOrder);
  });

  test('stops no run that is only for its node', async () => {
    const [site] = await afterFailure(planOf(limited('fetch'), loop));
    expect(await site.complete(await site.start(on('web2')))).toEqual(['web2', 'web2', 'web2']);
  });

  test('that is newer than the stop is not cleared by its resume', async () => {
    const [site] = await afterFailure();
    const stopped = await site.start(listed);
    const again = await site.start({ plan: 'other' });
    await site.finish(again, 1, 'failed');
    expect(await causeOf(site, await site.resume(stopped))).toBe(stopFor(again));
  });

  test('is not set again by the resume of a run whose node a newer one has repaired', async () => {
    const [site, failed] = await afterFailure();
    await site.complete(await site.start());
    expect((await site.status(await site.resume(failed))).outcome).toBe('failed');
    expect(await site.complete(await site.start(listed))).toEqual(inOrder);
  });

  test.each(['stopped for it', 'inherited it'])(
    'outlasts the record of the failed run, in one that has %s',
    async (how) => {
      const site = await Site.begin(
        planOf('{ name: look, command: look, targets: db1, repeat_on_resume: true }', loop),
        3,
      );
      const failed = await site.start(on('web2'));
      await site.finish(failed, 1);
      await site.finish(failed, 1, 'failed');
      const keeper = await (how === 'inherited it' ? site.resume(failed) : site.start(listed));
      if (how === 'inherited it') await site.finish(keeper, 1, 'failed');
      const keys = [planRunKey('deploy', failed.run), planResultKey('deploy', failed.run)];
      for (const key of keys)
        await site.cluster.act(site.admin.client.batch([{ kind: 'delete', key, preconditions: {} }], {}));
      await loseLeader(site);
      expect(await site.complete(await site.start())).toEqual(['db1', ...web2First]);
    },
  );

  test("is not taken from another plan's result that a user has written", async () => {
    const [site, failed] = await afterFailure();
    const copies = [];
    for (const keyOf of [planRunKey, planResultKey]) {
      const { value = new Uint8Array() } =
        (await site.cluster.act(site.admin.client.get(keyOf('deploy', failed.run), {}))) ?? {};
      copies.push(resolveOperation(keyOf('copy', 'copied'), textOf(value)));
    }
    await site.complete(await site.start());
    await site.cluster.plans.write(copies);
    expect(await site.complete(await site.start())).toEqual(inOrder);
  });
});
