/** A program that takes a subscription's events more slowly than they arrive. */
import { describe, expect, test } from 'vitest';
import type { Subscription, SubscriptionEvent } from '../../src/client/index.ts';
import { protocolLevel, type Change, type Future } from '../../src/protocol/index.ts';
import { World, change, futureOf, watch, welcome, type Server } from './support/world.ts';

const accept = (server: Server): { id: number; after: number } => {
  const request = server.connection.of('subscribe').at(-1);
  if (request === undefined) throw new Error('nobody subscribed');
  const { start } = request.body;
  const after = start.kind === 'after' ? start.position.revision : 0;
  const position = { clusterId: 'c1', epoch: 1, revision: after };
  server.connection.answer(request.id, { kind: 'subscribed', position, reset: false });
  return { id: request.id, after };
};

const subscribed = async (): Promise<{
  world: World;
  server: Server;
  subscription: Subscription;
  id: number;
}> => {
  const world = new World();
  const server = world.server('wss://a');
  server.welcome = { ...welcome, level: protocolLevel };
  const subscription = world.client().subscribe('k/**');
  await world.settle();
  return { world, server, subscription, id: accept(server).id };
};

const take = async (subscription: Subscription): Promise<SubscriptionEvent | undefined> =>
  (await subscription.next()).value;

const changed = (key: string, revision: number, fields: Partial<Future>): Change => ({
  kind: 'future',
  key,
  revision,
  future: { ...futureOf(key, revision), ...fields },
});

describe('a reader that is slower than the writers', () => {
  // Promise: subscriptions-without-gaps
  test('gets caught_up, and keeps getting a key that changes all the time', async () => {
    const { server, subscription, id } = await subscribed();
    const initial = [change('k/0', 1), change('k/1', 1), change('k/2', 1), change('k/hot', 2)];
    server.connection.push({ subscription: id, changes: initial, revision: 2, caughtUp: true });
    const taken: string[] = [];
    for (let revision = 3; revision < 100; revision += 2) {
      const changes = [change(`k/${revision % 7}`, revision), change('k/hot', revision + 1)];
      server.connection.push({ subscription: id, changes, revision: revision + 1 });
      const event = await take(subscription);
      taken.push(event !== undefined && 'key' in event ? event.key : String(event?.kind));
    }
    expect(taken.slice(0, 5)).toEqual(['k/0', 'k/1', 'k/2', 'k/hot', 'caught_up']);
    expect(taken.filter((key) => key === 'k/hot').length).toBeGreaterThan(4);
  });

  // Promise: subscriptions-without-gaps
  test('gets caught_up although each catch-up is larger than its buffer', async () => {
    const { world, server, subscription, id } = await subscribed();
    const [count, large] = [100, 'v'.repeat(512 * 1024)];
    // All keys have changed again whenever the client returns. The server sends nothing after a cancel.
    const sendPass = (to: number, after: number): void => {
      const target = after + count;
      for (let revision = after + 1; revision <= target; revision += 1) {
        const end = revision === target ? { caughtUp: true } : { catchingUpTo: target };
        const changes = [change(`k/${revision % count}`, revision, large)];
        server.connection.push({ subscription: to, changes, revision, ...end });
      }
    };
    sendPass(id, 0);
    const keys = new Set<string>();
    let answered = 1;
    for (let events = 0; events < 5 * count; events += 1) {
      const event = await take(subscription);
      if (event?.kind === 'caught_up') break;
      if (event?.kind === 'future') keys.add(event.key);
      expect(events).toBeLessThan(3 * count);
      await world.settle();
      if (server.connection.of('subscribe').length === answered) continue;
      answered += 1;
      const again = accept(server);
      sendPass(again.id, again.after);
    }
    expect(answered).toBeGreaterThan(1);
    expect(keys.size).toBe(count);
  });

  // Promise: no-expired-values
  test('gets the renewal or the expiry of a value whose TTL ended in the buffer', async () => {
    const { world, server, subscription, id } = await subscribed();
    const brief = { changedAtMs: 5000, expiresAtMs: 6000 };
    const changes = [changed('k/renewed', 1, brief), changed('k/ended', 1, brief)];
    server.connection.push({ subscription: id, changes, revision: 1, caughtUp: true });
    await world.advance(500);
    const renewal = changed('k/renewed', 2, { changedAtMs: 5500, expiresAtMs: 9000 });
    server.connection.push({ subscription: id, changes: [renewal], revision: 2 });
    await world.advance(600);
    const { value: _value, ...rest } = futureOf('k/ended', 3);
    const future: Future = { ...rest, ...brief, changedAtMs: 6100, state: 'expired' };
    const expiry: Change = { kind: 'future', key: 'k/ended', revision: 3, future };
    server.connection.push({ subscription: id, changes: [expiry], revision: 3 });
    expect(await take(subscription)).toMatchObject({ future: { state: 'resolved', expiresAtMs: 9000 } });
    const ended = await take(subscription);
    expect(ended).toMatchObject({ key: 'k/ended', future: { state: 'expired' } });
    expect(ended).not.toHaveProperty('future.value');
  });

  // Promise: subscriptions-without-gaps
  test.each(['before', 'after'])(
    'gets caught_up only with the replacement of a lapsed value, which arrives %s it reads',
    async (when) => {
      const { world, server, subscription, id } = await subscribed();
      const first = changed('k/a', 1, { changedAtMs: 5000, expiresAtMs: 6000 });
      server.connection.push({ subscription: id, changes: [first], revision: 1, caughtUp: true });
      await world.advance(2000);
      const early = when === 'after' ? take(subscription) : undefined;
      const second = changed('k/a', 2, { generation: 2, changedAtMs: 7000, expiresAtMs: 8000 });
      server.connection.push({ subscription: id, changes: [second], revision: 2 });
      expect(await (early ?? take(subscription))).toMatchObject({
        future: { state: 'resolved', generation: 2 },
      });
      expect(await take(subscription)).toMatchObject({ kind: 'caught_up', position: { revision: 2 } });
    },
  );

  // Promise: subscriptions-without-gaps
  test('gets caught_up and every live key although it stays more than a TTL behind', async () => {
    const { world, server, subscription, id } = await subscribed();
    const keys = Array.from({ length: 10 }, (_, index) => `k/${index}`);
    const seen = new Set<string>();
    for (let revision = 1; ; revision += 1) {
      const times = { generation: revision, changedAtMs: world.now(), expiresAtMs: world.now() + 3000 };
      const changes = keys.map((key) => changed(key, revision, times));
      server.connection.push({ subscription: id, changes, revision, caughtUp: revision === 1 });
      const event = await take(subscription);
      if (event?.kind !== 'future') break;
      expect(event.future.state).toBe('resolved');
      expect(event.future.expiresAtMs).toBeGreaterThan(world.now());
      expect(revision).toBeLessThan(50);
      seen.add(event.key);
      await world.advance(1000);
    }
    expect(seen.size).toBe(keys.length);
  });
});

test('a revision that a lost connection has cut in two is delivered once', async () => {
  const { world, server, subscription, id } = await subscribed();
  server.connection.push({ subscription: id, revision: 4, caughtUp: true });
  await take(subscription);
  const next = watch(take(subscription));
  server.connection.push({ subscription: id, changes: [change('k/a', 5)], revision: 4, catchingUpTo: 5 });
  await world.settle();
  expect(subscription.isCurrent).toBe(false);
  server.connection.break();
  await world.advance(1000);
  expect(next.state).toBe('pending');
  const changes = [change('k/a', 5), change('k/b', 5)];
  server.connection.push({ subscription: accept(server).id, changes, revision: 5, caughtUp: true });
  await world.settle();
  expect([next.value, await take(subscription)]).toMatchObject([{ key: 'k/a' }, { key: 'k/b' }]);
  expect(subscription.isCurrent).toBe(true);
});
