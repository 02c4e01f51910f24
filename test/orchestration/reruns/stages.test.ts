import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { digestOf } from '../../../src/orchestration/reruns/digests.ts';
import { ModelSite, type Manifest } from './support/model-site.ts';
import { codesOf, names, pool, runUnobserved } from './support/sites.ts';

/** How many reruns have started in each second in which any has. */
const batchesOf = ({ starts }: ModelSite): readonly number[] =>
  [...new Set(starts.map(({ atMs }) => atMs))].map(
    (atMs) => starts.filter((start) => start.atMs === atMs).length,
  );

const ranTogether = ({ starts }: ModelSite, pair: readonly string[]): boolean =>
  starts.some(({ node, beside }) => pair.includes(node) && beside.some((other) => pair.includes(other)));

const manifestOf = (site: ModelSite, node: string): Manifest => site.manifests.get(node) ?? {};

// Promise: reruns-are-safe
describe('a change reaches its consumers in stages', () => {
  test.each([
    [1, [1]],
    [2, [1, 1]],
    [4, [1, 2, 1]],
    [30, [1, 2, 4, 8, 8, 7]],
  ])('%i consumers run in batches of %j', (count, batches) => {
    const site = pool(1, count);
    site.export('web2', 'Member', '80');
    site.pass(100);
    expect(batchesOf(site)).toEqual(batches);
  });

  test.each([
    ['other types', ['Check'], ['Member']],
    ['the same export', ['Member', 'Check'], ['Member']],
  ])('a pair does not run together after other consumers of %s have gone first', (_, others, own) => {
    const site = new ModelSite();
    for (const node of names('a', 7)) site.add(node, { collects: others });
    for (const node of names('lb', 2)) site.add(node, { collects: own });
    site.pass(30);
    site.add('web', { exports: () => ({ Member: '80', Check: 'ping' }) });
    site.pass(100);
    expect([site.reruns.length, ranTogether(site, ['lb1', 'lb2'])]).toEqual([9, false]);
  });

  test('a pair does not run together however changes overlap', async () => {
    const event = fc.record({ node: fc.nat(3), seconds: fc.nat(15) });
    await fc.assert(
      fc.property(fc.array(event, { maxLength: 12, size: 'max' }), (events) => {
        const site = pool(2, 2, { node_interval_ms: 0 }, { reads: ['shared/version'] });
        for (const [at, { node, seconds }] of events.entries()) {
          if (node === 0) site.put('shared/version', { at });
          else site.export(`web${node}`, 'Member', `${80 + (at % 3)}`);
          site.pass(seconds);
        }
        site.pass(60);
        expect([ranTogether(site, ['lb1', 'lb2']), ...codesOf(site)]).toEqual([false, 'current', 'current']);
      }),
      { numRuns: 30 },
    );
  });

  test('a pair does not run together if the change is reverted while the second applies it', () => {
    const site = pool(1, 2, { node_interval_ms: 0 });
    site.export('web1', 'Member', '81');
    while (site.starts.length < 2) site.pass(1);
    site.export('web1', 'Member', '80');
    site.pass(60);
    expect([ranTogether(site, ['lb1', 'lb2']), site.reruns.length]).toEqual([false, 4]);
  });

  test('a regular run of the first counts as its stage', () => {
    const site = pool(1, 2);
    site.export('web2', 'Member', '80');
    site.run('lb2');
    site.pass(9);
    expect(site.report('lb1')?.detail).toBe(
      'waiting for lb2, because a change reaches its consumers in stages',
    );
    site.pass(1);
    expect(site.reruns).toHaveLength(1);
  });

  test.each([
    ['slow', 184, (site: ModelSite) => (manifestOf(site, 'lb1').runSeconds = 3000)],
    [
      'disabled',
      4,
      (site: ModelSite) => (manifestOf(site, 'lb1').orderResult = { outcome: 'skipped', cause: 'off' }),
    ],
    [
      'slow and sends no heartbeats',
      784,
      (site: ModelSite) => Object.assign(manifestOf(site, 'lb1'), { runSeconds: 3000, heartbeatSeconds: 0 }),
    ],
    ['offline', 4, (site: ModelSite) => site.put('nodes/lb1/relay/connection', 'rejected')],
  ])('a first consumer that is %s delays the second by at most %i s', (_, seconds, hinder) => {
    const site = pool(1, 2, {}, { graceSeconds: 600 });
    hinder(site);
    site.export('web2', 'Member', '80');
    site.pass(seconds);
    expect(site.starts.at(-1)?.node).toBe('lb2');
  });

  test('a slow consumer is waited for again once its heartbeats stop', () => {
    const site = pool(1, 3, {}, { graceSeconds: 600 });
    Object.assign(manifestOf(site, 'lb1'), { runSeconds: 3000, heartbeatSeconds: 200 });
    manifestOf(site, 'lb2').runSeconds = 120;
    site.export('web2', 'Member', '80');
    site.pass(890);
    expect(site.starts.map(({ node }) => node)).toEqual(['lb1', 'lb2']);
    site.pass(20);
    expect(site.starts).toHaveLength(3);
  });
});

// Promise: reruns-are-safe
describe('a change that breaks its consumers', () => {
  test.each([
    [2, 1],
    [3, 1],
    [5, 2],
    [20, 10],
  ])('of %i breaks %i, whatever failures_max allows, and its fix reaches all', (count, broken) => {
    const site = pool(1, count, { failures_max: 100 }, { failing: ['Exec[old cron job]'] });
    site.export('web2', 'Member', 'broken');
    site.pass(2 * 3600);
    expect(site.down.size).toBe(broken);
    site.export('web2', 'Member', '80');
    site.pass(200);
    expect([site.down.size, names('lb', count).every((node) => site.isUpToDate(node))]).toEqual([0, true]);
  });

  test('is not carried to the second of a pair by other changes, however many', () => {
    const site = pool(1, 2, {}, { reads: ['shared/version'] });
    site.export('web2', 'Member', 'broken');
    site.pass(60);
    site.put('shared/version', {});
    for (const node of names('new', 60)) site.export(node, 'Member', '80');
    site.changeLeader();
    site.pass(600);
    expect([[...site.down], site.report('lb2')?.code]).toEqual([['lb1'], 'bad_change']);
    expect(site.report('lb2')?.failedNodes).toEqual(['lb1']);
  });

  test('is not carried to the second by a change that does not make the first try its restart again', () => {
    const site = pool(1, 2, {}, { reads: ['shared/version'] });
    site.export('web2', 'Member', 'broken');
    site.pass(60);
    site.put('shared/version', {});
    site.pass(600);
    expect([[...site.down], site.report('lb2')?.code]).toEqual([['lb1'], 'bad_change']);
  });

  test.each([60, 25 * 3600])(
    'spares the second, %i s after both began to fail on a change by the same producer',
    (seconds) => {
      const site = pool(2, 2);
      site.export('web2', 'Member', '81');
      for (const node of names('lb', 2)) {
        manifestOf(site, node).failing = ['Package[mirror]'];
        site.run(node);
      }
      site.pass(30);
      site.nowMs += seconds * 1000;
      site.export('web2', 'Member', 'broken');
      site.pass(600);
      expect(site.down.size).toBe(1);
      site.export('web2', 'Member', '80');
      site.pass(60);
      expect([site.down.size, site.isUpToDate('lb1'), site.isUpToDate('lb2')]).toEqual([0, true, true]);
    },
  );

  test.each([
    { accepted: 'lb2', arrives: true },
    { accepted: 'lb1', arrives: false },
  ])(
    'leaves an earlier failure as it was once it is fixed, after resume of $accepted',
    ({ accepted, arrives }) => {
      const site = pool(2, 2);
      manifestOf(site, 'lb1').failing = ['Package[mirror]'];
      site.export('web1', 'Member', '81');
      site.pass(60);
      site.resume(accepted);
      site.pass(60);
      site.export('web2', 'Member', 'broken');
      site.run('lb1');
      site.pass(60);
      site.run('lb1');
      site.pass(60);
      expect([...site.down]).toEqual(['lb1']);
      site.export('web2', 'Member', '82');
      site.pass(120);
      expect([site.down.size, site.isUpToDate('lb2')]).toEqual([0, arrives]);
    },
  );

  test.each([
    ['alone', () => undefined],
    ['with another change', (site: ModelSite) => site.put('members/web4', {})],
  ])('stays stopped under a new leader if it is the deletion of a key, %s', (_, change) => {
    const site = new ModelSite();
    for (const node of names('web', 3)) site.put(`members/${node}`, {});
    for (const node of names('lb', 2)) site.add(node, { reads: ['members/*'] });
    site.pass(30);
    manifestOf(site, 'lb1').failing = ['Exec[needs web2]'];
    site.delete('members/web2');
    site.pass(60);
    site.changeLeader();
    change(site);
    site.pass(60);
    expect([site.isUpToDate('lb2'), site.report('lb2')?.code]).toEqual([false, 'bad_change']);
    manifestOf(site, 'lb1').failing = [];
    site.put('members/web2', {});
    site.pass(60);
    expect(codesOf(site)).toEqual(['current', 'current']);
  });

  test.each([
    [
      'disabled',
      (site: ModelSite) => (manifestOf(site, 'lb1').orderResult = { outcome: 'skipped', cause: 'off' }),
    ],
    [
      'in noop',
      (site: ModelSite) => site.put('reruns/drafts/lb1/dry', { complete: true, noop: true, inputs: [] }),
    ],
  ])('lets its fix reach the second while the broken node is %s', (_, hinder) => {
    const site = pool(1, 2);
    site.export('web2', 'Member', 'broken');
    site.pass(60);
    hinder(site);
    site.pass(60);
    expect(site.report('lb2')?.code).toBe('bad_change');
    site.export('web2', 'Member', '80');
    site.pass(30);
    expect(site.isUpToDate('lb2')).toBe(true);
  });

  test('is not suspected of a failure from before an upgrade', () => {
    const site = pool(1, 2, {}, { failing: ['Exec[old cron job]'] });
    for (const node of names('lb', 2))
      site.put(`reruns/nodes/${node}`, { ...site.stateOf(node), failures: undefined });
    site.changeLeader();
    site.export('web2', 'Member', '80');
    site.pass(60);
    expect([site.isUpToDate('lb2'), site.stateOf('lb1').broken]).toEqual([true, undefined]);
  });

  test('is still stopped after an idle run of the broken node, which does not try the restart again', () => {
    const site = pool(1, 2);
    site.export('web2', 'Member', 'broken');
    site.pass(60);
    site.run('lb1');
    site.pass(60);
    expect([...site.down]).toEqual(['lb1']);
  });

  test.each([
    ['the broken node is resumed', (site: ModelSite) => [site.pass(60), site.resume('lb1')]],
    [
      'its report arrives together with those of idle runs',
      (site: ModelSite) => runUnobserved(site, 'lb1', 3),
    ],
    [
      'a new leader finds several reports',
      (site: ModelSite) => [runUnobserved(site, 'lb1', 2), site.changeLeader()],
    ],
    ['its draft is lost', (site: ModelSite) => (manifestOf(site, 'lb1').draft = null)],
    [
      'it breaks while the PuppetDB service is down',
      (site: ModelSite) => [site.stopService(), site.run('lb1'), site.pass(15), site.startService()],
    ],
    [
      'a key changes with it, and then again',
      (site: ModelSite) => [site.put('shared/version', {}), site.pass(60), site.put('shared/version', {})],
    ],
  ])('spares the second if %s', (_, disturb) => {
    const site = pool(1, 2, {}, { reads: ['shared/version'] });
    site.export('web2', 'Member', 'broken');
    disturb(site);
    site.pass(120);
    expect([[...site.down], site.report('lb2')?.code]).toEqual([['lb1'], 'bad_change']);
  });

  test.each([
    [2, 1],
    [10, 3],
  ])('by cutting them off reaches, of %i, only %i until those are heard from', (count, lost) => {
    const site = pool(1, count, {}, { graceSeconds: 600 });
    site.export('web2', 'Member', 'firewall');
    site.pass(3 * 3600);
    expect(site.cutOff.size).toBe(lost);
    expect(site.report(count === 2 ? 'lb2' : 'lb9')?.detail).toContain(
      'went offline while applying the change by web2',
    );
    for (const reconnect of site.cutOff.values()) reconnect();
    site.pass(5);
    expect(site.starts.length).toBeGreaterThan(lost);
  });

  test('stays stopped, and its fix arrives, with a state and a module of the previous release', () => {
    const site = pool(1, 2, {}, { record: { restarted: undefined } });
    site.export('web2', 'Member', 'broken');
    site.pass(60);
    const state = site.stateOf('lb1');
    const fields = 'causes suspects source input change part reason health isRefresh atMs'.split(' ');
    site.put('reruns/nodes/lb1', { ...state, broken: JSON.parse(JSON.stringify(state.broken, fields)) });
    site.changeLeader();
    site.run('lb1');
    site.pass(60);
    expect(codesOf(site)).toEqual(['failed', 'bad_change']);
    site.export('web2', 'Member', '80');
    site.pass(60);
    expect(codesOf(site)).toEqual(['current', 'current']);
  });

  test('does not leave two nodes that failed by chance waiting for each other', () => {
    const site = pool(1, 2);
    site.export('web2', 'Member', '80');
    site.add('lb1', { collects: ['Member'], failing: ['Package[mirror]'] });
    site.pass(15);
    site.export('web3', 'Member', '80');
    site.add('lb2', { collects: ['Member'], failsToCompile: true });
    for (const node of names('lb', 2)) site.manifests.set(node, { collects: ['Member'] });
    site.pass(11);
    site.export('web4', 'Member', '80');
    site.pass(90);
    expect(codesOf(site)).toEqual(['current', 'current']);
  });

  test('is stopped if a regular run was the first to break', () => {
    const site = pool(1, 2);
    site.export('web2', 'Member', 'broken');
    site.run('lb2');
    site.pass(60);
    expect([site.reruns, site.report('lb1')?.code]).toEqual([[], 'bad_change']);
  });

  test('is shown with the error, without the values that Puppet quotes', () => {
    const site = pool(1, 2);
    site.export('web2', 'Member', 'broken');
    site.pass(60);
    const error = 'Service[haproxy] failed: Failed to call refresh: … returned 1';
    expect(site.reports().map(({ detail, needsAttention }) => [detail, needsAttention])).toEqual([
      [`its last Puppet run failed, after web2 exported Member[web2]: ${error}`, true],
      [`stopped, because Puppet failed on lb1 after the change by web2: ${error}`, true],
    ]);
  });

  test.each([
    ['a regular run', (site: ModelSite) => site.run('lb2')],
    ['a resume', (site: ModelSite) => site.resume('lb2')],
    [
      'the recovery of a node that failed by chance',
      (site: ModelSite) => site.add('lb1', { collects: ['Member'] }),
    ],
  ])('is held until %s, and later changes are not', (_, end) => {
    const site = pool(1, 2);
    manifestOf(site, 'lb1').failing = ['Package[mirror]'];
    site.export('web2', 'Member', '80');
    site.pass(600);
    expect(site.report('lb2')?.code).toBe('bad_change');
    end(site);
    site.pass(30);
    expect(site.isUpToDate('lb2')).toBe(true);
    site.export('web2', 'Member', '81');
    site.pass(60);
    expect(site.isUpToDate('lb2')).toBe(true);
  });

  test('stays stopped while the broken node is offline, until the producer changes it again', () => {
    const site = pool(1, 2);
    site.export('web2', 'Member', 'broken');
    site.pass(60);
    site.put('nodes/lb1/relay/connection', 'rejected');
    site.pass(600);
    expect([...site.down]).toEqual(['lb1']);
    site.export('web2', 'Member', '80');
    site.pass(30);
    expect(site.isUpToDate('lb2')).toBe(true);
  });

  test('stays stopped after an upgrade', () => {
    const site = pool(1, 2);
    site.export('web2', 'Member', 'bad');
    site.pass(60);
    const state = site.stateOf('lb1');
    const broken = { causes: [digestOf('Member <<| |>> web2')], health: 2, atMs: site.nowMs };
    site.put('reruns/nodes/lb1', { ...state, applied: undefined, broken });
    site.pass(60);
    expect([site.reruns.length, site.report('lb2')?.code]).toEqual([1, 'bad_change']);
  });

  test('is not suspected of the stray failures among very many regular runs', () => {
    const site = new ModelSite({ consumers_max: 5 });
    for (const node of names('node', 12)) site.add(node, { collects: ['Sshkey'] });
    site.add('lb', { collects: ['Sshkey', 'Member'] });
    site.pass(30);
    site.export('web1', 'Sshkey', 'key');
    for (const node of names('node', 3)) manifestOf(site, node).failing = ['Package[mirror]'];
    for (const node of names('node', 12)) site.run(node);
    site.pass(30);
    site.export('web2', 'Member', '80');
    site.pass(30);
    expect(site.reruns).toEqual(['lb: web2 exported Member[web2]']);
  });
});
