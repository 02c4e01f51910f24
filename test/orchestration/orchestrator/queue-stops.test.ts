/** When a run stops for a half-way node that it cannot take first, and what it does before that. */
import { describe, expect, test } from 'vitest';
import { resumeRun } from '../../../src/orchestration/operations/index.ts';
import type { RunAddress } from '../../../src/orchestration/operations/index.ts';
import {
  ask,
  cleanup,
  limited,
  loop,
  one,
  plain,
  planOf as planOfAnyOrder,
  Site,
} from './support/queue-site.ts';

/** The list keeps web2 from going first. */
const planOf = (...steps: readonly string[]): string =>
  planOfAnyOrder(...steps).replace('"web*"', '"web1, web2"');
const onWeb1 = { parameters: { nodes: 'web1' } };
const onWeb2 = { parameters: { nodes: 'web2' } };
const reversed = { parameters: { nodes: 'web2, web1' } };

// Promise: half-way-nodes-go-first
describe('a run', () => {
  const stopOf = async (site: Site, run: RunAddress): Promise<string | undefined> =>
    /^run (.*) half-way, .* resume this run$/.exec((await site.status(run)).cause ?? '')?.[1];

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
      const resumed = await site.resume(second);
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

  test('stops for a run that many on other nodes have followed', async () => {
    const site = await Site.begin(planOf(limited('update')));
    const failed = await site.start({ parameters: { nodes: 'web2' } });
    await site.finish(failed, 1, 'failed');
    for (let count = 0; count < 10; count += 1)
      await site.finish(await site.start({ parameters: { nodes: 'db1' } }), 1);
    const [first, second] = [await site.start({ parameters: { nodes: 'web1' } }), await site.start()];
    await site.finish(first, 1);
    expect(await stopOf(site, second)).toBe(`${failed.run} has left web2`);
  });

  test('continues if the node is not in its group, or is one that it inherits', async () => {
    const site = await Site.begin(planOf(loop, cleanup('db1')));
    const first = await site.start();
    await site.finish(first, 2);
    await site.finish(first, 1, 'failed');
    await site.finish(first, 1);
    const second = await site.start({ parameters: { nodes: 'db1' } });
    const resumed = await site.resume(first);
    expect(site.working(second, resumed)).toEqual(['db1', '']);
    await site.complete(second);
    expect(site.working(resumed)).toEqual(['web2']);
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
      const second = await site.start(reversed);
      if (how === 'is cancelled') await site.cancel(first);
      else {
        await site.pass(6000);
        await site.finish(first, orders);
        if (site.working(first)[0] === 'db1') await site.finish(first, 1, 'failed');
      }
      expect((await site.status(first)).outcome).toMatch(/failed|timed_out|cancelled/);
      await site.pass(6000);
      expect(site.working(second)).toEqual(['web2']);
    });
  });

  test('continues if the first has failed only for a node that is switched off', async () => {
    const site = await Site.begin(planOf(limited('update', ', begin_within: 5s')));
    site.switchOff('web1');
    const [first, second] = [await site.start(), await site.start(reversed)];
    await site.pass(3000);
    expect((await site.status(first)).outcome).toBe('failed');
    expect(site.working(second)).toEqual(['web2']);
  });

  test('stops for a node that was drained on its balancer, and has then begun no order', async () => {
    const site = await Site.begin(planOf(loop), 1, impatient.replace('targets: $node', 'targets: db1'));
    site.switchOff('web1');
    const [first, second] = [await site.start(), await site.start(reversed)];
    await site.finish(first, 1);
    await site.pass(6000);
    expect(await stopOf(site, second)).toBe(`${first.run} has left web1`);
  });

  test('stops for a node that was lost during an order, and has then missed its retry', async () => {
    const site = await Site.begin(
      planOf(limited('update', ', begin_within: 2s, tries: 2, try_sleep: 1s, max_failures: 0')),
    );
    const [first, second] = [await site.start(), await site.start(reversed)];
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
    const third = await site.start(reversed);
    await site.pass(6000);
    expect(await stopOf(site, third)).toBe(`${failed.run} has left web1`);
  });

  test('continues if the first has tolerated the failure', async () => {
    const site = await Site.begin(planOf(limited('update', ', max_failures: 1')));
    const [first, second] = [await site.start(), await site.start(reversed)];
    await site.finish(first, 1, 'failed');
    await site.finish(first, 1);
    expect(site.working(second)).toEqual(['web2']);
  });

  test('stops for what has happened while it waited for an approval', async () => {
    const site = await Site.begin(planOf(ask, loop));
    const [failed, asking] = [await site.start(onWeb2), await site.start()];
    await site.approve(failed);
    await site.finish(failed, 1, 'failed');
    await site.approve(asking);
    expect(await stopOf(site, asking)).toBe(`${failed.run} has left web2`);
  });

  /** The first run has muted and been approved, after the second, which is older, has failed on web2. */
  const stopAfterPreparing = async (site: Site): Promise<readonly [RunAddress, RunAddress]> => {
    const [second, first] = [await site.start(onWeb2), await site.start()];
    for (const run of [second, first]) await site.finish(run, 1);
    await site.approve(second);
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
    expect(await stopOf(site, first)).toBe(`${second.run} has left web2`);
    expect((await site.status(first)).steps.at(-1)).toMatchObject({ name: 'clear', status: 'changed' });
    await site.complete(repair);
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
    ['a skipped test', [loop, plain('smoke', 'db1'), rollback.replace('web.failed', 'smoke.skipped')]],
    [
      'a loop, by another loop',
      [loop, '{ name: undo, plan: one, for_each: { node: $nodes }, when: web.failed, always: true }'],
    ],
  ])('neither runs nor names the rollback of %s, which has given no order', async (_, steps) => {
    const site = await Site.begin(planOf(plain('mute', 'db1'), ask, ...steps, cleanup('db1')));
    const [first] = await stopAfterPreparing(site);
    expect(site.working(first)).toEqual(['db1']);
    await site.finish(first, 1);
    expect((await site.status(first)).cause).toMatch(/half-way, .* and then resume this run$/);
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
    expect((await site.status(first)).cause).toMatch(/half-way, .* and then resume this run$/);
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
      const [first, second] = [await site.start(options), await site.start(onWeb2)];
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
    const [first, second] = [await site.start(), await site.start(onWeb2)];
    await site.approve(second);
    await site.cancel(second);
    await site.refuse(first, 'bad build');
    expect(site.working(first)).toEqual(['db1']);
  });

  test('does not clean up after a mere approval', async () => {
    const site = await Site.begin(planOf(ask, loop, cleanup('db1')));
    const [second, first] = [await site.start(onWeb2), await site.start()];
    await site.approve(second);
    await site.approve(first);
    await site.cancel(second);
    expect(await stopOf(site, first)).toBe(`${second.run} has left web2`);
  });

  test.each([
    ['stops before its next step', [limited('report').replace('$nodes', 'db1')], 'failed'],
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
    const first = await site.start(onWeb1);
    await site.finish(first, 1);
    const second = await site.start(onWeb1);
    await site.cancel(second);
    await site.approve(first);
    await site.complete(first);
    expect((await site.status(first)).outcome).toBe('ok');
    expect(await stopOf(site, await site.start(reversed))).toBe(`${second.run} has left web1`);
  });
});
