/** Reruns act only on what somebody meant. */
import { describe, expect, test } from 'vitest';
import type { Manifest, ModelSite } from './support/model-site.ts';
import { balanced, codesOf, names, pool } from './support/sites.ts';

/** The three ways in which every hold ends, given how its cause goes away. */
const endings = (removeCause: (site: ModelSite) => void) =>
  [
    ['its cause is gone', removeCause],
    ["the consumer's next regular run", (site: ModelSite) => site.run('lb')],
    ['a resume', (site: ModelSite) => site.resume('lb')],
  ] as const;

const expectFreeAgain = (site: ModelSite): void => {
  site.pass(60);
  expect([site.isUpToDate('lb'), site.report('lb')?.code]).toEqual([true, 'current']);
  site.export('next', 'Member', '80');
  site.pass(30);
  expect(site.isUpToDate('lb')).toBe(true);
};

// Promise: reruns-are-safe
describe.each(['noop', 'environment'] as const)('a change from a trial (%s)', (trial) => {
  test.each(endings((site) => site.export('web1', 'Member', '80')))(
    'causes no rerun, and no other change carries it through, until %s',
    (_, end) => {
      const site = balanced({}, { reads: ['shared/version'] });
      site.export('web1', 'Member', '9999', { trial });
      site.pass(60);
      site.export('web2', 'Member', '80');
      site.put('shared/version', {});
      site.pass(600);
      site.changeLeader();
      site.pass(600);
      expect(site.reruns).toEqual([]);
      expect(site.report('lb')).toMatchObject({ status: 'held', code: 'trial' });
      end(site);
      expectFreeAgain(site);
    },
  );

  test('arrives once a real run has made the same change', () => {
    const site = balanced();
    site.export('web1', 'Member', '81', { trial });
    site.pass(60);
    site.export('web1', 'Member', '81');
    site.pass(30);
    expect(site.reruns).toEqual(['lb: web1 changed Member[web1]']);
  });

  test('is found behind any number of newer changes', () => {
    const site = balanced();
    site.export('web1', 'Member', undefined, { trial });
    site.pass(5);
    for (const node of names('new', 60)) site.export(node, 'Member', '80');
    site.pass(60);
    expect([site.reruns, codesOf(site)]).toEqual([[], ['trial']]);
  });
});

test('a value from a one-off environment causes no rerun, until the third run there', () => {
  const db: Manifest = { publishes: 'shared/db', runSeconds: 400 };
  const site = balanced({}, { reads: ['shared/db'] });
  const runIn = (environment: string, isOneOff: boolean): void => {
    db.draft = { environment };
    db.catalog = { environment };
    db.record = { one_off_environment: isOneOff };
    site.add('db', db);
    site.pass(500);
  };
  runIn('production', false);
  const rerunsAfter = [1, 2, 3].map(() => {
    runIn('feature', true);
    return site.reruns.length;
  });
  expect(rerunsAfter).toEqual([1, 1, 2]);
});

// Promise: reruns-are-safe
test.each([
  ['a key', (site: ModelSite) => site.put('shared/version', {})],
  ['an export', (site: ModelSite) => site.export('web2', 'Member', '80')],
])('a deactivated node is not rerun for %s, even once it is purged, until it is back', (_, change) => {
  const site = balanced({}, { reads: ['shared/version'] });
  site.deactivate('lb');
  change(site);
  site.pass(60);
  site.resume('lb');
  site.purge('lb');
  site.pass(60);
  expect([site.reruns, codesOf(site)]).toEqual([[], ['inactive']]);
  site.run('lb');
  expectFreeAgain(site);
});

test('a node that has come back is rerun although the PuppetDB service has stopped for good', () => {
  const site = balanced();
  site.add('app', { reads: ['shared/version'] });
  site.pass(30);
  site.deactivate('app');
  site.pass(5);
  site.stopService();
  site.run('app');
  site.put('shared/version', {});
  site.pass(60);
  expect(site.isUpToDate('app')).toBe(true);
});

// Promise: reruns-are-safe
describe('wait_for_success', () => {
  const settings = { wait_for_success: ['member'] };

  test('waits for the report of a producer without a relay, however long its run takes', () => {
    const site = balanced(settings);
    site.export('web2', 'Member', '80', { run: 'running' });
    site.pass(1200);
    expect([site.reruns, codesOf(site)]).toEqual([[], ['producer']]);
    expect(site.report('lb')?.detail).toContain("add puppetdb to the Puppet server's setting reports");
    site.producerRuns.delete('web2');
    site.pass(2);
    expect(site.reruns).toEqual(['lb: web2 exported Member[web2]']);
  });

  test.each(endings((site) => site.add('web2', { exports: () => ({ Member: '80' }) })))(
    'holds the export of a failed run, until %s',
    (_, end) => {
      const site = balanced(settings);
      site.add('web2', { exports: () => ({ Member: '80' }), failing: ['Service[app]'] });
      site.pass(600);
      site.export('web3', 'Member', '80');
      site.pass(600);
      expect(site.reruns).toEqual([]);
      expect(site.report('lb')).toMatchObject({
        code: 'producer_failed',
        needsAttention: true,
        reason: expect.stringContaining('(the Puppet run on web2 failed)'),
      });
      end(site);
      expectFreeAgain(site);
    },
  );

  test('does not delay a removal', () => {
    const site = balanced(settings);
    site.export('web1', 'Member', undefined, { run: 'failed' });
    site.pass(4);
    expect(site.reruns).toHaveLength(1);
  });

  test('does not apply to other types, whose reason says that the run failed', () => {
    const site = balanced({ wait_for_success: ['Other'] });
    site.add('app', { exports: () => ({ Member: 'rule' }), failing: ['Exec[migrate]'] });
    site.pass(30);
    expect(site.reruns).toEqual(['lb: app exported Member[app] (the Puppet run on app failed)']);
  });
});

test('a key causes no rerun while PuppetDB cannot be checked, since that may hide a dangerous change', () => {
  const site = pool(1, 1, {}, { reads: ['shared/version'] });
  site.add('app', { reads: ['shared/version'] });
  site.pass(30);
  site.put('reruns/puppetdb', 'expired');
  site.put('shared/version', {});
  site.pass(60);
  expect([site.starts.map(({ node }) => node), site.report('lb1')?.code]).toEqual([['app'], 'unknown']);
  site.put('reruns/puppetdb', {});
  site.pass(30);
  expect(site.isUpToDate('lb1')).toBe(true);
});

test('no consumer is current while the PuppetDB service is behind, but known changes arrive', () => {
  const site = balanced();
  site.put('reruns/puppetdb', { behindMs: 41_500, behindOnly: ['Other'] });
  expect(site.report('lb')?.status).toBe('current');
  site.put('reruns/puppetdb', { behindMs: 41_500 });
  expect(site.report('lb')?.detail).toContain('the PuppetDB service is 42 s behind');
  site.export('web2', 'Member', '80');
  site.pass(4);
  expect(site.reruns).toHaveLength(1);
});

// Promise: reruns-are-safe
test.each([
  ['a trial that it has yet to report', { trial: 'noop' } as const, 'trial'],
  ['a harmless change', {}, 'current'],
])('a service that is behind is asked first, and shows %s', (_, run, code) => {
  const site = balanced({}, { reads: ['shared/version'] });
  site.lateTypes.add('Member');
  site.export('web2', 'Member', '8080', run);
  site.put('reruns/puppetdb', { behindMs: 600_000 });
  site.pass(5);
  site.put('shared/version', {});
  site.pass(30);
  site.put('reruns/puppetdb', {});
  expect([site.reruns.length, codesOf(site)]).toEqual([code === 'trial' ? 0 : 1, [code]]);
});

test("the mode report in a node's own Hiera data holds that node, but the site's earlier mode does not", () => {
  const site = pool(1, 2, { mode: 'report' }, { draft: { report_only: true } });
  site.put('reruns/settings', { mode: 'on' });
  site.run('lb1');
  site.pass(30);
  site.export('web2', 'Member', '80');
  site.pass(60);
  expect([site.starts.map(({ node }) => node), site.report('lb1')?.code]).toEqual([['lb2'], 'report']);
});
