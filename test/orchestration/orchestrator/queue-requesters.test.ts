/** The queue as a requester sees it, who may read little. */
import { describe, expect, test } from 'vitest';
import {
  addSchedule,
  publishPlans,
  resumeRun,
  startPublished,
} from '../../../src/orchestration/operations/index.ts';
import type { RunAddress } from '../../../src/orchestration/operations/index.ts';
import { Site } from './support/queue-site.ts';

describe('the requester of a published plan', () => {
  const begin = async (): Promise<Site> => {
    const site = await Site.begin(
      'steps: [{ name: update, command: update, targets: web*, concurrency: 1 }]',
    );
    await site.cluster.act(publishPlans(site.admin, { plan: 'deploy' }));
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
    expect(await site.awaitedBy(second, 'dev')).toEqual([first.run]);
    expect(site.working(first, second)).toEqual(['web1', '']);
    await site.finish(first, 2);
    expect(site.working(first, second)).toEqual(['', 'web1']);
  });

  test('takes first the node that another person has left half-way', async () => {
    const site = await begin();
    const first = await request(site, 'eve');
    await site.finish(first, 1);
    await site.cancel(first);
    expect(await site.complete(await request(site, 'dev'))).toEqual(['web2', 'web1']);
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

  test('waits for a plan that they may not read', async () => {
    const site = await begin();
    const first = await site.start({ plan: 'other' });
    expect(await site.awaitedBy(await request(site, 'dev'), 'dev')).toEqual([first.run]);
  });
});
