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
  test('ends as a value for a subscriber, although it is committed after its TTL', async () => {
    const { cluster, writer, readers } = await setUp();
    for (const reader of readers) await cluster.answer(reader, reader.send(subscription));
    cluster.network.delayMs = 200;
    writer.write([publication]);
    await cluster.time.run(ttlMs - 100);
    expect(await cluster.answer(writer, writer.write([renewal]))).toMatchObject({ kind: 'written' });
    await cluster.time.run(2000);
    for (const reader of readers) expect(statesPushedTo(reader)).toEqual(['expired', 'resolved']);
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
});

// Promise: consistent-expiry
test('a key whose TTL is shorter than a commit leaves every push exact', async () => {
  const { cluster, writer, readers } = await setUp();
  for (const id of cluster.ids) cluster.slowDisk(id, () => 60);
  for (let round = 0; round < 10; round += 1) {
    if (round === 2) for (const reader of readers) reader.send(subscription);
    const short = resolveOperation('short', '', { ttlMs: 30, supersede: true });
    await cluster.answer(writer, writer.write([short, resolveOperation(`other${round}`, '')]));
  }
  for (const { pushes } of readers) {
    expect(pushes[0]?.caughtUp).toBe(true);
    expect(pushes.filter(({ catchingUpTo }) => catchingUpTo !== undefined)).toEqual([]);
    expect(pushes.flatMap(futuresOf).map(({ key }) => key)).toContain('other8');
  }
});

const list = { kind: 'list', pattern: '*', after: '', limit: 10, values: true, stale: false } as const;

// Promise: consistent-expiry
test('an undecided key delays no read of other keys, and no subscription', async () => {
  const { cluster, writer, readers } = await setUp();
  const subscribed = await cluster.answer(writer, writer.send(subscription));
  assert(subscribed.kind === 'subscribed');
  await cluster.answer(writer, writer.write([publication, resolveOperation('other/key', '')]));
  await cluster.time.run(100);
  for (const id of cluster.ids) cluster.slowDisk(id, () => 900);
  await cluster.time.run(ttlMs);
  for (const reader of readers) {
    reader.send({ kind: 'get', key: 'k', stale: false });
    reader.send({ kind: 'get', key: 'other/key', stale: false });
    reader.send({ ...list, pattern: 'other/*' });
    reader.send(subscription);
    reader.send({ ...subscription, start: { kind: 'after', position: subscribed.position } });
  }
  await cluster.time.run(100);
  for (const reader of readers) {
    const kinds = [1, 2, 3, 4, 5].map((request) => reader.answer(request)?.kind);
    expect(kinds).toEqual([undefined, 'got', 'listed', 'subscribed', 'subscribed']);
    expect(reader.pushes.map(({ caughtUp }) => caughtUp)).toEqual([true, true]);
  }
  for (const reader of readers)
    expect(await cluster.answer(reader, 1)).toMatchObject({ future: { state: 'expired' } });
});

// Promise: consistent-expiry
test.each([{ kind: 'get', key: 'k', stale: false } as const, list])(
  'a $kind waits for one commit, although each renewal of its key is undecided again',
  async (request) => {
    const { cluster, writer, readers } = await setUp();
    const syncMs = 100;
    for (const id of cluster.ids) cluster.slowDisk(id, () => syncMs);
    for (let elapsedMs = 0; elapsedMs < 10 * syncMs; elapsedMs += 10) {
      if (elapsedMs === 6 * syncMs) for (const reader of readers) reader.send(request);
      writer.write([resolveOperation('k', `${elapsedMs}`, { ttlMs: 30, supersede: true })]);
      await cluster.time.run(10);
    }
    for (const reader of readers) expect(reader.answer(1)).toBeDefined();
  },
);

// Promise: no-expired-values
test('a list that has waited has no value whose TTL has ended meanwhile', async () => {
  const { cluster, writer, readers } = await setUp();
  await cluster.answer(writer, writer.write([publication, resolveOperation('later', '', { ttlMs: 600 })]));
  await cluster.time.run(100);
  for (const id of cluster.ids) cluster.slowDisk(id, () => 900);
  await cluster.time.run(ttlMs);
  for (const reader of readers) reader.send(list);
  for (const reader of readers)
    expect(await cluster.answer(reader, 1)).toMatchObject({
      futures: [{ state: 'expired' }, { state: 'expired' }],
    });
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
test('during a mass expiry, the subscriptions of its keys resume at once', async () => {
  const { cluster, writer, readers } = await setUp();
  const subscribed = await cluster.answer(writer, writer.send({ ...subscription, patterns: ['other'] }));
  assert(subscribed.kind === 'subscribed');
  await publishAll(cluster, writer, 3000, () => ttlMs);
  for (const id of cluster.ids) cluster.slowDisk(id, () => 100);
  await cluster.time.run(ttlMs + 20);
  const start = { kind: 'after', position: subscribed.position } as const;
  for (const reader of readers) reader.send({ kind: 'subscribe', patterns: ['many/*'], start });
  await cluster.time.run(100);
  for (const reader of readers) expect(reader.answer(1)).toMatchObject({ kind: 'subscribed' });
});
