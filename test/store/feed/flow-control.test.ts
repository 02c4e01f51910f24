import { describe, expect, test } from 'vitest';
import { Feed, type FeedEvent, type FeedOptions } from '../../../src/store/feed/index.ts';
import { type Edit, FakeSource } from './support/fake-source.ts';
import { encodeForTest } from './support/reader.ts';

const windowBytes = 1000;

const setUp = (options: Partial<FeedOptions> = {}) => {
  const source = new FakeSource();
  const feed = new Feed({ source, encode: encodeForTest, windowBytes, ...options });
  const write = (...edits: Edit[]): void => feed.changed(source.commit(...edits), 0);
  const resolve = (key: string, bytes = 1): void =>
    write({ key, kind: 'resolved', value: 'x'.repeat(bytes) });
  const subscribe = (connection: number, patterns = ['**'], request = 1): void =>
    feed.subscribe({ gateway: 1, connection, request, patterns, start: { kind: 'present_state' } });
  return { source, feed, write, resolve, subscribe };
};

type PushEvent = Extract<FeedEvent, { kind: 'push' }>;

/** All pushes that the feed sends while no socket takes any bytes. */
const pushes = (feed: Feed, visitsMax?: number): PushEvent[] => {
  const found: PushEvent[] = [];
  for (let turn = 0; feed.pending; turn += 1) {
    expect(turn).toBeLessThan(100_000);
    for (const event of feed.take(0, visitsMax)) if (event.kind === 'push') found.push(event);
  }
  return found;
};
const bytesOf = (events: readonly PushEvent[]): number => events.reduce((sum, { bytes }) => sum + bytes, 0);
const keysOf = (events: readonly PushEvent[]): string[] =>
  events.flatMap(({ changes }) => changes.map(({ change }) => change.key));

describe('flow control', () => {
  test('pitfall 46: a reader that takes nothing is sent one window, and then only its position is kept', () => {
    let encoded = 0;
    const { feed, resolve, subscribe } = setUp({
      encode: (change) => {
        encoded += 1;
        return encodeForTest(change);
      },
    });
    subscribe(1);
    pushes(feed);
    for (let key = 0; key < 10_000; key += 1) resolve(`a/${key % 50}`, 80);
    const sent = pushes(feed);
    expect(bytesOf(sent)).toBeLessThanOrEqual(windowBytes);
    expect(bytesOf(sent)).toBeGreaterThan(windowBytes - 200);
    expect(feed.pending).toBe(false);
    expect(feed.behind(1, 1)).toBe(true);
    // Changes that were not sent were not encoded either.
    expect(encoded).toBeLessThan(20);
    // When the reader takes the sent bytes, the latest state of each key follows, one window at a time.
    const more: PushEvent[] = [];
    let taken = sent;
    while (taken.length > 0) {
      feed.delivered(1, 1, bytesOf(taken));
      taken = pushes(feed);
      expect(bytesOf(taken)).toBeLessThanOrEqual(windowBytes);
      more.push(...taken);
    }
    expect(keysOf(more).length).toBe(50);
    expect(feed.behind(1, 1)).toBe(false);
  });

  // Promise: slow-readers
  test('pitfall 46: a reader that takes nothing does not delay others', () => {
    const { feed, resolve, subscribe } = setUp();
    subscribe(1);
    subscribe(2);
    pushes(feed);
    const seen: string[] = [];
    for (let key = 0; key < 100; key += 1) {
      resolve(`a/${key}`, 80);
      for (const push of pushes(feed)) {
        if (push.connection !== 2) continue;
        seen.push(...keysOf([push]));
        feed.delivered(1, 2, push.bytes);
      }
    }
    expect(seen).toEqual(Array.from({ length: 100 }, (_, key) => `a/${key}`));
  });

  test('pitfall 46: a change for many readers goes to a limited number at once, and the others read it from the state later', () => {
    const [many, revisions, deliveriesPerTakeMax] = [100, 10, 250];
    const { source, feed, write, subscribe } = setUp({ deliveriesPerTakeMax });
    for (let connection = 1; connection <= many; connection += 1) subscribe(connection, ['a/*', '*/1']);
    pushes(feed);
    for (let round = 0; round < 2; round += 1) {
      const visitsBefore = source.visits;
      for (let revision = 0; revision < revisions; revision += 1) {
        write({ key: 'a/1', kind: 'resolved' }, { key: 'a/2', kind: 'resolved' });
      }
      // Routing the changes has not read anything from the state.
      expect(source.visits).toBe(visitsBefore);
      const told = new Map<number, PushEvent[]>();
      for (const push of pushes(feed)) {
        told.set(push.connection, [...(told.get(push.connection) ?? []), push]);
        feed.delivered(1, push.connection, push.bytes);
      }
      expect(told.size).toBe(many);
      let changes = 0;
      for (const mine of told.values()) {
        const seen = mine.flatMap((push) => push.changes.map(({ change }) => change));
        const order = seen.map(({ revision, key }) => `${String(revision).padStart(4, '0')} ${key}`);
        expect(order).toEqual([...new Set(order)].sort());
        expect(seen.slice(-2).map(({ revision }) => revision)).toEqual([source.revision, source.revision]);
        expect(mine.at(-1)?.revision).toBe(source.revision);
        changes += seen.length;
      }
      // Some readers get every change. The others get only the latest state of both keys. To send every change to every reader
      // would be 2,000.
      expect(changes).toBeLessThanOrEqual(deliveriesPerTakeMax + 2 * many);
      expect(changes).toBeGreaterThan(2 * many);
    }
  });

  test('a change larger than the window is sent only when the reader has taken everything before it', () => {
    const { feed, resolve, subscribe } = setUp();
    subscribe(1);
    pushes(feed);
    resolve('small');
    resolve('large', 5000);
    const first = pushes(feed);
    expect(keysOf(first)).toEqual(['small']);
    expect(feed.pending).toBe(false);
    feed.delivered(1, 1, bytesOf(first) - 1);
    expect(pushes(feed)).toEqual([]);
    feed.delivered(1, 1, 1);
    const second = pushes(feed);
    expect(keysOf(second)).toEqual(['large']);
    feed.delivered(1, 1, bytesOf(second));
    resolve('larger', 9000);
    expect(keysOf(pushes(feed))).toEqual(['larger']);
  });

  test('the changes of one revision are always sent together, however many there are', () => {
    for (const cutsRevisions of [false, true]) {
      const { source, feed, write, resolve, subscribe } = setUp();
      source.cutsRevisions = cutsRevisions;
      subscribe(1);
      pushes(feed);
      resolve('first', 600);
      write(...Array.from({ length: 40 }, (_, key): Edit => ({ key: `a/${key}`, kind: 'pending' })));
      subscribe(2);
      const sent = pushes(feed);
      for (const connection of [1, 2]) {
        const mine = sent.filter((push) => push.connection === connection);
        expect(keysOf(mine)).toEqual(['first']);
        expect(mine.at(-1)?.revision).toBe(1);
        feed.delivered(1, connection, bytesOf(mine));
        const rest = pushes(feed);
        expect(rest.length).toBe(1);
        expect(keysOf(rest).length).toBe(40);
        expect(rest[0]).toMatchObject({ connection, revision: 2, caughtUp: connection === 2 });
      }
      // One revision can have more changes than a page: if a session is lost, all futures tied to it are rejected.
      write(...Array.from({ length: 3000 }, (_, key): Edit => ({ key: `b/${key}`, kind: 'rejected' })));
      subscribe(3, ['b/*']);
      const all = pushes(feed).find((push) => push.connection === 3);
      expect(all?.changes.length).toBe(3000);
      expect(all).toMatchObject({ revision: 3, caughtUp: true });
    }
  });

  test('if several revisions arrive together, those that fit into the window are sent, and the others follow', () => {
    const { source, feed, subscribe } = setUp();
    subscribe(1);
    pushes(feed);
    const changes = [1, 2, 3, 4, 5].flatMap((key) =>
      source.commit(
        { key: `a/${key}`, kind: 'resolved', value: 'x'.repeat(450) },
        { key: `b/${key}`, kind: 'pending' },
      ),
    );
    feed.changed(changes, 0);
    const first = pushes(feed);
    expect(keysOf(first)).toEqual(['a/1', 'b/1', 'a/2', 'b/2']);
    expect(first).toMatchObject([{ revision: 2 }]);
    feed.delivered(1, 1, bytesOf(first));
    const second = pushes(feed);
    expect(keysOf(second)).toEqual(['a/3', 'b/3', 'a/4', 'b/4']);
    expect(second).toMatchObject([{ revision: 4 }]);
  });

  test('a subscription is caught up when the whole state from its start is sent, even if later changes must wait', () => {
    const { feed, resolve, subscribe } = setUp();
    resolve('a', 600);
    resolve('b', 600);
    subscribe(1);
    let sent = pushes(feed);
    expect(sent).toMatchObject([{ revision: 1, caughtUp: false, catchingUpTo: 2 }]);
    resolve('c', 600);
    for (const expected of [
      { revision: 2, caughtUp: true },
      { revision: 3, caughtUp: false },
    ]) {
      feed.delivered(1, 1, bytesOf(sent));
      sent = pushes(feed);
      expect(sent).toMatchObject([expected]);
    }
  });

  test("a connection's subscriptions share its window, and none of them starves", () => {
    const { feed, resolve, subscribe } = setUp();
    for (let key = 0; key < 500; key += 1) resolve(`big/${key}`, 50);
    subscribe(1, ['big/**'], 1);
    subscribe(1, ['small/**'], 2);
    let taken = pushes(feed);
    let turnsUntilSmall = 0;
    resolve('small/1');
    while (!keysOf(taken).includes('small/1')) {
      turnsUntilSmall += 1;
      expect(turnsUntilSmall).toBeLessThan(5);
      expect(bytesOf(taken)).toBeLessThanOrEqual(windowBytes);
      feed.delivered(1, 1, bytesOf(taken));
      taken = pushes(feed);
    }
  });

  test('the bytes of a cancelled subscription become free for the others on its connection', () => {
    const { feed, resolve, subscribe } = setUp();
    subscribe(1, ['a/*'], 1);
    subscribe(1, ['b/*'], 2);
    pushes(feed);
    resolve('a/1', 900);
    resolve('b/1', 900);
    expect(feed.behind(1, 1)).toBe(true);
    // This push was still in the feed, so its bytes are free at once.
    feed.cancel(1, 1, 1);
    const taken = pushes(feed);
    expect(keysOf(taken)).toEqual(['b/1']);
    // This push was already on its way, so its bytes are free only when the socket has taken them.
    resolve('b/2', 900);
    feed.cancel(1, 1, 2);
    subscribe(1, ['b/2'], 3);
    expect(keysOf(pushes(feed))).toEqual([]);
    feed.delivered(1, 1, bytesOf(taken));
    expect(keysOf(pushes(feed))).toEqual(['b/2']);
  });

  test('a gateway that reports more delivered bytes than it was sent causes an error', () => {
    const { feed, resolve, subscribe } = setUp();
    subscribe(1);
    resolve('a');
    const [push] = pushes(feed);
    expect(() => feed.delivered(1, 1, (push?.bytes ?? 0) + 1)).toThrow(/more than it was sent/);
    // For a closed connection, the report is ignored.
    feed.delivered(1, 99, 10);
  });

  test('if a value expires before it is sent, its bytes in the window become free', () => {
    const { source, feed, subscribe } = setUp();
    subscribe(1);
    pushes(feed);
    feed.changed(source.commit({ key: 'a', kind: 'resolved', value: 'x'.repeat(900), expiresAtMs: 10 }), 0);
    feed.changed(source.commit({ key: 'b', kind: 'resolved', value: 'x'.repeat(500) }), 0);
    const taken: PushEvent[] = [];
    while (feed.pending) for (const event of feed.take(10)) if (event.kind === 'push') taken.push(event);
    expect(keysOf(taken)).toEqual(['a', 'b']);
    expect(taken[0]?.bytes).toBeLessThan(50);
    feed.delivered(1, 1, bytesOf(taken));
    expect(feed.behind(1, 1)).toBe(false);
  });

  test('pitfall 43: a large state is read in pages of limited size, one window at a time', () => {
    const source = new FakeSource();
    for (let key = 0; key < 20_000; key += 1) {
      source.commit({ key: `k/${key}`, kind: 'resolved', value: 'x'.repeat(200) });
    }
    const large = new Feed({ source, encode: encodeForTest, windowBytes: 64 * 1024 });
    large.subscribe({
      gateway: 1,
      connection: 1,
      request: 1,
      patterns: ['**'],
      start: { kind: 'present_state' },
    });
    let seen = 0;
    let outstanding = 0;
    for (let turn = 0; seen < 20_000; turn += 1) {
      expect(turn).toBeLessThan(10_000);
      source.visits = 0;
      for (const event of large.take(0, 2000)) {
        if (event.kind !== 'push') continue;
        seen += event.changes.length;
        outstanding += event.bytes;
      }
      expect(source.visits).toBeLessThan(2000 + 1024);
      expect(source.longestPage).toBeLessThanOrEqual(256);
      expect(outstanding).toBeLessThanOrEqual(64 * 1024);
      if (large.pending) continue;
      large.delivered(1, 1, outstanding);
      outstanding = 0;
    }
    expect(seen).toBe(20_000);
  });

  test('connections are served in turn, so one that reads everything does not delay one that reads little', () => {
    const { source } = setUp();
    for (let key = 0; key < 20_000; key += 1) source.commit({ key: `big/${key}`, kind: 'pending' });
    source.commit({ key: 'small', kind: 'pending' });
    const feed = new Feed({ source, encode: encodeForTest, windowBytes: 10_000_000 });
    const start = { kind: 'present_state' } as const;
    for (let connection = 1; connection <= 5; connection += 1) {
      feed.subscribe({ gateway: 1, connection, request: 1, patterns: ['**'], start });
    }
    feed.subscribe({
      gateway: 1,
      connection: 6,
      request: 1,
      patterns: ['small'],
      start: { kind: 'after', position: { clusterId: 'cluster', epoch: 1, revision: 20_000 } },
    });
    const order: number[] = [];
    while (feed.pending) {
      for (const event of feed.take(0, 3000)) if (event.kind === 'push') order.push(event.connection);
    }
    expect(order.slice(0, 12)).toEqual([1, 2, 3, 4, 5, 6, 1, 2, 3, 4, 5, 1]);
  });

  test('pitfall 45: the subscription of a slow reader ends if deletions are forgotten before they are sent', () => {
    const { source, feed, write, resolve, subscribe } = setUp();
    subscribe(1);
    resolve('a', 900);
    const [push] = pushes(feed);
    resolve('b', 900);
    write({ key: 'a', kind: 'delete' });
    source.forget(3);
    resolve('c');
    feed.delivered(1, 1, push?.bytes ?? 0);
    const events: FeedEvent[] = [];
    while (feed.pending) events.push(...feed.take(0));
    expect(events).toMatchObject([{ kind: 'ended', subscription: 1, failure: { code: 'UNAVAILABLE' } }]);
    expect(JSON.stringify(events)).toContain('revision 1');
  });

  test('the subscription does not end because of forgotten deletions from before its start', () => {
    const { source, feed, write, resolve, subscribe } = setUp();
    resolve('x', 900);
    resolve('a', 900);
    resolve('b', 900);
    write({ key: 'a', kind: 'delete' });
    subscribe(1);
    const first = pushes(feed);
    source.forget(4);
    feed.delivered(1, 1, bytesOf(first));
    const second = pushes(feed);
    expect(keysOf([...first, ...second])).toEqual(['x', 'b']);
    expect(second.at(-1)).toMatchObject({ caughtUp: true, revision: 4 });
  });
});
