/** A subscriber of the real store whose connection takes less than the writers produce. */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import type { Future, Operation } from '../../../src/protocol/index.ts';
import { Feed } from '../../../src/store/feed/index.ts';
import { ClusterOfOne, command, op } from '../state/support/cluster-of-one.ts';

const set = (key: string, text: string, ttlMs?: number): Operation =>
  op.resolve(key, text, { supersede: true, ...(ttlMs !== undefined && { ttlMs }) });

class Site {
  readonly cluster = new ClusterOfOne();
  readonly #feed: Feed;
  /** Each key's revision, as of each revision. */
  readonly #changes: { key: string; revision: number; isDeleted: boolean }[] = [];
  readonly copy = new Map<string, Future>();
  caughtUpWith: Map<string, Future> | undefined;
  exactStates = 0;
  readonly shownAsExpired = new Set<string>();
  #lastRevision = 0;
  #unreportedBytes = 0;

  constructor(windowBytes = 1000) {
    this.#feed = new Feed({ source: this.cluster.store, windowBytes });
  }

  write(...operations: Operation[]): void {
    const { changes } = this.cluster.apply(command(this.cluster.nextWrite(operations)));
    for (const { key, revision, kind } of changes)
      this.#changes.push({ key, revision, isDeleted: kind === 'deleted' });
    this.#feed.changed(changes, this.cluster.nowMs);
  }

  subscribe(connection = 1): void {
    const start = { kind: 'present_state' } as const;
    this.#feed.subscribe({ gateway: 1, connection, request: 1, patterns: ['k/*'], start });
  }

  /** The first connection takes one window. Any other one takes nothing. */
  read(): void {
    this.#feed.delivered(1, 1, this.#unreportedBytes);
    this.#unreportedBytes = 0;
    while (this.#feed.pending) {
      for (const event of this.#feed.take(this.cluster.nowMs)) {
        if (event.kind !== 'push' || event.connection !== 1) continue;
        this.#unreportedBytes += event.bytes;
        for (const { change } of event.changes) {
          expect(change.revision).toBeGreaterThanOrEqual(this.#lastRevision);
          this.#lastRevision = change.revision;
          if (change.kind === 'deleted') this.copy.delete(change.key);
          else this.copy.set(change.key, change.future);
          const { state, expiresAtMs = Infinity } = this.copy.get(change.key) ?? {};
          if (state === 'expired') this.shownAsExpired.add(change.key);
          else expect(expiresAtMs).toBeGreaterThan(this.cluster.nowMs);
        }
        if (event.catchingUpTo === undefined) this.#expectStateOf(event.revision);
        if (event.caughtUp) this.caughtUpWith = new Map(this.copy);
      }
    }
  }

  #expectStateOf(revision: number): void {
    const stored = new Map<string, number>();
    for (const change of this.#changes) {
      if (change.revision > revision || !change.key.startsWith('k/')) continue;
      if (change.isDeleted) stored.delete(change.key);
      else stored.set(change.key, change.revision);
    }
    expect(new Map([...this.copy].map(([key, future]) => [key, future.revision]))).toEqual(stored);
    this.exactStates += 1;
  }
}

const keys = Array.from({ length: 200 }, (_, index) => `k/${index}`);

describe('a reader that is slower than the writers', () => {
  // Promise: subscriptions-without-gaps
  test('gets caught_up with every key, and keeps getting a key that changes all the time', () => {
    const site = new Site();
    for (const key of [...keys, 'k/hot']) site.write(set(key, 'first'));
    site.subscribe();
    const hotValues = new Set<number | undefined>();
    for (let round = 0; round < 100; round += 1) {
      site.read();
      hotValues.add(site.copy.get('k/hot')?.generation);
      // A window has about twelve keys.
      for (let write = 0; write < 50; write += 1)
        site.write(set(`k/${(round * 50 + write * 7) % keys.length}`, `round ${round}`));
      site.write(set('k/hot', `round ${round}`));
    }
    expect(site.caughtUpWith?.size).toBe(keys.length + 1);
    expect(hotValues.size).toBeGreaterThan(4);
  });

  // Promise: no-expired-values
  test('gets a value as expired only if it was neither renewed nor replaced', () => {
    const site = new Site();
    for (const key of keys) site.write(set(key, 'first'));
    site.write(
      set('k/renewed', 'first', 1000),
      set('k/replaced', 'first', 1000),
      set('k/ended', 'first', 1000),
    );
    site.subscribe();
    site.read();
    site.write(op.touch('k/renewed', 60_000), set('k/replaced', 'second', 60_000));
    const renewedUntilMs = site.cluster.nowMs + 60_000;
    site.cluster.later(2000);
    for (let round = 0; round < 100; round += 1) site.read();
    expect(site.caughtUpWith?.get('k/renewed')).toMatchObject({
      state: 'resolved',
      expiresAtMs: renewedUntilMs,
    });
    expect(site.caughtUpWith?.get('k/replaced')).toMatchObject({ state: 'resolved', generation: 2 });
    expect([...site.shownAsExpired]).toEqual(['k/ended']);
  });

  // Promise: subscriptions-without-gaps
  test('gets caught_up and every live key although each pass outlasts the TTLs', () => {
    const site = new Site();
    const publish = (round: number): void => {
      for (const key of keys) site.write(set(key, `round ${round}`, 3000));
    };
    publish(0);
    site.subscribe();
    for (let round = 1; round <= 80; round += 1) {
      site.read();
      site.cluster.later(1000);
      publish(round);
    }
    expect(site.caughtUpWith?.size).toBe(keys.length);
    expect(site.shownAsExpired.size).toBe(0);
    for (const { generation } of site.copy.values()) expect(generation).toBeGreaterThan(40);
    for (let round = 0; round < 100; round += 1) site.read();
    expect(site.exactStates).toBeGreaterThan(0);
  });

  test.each([0, 100])(
    'skips a queued value that was replaced %i writes later, and whose TTL has ended',
    (writes) => {
      const site = new Site();
      site.subscribe();
      site.read();
      site.write(set('k/replaced', 'first', 1000));
      for (const key of keys.slice(0, writes)) site.write(set(key, 'first'));
      site.write(set('k/replaced', 'second', 60_000));
      site.cluster.later(2000);
      for (let round = 0; round < 20; round += 1) site.read();
      expect(site.shownAsExpired.size).toBe(0);
      expect(site.copy.get('k/replaced')?.generation).toBe(2);
    },
  );

  // Promise: slow-readers
  test('holds back a bounded amount of replaced values, and still ends with an exact state', () => {
    const site = new Site();
    const large = 'x'.repeat(1_000_000);
    const some = keys.slice(0, 100);
    for (const key of some) site.write(set(key, large));
    site.subscribe();
    site.read();
    for (const key of some) site.write(set(key, 'small'));
    const kept = new Set<string>();
    for (let round = 0; round < 200; round += 1) {
      site.read();
      for (const [key, { value }] of site.copy) if (value?.length === large.length) kept.add(key);
    }
    expect(kept.size).toBeLessThanOrEqual(64);
    expect(site.caughtUpWith?.size).toBe(some.length);
  });

  test('has exactly a state of the store at the end of each pass, beside other readers', async () => {
    const key = fc.oneof(
      fc.nat(11).map((index) => `k/${index}`),
      fc.constant('other'),
    );
    const step = fc.oneof(
      { weight: 6, arbitrary: fc.uniqueArray(key, { minLength: 1, maxLength: 3 }) },
      { weight: 2, arbitrary: fc.record({ deleted: key }) },
      { weight: 4, arbitrary: fc.constant('read' as const) },
      { weight: 1, arbitrary: fc.constant('another reader' as const) },
    );
    await fc.assert(
      fc.property(fc.array(step, { minLength: 40, maxLength: 200, size: 'max' }), (steps) => {
        const site = new Site(100);
        for (const first of keys.slice(0, 12)) site.write(set(first, 'first'));
        site.subscribe();
        for (const [index, next] of steps.entries()) {
          if (next === 'read') site.read();
          else if (next === 'another reader') site.subscribe(index + 2);
          else if ('deleted' in next) site.write(op.delete(next.deleted));
          else site.write(...next.map((changed) => set(changed, String(index))));
        }
        for (let round = 0; round < 30; round += 1) site.read();
        expect(site.exactStates).toBeGreaterThan(0);
      }),
      { numRuns: 60 },
    );
  });
});
