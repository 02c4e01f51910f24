import { describe, expect, test } from 'vitest';
import type { Subscription, SubscriptionEvent } from '../../src/client/index.ts';
import { encodeChange } from '../../src/protocol/index.ts';
import type { Change } from '../../src/protocol/index.ts';
import { World, change, failed, watch, written } from './support/world.ts';
import type { Server } from './support/world.ts';

const position = (revision: number, clusterId = 'c1', epoch = 1) => ({ clusterId, epoch, revision });

/** Takes all events that have been received. */
async function drain(world: World, subscription: Subscription): Promise<SubscriptionEvent[]> {
  const events: SubscriptionEvent[] = [];
  for (;;) {
    const next = watch(subscription.next());
    await world.settle();
    if (next.state === 'rejected') throw next.error;
    if (next.value === undefined || next.value.done === true) {
      // This call of next() stays pending, and gets the next event.
      return events;
    }
    events.push(next.value.value);
  }
}

/** Gathers events as they come. */
function follow(subscription: Subscription): { events: SubscriptionEvent[]; end: unknown } {
  const followed: { events: SubscriptionEvent[]; end: unknown } = { events: [], end: undefined };
  void (async () => {
    try {
      for await (const event of subscription) followed.events.push(event);
      followed.end = 'done';
    } catch (error) {
      followed.end = error;
    }
  })();
  return followed;
}

const shown = (events: readonly SubscriptionEvent[]): string[] =>
  events.map((event) =>
    event.kind === 'future' || event.kind === 'deleted'
      ? `${event.kind} ${event.key}@${String(event.revision)}`
      : `${event.kind}@${String(event.position.revision)}`,
  );

/** Accepts the subscriptions of the latest connection that are not accepted yet. */
function accept(server: Server, revision: number, reset = false, clusterId = 'c1'): number {
  const request = server.connection.of('subscribe').at(-1);
  if (request === undefined) throw new Error('nobody subscribed');
  server.connection.answer(request.id, {
    kind: 'subscribed',
    position: position(revision, clusterId),
    reset,
  });
  return request.id;
}

async function subscribed(
  options?: Parameters<ReturnType<World['client']>['subscribe']>[1],
): Promise<{ world: World; server: Server; subscription: Subscription; id: number }> {
  const world = new World();
  const server = world.server('wss://a');
  const subscription = world.client().subscribe(['k/**'], options);
  await world.settle();
  return { world, server, subscription, id: accept(server, 0) };
}

const deletion = (key: string, revision: number): Change => ({ kind: 'deleted', key, revision });

describe('a subscription', () => {
  test('returns changes in order, and caught_up once', async () => {
    const { world, server, subscription, id } = await subscribed();
    const followed = follow(subscription);
    server.connection.push({
      subscription: id,
      changes: [change('k/a', 3), change('k/b', 4)],
      revision: 4,
      catchingUpTo: 5,
    });
    server.connection.push({ subscription: id, changes: [deletion('k/c', 5)], revision: 5, caughtUp: true });
    server.connection.push({ subscription: id, changes: [change('k/a', 6)], revision: 6 });
    await world.settle();
    expect(shown(followed.events)).toEqual([
      'future k/a@3',
      'future k/b@4',
      'deleted k/c@5',
      'caught_up@5',
      'future k/a@6',
    ]);
    expect(subscription.position).toEqual(position(6));
  });

  test('gets the changes of a push that names several subscriptions', async () => {
    const world = new World();
    const server = world.server('wss://a');
    const client = world.client();
    const subscriptions = [client.subscribe(['k/**']), client.subscribe(['k/a']), client.subscribe(['k/b'])];
    await world.settle();
    const [first = 0, second = 0] = server.connection.of('subscribe').map(({ id }) => {
      server.connection.answer(id, { kind: 'subscribed', position: position(0), reset: false });
      return id;
    });
    const followed = subscriptions.map(follow);
    const changes = [{ change: change('k/a', 3), encoded: encodeChange(change('k/a', 3)) }];
    server.connection.sendFrame({
      pushes: [
        { subscription: first, also: [second], changes, revision: 3, caughtUp: false, catchingUpTo: 9 },
      ],
    });
    await world.settle();
    expect(followed.map(({ events }) => shown(events))).toEqual([['future k/a@3'], ['future k/a@3'], []]);
    expect(subscriptions[1]?.position).toEqual(position(3));
  });

  // Promise: subscriptions-without-gaps
  test('continues after a reconnect from its position, without repetitions', async () => {
    const { world, server, subscription, id } = await subscribed();
    const followed = follow(subscription);
    server.connection.push({ subscription: id, changes: [change('k/a', 3)], revision: 3, caughtUp: true });
    await world.settle();
    server.connection.sendFrame({ revision: 20 });
    server.connection.break();
    await world.advance(1_000);
    expect(server.connection.of('subscribe')[0]?.body.start).toEqual({
      kind: 'after',
      position: position(20),
    });
    const again = accept(server, 20);
    server.connection.push({
      subscription: again,
      changes: [change('k/b', 21)],
      revision: 21,
      caughtUp: true,
    });
    await world.settle();
    expect(shown(followed.events)).toEqual(['future k/a@3', 'caught_up@3', 'future k/b@21']);
  });

  test('a heartbeat moves the position only if the subscription has caught up on this connection', async () => {
    const { world, server, subscription, id } = await subscribed();
    follow(subscription);
    server.connection.push({ subscription: id, changes: [change('k/a', 3)], revision: 3, catchingUpTo: 9 });
    server.connection.sendFrame({ revision: 20 });
    await world.settle();
    expect(subscription.position).toEqual(position(3));
    server.connection.break();
    await world.advance(1_000);
    server.connection.sendFrame({ revision: 30 });
    accept(server, 3);
    server.connection.sendFrame({ revision: 31 });
    server.connection.break();
    await world.advance(1_000);
    expect(server.connection.of('subscribe')[0]?.body.start).toEqual({
      kind: 'after',
      position: position(3),
    });
  });

  test('starts anew if it was interrupted before its first change', async () => {
    const { world, server } = await subscribed();
    server.connection.break();
    await world.advance(1_000);
    expect(server.connection.of('subscribe')[0]?.body.start).toEqual({ kind: 'present_state' });
  });

  // Promise: subscriptions-without-gaps
  test('pitfall 41: if the server cannot continue from the position, reset comes first, then the present state', async () => {
    const { world, server, subscription, id } = await subscribed({ from: position(900, 'other', 7) });
    expect(server.connection.of('subscribe')[0]?.body.start).toEqual({
      kind: 'after',
      position: position(900, 'other', 7),
    });
    const followed = follow(subscription);
    server.connection.push({ subscription: id, changes: [change('k/old', 2)], revision: 2, catchingUpTo: 9 });
    await world.settle();
    server.connection.break();
    await world.advance(1_000);
    const again = accept(server, 50, true, 'c2');
    server.connection.push({
      subscription: again,
      changes: [change('k/a', 7)],
      revision: 7,
      catchingUpTo: 50,
    });
    server.connection.push({ subscription: again, changes: [], revision: 50, caughtUp: true });
    await world.settle();
    expect(shown(followed.events)).toEqual(['future k/old@2', 'reset@0', 'future k/a@7', 'caught_up@50']);
    expect(subscription.position).toEqual(position(50, 'c2'));
  });

  test('pitfall 41: a reset drops older changes, and the position does not skip it', async () => {
    const { world, server, subscription, id } = await subscribed({ from: position(4) });
    server.connection.push({ subscription: id, changes: [change('k/a', 5), change('k/b', 6)], revision: 6 });
    await world.settle();
    server.connection.break();
    await world.advance(1_000);
    const again = accept(server, 3, true, 'c2');
    server.connection.push({ subscription: again, changes: [change('k/z', 2)], revision: 3, caughtUp: true });
    await world.settle();
    expect(subscription.position?.clusterId).toBe('c1');
    expect(shown(await drain(world, subscription))).toEqual(['reset@1', 'future k/z@2', 'caught_up@3']);
  });

  test('from "new" gets only later changes', async () => {
    const { server } = await subscribed({ from: 'new' });
    expect(server.connection.of('subscribe')[0]?.body.start).toEqual({ kind: 'only_new' });
  });
});

describe('pitfall 45: the reader learns of every end of a subscription', () => {
  test('refused', async () => {
    const world = new World();
    world.server('wss://a').handle = () => failed('PERMISSION_DENIED', 'subscribe k/** is not allowed');
    const followed = follow(world.client().subscribe('k/**'));
    await world.settle();
    expect(followed.end).toMatchObject({ code: 'PERMISSION_DENIED' });
  });

  test('ended by the server, after the changes before it', async () => {
    const { world, server, subscription, id } = await subscribed();
    server.connection.push({ subscription: id, changes: [change('k/a', 3)], revision: 3, catchingUpTo: 9 });
    server.connection.push({
      subscription: id,
      revision: 3,
      ended: { code: 'PERMISSION_DENIED', message: 'revoked' },
    });
    await world.settle();
    const followed = follow(subscription);
    await world.settle();
    expect(shown(followed.events)).toEqual(['future k/a@3']);
    expect(followed.end).toMatchObject({ code: 'PERMISSION_DENIED', message: 'revoked' });
    await world.advance(60_000);
    expect(server.connections.flatMap((connection) => connection.of('subscribe'))).toHaveLength(1);
    await expect(subscription.next()).resolves.toEqual({ done: true, value: undefined });
  });

  test('ended by its signal, and cancelled at the server', async () => {
    const controller = new AbortController();
    const { world, server, subscription, id } = await subscribed({ signal: controller.signal });
    const followed = follow(subscription);
    await world.settle();
    controller.abort();
    await world.settle();
    expect(followed.end).toMatchObject({ code: 'CANCELLED' });
    expect(server.connection.of('cancel')[0]?.body.request).toBe(id);
  });

  test('ended by its signal at once, and its position is before the changes that were not taken', async () => {
    const controller = new AbortController();
    const { server, subscription, id } = await subscribed({ signal: controller.signal });
    server.connection.push({ subscription: id, revision: 2, changes: [change('k/a', 1), change('k/b', 2)] });
    await subscription.next();
    controller.abort();
    await expect(subscription.next()).rejects.toMatchObject({ code: 'CANCELLED' });
    await expect(subscription.next()).resolves.toEqual({ done: true, value: undefined });
    expect(subscription.position).toEqual(position(1));
  });

  test('after a retryable error it is subscribed again from its position', async () => {
    const { world, server, subscription, id } = await subscribed();
    const followed = follow(subscription);
    server.connection.push({ subscription: id, changes: [change('k/a', 3)], revision: 3, catchingUpTo: 9 });
    server.connection.push({
      subscription: id,
      revision: 3,
      ended: { code: 'UNAVAILABLE', message: 'moving' },
    });
    await world.advance(1_000);
    expect(followed.end).toBeUndefined();
    expect(server.connection.of('subscribe').map(({ body }) => body.start)).toEqual([
      { kind: 'present_state' },
      { kind: 'after', position: position(3) },
    ]);
  });

  test('after a retryable error with a time it is not subscribed again earlier', async () => {
    const { world, server, subscription, id } = await subscribed();
    follow(subscription);
    const ended = { code: 'RATE_LIMITED', message: 'too many', retryAfterMs: 5_000 } as const;
    server.connection.push({ subscription: id, revision: 3, ended });
    await world.advance(4_900);
    expect(server.connection.of('subscribe')).toHaveLength(1);
    await world.advance(200);
    expect(server.connection.of('subscribe')).toHaveLength(2);
  });
});

test('leaving the loop cancels the subscription at the server', async () => {
  const { world, server, subscription, id } = await subscribed();
  const left = (async () => {
    for await (const event of subscription) if (event.kind === 'future') break;
  })();
  server.connection.push({ subscription: id, changes: [change('k/a', 3)], revision: 3, catchingUpTo: 9 });
  await world.settle();
  await left;
  await world.settle();
  expect(server.connection.of('cancel')[0]?.body.request).toBe(id);
  server.connection.break();
  await world.advance(1_000);
  expect(server.connection.of('subscribe')).toEqual([]);
});

test('a reader that takes nothing costs limited memory: the subscription is cancelled until it reads again', async () => {
  const { world, server, subscription, id } = await subscribed();
  for (let index = 1; index <= 20_000; index += 1) {
    server.connection.push({
      subscription: id,
      changes: [change(`k/${String(index)}`, index)],
      revision: index,
      catchingUpTo: 20_001,
    });
  }
  await world.settle();
  expect(server.connection.of('cancel').map(({ body }) => body.request)).toEqual([id]);
  const taken = new Set<string>();
  const followed = follow(subscription);
  await world.settle();
  await world.settle();
  const [, second] = server.connection.of('subscribe');
  expect(second?.body.start).toEqual({ kind: 'after', position: position(16_385) });
  const again = accept(server, 16_385);
  for (let index = 16_386; index <= 20_000; index += 1) {
    server.connection.push({
      subscription: again,
      changes: [change(`k/${String(index)}`, index)],
      revision: index,
      catchingUpTo: 20_001,
    });
  }
  server.connection.push({ subscription: again, revision: 20_000, caughtUp: true });
  for (let round = 0; round < 5; round += 1) await world.settle();
  for (const event of followed.events) if (event.kind === 'future') taken.add(event.key);
  expect(taken.size).toBe(20_000);
  expect(followed.events).toHaveLength(20_001);
  expect(followed.events.at(-1)?.kind).toBe('caught_up');
});

test('a slow reader catches up even if its position is always too old to continue from', async () => {
  const { world, server, subscription, id } = await subscribed();
  const count = 80;
  const text = 'v'.repeat(512 * 1024);
  const send = (to: number): void => {
    for (let index = 1; index <= count; index += 1) {
      const whole = change(`k/${String(index)}`, index, text);
      const caughtUp = index === count;
      server.connection.push({
        subscription: to,
        changes: [whole],
        revision: index,
        caughtUp,
        ...(!caughtUp && { catchingUpTo: count }),
      });
    }
  };
  send(id);
  await world.settle();
  const taken: SubscriptionEvent[] = [];
  let answered = 1;
  while (taken.length < 10 * count && taken.at(-1)?.kind !== 'caught_up') {
    const next = await subscription.next();
    if (next.done === true) break;
    taken.push(next.value);
    await world.settle();
    if (server.connection.of('subscribe').length === answered) continue;
    answered += 1;
    const start = server.connection.of('subscribe').at(-1)?.body.start;
    const at = start?.kind === 'after' ? start.position.revision : 0;
    // Deletions before the last change are forgotten.
    if (at < count) send(accept(server, 0, true));
    else {
      const again = accept(server, count);
      server.connection.push({ subscription: again, revision: count, caughtUp: true });
    }
  }
  expect(taken.at(-1)?.kind).toBe('caught_up');
  const last = taken.findLastIndex(({ kind }) => kind === 'reset');
  expect(taken.slice(last + 1)).toHaveLength(count + 1);
  expect(taken.filter(({ kind }) => kind === 'reset')).toHaveLength(1);
});

// Promise: listen-then-ask
describe("a write after a subscription with from: 'new'", () => {
  /** A client whose session is open, and a server that answers everything except `subscribe`. */
  const setUp = async () => {
    const world = new World();
    const server = world.server('wss://a');
    const keys: string[] = [];
    server.handle = ({ body }) => {
      if (body.kind === 'open_session') return { kind: 'session_opened' };
      if (body.kind !== 'write') return undefined;
      keys.push(...body.operations.map(({ key }) => key));
      return written(11);
    };
    const client = world.client();
    void client.declare('first');
    await world.settle();
    keys.length = 0;
    const refuse = (code: Parameters<typeof failed>[0]): void =>
      server.connection.answer(server.connection.of('subscribe').at(-1)?.id ?? 0, failed(code));
    return { world, server, client, keys, refuse };
  };

  test('waits until the subscription has started, across a refusal and a reconnect, and no earlier write does', async () => {
    const { world, server, client, keys, refuse } = await setUp();
    void client.declare('before');
    client.subscribe('replies/*', { from: 'new' });
    void client.declare('question');
    await world.settle();
    refuse('UNAVAILABLE');
    await world.advance(1_000);
    server.connection.break();
    await world.advance(1_000);
    expect(keys).toEqual(['before']);
    accept(server, 10);
    await world.settle();
    expect(keys).toEqual(['before', 'question']);
    server.connection.break();
    void client.declare('later');
    await world.advance(1_000);
    expect(server.connection.of('subscribe')[0]?.body.start).toEqual({
      kind: 'after',
      position: position(10),
    });
    expect(keys).toContain('later');
  });

  test('does not wait for later subscriptions, or for those that start elsewhere', async () => {
    const { world, server, client, keys } = await setUp();
    client.subscribe('a/*');
    client.subscribe('a/*', { from: position(3) });
    client.subscribe('b/*', { from: 'new' });
    await world.settle();
    void client.declare('question');
    client.subscribe('c/*', { from: 'new' });
    accept(server, 10);
    await world.settle();
    expect(keys).toEqual(['question']);
  });

  test.each(['is refused', 'is left', 'is left while it backs off', 'is closed with the client'])(
    'is sent if the subscription %s',
    async (how) => {
      const { world, client, keys, refuse } = await setUp();
      const subscription = client.subscribe('replies/*', { from: 'new' });
      void client.declare('question');
      await world.settle();
      if (how === 'is refused') refuse('PERMISSION_DENIED');
      if (how.endsWith('backs off')) refuse('UNAVAILABLE');
      await world.settle();
      if (how.startsWith('is left')) await subscription.return();
      if (how.startsWith('is closed')) void client.close();
      await world.settle();
      expect(keys).toEqual(['question']);
    },
  );
});
