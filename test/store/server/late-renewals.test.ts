/** A value is renewed in time, but the server that a reader asks applies the renewal only after the old TTL has ended. */
import assert from 'node:assert/strict';
import { describe, expect, test } from 'vitest';
import type { Future, Operation } from '../../../src/protocol/index.ts';
import { resolveOperation, ServerCluster, type Agent, type AgentRequest } from './support/server-cluster.ts';

const ttlMs = 300;
const publication = resolveOperation('k', 'first', { ttlMs });
const renewals: Record<string, Operation> = {
  touched: { kind: 'touch', key: 'k', preconditions: {}, ttlMs: 60_000 },
  replaced: resolveOperation('k', 'second', { supersede: true }),
};
const subscription = { kind: 'subscribe', patterns: ['*'], start: { kind: 'present_state' } } as const;

const setUp = async (): Promise<{ cluster: ServerCluster; writer: Agent; readers: Agent[] }> => {
  const cluster = await ServerCluster.start({ servers: 3 });
  const writer = await cluster.node(cluster.leader as number, 'web1');
  return { cluster, writer, readers: cluster.ids.map((id) => cluster.agent(id)) };
};

/** Publishes `many/0` and so on. */
const publishAll = async (
  cluster: ServerCluster,
  writer: Agent,
  count: number,
  ttlMsOf: (at: number) => number,
): Promise<void> => {
  const operations = Array.from({ length: count }, (_, at) =>
    resolveOperation(`many/${at}`, '', { ttlMs: ttlMsOf(at) }),
  );
  let last = 0;
  for (let at = 0; at < count; at += 100) last = writer.write(operations.slice(at, at + 100));
  await cluster.answer(writer, last);
};

const futuresOf = ({ changes }: Agent['pushes'][number]): Future[] =>
  changes.flatMap(({ change }) => (change.kind === 'future' ? change.future : []));

const statesPushedTo = ({ pushes }: Agent): string[] => pushes.flatMap(futuresOf).map(({ state }) => state);

// Promise: consistent-expiry
describe.each(Object.entries(renewals))('a value that is %s in time', (_, renewal) => {
  test('does not expire for a subscriber, although it is committed after its TTL', async () => {
    const { cluster, writer, readers } = await setUp();
    for (const reader of readers) await cluster.answer(reader, reader.send(subscription));
    cluster.network.delayMs = 200;
    writer.write([publication]);
    await cluster.time.run(ttlMs - 100);
    expect(await cluster.answer(writer, writer.write([renewal]))).toMatchObject({ kind: 'written' });
    await cluster.time.run(2000);
    for (const reader of readers) {
      expect(statesPushedTo(reader)).toEqual(['resolved']);
      const exact = reader.pushes.filter(({ catchingUpTo }) => catchingUpTo === undefined);
      expect(exact.map((push) => futuresOf(push).length)).toEqual([0, 1]);
    }
  });

  /** Asks each server after the TTL has ended, while the renewal is on its way to the disks. */
  const askedMeanwhile = async (request: AgentRequest): Promise<Agent[]> => {
    const { cluster, writer, readers } = await setUp();
    await cluster.answer(writer, writer.write([publication]));
    for (const id of cluster.ids) cluster.slowDisk(id, () => 2 * ttlMs);
    await cluster.time.run(ttlMs - 100);
    const renewing = writer.write([renewal]);
    await cluster.time.run(200);
    expect(writer.answer(renewing)).toBeUndefined();
    for (const reader of readers) reader.send(request);
    expect(await cluster.answer(writer, renewing)).toMatchObject({ kind: 'written' });
    await cluster.time.run(3000);
    return readers;
  };

  test('does not expire for a get', async () => {
    for (const reader of await askedMeanwhile({ kind: 'get', key: 'k', stale: false }))
      expect(reader.answer(1)).toMatchObject({ future: { state: 'resolved' } });
  });

  test.each([true, false])('does not expire for a list with values %s', async (values) => {
    for (const reader of await askedMeanwhile({
      kind: 'list',
      pattern: '*',
      after: '',
      limit: 10,
      values,
      stale: false,
    }))
      expect(reader.answer(1)).toMatchObject({ futures: [{ state: 'resolved' }] });
  });

  test('is in the first state of a new subscriber', async () => {
    for (const reader of await askedMeanwhile(subscription)) {
      expect(statesPushedTo(reader)).toEqual(['resolved']);
      expect(reader.pushes.filter(({ caughtUp }) => caughtUp).map(futuresOf)).toMatchObject([[{ key: 'k' }]]);
    }
  });
});

// Promise: subscriptions-without-gaps
test('a subscriber that resumes after a skipped value has no exact state before its expiry', async () => {
  const { cluster, writer, readers } = await setUp();
  await cluster.answer(writer, writer.write([publication, resolveOperation('other', '')]));
  const [first, second] = readers as [Agent, Agent];
  for (const id of cluster.ids) cluster.slowDisk(id, () => 2 * ttlMs);
  await cluster.time.run(ttlMs + 50);
  const subscribed = await cluster.answer(first, first.send(subscription));
  assert(subscribed.kind === 'subscribed');
  await cluster.time.run(50);
  expect(first.pushes.flatMap(futuresOf)).toMatchObject([{ key: 'other' }]);
  const position = { ...subscribed.position, revision: first.pushes.at(-1)?.revision ?? 0 };
  second.send({ kind: 'subscribe', patterns: ['*'], start: { kind: 'after', position } });
  await cluster.time.run(3000);
  expect(second.pushes.filter(({ caughtUp }) => caughtUp).map(futuresOf)).toMatchObject([
    [{ state: 'expired' }],
  ]);
});

// Promise: subscriptions-without-gaps
test.each(['present_state', 'after'] as const)(
  'a subscriber (%s) catches up while values expire every millisecond',
  async (kind) => {
    const { cluster, writer, readers } = await setUp();
    const subscribed = await cluster.answer(writer, writer.send(subscription));
    assert(subscribed.kind === 'subscribed');
    await publishAll(cluster, writer, 900, (at) => 200 + at);
    await cluster.time.run(300);
    cluster.network.delayMs = 10;
    const start = kind === 'after' ? { kind, position: subscribed.position } : { kind };
    for (const reader of readers) reader.send({ kind: 'subscribe', patterns: ['many/*'], start });
    await cluster.time.run(300);
    for (const { pushes } of readers) {
      const firstState = pushes.slice(0, pushes.findIndex(({ caughtUp }) => caughtUp) + 1);
      expect(new Set(firstState.flatMap(futuresOf).map(({ key }) => key)).size).toBe(900);
    }
  },
);

// Promise: no-expired-values
test('a list is answered while its values expire every millisecond, without those that had expired before', async () => {
  const { cluster, writer, readers } = await setUp();
  await publishAll(cluster, writer, 900, (at) => 200 + at);
  await cluster.time.run(300);
  cluster.network.delayMs = 10;
  for (const reader of readers)
    reader.send({ kind: 'list', pattern: 'many/*', after: '', limit: 1000, values: true, stale: false });
  await cluster.time.run(100);
  for (const reader of readers) {
    const answer = reader.answer(1);
    assert(answer?.kind === 'listed');
    const states = new Map(answer.futures.map(({ key, state }) => [key, state]));
    expect([states.size, states.get('many/99'), states.get('many/899')]).toEqual([
      900,
      'expired',
      'resolved',
    ]);
  }
});

// Promise: consistent-expiry
test('during a mass expiry, only the subscriptions of its keys wait to resume', async () => {
  const { cluster, writer, readers } = await setUp();
  const subscribed = await cluster.answer(writer, writer.send({ ...subscription, patterns: ['other'] }));
  assert(subscribed.kind === 'subscribed');
  await publishAll(cluster, writer, 3000, () => ttlMs);
  for (const id of cluster.ids) cluster.slowDisk(id, () => 100);
  await cluster.time.run(ttlMs + 20);
  const [unrelated, ofOne, ofAll] = readers as [Agent, Agent, Agent];
  const start = { kind: 'after', position: subscribed.position } as const;
  unrelated.send({ kind: 'subscribe', patterns: ['other/*'], start });
  ofOne.send({ kind: 'subscribe', patterns: ['other/*', 'many/2999'], start });
  ofAll.send({ kind: 'subscribe', patterns: ['many/*'], start });
  await cluster.answer(unrelated, 1);
  await cluster.time.run(100);
  expect([ofOne.answer(1), ofAll.answer(1)]).toEqual([undefined, undefined]);
  await cluster.answer(ofOne, 1);
  await cluster.answer(ofAll, 1);
});
