/** The recipes of the plans guide, taken from its text and judged by what the nodes did. */
import { readdirSync, readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { nodesWithoutCluster } from '../../../../src/orchestration/plans/language/index.ts';
import type { KnownNode, PlanRun } from '../../../../src/orchestration/plans/model/index.ts';
import { compiledPlan, StandInSite } from './support/stand-in-site.ts';

const root = new URL('../../../../', import.meta.url);
const guide = readFileSync(new URL('docs/guides/plans.md', root), 'utf8');
const texts = Object.fromEntries(
  [...guide.matchAll(/^```yaml\n# orchestration\/(\w+)\.yaml\n([^]*?)^```$/gm)].map(
    ([, name = '', text = '']) => [name, text],
  ),
);

const web = (first: number, last: number): string[] =>
  Array.from({ length: last - first + 1 }, (_, index) => `web${first + index}`);
const [rackA, rackB] = [
  ['web1', 'web3', 'web5', 'web7', 'web9', 'web11'],
  ['web2', 'web4', 'web6', 'web8', 'web10', 'web12'],
];
const members = ['db1', 'db2', 'db3'];
const nodes = [...web(1, 12), ...members, 'lb1', 'mon1'].map((name): KnownNode => {
  const facts = { rack: rackB.includes(name) ? 'b' : 'a' };
  return {
    name,
    nodeRecord: { version: '1', start: '1', takes: ['command'], knows: ['command'], variables: {}, facts },
  };
});

const recipe = (name: string): PlanRun => {
  const further = { groups: new Map([['early', web(1, 5)]]) };
  const { run, warnings } = compiledPlan(texts, name, { parameters: { version: '2' }, nodes, further });
  expect(warnings).toEqual([]);
  return run;
};

/** Records which servers were drained whenever one was updated. */
const shop = (): { site: StandInSite; drained: Set<string>; updates: Map<string, readonly string[]> } => {
  const drained = new Set<string>();
  const updates = new Map<string, readonly string[]>();
  const site = new StandInSite({
    'drain-server': (_, node = '') => drained.add(node),
    'enable-server': (_, node = '') => drained.delete(node),
    'install-version': (node) => {
      expect([node, drained.has(node), updates.has(node)]).toEqual([node, true, false]);
      updates.set(node, [...drained]);
    },
  });
  return { site, drained, updates };
};

const install = (node: string): string => `${node}: install-version shop 2`;

describe('a canary, then growing groups', () => {
  test('updates one server, then two at a time, then five', () => {
    const { site, drained, updates } = shop();
    expect(site.run(recipe('waves'))).toBe('ok');
    expect([...updates.keys()].toSorted()).toEqual(web(1, 12).toSorted());
    const atOnce = (group: string[]): number =>
      Math.max(...group.map((node) => updates.get(node)?.length ?? 0));
    expect([['web1'], web(2, 5), web(6, 12)].map(atOnce)).toEqual([1, 2, 5]);
    expect([...drained]).toEqual([]);
  });

  test.each([
    ['web1', []],
    ['web2', ['web1', 'web3']],
  ])('stops if %s fails, and is resumed there', (failing, updated) => {
    const { site, drained, updates } = shop();
    expect(site.run(recipe('waves'), install(failing))).toBe('failed');
    expect([[...updates.keys()], [...drained]]).toEqual([updated, [failing]]);
    expect(site.resume()).toBe('ok');
    // At most two nodes start together.
    expect([...updates.keys()].slice(updated.length, updated.length + 2)).toContain(failing);
    expect([updates.size, [...drained]]).toEqual([12, []]);
  });
});

test('one rack at a time never drains two racks, also after a failure', () => {
  const { site, drained, updates } = shop();
  expect(site.run(recipe('racks'), install('web3'))).toBe('failed');
  expect([...updates.keys()].toSorted()).toEqual(rackA.filter((node) => node !== 'web3').toSorted());
  expect(site.resume()).toBe('ok');
  expect([updates.size, [...drained]]).toEqual([12, []]);
  expect(['web1', 'web3', 'web2'].map((node) => updates.get(node)?.toSorted())).toEqual([
    rackA.toSorted(),
    ['web3'],
    rackB.toSorted(),
  ]);
});

describe('the leader last', () => {
  const cluster = (): { site: StandInSite; updated: string[]; elect: (node: string) => void } => {
    let leader = 'db1';
    const updated: string[] = [];
    const starting = new Set<string>();
    const site = new StandInSite({
      'cluster-role': (node) => (node === leader ? 'leader' : 'follower'),
      'install-version': (node) => {
        expect([...starting]).toEqual([]);
        starting.add(node);
        updated.push(node);
      },
      'db-is-healthy': (node) => starting.delete(node),
    });
    return { site, updated, elect: (node) => void (leader = node) };
  };

  test.each(members)('updates one member at a time, and the leader %s last', (leader) => {
    const { site, updated, elect } = cluster();
    elect(leader);
    expect(site.run(recipe('leader_last'))).toBe('ok');
    expect(updated).toEqual([...members.filter((node) => node !== leader), leader]);
  });

  test.each([
    ['db2', 'db1', [], ['db2', 'db3', 'db1']],
    ['db2', 'db2', [], ['db1', 'db3', 'db2']],
    ['db2', 'db3', [], ['db1', 'db2', 'db3']],
    ['db1', 'db1', ['db2', 'db3'], ['db1']],
  ])('after %s has failed, is resumed with the leader %s', (failing, leader, before, after) => {
    const { site, updated, elect } = cluster();
    expect(site.run(recipe('leader_last'), `${failing}: install-version db 2`)).toBe('failed');
    expect(updated.splice(0)).toEqual(before);
    elect(leader);
    expect(site.resume()).toBe('ok');
    expect(updated).toEqual(after);
  });
});

describe('the plans that users copy get no warning', () => {
  const inDirectory = (path: string): Record<string, string> =>
    Object.fromEntries(
      readdirSync(new URL(path, root))
        .filter((file) => file.endsWith('.yaml'))
        .map((file) => [file.replace('.yaml', ''), readFileSync(new URL(path + file, root), 'utf8')]),
    );
  const procedures = inDirectory('examples/procedures/');
  const version = { version: '2' };

  test.each<readonly [string, Record<string, string>, Record<string, string>]>([
    ...['web', 'release'].map((name) => [name, texts, version] as const),
    ['build', texts, {}],
    ...['ceph', 'elasticsearch', 'kubeadm', 'patroni'].map((name) => [name, procedures, version] as const),
    ['os_patching', procedures, {}],
    ['release', inDirectory('puppet/examples/release/orchestration/'), { ...version, last: '1' }],
  ])('%s', (name, plans, parameters) => {
    expect(compiledPlan(plans, name, { parameters, nodes: nodesWithoutCluster }).warnings).toEqual([]);
  });
});
