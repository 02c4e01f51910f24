/** One cause is one incident, and all pages agree on a node's status. */
import { beforeEach, describe, expect, test } from 'vitest';
import { nodesView, nodeView } from '../../src/dashboard/server/views/nodes.ts';
import { turnAtWorkKey, turnGrantedKey } from '../../src/protocol/waiting/index.ts';
import { allRights, future, nowMs } from './support/fake-facts.ts';
import { IncidentSite } from './support/incident-site.ts';

const key = 'nodes/web2/out/name';
const window = { from: 0, count: 50 };

let site: IncidentSite;
beforeEach(() => {
  site = new IncidentSite();
  site.connect('web1', 'web2');
});

const told = (): readonly string[] =>
  site.rows.map(({ what, effect, actions }) =>
    [`${what}.`, effect, ...actions.map(({ label }) => `[${label}]`)].join(' '),
  );
const findSimilar = (similarKey: string): void => {
  site.facts.waits = { ...site.facts.waits, similarKeys: new Map([[key, similarKey]]) };
};

describe('an offline node', () => {
  test('is the only incident for its undeclared key, even if a similar key exists', async () => {
    site.addAwait('web1', key);
    findSimilar('nodes/web2/out/names');
    site.disconnect('web2');
    await site.pass(10_000);
    expect(told()).toEqual([`web2 is offline. web1 is waiting for ${key}.`]);
  });

  test('blocks the waiters for a key that it has just declared without a session', async () => {
    site.facts.states.set(key, future(key, 'web2'));
    site.addAwait('web1', key);
    site.disconnect('web2');
    await site.pass(10_000);
    expect(told()).toEqual(['web2 is offline. web1 is waiting for web2’s name.']);
    expect(site.snapshot.waits.byKey.get(key)).toMatchObject({
      explanation: `${key} was declared by web2, and web2 has been offline for 10 s`,
      advice: expect.stringContaining('Restart web2 or its relay'),
    });
  });

  test('is not called unawaited while a wait for it has an alternative', () => {
    site.facts.addRun('db1', 'r1');
    site.facts.addWait('web1', [key], [], [['nodes/db1/out/name']]);
    site.disconnect('web2');
    expect(told()).toEqual(['web2 is offline. ']);
  });

  test('that is revoked gets no advice to start its relay', () => {
    site.disconnect('web1', 'web2');
    site.rights = { ...allRights, revoked: new Set(['agents:web2']) };
    expect(site.rows.map(({ next }) => next)).toEqual([
      expect.stringContaining('start the node or its relay'),
      expect.stringContaining('Access is revoked for web2'),
    ]);
  });
});

test('the same key of another node is no typo, if the awaited node exists', () => {
  site.facts.addWait('web1', [key]);
  findSimilar('nodes/web1/out/name');
  expect(site.rows).toMatchObject([{ next: 'Run web2, which should publish the value.' }]);
});

test('reruns that a failed node holds are part of its incident', () => {
  site.facts.addRun('web1', 'r1', { outcome: 'failed', cause: 'no space' });
  const held = { status: 'held', code: 'bad_change', detail: '', needsAttention: true, inputs: [] } as const;
  const nodes = ['web2', 'web3'].map((node) => ({ ...held, node, failedNodes: ['web1'] }));
  site.facts.reruns = { isLoaded: true, missed: [], report: { mode: 'on', nodes } };
  expect(site.rows).toMatchObject([{ what: 'web1 failed', held: { first: ['web2', 'web3'] } }]);
});

const keepTurn = (): void => {
  const rejection = { code: 'TURN_FAILED', message: 'exit code 7' };
  for (const one of [
    future(turnGrantedKey('web2', 'db'), 'web2', { state: 'resolved' }),
    future(turnAtWorkKey('web2', 'db'), 'web2', { state: 'rejected', rejection }),
  ])
    site.facts.plans.turns.queues.set(one.key, one);
};

test.each([
  ['offline', () => site.disconnect('web2')],
  ['stuck', () => site.facts.addWait('web2', ['shared/missing'])],
  ['keeps its turn', keepTurn],
])('a node has the status "%s" in the list and on its page, and is not healthy', (status, cause) => {
  for (const node of ['web1', 'web2']) site.facts.addRun(node, 'r1', { outcome: 'changed' }, nowMs - 9000);
  cause();
  const { snapshot } = site;
  expect(nodesView(snapshot, { filter: '', window })).toMatchObject({
    nodes: { rows: [{ node: 'web2', status, tone: 'bad' }, { node: 'web1' }] },
    counts: { [status]: { tone: 'bad', count: 1 }, changed: { count: 1 } },
  });
  expect(nodesView(snapshot, { filter: status, window }).nodes.total).toBe(1);
  expect(nodeView(snapshot, { node: 'web2' })).toMatchObject({ status, tone: 'bad' });
  expect(snapshot.calm.nodes).toBe(1);
});
