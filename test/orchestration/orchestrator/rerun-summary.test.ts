import { afterEach, expect, test } from 'vitest';
import { teamPolicies } from './support/plan-cluster.ts';
import { record, RerunCluster } from './support/rerun-cluster.ts';

let site: RerunCluster;
afterEach(() => expect(site.plans.servers.fatal).toEqual([]));

const summaryAfter = async (...write: Parameters<RerunCluster['plans']['write']>): Promise<unknown> => {
  await site.plans.write(...write);
  await site.pass(4000);
  return site.plans.rerunSummaries.at(-1);
};

test('the summary shows held nodes, a stopped PuppetDB service, and that reruns are off', async () => {
  site = await RerunCluster.begin();
  await site.add({ web1: { reads: ['shared/port'] } });
  expect(await summaryAfter([record('reruns/paused', {}), record('shared/port', {})])).toMatchObject({
    counts: [{ status: 'held', code: 'paused', count: 1 }],
    oldestOutdatedSinceMs: site.futures.get('shared/port')?.changedAtMs,
    isPuppetDbUp: undefined,
    isPermitted: true,
  });
  await site.add({ lb: { collects: true } });
  expect(site.plans.rerunSummaries.at(-1)).toMatchObject({ isPuppetDbUp: true });
  expect(await summaryAfter([{ kind: 'delete', key: 'reruns/puppetdb', preconditions: {} }])).toMatchObject({
    isPuppetDbUp: false,
  });
  expect(await summaryAfter([record('reruns/settings', { mode: 'off' })])).toBeUndefined();
});

test('the summary shows missing permissions, even before a write is refused', async () => {
  site = await RerunCluster.begin({}, { policies: teamPolicies });
  await site.add({ web2: { reads: ['shared/port'] } });
  const asWriter = async (name: string, team: string, concurrency: number): Promise<unknown> =>
    summaryAfter(
      [record('reruns/settings', { mode: 'on', concurrency })],
      await site.plans.operator(name, { team }),
    );
  expect(await asWriter('carol', 'web', 2)).toMatchObject({ isPermitted: false });
  // As a contractor, bob may do everything except order web2.
  expect(await asWriter('bob', 'contractors', 3)).toMatchObject({ isPermitted: true });
  expect(await summaryAfter([record('shared/port', {})])).toMatchObject({ isPermitted: false });
});
