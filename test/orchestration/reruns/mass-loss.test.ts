import { describe, expect, test } from 'vitest';
import { ModelSite } from './support/model-site.ts';
import { codesOf, names, pool } from './support/sites.ts';

interface Members {
  readonly site: ModelSite;
  readonly add: (...nodes: readonly string[]) => void;
  readonly remove: (...nodes: readonly string[]) => void;
}

const kinds: Readonly<Record<string, (count: number) => Members>> = {
  exports: (count) => {
    const site = pool(count, 1);
    return {
      site,
      add: (...nodes) => nodes.forEach((node) => site.export(node, 'Member', '80')),
      remove: (...nodes) => site.deactivate(...nodes),
    };
  },
  keys: (count) => {
    const site = new ModelSite();
    const keysOf = (nodes: readonly string[]) =>
      nodes.flatMap((node) => [`nodes/${node}/out/a`, `nodes/${node}/out/b`]);
    const add = (...nodes: readonly string[]): void => keysOf(nodes).forEach((key) => site.put(key, {}));
    add(...names('web', count));
    site.add('lb1', { reads: ['nodes/*/out/*'] });
    site.pass(30);
    return { site, add, remove: (...nodes) => keysOf(nodes).forEach((key) => site.delete(key)) };
  },
};

// Promise: reruns-are-safe
describe.each(Object.entries(kinds))('members that are %s', (_, membersOf) => {
  test('a loss of most of them is held, across elections and while they come back', () => {
    const { site, add, remove } = membersOf(20);
    remove(...names('web', 20));
    site.pass(3600);
    expect(site.report('lb1')).toMatchObject({
      code: 'mass_loss',
      detail: expect.stringContaining('0 of its 20'),
    });
    for (const node of names('web', 17)) {
      site.changeLeader();
      add(node);
      site.pass(60);
    }
    expect(site.reruns).toEqual([]);
    add('web18');
    site.pass(30);
    expect(site.isUpToDate('lb1')).toBe(true);
  });

  test.each([
    ['is applied', {}],
    ['is still being compiled', { compileSeconds: 8 }],
  ])('a loss is held although an earlier catalog %s, and the leader changes', (_name, manifest) => {
    const { site, remove } = membersOf(20);
    site.add('lb1', { ...site.manifests.get('lb1'), ...manifest });
    site.pass(2);
    remove(...names('web', 20));
    site.pass(2);
    site.changeLeader();
    site.pass(120);
    expect([site.reruns, codesOf(site)]).toEqual([[], ['mass_loss']]);
  });

  test('neither a failed compilation nor an upgrade ends the hold', () => {
    const { site, add, remove } = membersOf(20);
    remove(...names('web', 20));
    site.pass(120);
    const state = site.stateOf('lb1');
    const headcounts = state.headcounts?.map(({ name, count, isHeld }) => ({ name, count, isHeld }));
    site.put('reruns/nodes/lb1', { ...state, headcounts });
    site.add('lb1', { ...site.manifests.get('lb1'), failsToCompile: true });
    site.pass(60);
    add(...names('web', 12));
    site.pass(60);
    expect([site.reruns, codesOf(site)]).toEqual([[], ['mass_loss']]);
  });

  test('a new leader holds a loss that no leader has seen', () => {
    const { site, remove } = membersOf(5);
    remove(...names('web', 3));
    site.changeLeader();
    site.pass(60);
    expect([site.reruns, codesOf(site)]).toEqual([[], ['mass_loss']]);
  });

  test.each([
    { seconds: 60, reruns: 4, code: 'mass_loss' },
    { seconds: 700, reruns: 8, code: 'current' },
  ])('eight that leave $seconds s apart cause $reruns reruns', ({ seconds, reruns, code }) => {
    const { site, remove } = membersOf(8);
    for (const node of names('web', 8)) {
      remove(node);
      site.pass(seconds);
    }
    site.pass(3600);
    expect([site.reruns.length, codesOf(site)]).toEqual([reruns, [code]]);
  });

  test.each([
    { back: 'web', seconds: 30, code: 'mass_loss' },
    { back: 'next', seconds: 30, code: 'mass_loss' },
    { back: 'web', seconds: 700, code: 'current' },
    { back: 'next', seconds: 700, code: 'current' },
  ])(
    'two losses around a hold of $seconds s give $code, if nodes named $back end the hold',
    ({ back, seconds, code }) => {
      const { site, add, remove } = membersOf(12);
      remove(...names('web', 12).slice(7));
      site.pass(30);
      remove(...names('web', 7));
      site.pass(seconds);
      add(...names(back, 7));
      site.pass(30);
      expect(codesOf(site)).toEqual(['current']);
      remove(...names(back, 2));
      site.pass(30);
      expect(codesOf(site)).toEqual([code]);
    },
  );

  test('after a regular run during a hold, an earlier loss no longer counts', () => {
    const { site, add, remove } = membersOf(20);
    remove(...names('web', 20).slice(10));
    site.pass(30);
    remove(...names('web', 10));
    site.pass(120);
    site.run('lb1');
    site.pass(1);
    add(...names('web', 10));
    site.pass(5);
    remove('web1', 'web2');
    site.pass(60);
    expect([site.isUpToDate('lb1'), codesOf(site)]).toEqual([true, ['current']]);
  });

  test('a loss during a regular run is held although its draft arrives late', () => {
    const { site, remove } = membersOf(20);
    remove(...names('web', 20).slice(6));
    site.pass(120);
    const manifest = site.manifests.get('lb1');
    site.add('lb1', { ...manifest, compileSeconds: 30 });
    site.pass(2);
    remove(...names('web', 6));
    site.pass(15);
    site.changeLeader();
    site.pass(120);
    expect([site.reruns, codesOf(site)]).toEqual([[], ['mass_loss']]);
  });

  test.each([1, 2, 5])('retiring one of %i is fast', (count) => {
    const { site, remove } = membersOf(count);
    remove('web1');
    site.pass(3);
    expect(site.reruns).toHaveLength(1);
  });

  test.each([
    ['a regular run', (site: ModelSite) => site.run('lb1')],
    ['a resume', (site: ModelSite) => site.resume('lb1')],
  ])('the hold ends with %s, and does not come back', (_name, end) => {
    const { site, add, remove } = membersOf(9);
    remove(...names('web', 7));
    site.pass(60);
    end(site);
    site.pass(30);
    expect(site.isUpToDate('lb1')).toBe(true);
    add('next');
    site.pass(30);
    remove('next');
    site.pass(30);
    expect([site.isUpToDate('lb1'), codesOf(site)]).toEqual([true, ['current']]);
  });
});

test('an empty PuppetDB is held even if each input had only one producer', () => {
  const site = pool(1, 1);
  site.emptyPuppetDb();
  site.pass(600);
  expect(site.reruns).toEqual([]);
  expect(site.report('lb1')?.detail).toContain('PuppetDB has 0 of its 2 active nodes left');
});

test('nodes that leave PuppetDB during a rerun count towards a later loss, even if they were most of them', () => {
  const site = new ModelSite();
  for (const node of names('web', 20)) site.export(node, node === 'web1' ? 'Member' : 'Other', '80');
  site.export('db', 'Database', '5432');
  site.add('lb1', { collects: ['Member', 'Database'] });
  site.pass(120);
  site.deactivate('db');
  site.pass(5);
  expect([...site.running.keys()]).toEqual(['lb1']);
  site.deactivate(...names('web', 20).slice(8));
  site.pass(30);
  site.deactivate(...names('web', 4));
  site.pass(60);
  expect([site.reruns.length, site.report('lb1')?.code]).toEqual([1, 'mass_loss']);
});

test.each([
  ['before it', 0],
  ['during the rerun before it', 5],
])('nodes that leave PuppetDB during a regular run count, although it ends a hold from %s', (_, seconds) => {
  const site = pool(4, 1);
  const others = names('other', 36);
  for (const node of others) site.export(node, 'Other', '1');
  site.run('lb1');
  site.pass(120);
  site.deactivate('web1');
  site.pass(seconds);
  site.deactivate(...others.slice(15));
  site.pass(30);
  site.deactivate('web2');
  site.run('lb1');
  site.pass(3);
  site.deactivate(...others.slice(8, 15));
  site.pass(30);
  expect(codesOf(site)).toEqual(['current']);
  site.deactivate('web3', ...others.slice(4, 8));
  site.pass(120);
  expect(site.report('lb1')?.detail).toContain('PuppetDB has 6 of its 18 active nodes left');
});

test.each([0, 1])('PuppetDB is compared with the last run, if %i more leave during a rerun', (count) => {
  const site = pool(4, 1);
  const others = names('other', 21);
  for (const node of others) site.export(node, 'Other', '1');
  site.run('lb1');
  for (const at of [0, 4, 8]) {
    site.pass(700);
    site.deactivate(...others.slice(at, at + 4));
  }
  site.pass(700);
  site.deactivate('web1');
  site.pass(5);
  site.deactivate(...others.slice(12, 12 + count));
  site.pass(60);
  site.deactivate('web2');
  site.pass(60);
  expect([site.reruns.length, codesOf(site)]).toEqual([1, ['mass_loss']]);
  site.run('lb1');
  site.pass(60);
  expect(codesOf(site)).toEqual(['current']);
});

test('a compilation that fails during the outage does not make the node forget its members', () => {
  const site = pool(5, 1);
  const inputs = [{ question: 'Member', label: 'Member <<| |>>', encrypted: '', digest: -1 }];
  site.isServiceStalled = true;
  site.add('lb1', { draft: { complete: false, inputs }, record: { outcome: 'failed', catalog: {} } });
  site.pass(11);
  site.emptyPuppetDb();
  site.isServiceStalled = false;
  site.pass(600);
  expect([site.reruns, codesOf(site)]).toEqual([[], ['mass_loss']]);
});

test('a mass expiry holds back no change to a node that has lost nothing', () => {
  const site = pool(20, 1);
  site.add('db', { collects: ['Rule'] });
  site.pass(30);
  site.deactivate(...names('web', 20));
  site.export('app', 'Rule', 'allow');
  site.pass(30);
  expect(site.reruns).toEqual(['db: app exported Rule[app]']);
});

test('a state from an earlier release is protected at once, and causes no rerun', () => {
  const site = pool(5, 1);
  const state = site.stateOf('lb1');
  site.deactivate(...names('web', 4));
  site.put('reruns/nodes/lb1', { ...state, headcounts: undefined });
  site.pass(60);
  expect([site.reruns, codesOf(site)]).toEqual([[], ['mass_loss']]);
});
