/** Awaits of a number of keys that match a pattern. test/store/feed/model.test.ts compares them with a simple model. */
import { describe, expect, test } from 'vitest';
import { Feed, type FeedOptions } from '../../../src/store/feed/index.ts';
import { limits } from '../../../src/protocol/index.ts';
import { type Edit, FakeSource } from './support/fake-source.ts';
import { encodeForTest } from './support/reader.ts';

const setUp = (options: Partial<FeedOptions> = {}) => {
  const source = new FakeSource();
  const feed = new Feed({ source, encode: encodeForTest, ...options });
  const write = (...edits: Edit[]): void => feed.changed(source.commit(...edits), 0);
  const awaits = (pattern: string, atLeast: number, connection = 1, request = 1) =>
    feed.await({ gateway: 1, connection, request, alternatives: [], pattern, atLeast }, 0);
  /** What the awaits are answered, and how many turns that takes. */
  const settled = (nowMs = 0) => {
    const answers: unknown[] = [];
    let turns = 0;
    for (; feed.pending; turns += 1) {
      for (const event of feed.take(nowMs)) {
        if (event.kind !== 'answer' || event.body.kind === 'subscribed') continue;
        const { body } = event;
        answers.push(body.kind === 'failed' ? body.failure.code : body.futures.map(({ key }) => key));
      }
    }
    return { answers, turns };
  };
  return { source, feed, write, awaits, settled };
};

const resolved = (key: string): Edit => ({ key, kind: 'resolved' });
const numbered = (count: number, head = 'nodes'): Edit[] =>
  Array.from({ length: count }, (_, at) => resolved(`${head}/n${at}/out`));

describe('an await of a pattern', () => {
  // Promise: threshold-awaits
  test('is answered with all values that there are when their number is reached, in the order of keys', () => {
    const { write, awaits, settled } = setUp();
    write(resolved('nodes/b/out'), resolved('nodes/b/in'), { key: 'nodes/a/out', kind: 'rejected' });
    awaits('nodes/*/out', 3);
    expect(settled().answers).toEqual([]);
    write(resolved('nodes/d/out'), { key: 'nodes/e/out', kind: 'pending' });
    expect(settled().answers).toEqual([]);
    write(resolved('nodes/c/out'), resolved('nodes/a/out'));
    expect(settled().answers).toEqual([['nodes/a/out', 'nodes/b/out', 'nodes/c/out', 'nodes/d/out']]);
  });

  test('does not count a value that has expired while others were missing', () => {
    const { write, awaits, settled } = setUp();
    write({ key: 'a/1', kind: 'resolved', expiresAtMs: 100 });
    awaits('a/*', 2);
    expect(settled(50).answers).toEqual([]);
    write(resolved('a/2'));
    expect(settled(200).answers).toEqual([]);
    write(resolved('a/3'));
    expect(settled(200).answers).toEqual([['a/2', 'a/3']]);
  });

  test('is refused if more values match than an answer can have, without reading all of them', () => {
    const { source, write, awaits, settled, feed } = setUp();
    write(...numbered(3 * limits.awaitMatchesMax));
    awaits('nodes/*/out', 10);
    expect(settled().answers).toEqual(['LIMIT_EXCEEDED']);
    expect(source.visits).toBeLessThan(2 * limits.awaitMatchesMax);
    expect(feed.counts.waits).toBe(0);
  });

  test('continues reading if most of the values that it has counted have expired meanwhile', () => {
    const { feed, write, awaits, settled } = setUp();
    const passing = Array.from({ length: limits.awaitMatchesMax - 6 }, (_, at): Edit => ({
      key: `a/${at}`,
      kind: 'resolved',
      expiresAtMs: 100,
    }));
    write(...passing, ...numbered(1000));
    awaits('**', 10);
    // A turn reads 1,024 keys.
    for (let turn = 0; turn < 4; turn += 1) expect(feed.take(0)).toEqual([]);
    expect(settled(200).answers).toEqual([
      numbered(1000)
        .map(({ key }) => key)
        .sort(),
    ]);
  });

  test('reads a large state in slices, and meanwhile other awaits are answered', () => {
    const { source, feed, write, awaits } = setUp();
    write(...numbered(20_000, 'other'), resolved('zone/a'));
    awaits('*/a', 1);
    write(resolved('ready'));
    feed.await({ gateway: 1, connection: 2, request: 1, alternatives: [['ready']] }, 0);
    const first = feed.take(0);
    expect(first).toMatchObject([{ connection: 2, body: { kind: 'awaited' } }]);
    let turns = 1;
    while (feed.pending) {
      source.visits = 0;
      const events = feed.take(0);
      expect(source.visits).toBeLessThanOrEqual(5000);
      if (events.length > 0) expect(events).toMatchObject([{ body: { futures: [{ key: 'zone/a' }] } }]);
      turns += 1;
    }
    expect(turns).toBeGreaterThan(4);
    expect(feed.counts.waits).toBe(0);
  });

  test('on 10,000 connections searches the state once', () => {
    const { source, write, awaits, settled, feed } = setUp();
    write(...numbered(9));
    for (let connection = 1; connection <= 10_000; connection += 1) awaits('nodes/*/out', 10, connection);
    expect(settled().answers).toEqual([]);
    expect(source.visits).toBeLessThan(20);
    write(resolved('nodes/last/out'));
    source.reads = 0;
    const { answers, turns } = settled();
    expect(answers).toHaveLength(10_000);
    expect(source.reads).toBeLessThanOrEqual(10 * turns);
    expect(feed.counts.waits).toBe(0);
  });

  test('costs nothing when other keys change, and nothing after it was cancelled', () => {
    const { source, feed, write, awaits, settled } = setUp();
    awaits('nodes/*/out', 2);
    settled();
    source.freshened = 0;
    write(resolved('elsewhere/a/out'), resolved('nodes/a/in'));
    expect(source.freshened).toBe(0);
    feed.cancel(1, 1, 1);
    write(...numbered(2));
    expect([source.freshened, feed.pending]).toEqual([0, false]);
  });

  test('counts as many keys of its connection as it needs', () => {
    const { feed, awaits, settled } = setUp({ waitingKeysPerConnectionMax: 10 });
    awaits('a/*', 6, 1, 1);
    awaits('b/*', 5, 1, 2);
    expect(settled().answers).toEqual(['LIMIT_EXCEEDED']);
    feed.closed(1, 1);
    awaits('b/*', 5, 1, 3);
    expect(settled().answers).toEqual([]);
  });

  test('continues after deletions were forgotten that it had not read yet', () => {
    const { source, feed, write, awaits, settled } = setUp({ deliveriesPerTakeMax: 1 });
    write(resolved('a/1'), resolved('a/2'));
    awaits('a/*', 3);
    settled();
    // The second change is more than it is sent in one tick. Then it reads on from the state.
    feed.changed(source.commit(resolved('a/3'), { key: 'a/1', kind: 'delete' }), 0);
    feed.changed(source.commit({ key: 'a/2', kind: 'delete' }), 0);
    source.forget(source.revision);
    expect(settled().answers).toEqual([]);
    write(resolved('a/4'));
    expect(settled().answers).toEqual([]);
    write(resolved('a/5'));
    expect(settled().answers).toEqual([['a/3', 'a/4', 'a/5']]);
  });
});
