import { beforeEach, describe, expect, test } from 'vitest';
import { patchBetween } from '../../src/dashboard/models/index.ts';
import { noRights, type Rights } from '../../src/dashboard/server/actions/rights.ts';
import { nodeRecordOf } from '../../src/dashboard/server/facts/fact-readers.ts';
import { clusterView } from '../../src/dashboard/server/views/cluster.ts';
import { futureView } from '../../src/dashboard/server/views/future.ts';
import { incidentsView } from '../../src/dashboard/server/views/incidents.ts';
import { nodesView, nodeView } from '../../src/dashboard/server/views/nodes.ts';
import { nodesSnapshot } from '../../src/dashboard/server/views/nodes-snapshot.ts';
import { nowView } from '../../src/dashboard/server/views/now.ts';
import type { LazySnapshot } from '../../src/dashboard/server/views/lazy-snapshot.ts';
import { viewerView } from '../../src/dashboard/server/views/viewer.ts';
import { waitsView, waitView } from '../../src/dashboard/server/views/waits.ts';
import { nodeRun } from '../../src/orchestration/waits/index.ts';
import { allRights, FakeFacts, future, nowMs, snapshotOf } from './support/fake-facts.ts';

const window = { from: 0, count: 50 };

let facts: FakeFacts;
let snapshot: LazySnapshot;
beforeEach(() => {
  facts = new FakeFacts();
  snapshot = snapshotOf(facts);
});

const member = (id: number, role: string, more: object = {}) => ({
  id,
  name: `server-${id}`,
  role,
  term: 1,
  commitIndex: 1,
  appliedIndex: 1,
  keys: 1,
  connections: 2,
  agentsUrl: '',
  version: '1',
  heardMsAgo: 10,
  lag: 0,
  ...more,
});
const cluster = (...members: ReturnType<typeof member>[]) => ({
  clusterId: 'c1',
  epoch: 1,
  revision: 7,
  serverId: 1,
  members,
});

describe('what is wrong now', () => {
  /** The sentences of each incident, without times. */
  const told = (): readonly string[] =>
    nowView(snapshot, window).incidents.rows.map(({ what, effect }) => `${what}. ${effect}`.trim());

  const gone = { producerGoneSinceMs: nowMs - 30_000, producerLostAtMs: nowMs + 30_000 };
  const loses = (node: string, ...values: readonly string[]): void => {
    for (const value of values) {
      const key = `nodes/${node}/out/${value}`;
      facts.states.set(key, future(key, node, gone));
    }
  };

  test('is nothing if all goes well', () => {
    facts.status = cluster(member(1, 'leader'), member(2, 'follower'));
    facts.addRun('web1', 'r1', { outcome: 'changed' });
    facts.addRun('db1', 'r1');
    facts.addWait('web1', ['nodes/db1/out/url']);
    facts.states.set('nodes/db1/out/url', future('nodes/db1/out/url', 'db1'));
    const view = nowView(snapshot, window);
    expect(view.incidents).toEqual({ total: 0, from: 0, rows: [] });
    expect(view.calm).toEqual({ waits: 1, runs: 1, plans: 0, nodes: 1, servers: 2 });
  });

  test('are nodes that wait for each other, with all who wait for them', () => {
    facts.addWait('web1', ['nodes/db1/out/y'], ['nodes/web1/out/x']);
    facts.addWait('db1', ['nodes/web1/out/x'], ['nodes/db1/out/y']);
    facts.addWait('lb1', ['nodes/web1/out/x'], ['nodes/lb1/out/z']);
    facts.addWait('mon1', ['nodes/lb1/out/z']);
    const { incidents, calm } = nowView(snapshot, window);
    expect(calm.waits).toBe(0);
    expect(incidents).toMatchObject({ total: 1, rows: [{ held: { total: 2 } }] });
    expect(told()).toEqual([
      'db1 and web1 are deadlocked. lb1 and mon1 are waiting for them. Waiting longer will not help.',
    ]);
    const view = waitView(snapshot, { key: 'nodes/db1/out/y', window });
    expect(view.chain.map(({ key, who }) => [key, who])).toEqual([
      ['nodes/db1/out/y', 'db1'],
      ['nodes/web1/out/x', 'web1'],
    ]);
    expect(view).toMatchObject({ closes: 'nodes/db1/out/y', isStalled: true });
  });

  test('is one incident for each offline node, including its indirect waiters', () => {
    loses('db9', 'schema');
    loses('db8', 'port', 'user');
    facts.states.set('nodes/db1/out/url', future('nodes/db1/out/url', 'db1'));
    facts.addWait('web1', ['nodes/db9/out/schema', 'nodes/db8/out/port'], ['nodes/web1/out/url']);
    facts.addWait('app1', ['nodes/db8/out/user']);
    facts.addWait('lb1', ['nodes/web1/out/url'], ['nodes/lb1/out/address']);
    facts.addWait('mon1', ['nodes/lb1/out/address', 'nodes/web1/out/url']);
    facts.addWait('web2', ['nodes/db1/out/url']);
    for (const node of ['web1', 'web2', 'db1']) facts.addRun(node, 'r1');
    const { incidents, calm } = nowView(snapshot, window);
    expect(told()).toEqual([
      'db8 is offline. web1 and app1 are waiting for 2 of its values, and 2 more are blocked indirectly.',
      'db9 is offline. web1 is waiting for its schema, and 2 more are blocked indirectly.',
    ]);
    expect(incidents.rows[1]).toMatchObject({
      sinceMs: nowMs - 30_000,
      failsAtMs: nowMs + 30_000,
      held: { total: 3, first: ['web1', 'lb1', 'mon1'] },
      actions: [],
    });
    expect(calm).toMatchObject({ waits: 1, runs: 2 });
    expect(waitsView(snapshot, { filter: '', window }).missing.total).toBe(6);
  });

  test('is a key that nobody has announced, and what may be meant', () => {
    facts.addWait('web1', ['nodes/db1/out/prot']);
    facts.waits = { ...facts.waits, similarKeys: new Map([['nodes/db1/out/prot', 'nodes/db1/out/port']]) };
    expect(told()).toEqual(['nodes/db1/out/prot has not been declared. web1 is waiting for it.']);
    expect(nowView(snapshot, window).incidents.rows[0]?.next).toContain('nodes/db1/out/port');
  });

  test('is no ordinary await for a key that does not exist yet, unless its node is offline', () => {
    const key = 'nodes/db1/out/name';
    const alternatives = [{ keys: [key], hidden: 0 }];
    const open = { principal: 'agents:web1', clientName: 'cli', server: 's1', sinceMs: nowMs - 60_000 };
    facts.states.set(key, undefined);
    facts.waits = {
      ...facts.waits,
      awaits: [{ ...open, member: 1, alternatives }],
      similarKeys: new Map([[key, 'nodes/db1/out/address']]),
    };
    expect(told()).toEqual([]);
    expect(waitsView(snapshot, { filter: '', window })).toMatchObject({ stalled: 0, missing: { total: 1 } });
    const connection = future('nodes/db1/relay/connection', 'db1', { producerGoneSinceMs: nowMs - 60_000 });
    facts.nodes = { ...facts.nodes, connections: new Map([['db1', connection]]) };
    // The next poll.
    facts.waits = { ...facts.waits };
    expect(told()).toEqual([`db1 is offline. web1 is waiting for ${key}.`]);
  });

  test('is no value that one of several can replace', () => {
    facts.addWait('web1', ['nodes/db1/out/y'], ['nodes/web1/out/x']);
    facts.addWait('db1', ['nodes/web1/out/x'], ['nodes/db1/out/y']);
    facts.addRun('web2', 'r1');
    facts.addWait('lb1', ['nodes/web1/out/x'], [], [['nodes/web2/out/x']]);
    expect(nowView(snapshot, window).incidents.rows).toMatchObject([{ held: { total: 0 } }]);
  });

  test('is one incident for all nodes that fail for the same cause, until they run again', () => {
    for (const node of ['a1', 'a2', 'a3'])
      facts.addRun(node, 'r1', { outcome: 'failed', cause: `no space on ${node}` }, nowMs - 5000);
    expect(told()).toEqual(['a1–a3 failed. no space on a1']);
    for (const node of ['a1', 'a2', 'a3']) facts.addRun(node, 'r2', { outcome: 'unchanged' });
    expect(told()).toEqual([]);
  });

  test.each([
    { others: 'unreachable', own: [] },
    { others: 'follower', own: ['server-1: not ready: it is stuck.'] },
  ] as const)('are a server that is not ready, unless it lacks a majority: $others', ({ others, own }) => {
    const warnings = ['not ready: it is stuck'];
    facts.troubleSince.set('the cluster', nowMs - 4000);
    facts.status = cluster(member(1, 'follower', { warnings }), member(2, others), member(3, others));
    expect(told()).toEqual([expect.stringContaining('The cluster has no leader'), ...own]);
  });

  test('are servers that cannot be reached, and a missing leader before all else', () => {
    facts.addRun('a', 'r1', { outcome: 'failed', cause: 'x' });
    const members = [
      member(1, 'follower', { warnings: ['its certificate ends soon'] }),
      member(2, 'unreachable'),
    ];
    facts.troubleSince.set('the cluster', nowMs - 4000).set('server 2', nowMs - 9000);
    facts.status = cluster(...members);
    expect(told()).toEqual([
      'The cluster has no leader. Writes are unavailable. server-2 cannot be reached.',
      'a failed. x',
      'server-1: its certificate ends soon.',
    ]);
    facts.troubleSince.delete('the cluster');
    const voters = [member(1, 'leader'), member(2, 'unreachable'), member(3, 'follower')];
    facts.status = cluster(...voters);
    expect(told()[1]).toBe(
      'server-2 is down. The other 2 servers are still running. If one more fails, writes become unavailable.',
    );
    facts.status = cluster(...voters, member(4, 'learner'), member(5, 'learner'));
    expect(told()[1]).toContain('If one more fails, writes become unavailable.');
  });

  test.each([
    ['server-2 is down', 'server-2 was down'],
    ['server-2 is lagging', 'server-2 was lagging'],
    ['The cluster has no leader', 'The cluster had no leader'],
    ['web1–web3 are offline', 'web1–web3 were offline'],
    ['web2 and web3 are deadlocked', 'web2 and web3 were deadlocked'],
    ['Reruns are held on lb1', 'Reruns were held on lb1'],
    ['shared/is has not been declared', 'shared/is had not been declared'],
    ['Too few values match shared/*', 'Too few values matched shared/*'],
    [
      'patch is waiting for db1, which still holds turn reboot',
      'patch was waiting for db1, which still held turn reboot',
    ],
    ['db2 let its token expire', 'db2 let its token expire'],
  ])('does not include "%s" once it has ended', (what, inThePast) => {
    const effect = 'The other 2 servers are still running.';
    const open = { sinceMs: nowMs - 9000, what, moment: 'since' as const, effect, nodes: 0, said: [] };
    const times = [open, { ...open, sinceMs: nowMs - 90_000, untilMs: nowMs - 60_000 }];
    facts.history = { ...facts.history, records: new Map([['a', { revision: 1, changedAtMs: 1, times }]]) };
    expect(incidentsView(snapshot, { window }).past.rows).toMatchObject([
      { what, effect },
      { what: inThePast, effect: `At the time: ${effect}` },
    ]);
  });

  test('is counted until somebody snoozes it, and everybody sees who is on it', () => {
    facts.addRun('a', 'r1', { outcome: 'failed', cause: 'x' }, nowMs - 5000);
    facts.addRun('b', 'r1', { outcome: 'failed', cause: 'y' }, nowMs - 4000);
    const [first] = nowView(snapshot, window).incidents.rows;
    const note = {
      who: 'ann',
      atMs: nowMs - 1000,
      isOnIt: true,
      text: 'new disk',
      snoozedUntilMs: nowMs + 1,
    };
    facts.history = { ...facts.history, notes: new Map([[first?.id ?? '', new Map([['ann', note]])]]) };
    const view = nowView(snapshot, window);
    expect(view.snoozed).toBe(1);
    expect(view.incidents.rows.map(({ what, notes }) => [what, notes.length])).toEqual([
      ['b failed', 0],
      ['a failed', 1],
    ]);
    // What was said about a failure before a good run says nothing about this one.
    facts.addRun('a', 'r2', { outcome: 'changed' }, nowMs - 700);
    facts.addRun('a', 'r3', { outcome: 'failed', cause: 'x' }, nowMs - 500);
    expect(nowView(snapshot, window).snoozed).toBe(0);
  });
});

describe('a snoozed node that fails run after run', () => {
  const firstMs = nowMs - 9000;
  const fails = (id: string, atMs: number, cause = `no space at 02:4${id.slice(1)}`, node = 'a'): void =>
    facts.addRun(node, id, { outcome: 'failed', cause }, atMs);
  const shown = () => {
    const { incidents, snoozed } = nowView(snapshot, window);
    return { snoozed, since: incidents.rows.map(({ sinceMs }) => sinceMs) };
  };
  const goesOn = { snoozed: 1, since: [firstMs] };
  let id: string;
  beforeEach(() => {
    fails('r1', firstMs);
    id = nowView(snapshot, window).incidents.rows[0]?.id ?? '';
    const note = { who: 'ann', atMs: firstMs + 1, isOnIt: true, text: '', snoozedUntilMs: nowMs + 1 };
    facts.history = { ...facts.history, notes: new Map([[id, new Map([['ann', note]])]]) };
  });
  const isWrittenDown = (): void => {
    const time = { sinceMs: firstMs, what: '', moment: 'at', effect: '', nodes: 1 } as const;
    const record = { revision: 1, changedAtMs: firstMs, times: [{ ...time, said: [] }] };
    facts.history = { ...facts.history, records: new Map([[id, record]]) };
  };

  test('stays one incident while its next run is in progress', () => {
    facts.addRun('a', 'r2', undefined, nowMs - 8000);
    expect(shown()).toEqual(goesOn);
    fails('r2', nowMs - 7000);
    expect(shown()).toEqual(goesOn);
  });

  test('has begun when the history says, after its first runs have been deleted', () => {
    facts.runs.delete('a');
    fails('r5', nowMs - 5000);
    expect(shown().snoozed).toBe(0);
    isWrittenDown();
    expect(shown()).toEqual(goesOn);
  });

  test.each([{ outcome: 'changed' }, { outcome: 'failed', cause: 'another' }])(
    'is a new incident after %j, also if no dashboard has seen that run',
    (between) => {
      isWrittenDown();
      facts.addRun('a', 'r2', between, nowMs - 8000);
      fails('r3', nowMs - 7000);
      expect(shown()).toEqual({ snoozed: 0, since: [nowMs - 7000] });
    },
  );

  test('is the same incident if it is repaired after another node has failed for the same cause', () => {
    facts.addRun('b', 'r1', { outcome: 'changed' }, nowMs - 8500);
    fails('r2', nowMs - 8000, undefined, 'b');
    facts.addRun('a', 'r2', { outcome: 'changed' }, nowMs - 7000);
    expect(shown()).toEqual(goesOn);
  });
});

describe('a value', () => {
  const shown = (rest: object) =>
    futureView(snapshot, { key: 'k', window }, future('k', 'db1', { state: 'resolved', ...rest }));

  test('that is sensitive is not in the view', () => {
    const view = shown({ value: Buffer.from('hunter2'), sensitive: true });
    expect(view.value).toEqual({ kind: 'sensitive' });
    expect(JSON.stringify(view)).not.toContain('hunter2');
  });

  test('that is long is shortened, and bytes are counted', () => {
    expect(shown({ value: Buffer.from('x'.repeat(20_000)) }).value).toMatchObject({ isWhole: false });
    expect(shown({ value: Buffer.from([0xff, 0]) }).value).toEqual({ kind: 'bytes', size: 2 });
  });
});

describe('a filter', () => {
  beforeEach(() => {
    const nodeRecord = (role: string, family: string) => ({
      version: '1',
      takes: [],
      variables: { role },
      facts: { 'os.family': family },
      start: '1',
      writtenAtMs: nowMs,
    });
    const nodeRecords = new Map([
      ['web1', nodeRecord('web', 'RedHat')],
      ['web2', nodeRecord('web', 'Debian')],
      ['db1', nodeRecord('db', 'RedHat')],
    ]);
    facts.nodes = { ...facts.nodes, nodeRecords };
    facts.addWait('web1', ['nodes/db1/out/url']);
    facts.addWait('web2', ['nodes/db1/out/port']);
  });
  const shown = (filter: string): unknown => {
    const { nodes, problem } = nodesView(snapshot, { filter, window });
    return problem ?? nodes.rows.map(({ node }) => node).toSorted();
  };

  test('is a part of a name or a status, or has the words of commands and plans', () => {
    expect(shown('WEB')).toEqual(['web1', 'web2']);
    expect(shown('no run')).toEqual(['db1', 'web1', 'web2']);
    expect(shown('facts.os.family=RedHat and role=web')).toEqual(['web1']);
    facts.selectorFacts = { groups: new Map([['canary', ['db1']]]) };
    expect(shown('group=canary, web2')).toEqual(['db1', 'web2']);
    const { missing } = waitsView(snapshot, { filter: 'facts.os.family=Debian', window });
    expect(missing.rows.map(({ key }) => key)).toEqual(['nodes/db1/out/port']);
  });

  test('says what is wrong with it', () => {
    expect(shown('role=wep')).toBe('no node has role=wep: did you mean web?');
    expect(shown('class=a')).toBe('Loading classes…');
    expect(shown('nodes { x }')).toBe(
      'The dashboard cannot query PuppetDB or read files: use futurestore nodes',
    );
  });
});

test('a key is not repeated below its heading, and what a wait needs for itself is not owed', () => {
  facts.addWait('web1', ['nodes/db1/out/url'], ['nodes/web1/out/x']);
  facts.addWait('lb1', ['nodes/web1/out/x']);
  const verdict = 'nodes/web1/waiting/r1/verdict';
  facts.states.set(verdict, future(verdict, 'web1'));
  expect(nodeView(snapshot, { node: 'web1' }).owes.map(({ key }) => key)).toEqual(['nodes/web1/out/x']);
  const { missing } = waitsView(snapshot, { filter: '', window });
  expect(missing.rows.find(({ key }) => key === 'nodes/db1/out/url')?.story).toBe('It has not been declared');
});

test('what the viewer may not do is not offered', () => {
  facts.status = cluster(member(1, 'leader'), member(2, 'follower', { draining: true }));
  const offered = (rights: Rights) =>
    clusterView(snapshotOf(facts, rights)).servers.flatMap(({ actions }) =>
      actions.map(({ command }) => command),
    );
  expect(offered(noRights)).toEqual([]);
  expect(offered({ ...noRights, may: (verb) => verb === 'cluster.drain' })).toEqual([
    'futurestore drain server-1',
    'futurestore drain server-2 --end',
  ]);
});

test('the access that can be revoked on the page of a node is its own, whoever has written its runs', () => {
  const offered = () =>
    nodeView(snapshotOf(facts, allRights), { node: 'web1' }).actions.map(({ request }) => request);
  const told = future('nodes/web1/runs/r0', 'admin', { state: 'rejected' });
  facts.runs.set('web1', new Map([['r0', { future: told, run: nodeRun(told, undefined) }]]));
  expect(offered()).toEqual([]);
  facts.addRun('web1', 'r1', { outcome: 'changed' });
  expect(offered()).toEqual([{ name: 'revoke', principal: 'agents:web1' }]);
});

describe('a node that has a relay and no Puppet', () => {
  const register = (
    writer: string,
    connection: { readonly producerGoneSinceMs?: number } = {},
  ): LazySnapshot => {
    const value = Buffer.from(JSON.stringify({ version: '1', takes: [], variables: {}, start: '1' }));
    const record = nodeRecordOf(future('nodes/web1/relay', writer, { state: 'resolved', value }));
    if (record === undefined) throw new Error('the record is invalid');
    facts.nodes = {
      ...facts.nodes,
      nodeRecords: new Map([['web1', record]]),
      connections: new Map([['web1', future('nodes/web1/connection', 'web1', connection)]]),
    };
    return snapshotOf(facts, allRights);
  };

  test('counts as healthy while it is connected', () => {
    expect(register('web1').calm.nodes).toBe(1);
    expect(register('web1', { producerGoneSinceMs: nowMs - 600_000 }).calm.nodes).toBe(0);
  });

  test('is counted by its lack of Puppet runs, and is as connected as the nodes that have one', () => {
    register('web1');
    facts.addRun('web2', 'r1', { outcome: 'changed' });
    const connections = new Map(
      ['web1', 'web2'].map((node) => [node, future(`nodes/${node}/connection`, node)]),
    );
    facts.nodes = { ...facts.nodes, connections };
    const { counts, nodes } = nodesView(snapshotOf(facts), { filter: 'connected', window });
    expect(Object.keys(counts).sort()).toEqual(['changed', 'no Puppet run']);
    expect(nodes.rows.map(({ about }) => about)).toEqual(['connected', 'connected']);
  });

  test('can be revoked, unless another principal wrote its record', () => {
    const offered = (writer: string) =>
      nodeView(register(writer), { node: 'web1' }).actions.map(({ request }) => request);
    expect(offered('web1')).toEqual([{ name: 'revoke', principal: 'agents:web1' }]);
    expect(offered('admin')).toEqual([]);
  });
});

describe('10,000 nodes, of which 1,000 are stuck', () => {
  const nodes = 10_000;
  const waiting = 1000;
  beforeEach(() => {
    for (let node = 0; node < nodes; node += 1)
      facts.addRun(`n${node}`, 'r1', { outcome: 'unchanged' }, nowMs);
    for (let pair = 0; pair < waiting; pair += 2) {
      facts.addWait(`n${pair}`, [`nodes/n${pair + 1}/out/y`], [`nodes/n${pair}/out/x`]);
      facts.addWait(`n${pair + 1}`, [`nodes/n${pair}/out/x`], [`nodes/n${pair + 1}/out/y`]);
    }
    facts.states.looks = facts.records.looks = facts.runs.looks = 0;
  });

  test('each fact is read a few times, and the next view reads only what it shows', () => {
    const { incidents } = nowView(snapshot, window);
    expect(incidents.total).toBe(waiting / 2);
    expect(incidents.rows[0]?.what).toContain('are deadlocked');
    expect(facts.looks).toBeLessThan(10 * (nodes + waiting));
    facts.states.looks = facts.records.looks = facts.runs.looks = 0;
    nowView(snapshot, { from: 400, count: 50 });
    nodesView(snapshot, { filter: '', window });
    waitsView(snapshot, { filter: '', window });
    waitView(snapshot, { key: 'nodes/n1/out/y', window });
    expect(facts.looks).toBeLessThan(100);
  });

  test('a page gets a small view, and a smaller change', () => {
    const before = nodesView(snapshot, { filter: '', window });
    expect(before.nodes).toMatchObject({ total: nodes, from: 0 });
    expect(JSON.stringify(before).length).toBeLessThan(20_000);
    expect(JSON.stringify(nowView(snapshot, window)).length).toBeLessThan(100_000);
    facts.addRun('n5000', 'r2', { outcome: 'failed', cause: 'no space' }, nowMs + 1);
    const patch = patchBetween(before, nodesView(snapshot, { filter: '', window }));
    expect(JSON.stringify(patch).length).toBeLessThan(1000);
    expect(nodesView(snapshot, { filter: '', window }).nodes.rows[0]?.node).toBe('n5000');
  });
});

test('The state of an unchanged node without runs is reused', () => {
  facts.nodes = {
    ...facts.nodes,
    connections: new Map([['web1', future('nodes/web1/relay/connection', 'web1')]]),
  };
  const first = nodesSnapshot(facts);
  expect(first.sorted).toHaveLength(1);
  expect(nodesSnapshot(facts, first).sorted[0]).toBe(first.sorted[0]);
});

test('a node whose records remain is listed for a week offline, or while the servers still count that week', () => {
  const lost = (node: string, days: number) => {
    const ended = { state: 'rejected', changedAtMs: nowMs - days * 24 * 3600_000 } as const;
    facts.addRun(node, 'r1', { outcome: 'unchanged' }, ended.changedAtMs);
    return [node, future(`nodes/${node}/relay/connection`, node, ended)] as const;
  };
  const connections = new Map([lost('web1', 6), lost('web2', 8), lost('web3', 8)]);
  facts.nodes = { ...facts.nodes, connections, countedAtMs: new Map([['web3', nowMs - 3600_000]]) };
  const { rows } = nodesView(snapshot, { filter: '', window }).nodes;
  expect(rows).toMatchObject([{ node: 'web1' }, { node: 'web3' }]);
});

test('the pages of the store come first while there are no nodes', () => {
  const areas = (): string => viewerView(snapshot, 'agents:admin', allRights).areas.join(' ');
  expect(areas()).toMatch(/^incidents keys waits cluster approvals /);
  facts.addRun('web1', 'r1');
  expect(areas()).toMatch(/^incidents approvals .* keys waits cluster$/);
});
