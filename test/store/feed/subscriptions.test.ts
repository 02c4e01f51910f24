import { describe, expect, test } from 'vitest';
import { Feed, type FeedEvent, type FeedOptions } from '../../../src/store/feed/index.ts';
import type { SubscriptionStart } from '../../../src/protocol/index.ts';
import { type Edit, FakeSource } from './support/fake-source.ts';
import { encodeForTest } from './support/reader.ts';

const setUp = (options: Partial<FeedOptions> = {}) => {
  const source = new FakeSource();
  const feed = new Feed({ source, encode: encodeForTest, ...options });
  const write = (...edits: Edit[]): void => feed.changed(source.commit(...edits), 0);
  const resolve = (...keys: string[]): void => {
    for (const key of keys) write({ key, kind: 'resolved' });
  };
  const subscribe = (
    request: number,
    patterns: string[],
    start: SubscriptionStart = { kind: 'present_state' },
    connection = 1,
  ): void => feed.subscribe({ gateway: 1, connection, request, patterns, start });
  const after = (
    revision: number,
    other: { clusterId?: string; epoch?: number } = {},
  ): SubscriptionStart => ({
    kind: 'after',
    position: { clusterId: 'cluster', epoch: 1, revision, ...other },
  });
  return { source, feed, write, resolve, subscribe, after };
};

/** Takes all events from the feed, and confirms the delivery of each push. */
const drain = (feed: Feed, nowMs = 0): FeedEvent[] => {
  const events: FeedEvent[] = [];
  for (let turn = 0; feed.pending; turn += 1) {
    expect(turn).toBeLessThan(10_000);
    for (const event of feed.take(nowMs)) {
      events.push(event);
      if (event.kind === 'push') feed.delivered(event.gateway, event.connection, event.bytes);
    }
  }
  return events;
};

const told = (events: readonly FeedEvent[]): unknown[] =>
  events.map((event) => {
    switch (event.kind) {
      case 'answer':
        if (event.body.kind === 'failed') return event.body.failure.code;
        return event.body.kind === 'subscribed'
          ? `from ${event.body.position.revision}${event.body.reset ? ' reset' : ''}`
          : event.body.kind;
      case 'ended':
        return `ended ${event.failure.code}`;
      case 'push':
        return [
          ...event.changes.map(({ encoded }) => Buffer.from(encoded).toString()),
          `${event.revision}${event.caughtUp ? ' caught up' : ''}`,
        ];
      default:
        return event satisfies never;
    }
  });

describe('a subscription', () => {
  test('gets its answer first, then the present state, then changes', () => {
    const { feed, resolve, write, subscribe } = setUp();
    resolve('a/1', 'b/1', 'a/2');
    write({ key: 'a/2', kind: 'delete' });
    subscribe(1, ['a/*']);
    expect(told(drain(feed))).toEqual(['from 0', ['+a/1@1:resolved:v1', '4 caught up']]);
    resolve('a/3', 'b/2');
    write({ key: 'a/1', kind: 'delete' });
    expect(told(drain(feed))).toEqual([['+a/3@5:resolved:v5', '-a/1@7', '7']]);
  });

  test('is notified once that it has caught up, with an empty push if no key matches', () => {
    const { feed, resolve, subscribe } = setUp();
    resolve('b');
    subscribe(1, ['a/**']);
    expect(told(drain(feed))).toEqual(['from 0', ['1 caught up']]);
    resolve('a/1', 'b');
    expect(told(drain(feed))).toEqual([['+a/1@2:resolved:v2', '3']]);
  });

  test('gets no events for keys that do not match', () => {
    const { feed, resolve, subscribe } = setUp();
    subscribe(1, ['a/**']);
    drain(feed);
    resolve('b', 'ab/1');
    expect(feed.pending).toBe(false);
    expect(feed.progress(1, 1)).toBe(2);
  });

  test('to new changes only starts at the present revision', () => {
    const { feed, resolve, subscribe } = setUp();
    resolve('a', 'b');
    subscribe(1, ['*'], { kind: 'only_new' });
    expect(told(drain(feed))).toEqual(['from 2', ['2 caught up']]);
    resolve('c');
    expect(told(drain(feed))).toEqual([['+c@3:resolved:v3', '3']]);
  });

  test('that continues after a position gets only later changes, including deletions', () => {
    const { feed, resolve, write, subscribe, after } = setUp();
    resolve('a', 'b', 'c');
    write({ key: 'a', kind: 'delete' });
    resolve('b');
    subscribe(1, ['*'], after(3));
    expect(told(drain(feed))).toEqual(['from 3', ['-a@4', '+b@5:resolved:v5', '5 caught up']]);
  });

  test.each([
    ['of another cluster', { clusterId: 'other' }, 3, 0],
    ['of another epoch', { epoch: 2 }, 3, 0],
    ['from the future', {}, 4, 0],
    ['older than the forgotten deletions', {}, 1, 2],
  ])('that continues after a position %s is reset to the present state', (_, other, revision, forgotten) => {
    const { source, feed, resolve, subscribe, after } = setUp();
    resolve('a', 'b', 'c');
    source.forget(forgotten);
    subscribe(1, ['*'], after(revision, other));
    expect(told(drain(feed))).toEqual([
      'from 0 reset',
      ['+a@1:resolved:v1', '+b@2:resolved:v2', '+c@3:resolved:v3', '3 caught up'],
    ]);
  });

  test('can continue after the last forgotten deletion, and after the present revision', () => {
    const { source, feed, resolve, subscribe, after } = setUp();
    resolve('a', 'b', 'c');
    source.forget(2);
    subscribe(1, ['*'], after(2));
    subscribe(2, ['*'], after(3), 2);
    expect(told(drain(feed))).toEqual([
      'from 2',
      'from 3',
      ['+c@3:resolved:v3', '3 caught up'],
      ['3 caught up'],
    ]);
  });

  test('gets a change once, even if several of its patterns match', () => {
    const { feed, resolve, write, subscribe } = setUp();
    resolve('a/1');
    subscribe(1, ['a/*', 'a/**', 'a/1', 'a/*', '**']);
    expect(told(drain(feed))).toEqual(['from 0', ['+a/1@1:resolved:v1', '1 caught up']]);
    write({ key: 'a/1', kind: 'resolved' }, { key: 'a/2', kind: 'resolved' });
    expect(told(drain(feed))).toEqual([['+a/1@2:resolved:v2', '+a/2@2:resolved:v2', '2']]);
    feed.cancel(1, 1, 1);
    resolve('a/1');
    expect(drain(feed)).toEqual([]);
  });

  test('with an invalid pattern is refused, and the error names the pattern', () => {
    const { feed, subscribe } = setUp();
    subscribe(1, ['a/**/b']);
    const [event] = drain(feed);
    expect(event).toMatchObject({ body: { failure: { code: 'INVALID_KEY' } } });
    expect(JSON.stringify(event)).toContain('a/**/b');
    expect(feed.counts.subscriptions).toBe(0);
  });

  test('gets nothing more after it is cancelled or its connection closes, not even its answer', () => {
    const { feed, resolve, subscribe } = setUp();
    subscribe(1, ['*']);
    feed.cancel(1, 1, 1);
    expect(drain(feed)).toEqual([]);
    subscribe(1, ['*']);
    subscribe(2, ['*'], { kind: 'only_new' }, 2);
    drain(feed);
    resolve('a');
    feed.cancel(1, 1, 1);
    feed.closed(1, 2);
    expect(drain(feed)).toEqual([]);
    expect(feed.counts.subscriptions).toBe(0);
    resolve('b');
    expect(drain(feed)).toEqual([]);
  });

  test('does not get a change twice if it reads the change from the state before the feed is notified of it', () => {
    const { source, feed, subscribe } = setUp();
    const changes = source.commit({ key: 'a', kind: 'resolved' });
    subscribe(1, ['*']);
    subscribe(2, ['*'], { kind: 'only_new' });
    expect(told(drain(feed))).toEqual([
      'from 0',
      'from 1',
      ['+a@1:resolved:v1', '1 caught up'],
      ['1 caught up'],
    ]);
    feed.changed(changes, 0);
    expect(drain(feed)).toEqual([]);
  });

  // Promise: no-expired-values
  test('gets a future without its value once the TTL has passed', () => {
    const { feed, write, subscribe } = setUp();
    subscribe(1, ['*']);
    drain(feed);
    write({ key: 'a', kind: 'resolved', value: 'secret', expiresAtMs: 100 });
    subscribe(2, ['*'], { kind: 'present_state' }, 2);
    expect(told(drain(feed, 100))).toEqual([
      'from 0',
      ['+a@1:expired:', '1'],
      ['+a@1:expired:', '1 caught up'],
    ]);
    subscribe(3, ['*'], { kind: 'present_state' }, 3);
    expect(told(drain(feed, 99))).toEqual(['from 0', ['+a@1:resolved:secret', '1 caught up']]);
    expect(feed.behind(1, 1)).toBe(false);
  });

  test('is behind until it has taken all changes', () => {
    const { feed, resolve, subscribe } = setUp();
    expect(feed.behind(1, 1)).toBe(false);
    subscribe(1, ['*']);
    expect(feed.behind(1, 1)).toBe(true);
    expect(feed.progress(1, 1)).toBeUndefined();
    drain(feed);
    expect(feed.progress(1, 1)).toBe(0);
    resolve('a');
    expect(feed.behind(1, 1)).toBe(true);
    drain(feed);
    expect(feed.progress(1, 1)).toBe(1);
  });

  test('shares the encoding of a change with all other subscriptions', () => {
    let encoded = 0;
    const { source, feed, resolve, subscribe } = setUp({
      encode: (change) => {
        encoded += 1;
        return encodeForTest(change);
      },
    });
    for (let key = 0; key < 100; key += 1) resolve(`a/${key}`);
    for (let connection = 1; connection <= 200; connection += 1) {
      subscribe(1, ['a/*'], { kind: 'present_state' }, connection);
    }
    drain(feed);
    expect(encoded).toBe(100);
    resolve('a/new');
    const pushes = drain(feed);
    expect(pushes.length).toBe(200);
    expect(encoded).toBe(101);
    const changes = new Set(pushes.flatMap((event) => (event.kind === 'push' ? event.changes : [])));
    expect(changes.size).toBe(1);
    expect(source.revision).toBe(101);
    resolve('b/nobody');
    expect(encoded).toBe(101);
  });

  test('continues without a gap when a snapshot replaces the state', () => {
    const { source, feed, resolve, subscribe } = setUp();
    resolve('a', 'b');
    subscribe(1, ['*']);
    drain(feed);
    resolve('c');
    const jumped = source.copy();
    jumped.commit({ key: 'd', kind: 'resolved' });
    jumped.commit({ key: 'a', kind: 'delete' });
    feed.replaceSource(jumped);
    expect(told(drain(feed))).toEqual([
      ['+c@3:resolved:v3', '3'],
      ['+d@4:resolved:v4', '-a@5', '5'],
    ]);
    feed.changed(jumped.commit({ key: 'e', kind: 'resolved' }), 0);
    expect(told(drain(feed))).toEqual([['+e@6:resolved:v6', '6']]);
  });

  test('pitfall 45: ends with a reason if a snapshot replaces the state and deletions since are forgotten', () => {
    const { source, feed, resolve, subscribe, after } = setUp();
    resolve('a', 'b');
    subscribe(1, ['*']);
    drain(feed);
    const jumped = source.copy();
    jumped.commit({ key: 'a', kind: 'delete' });
    jumped.forget(3);
    feed.replaceSource(jumped);
    const events = drain(feed);
    expect(told(events)).toEqual(['ended UNAVAILABLE']);
    expect(events[0]).toMatchObject({ kind: 'ended', gateway: 1, connection: 1, subscription: 1 });
    expect(feed.counts.subscriptions).toBe(0);
    feed.changed(jumped.commit({ key: 'c', kind: 'resolved' }), 0);
    expect(drain(feed)).toEqual([]);
    subscribe(1, ['*'], after(2));
    expect(told(drain(feed))).toEqual([
      'from 0 reset',
      ['+b@2:resolved:v2', '+c@4:resolved:v4', '4 caught up'],
    ]);
  });

  // Promise: subscriptions-without-gaps
  test('that was ended gets no heartbeat before the notice of its end', () => {
    const { source, feed, resolve, subscribe } = setUp();
    resolve('a', 'b');
    subscribe(1, ['*']);
    drain(feed);
    const jumped = source.copy();
    jumped.commit({ key: 'a', kind: 'delete' });
    jumped.forget(3);
    feed.replaceSource(jumped);
    expect(feed.progress(1, 1)).toBeUndefined();
    expect(told(drain(feed))).toEqual(['ended UNAVAILABLE']);
    expect(feed.progress(1, 1)).toBe(3);
  });

  // Promise: subscriptions-without-gaps
  test('pitfall 45: ends with a reason if the cluster was restored from a backup', () => {
    const { feed, resolve, subscribe } = setUp();
    resolve('a', 'b');
    subscribe(1, ['*']);
    drain(feed);
    feed.replaceSource(new FakeSource({ epoch: 2 }));
    expect(told(drain(feed))).toEqual(['ended UNAVAILABLE']);
  });

  test('to a restored state gets its futures, also if the state before had others at the same revisions', () => {
    const { feed, write, subscribe } = setUp();
    write({ key: 'a', kind: 'resolved', value: 'before' });
    subscribe(1, ['*']);
    expect(told(drain(feed))).toEqual(['from 0', ['+a@1:resolved:before', '1 caught up']]);
    const restored = new FakeSource({ epoch: 2 });
    restored.commit({ key: 'a', kind: 'resolved', value: 'restored' });
    feed.replaceSource(restored);
    drain(feed);
    subscribe(2, ['*']);
    expect(told(drain(feed))).toEqual(['from 0', ['+a@1:resolved:restored', '1 caught up']]);
  });

  test('pitfall 48: to nodes/web1/** does not get nodes/web10', () => {
    const { feed, resolve, subscribe } = setUp();
    resolve('nodes/web10/x');
    subscribe(1, ['nodes/web1/**', 'nodes/web1']);
    resolve('nodes/web10', 'nodes/web10/y', 'nodes/web1/z');
    const events = drain(feed);
    expect(told(events)).toEqual(['from 0', ['+nodes/web1/z@4:resolved:v4', '4 caught up']]);
    resolve('nodes/web1', 'nodes/web10');
    expect(told(drain(feed))).toEqual([['+nodes/web1@5:resolved:v5', '6']]);
  });

  test('is protected from changes that are out of order, repeated or not applied', () => {
    const { source, feed, resolve } = setUp();
    resolve('a');
    const change = source.latest()[0];
    if (change === undefined) throw new Error('there is one');
    expect(() => feed.changed([change], 0)).toThrow(/once and in order/);
    expect(() => feed.changed([{ ...change, revision: 9 }], 0)).toThrow(/not applied/);
  });
});
