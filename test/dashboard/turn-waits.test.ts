/** The pages of waits, for nodes that are queued for a turn. */
import { expect, test } from 'vitest';
import { problemOfTopic } from '../../src/dashboard/server/page-messages.ts';
import { futureView } from '../../src/dashboard/server/views/future.ts';
import { waitsView, waitView } from '../../src/dashboard/server/views/waits.ts';
import { turnAtWorkKey, turnGrantedKey, turnSubkeysPattern } from '../../src/protocol/keys/index.ts';
import { FakeFacts, future, nowMs, snapshotOf } from './support/fake-facts.ts';

const window = { from: 0, count: 50 };
const keyOf = (node: string): string => turnGrantedKey(node, 'restart');

/** web1 has the turn. The relays of web2 and web3 have just renewed their awaits. */
const queuedSite = () => {
  const facts = new FakeFacts();
  const queued = ['web2', 'web3'].map((node, at) =>
    future(keyOf(node), node, { revision: 2 + at, changedAtMs: nowMs - 600_000 + at }),
  );
  const holder = [
    future(keyOf('web1'), 'web1', { state: 'resolved' }),
    future(turnAtWorkKey('web1', 'restart'), 'web1'),
  ];
  for (const one of [...holder, ...queued]) facts.states.set(one.key, one);
  facts.waits = {
    ...facts.waits,
    awaits: queued.map(({ key, producer }) => ({
      principal: producer,
      clientName: 'relay',
      member: 1,
      server: 'server-1',
      sinceMs: nowMs - 1000,
      alternatives: [{ keys: [key], hidden: 0 }],
    })),
    futuresByPattern: new Map([[turnSubkeysPattern('restart'), [...holder, ...queued]]]),
  };
  return snapshotOf(facts);
};

test('a wait for a turn leads to a page with its cause and all queued nodes', () => {
  const site = queuedSite();
  const story = 'Queued for turn restart: web1 has the turn';
  const { rows } = waitsView(site, { filter: '', window }).missing;
  expect(rows).toMatchObject([{ what: 'Turn restart', story }]);
  const topic = { kind: 'wait', key: rows[0]?.key ?? '', window } as const;
  expect(problemOfTopic(topic)).toBeUndefined();
  expect(waitView(site, topic)).toMatchObject({
    story,
    chain: [{ key: keyOf('web2'), turn: 'restart' }],
    waiters: { rows: [{ who: 'web2' }, { who: 'web3' }] },
  });
});

test('the page of one grant lists only its own waiter, and that of the holder none', () => {
  const site = queuedSite();
  const key = keyOf('web3');
  expect(futureView(site, { key, window }, future(key, 'web3')).waiters.rows).toMatchObject([
    { who: 'web3' },
  ]);
  expect(waitView(site, { key: keyOf('web1'), window })).toMatchObject({ waiters: { total: 0 } });
});

test('a wait for a turn counts from when the node joined the queue', () => {
  const { rows } = waitsView(queuedSite(), { filter: '', window }).missing;
  expect(rows).toMatchObject([{ sinceMs: nowMs - 600_000 }]);
});
