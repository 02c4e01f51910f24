/** What a start says about other runs, also to a requester who may read little. */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import {
  addSchedule,
  previewPublished,
  publishPlans,
  resumeRun,
  startPublished,
} from '../../../src/orchestration/operations/index.ts';
import type { RunAddress } from '../../../src/orchestration/operations/index.ts';
import { LastRuns } from '../../../src/orchestration/plans/index.ts';
import { limited, loop, plain, planOf, Site } from './support/queue-site.ts';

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
