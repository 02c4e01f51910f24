import { expect, test } from 'vitest';
import { MissedRerunTracker, withMissedChanges } from '../../src/dashboard/server/history/missed-reruns.ts';
import { summarizeIncident } from '../../src/dashboard/server/incidents/summary.ts';
import { flowView } from '../../src/dashboard/server/views/flow.ts';
import { futureView } from '../../src/dashboard/server/views/future.ts';
import { keysView } from '../../src/dashboard/server/views/keys.ts';
import { nodeView } from '../../src/dashboard/server/views/nodes.ts';
import { nowView } from '../../src/dashboard/server/views/now.ts';
import type { NodeReport } from '../../src/dashboard/server/views/rerun-inputs.ts';
import { rerunsView } from '../../src/dashboard/server/views/reruns.ts';
import { allRights, FakeFacts, future, snapshotOf } from './support/fake-facts.ts';

const window = { from: 0, count: 50 };

const report = (node: string, rest: Partial<NodeReport> = {}): NodeReport => ({
  node,
  status: 'current',
  code: 'current',
  detail: '',
  needsAttention: false,
  inputs: [],
  ...rest,
});

const siteIn = (mode: 'on' | 'report', nodes: readonly NodeReport[]) => {
  const facts = new FakeFacts();
  facts.reruns = { isLoaded: true, missed: [], report: { mode, nodes } };
  return snapshotOf(facts, allRights);
};
const siteOf = (...nodes: readonly NodeReport[]) => siteIn('on', nodes);

test('in report mode, a held node would not run, and is no incident', () => {
  const site = siteIn('report', [
    report('web1', { status: 'held', code: 'report', reason: 'a' }),
    report('web2', { status: 'waiting', code: 'delay', reason: 'a' }),
    report('web3', { status: 'held', code: 'offline', reason: 'a' }),
    report('lb1', { status: 'held', code: 'mass_loss', reason: 'b', needsAttention: true }),
  ]);
  const { changes, nodes } = rerunsView(site, { filter: '', window });
  expect(changes).toMatchObject([{ reason: 'a', nodes: { first: ['web1', 'web2'] } }]);
  expect(nodes.rows[0]).toMatchObject({ id: 'lb1', status: 'needs attention' });
  expect(site.incidents).toEqual([]);
});

test('a key’s page lists its outdated consumers first, and a running node links to its rerun', () => {
  const input = { kind: 'key', name: 'shared/a', producers: [], producerCount: 0 } as const;
  const inputs = [{ ...input, state: 'changed' }] as const;
  const site = siteOf(
    report('web1', { inputs: [{ ...input, state: 'current' }] }),
    report('web10', { inputs }),
    report('web2', { inputs, status: 'running', code: 'running', run: 'r1' }),
  );
  const { uses } = futureView(site, { key: input.name, window }, future(input.name, 'db1'));
  expect(uses.map(({ node }) => node)).toEqual(['web2', 'web10', 'web1']);
  expect(rerunsView(site, { filter: '', window }).nodes.rows[0]).toMatchObject({ id: 'web2', run: 'r1' });
});

test('queries with the same label keep their own producers', () => {
  const consumerOf = (node: string, producer: string): NodeReport => {
    const query = { kind: 'question', name: 'a PuppetDB query', state: 'current', producerCount: 1 } as const;
    return report(node, { inputs: [{ ...query, id: producer, producers: [producer] }] });
  };
  const site = siteOf(consumerOf('lb1', 'web1'), consumerOf('lb2', 'web2'));
  for (const at of [1, 2])
    expect(nodeView(site, { node: `web${at}` }).reruns?.contributions).toMatchObject([
      { nodes: { first: [`lb${at}`] } },
    ]);
  expect(flowView(site, { filter: '', window }).drawn).toMatchObject([
    { from: { name: 'web*', count: 2 }, to: [{ name: 'lb*', count: 2 }] },
  ]);
});

test('a page of keys counts each consumer once, and visits those of a pattern once for all keys', () => {
  const from = { producers: [], producerCount: 0 };
  const pattern = { ...from, kind: 'pattern', name: 'shared/*', state: 'changed' } as const;
  let visits = 0;
  const site = siteOf(
    report('web1', { inputs: [pattern, { ...from, kind: 'key', name: 'shared/0', state: 'current' }] }),
    {
      ...report('web2', { inputs: [pattern] }),
      get outdatedSinceMs() {
        visits += 1;
        return 2;
      },
    },
  );
  const futures = [0, 1, 2].map((at) => future(`shared/${at}`, 'db1', { changedAtMs: at }));
  const { keys } = keysView(site, { futures, problems: [] });
  expect(keys.map(({ users, outdated }) => `${outdated} of ${users.total}`)).toEqual([
    '0 of 2',
    '1 of 2',
    '2 of 2',
  ]);
  expect(visits).toBe(1);
});

test('a hold is an incident only if it needs a person, and its reason is not recorded', () => {
  const loop = {
    status: 'held',
    code: 'loop',
    detail: 'File[secret] repeats',
    needsAttention: true,
  } as const;
  const site = siteOf(
    report('db1', { status: 'held', code: 'noop' }),
    report('lb1', loop),
    report('lb2', loop),
  );
  expect(nowView(site, window).incidents.rows).toMatchObject([
    { what: 'Reruns are held on lb1 and lb2', effect: 'File[secret] repeats.' },
  ]);
  expect(JSON.stringify(site.incidents.map(summarizeIncident))).not.toContain('secret');
  const { nodes, actions } = rerunsView(site, { filter: '', window });
  expect(nodes.rows.map(({ id, status }) => `${id} ${status}`)).toEqual([
    'lb1 needs attention',
    'lb2 needs attention',
    'db1 held',
  ]);
  expect(actions.map(({ command }) => command)).toEqual([
    'futurestore reruns resume',
    'futurestore reruns pause',
  ]);
});

test('exports and patterns appear in the flow, and on the pages of their keys, consumers and producers', () => {
  const from = { state: 'current', producers: ['web1', 'web2'], producerCount: 2 } as const;
  const [members, urls] = ['Haproxy::Balancermember <<| |>>', 'nodes/*/out/url'];
  const inputs = [
    { ...from, kind: 'question', name: members, state: 'changed' },
    { ...from, kind: 'pattern', name: urls },
  ] as const;
  const site = siteOf(report('lb1', { inputs }));
  expect(flowView(site, { filter: 'web2', window }).drawn).toMatchObject([
    { value: members, from: { name: 'web*', count: 2 }, to: [{ name: 'lb1' }], status: 'outdated' },
    { keys: urls, status: 'delivered' },
  ]);
  const usesOf = (key: string) => futureView(site, { key, window }, future(key, 'web1')).uses;
  expect(usesOf('nodes/web1/out/url')).toMatchObject([{ node: 'lb1', how: `through ${urls}` }]);
  expect(usesOf('nodes/web1/out/port')).toEqual([]);
  expect(nodeView(site, { node: 'lb1' }).reruns?.inputs).toMatchObject([{ name: members }, { name: urls }]);
  expect(nodeView(site, { node: 'web2' }).reruns?.contributions[0]).toMatchObject({
    name: members,
    nodes: { first: ['lb1'] },
  });
});

test('a missed rerun is counted once, and not if the change was undone', () => {
  const tracker = new MissedRerunTracker();
  const outdated = { status: 'held', code: 'report', reason: 'a', outdatedSinceMs: 1000 } as const;
  const lastRunAtMs = (node: string): number => (node === 'ran' ? 61_000 : 500);
  tracker.next({ mode: 'report', nodes: [report('ran', outdated), report('undone', outdated)] }, () => 500);
  const caughtUp = tracker.next({ mode: 'report', nodes: [report('ran'), report('undone')] }, lastRunAtMs);
  expect(caughtUp).toEqual([{ reason: 'a', sinceMs: 1000, waits: [['ran', 60_000]] }]);
  expect(withMissedChanges(caughtUp, caughtUp)).toEqual(caughtUp);
});
