import { describe, expect, test } from 'vitest';
import type { ClientOptions } from '../../src/client/index.ts';
import { closeCodes, protocolLevel } from '../../src/protocol/index.ts';
import { change, failed, World, watch, welcome, written } from './support/world.ts';
import type { Server } from './support/world.ts';

const serve: Server['handle'] = ({ body }) => {
  if (body.kind === 'open_session') return { kind: 'session_opened' };
  if (body.kind === 'get') return { kind: 'got', revision: 1, future: undefined };
  if (body.kind === 'cancel') return { kind: 'cancelled' };
  return body.kind === 'write' ? written(1) : undefined;
};
const sendAway: Server['handle'] = (_request, connection) => {
  connection.sendFrame({ goaway: { graceMs: 500, reason: 'no progress' } });
  return undefined;
};
const ignore = (): undefined => undefined;
const refusal = { kind: 'identity_refused', text: 'ERR_SSL_TLSV1_ALERT_UNKNOWN_CA' } as const;

/** A client that tries a, b and c in this order. With `balanced`, it knows only a balancer, which chooses these servers in rotation. */
function cluster(balanced?: string, options: Partial<ClientOptions> = {}) {
  const world = new World();
  const servers = [world.server('wss://a'), world.server('wss://b'), world.server('wss://c')] as const;
  for (const [at, server] of servers.entries()) {
    server.handle = serve;
    server.welcome = { ...welcome, serverId: at + 1, level: protocolLevel };
  }
  const endpoints = balanced === undefined ? [...world.servers.keys()] : ['wss://balancer'];
  world.server('wss://balancer').accept = (handlers) => {
    const chosen = world.servers.get(`wss://${balanced?.[(world.dials.length - 1) % balanced.length]}`);
    if (chosen === undefined) throw new Error('the balancer has no such server');
    return chosen.accept(handlers);
  };
  world.random = () => 0.3;
  const states: string[] = [];
  const client = world.client({ endpoints, onStateChange: ({ kind }) => states.push(kind), ...options });
  const [a, b, c] = servers;
  return { world, client, servers, a, b, c, states };
}

describe.each([
  ['directly', undefined],
  ['behind a balancer that chooses it twice more', 'aaab'],
])('a client leaves a bad server %s', (_, balanced) => {
  test('frozen: a write is resent under its number within 5 s', async () => {
    const { world, client, a, b, states } = cluster(balanced);
    watch(client.resolve('first', 'x'));
    await world.advance(20_000);
    a.frozen = true;
    const write = watch(client.resolve('k', 'x'));
    await world.advance(4_500);
    expect(write.state).toBe('fulfilled');
    expect(b.connection.of('open_session')).toMatchObject([{ body: { resume: true } }]);
    expect(b.connection.of('write')).toMatchObject([{ body: { sequence: 2 } }]);
    expect(a.open).toEqual([]);
    expect(states).toEqual(['connecting', 'connected', 'connected']);
  });

  test.each([
    [60_000, 11_500],
    [8_000, 5_500],
  ])('frozen: with a session grace of %i ms, an await moves in %i ms', async (sessionGraceMs, withinMs) => {
    const { world, client, a, b } = cluster(balanced, { sessionGraceMs });
    watch(client.await('k'));
    await world.settle();
    a.frozen = true;
    await world.advance(withinMs);
    expect(b.connection.of('await')).toHaveLength(1);
  });

  test('a server that sends everybody away and answers nothing', async () => {
    const { world, client, a, b } = cluster(balanced);
    a.handle = sendAway;
    const requests = watch(Promise.all([client.resolve('k', 'x'), client.get('k')]));
    await world.advance(1_000);
    expect(requests.state).toBe('fulfilled');
    await world.advance(600_000);
    expect([a.open.length, b.open.length]).toEqual([0, 1]);
  });
});

describe('a client that a balancer returns to the server that has sent it away', () => {
  const goaway = { graceMs: 500, reason: 'cannot reach the leader' };
  const position = { clusterId: welcome.clusterId, epoch: 1, revision: 10 };

  /** Subscribed at a, which then fails every request. The balancer chooses `choices`. */
  async function subscribed(choices: string) {
    const rig = cluster(choices);
    const subscription = rig.client.subscribe('k/*');
    const keys: string[] = [];
    void (async () => {
      for await (const event of subscription) if (event.kind === 'future') keys.push(event.key);
    })();
    await rig.world.settle();
    const old = rig.a.connection;
    const id = old.of('subscribe')[0]?.id ?? 0;
    old.answer(id, { kind: 'subscribed', position, reset: false });
    old.push({ subscription: id, revision: 10, caughtUp: true });
    await rig.world.advance(20_000);
    rig.a.handle = () => failed('UNAVAILABLE');
    return { ...rig, subscription, keys, old, id };
  }

  test('gets every change on its old connection until it reaches another server', async () => {
    const { world, a, b, keys, old, id } = await subscribed('aaaaaaab');
    old.sendFrame({ goaway });
    for (let revision = 11; b.open.length === 0 && revision < 100; revision += 1) {
      old.push({ subscription: id, revision, changes: [change(`k/${revision}`, revision)] });
      await world.advance(500);
      expect(keys.at(-1)).toBe(`k/${revision}`);
    }
    expect(keys.length).toBeGreaterThan(12);
    expect(old.of('cancel')).toEqual([]);
    expect([a.open.length, b.connection.of('subscribe').length]).toEqual([0, 1]);
  });

  test('tries ever less often, and stops once that server serves again', async () => {
    const { world, a, subscription, old } = await subscribed('a');
    old.sendFrame({ goaway });
    await world.advance(600_000);
    expect([a.open, subscription.isCurrent]).toEqual([[old], false]);
    expect(world.dials.length).toBeLessThan(80);
    a.handle = ({ body }) =>
      body.kind === 'clock' ? { kind: 'clock', clusterTimeMs: 1, revision: 10 } : undefined;
    await world.advance(2_000);
    expect(old.of('subscribe')).toHaveLength(2);
    await world.advance(30_000);
    const dials = world.dials.length;
    await world.advance(600_000);
    expect([old.open, a.open.length, world.dials.length]).toEqual([false, 1, dials]);
  });

  test.each(['is too old', 'has fallen silent'])(
    'does change connections if the old one %s',
    async (cause) => {
      const { world, a, old } = await subscribed('a');
      old.sendFrame({ goaway });
      if (cause === 'is too old') old.sendFrame({ goaway: { ...goaway, here: true } });
      else old.ping = old.send = ignore;
      await world.advance(15_000);
      expect([old.open, a.open.length]).toEqual([false, 1]);
    },
  );
});

describe('a suspected server that sends its heartbeat', () => {
  type Sign = 'ping' | 'pong' | 'answer';

  /** Returns how long the client waits after the last sign of life before it looks for another server again. */
  const quietMsAfter = async (follow?: { readonly afterMs: number; readonly sign: Sign }) => {
    const { world, client, a } = cluster('a');
    await world.advance(1_000);
    const old = a.connection;
    a.handle = ignore;
    watch(Promise.all([client.get('k'), client.get('l')]));
    await world.settle();
    a.frozen = true;
    await world.advance(4_000);
    expect(world.dials.length).toBeGreaterThan(1);
    old.showLife();
    old.showLife();
    if (follow !== undefined) {
      await world.advance(follow.afterMs);
      if (follow.sign === 'answer')
        old.answer(old.of('get')[0]?.id ?? 0, { kind: 'got', revision: 1, future: undefined });
      else old.showLife(follow.sign === 'pong' ? 'pong' : undefined);
    }
    const dials = world.dials.length;
    let quietMs = 0;
    for (; world.dials.length === dials && quietMs < 20_000; quietMs += 100) await world.advance(100);
    return quietMs;
  };

  test('gets no more time for that, because it may hear nothing', async () => {
    expect(await quietMsAfter()).toBeLessThanOrEqual(2_600);
  });

  test.each([
    ['answers the ping', { afterMs: 1, sign: 'pong' }],
    ['answers a request', { afterMs: 1, sign: 'answer' }],
    ['keeps pinging, as a busy server does', { afterMs: 900, sign: 'ping' }],
  ] as const)('gets more time if it %s', async (_what, follow) => {
    expect(await quietMsAfter(follow)).toBeGreaterThan(6_000);
  });
});

describe('a server that falls silent in the middle of a large message', () => {
  const silentAfter = async (transferMs: number) => {
    const made = cluster();
    const { world, client, a } = made;
    await world.advance(1_000);
    a.handle = ignore;
    watch(client.get('large'));
    for (let part = 0; part <= 60; part += 1) {
      await world.advance(transferMs / 60);
      a.connection.showLife('part');
    }
    a.frozen = true;
    return made;
  };

  test('is given time on a slow link, because another one would start the message again', async () => {
    const { world, b } = await silentAfter(30_000);
    await world.advance(15_000);
    expect(world.dials).toHaveLength(1);
    await world.advance(7_000);
    expect(b.connection.of('get')).toHaveLength(1);
  });

  test('is left as soon as ever on a fast link', async () => {
    const { world, b } = await silentAfter(60);
    await world.advance(3_000);
    expect(b.connection.of('get')).toHaveLength(1);
  });
});

describe('finding a server', () => {
  test.each([undefined, 'abc'])('a new client gets past two frozen ones (balancer: %s)', async (balanced) => {
    const { world, client, a, b } = cluster(balanced);
    a.frozen = b.frozen = true;
    const write = watch(client.resolve('k', 'x'));
    await world.advance(3_000);
    expect(write.state).toBe('fulfilled');
    expect([...a.open, ...b.open]).toEqual([]);
  });

  test('a server that answers pings, but opens no session, is left', async () => {
    const { world, client, a } = cluster();
    a.handle = ignore;
    const write = watch(client.resolve('k', 'x'));
    await world.advance(14_999);
    expect(world.dials).toHaveLength(1);
    await world.advance(1);
    expect(write.state).toBe('fulfilled');
  });

  test.each(['silence', 'a shorter grace'])(
    '%s cuts a long drain short, even past a frozen server',
    async (cause) => {
      const { world, client, a, b } = cluster();
      await world.advance(20_000);
      a.connection.sendFrame({ goaway: { graceMs: 3_600_000, reason: 'drain' } });
      a.handle = ignore;
      b.frozen = true;
      if (cause === 'silence') a.frozen = true;
      else a.connection.sendFrame({ goaway: { graceMs: 500, reason: 'disk' } });
      const get = watch(client.get('k'));
      await world.advance(4_000);
      expect(get.state).toBe('fulfilled');
    },
  );

  test.each([undefined, 'a'])(
    'if all are frozen, the client pauses and reports it (balancer: %s)',
    async (balanced) => {
      const { world, client, servers } = cluster(balanced);
      for (const server of servers) server.frozen = true;
      await world.advance(10_000);
      expect(client.state).toMatchObject({
        kind: 'waiting',
        lastError: { message: expect.stringContaining('did not answer within 10000 ms') },
      });
      expect(servers.flatMap(({ open }) => open)).toEqual([]);
    },
  );

  test('a silent connection is kept for 45 s if there is no other', async () => {
    const { world, client, servers } = cluster();
    await world.settle();
    for (const server of servers) server.frozen = true;
    const get = watch(client.get('k', { timeoutMs: 5_000 }));
    await world.advance(44_999);
    expect(String(get.error)).toContain('wss://a has sent nothing');
    expect(client.state.kind).toBe('connected');
    await world.advance(1);
    expect(client.state.kind).not.toBe('connected');
  });
});

describe('no false alarms', () => {
  test("an idle client adds one ping to each of the server's", async () => {
    const { world, client, a } = cluster();
    watch(client.await('k'));
    for (let beat = 0; beat < 20; beat += 1) {
      await world.advance(15_000);
      a.connection.showLife();
    }
    expect([a.connection.pings, world.dials.length]).toEqual([20, 1]);
  });

  test('a write may take minutes on a busy server that answers pings', async () => {
    const { world, client, a } = cluster();
    watch(client.resolve('first', 'x'));
    await world.settle();
    a.handle = ignore;
    a.pongMs = 1_400;
    watch(client.resolve('k', 'x'));
    await world.advance(300_000);
    expect(world.dials).toHaveLength(1);
  });

  test('if all servers are slow, the client stays, and stops looking', async () => {
    const { world, client, a, b, c, states } = cluster();
    a.handle = ignore;
    a.pongMs = 3_000;
    b.frozen = c.frozen = true;
    watch(client.get('k'));
    await world.advance(300_000);
    expect(world.dials).toHaveLength(3);
    expect([a, b, c].map(({ open }) => open.length)).toEqual([1, 0, 0]);
    expect(states).toEqual(['connecting', 'connected']);
  });

  test('on a very narrow link, the client soon stops starting over', async () => {
    const { world, client, servers } = cluster();
    for (const server of servers) Object.assign(server, { handle: ignore, pongMs: 8_000 });
    watch(client.get('k'));
    await world.advance(300_000);
    expect(world.dials).toHaveLength(4);
  });

  test('if no server opens a session, the moves get rarer', async () => {
    const { world, client, servers } = cluster();
    for (const server of servers) server.handle = ignore;
    watch(client.resolve('k', 'x'));
    await world.advance(300_000);
    expect(world.dials).toHaveLength(5);
  });

  test('if all servers send newcomers away, the moves get rarer', async () => {
    const { world, client, servers } = cluster();
    for (const server of servers) server.handle = sendAway;
    watch(client.await('k'));
    await world.advance(60_000);
    expect(world.dials.length).toBeLessThan(30);
  });

  test.each([500, 1_000])(
    "the client's own pause, %i ms after a request, is not silence",
    async (afterMs) => {
      const { world, client, a } = cluster();
      a.handle = ignore;
      a.pongMs = 10;
      watch(client.get('k'));
      await world.advance(afterMs);
      world.pause(120_000);
      await world.advance(10_000);
      expect(world.dials).toHaveLength(1);
    },
  );

  // Promise: idempotent-retries
  test.each([
    ['process', 'reset'],
    ['machine', 'reset'],
    ['process', 'silence'],
  ])(
    'the first write after a pause of its %s succeeds, although connection and session have ended with a %s',
    async (paused, end) => {
      const { world, client, servers, a } = cluster();
      let wallAheadMs = 0;
      Object.assign(world, { wallMs: () => world.now() + wallAheadMs });
      watch(client.resolve('first', 'x'));
      await world.advance(1_000);
      const { connection } = a;
      for (const server of servers)
        server.handle = (request, over) => {
          if (over === connection) return undefined;
          const isResumed = request.body.kind === 'open_session' && request.body.resume;
          return isResumed ? failed('SESSION_EXPIRED') : serve(request, over);
        };
      if (paused === 'process') world.pause(180_000);
      else wallAheadMs = 180_000;
      // A ping that has waited in the socket.
      connection.showLife();
      const write = watch(client.resolve('k', 'x'));
      await world.settle();
      if (end === 'reset') connection.break();
      await world.advance(1_000);
      expect(write.state).toBe('fulfilled');
    },
  );

  test.each([
    [60_000, 40_000],
    [6_000, 20_000],
  ])(
    'with a grace of %i ms, a program that is busy for %i ms at a time keeps its connection',
    async (sessionGraceMs, stepMs) => {
      const { world, client, a } = cluster(undefined, { sessionGraceMs });
      watch(client.resolve('first', 'x'));
      await world.advance(1_000);
      const { connection } = a;
      // Each answer is read only after the next step.
      a.handle = ignore;
      let answered = connection.requests.length;
      for (let step = 1; step <= 4; step += 1) {
        world.pause(stepMs);
        watch(client.resolve('progress', `step ${step}`));
        for (const request of connection.requests.slice(answered))
          connection.answer(request.id, serve(request, connection) ?? { kind: 'clock', clusterTimeMs: 0 });
        answered = connection.requests.length;
        await world.settle();
        expect(connection.of('write')).toHaveLength(stepMs < sessionGraceMs ? 1 + step : step);
      }
      expect(connection.open).toBe(true);
    },
  );

  test('a connection that has outlasted a pause is kept for later writes', async () => {
    const { world, client } = cluster();
    watch(client.resolve('first', 'x'));
    await world.advance(1_000);
    world.pause(70_000);
    await world.advance(10_000);
    const write = watch(client.resolve('k', 'x'));
    await world.settle();
    expect([write.state, world.dials.length]).toEqual(['fulfilled', 1]);
  });

  test('a process that is short of CPU time starts no extra dial', async () => {
    const { world, a } = cluster();
    a.frozen = true;
    for (let round = 0; round < 5; round += 1) {
      await world.settle();
      world.pause(1_500);
    }
    expect(world.dials).toHaveLength(1);
    await world.advance(1_000);
    expect(world.dials).toHaveLength(2);
  });

  test.each([
    { dial: 'a quick dial', waitMs: 900, pauseMs: 0, requests: ['get'] },
    { dial: 'a dial with an extra one beside it', waitMs: 1_100, pauseMs: 0, requests: [] },
    { dial: 'a slow dial', waitMs: 0, pauseMs: 1_500, requests: [] },
  ])('before the welcome, $dial carries $requests', async ({ waitMs, pauseMs, requests }) => {
    const { world, client, servers, a } = cluster();
    for (const server of servers) Object.assign(server, { frozen: true, welcome: undefined, handle: ignore });
    watch(client.get('k'));
    watch(client.resolve('k', 'x'));
    watch(client.applyPolicies(Buffer.from('{}')));
    await world.advance(waitMs);
    world.pause(pauseMs);
    a.frozen = false;
    a.connection.finishHandshake();
    await world.settle();
    expect(a.connection.hello).toBeDefined();
    expect(a.connection.requests.map(({ body }) => body.kind)).toEqual(requests);
  });

  test.each([
    { old: 'works', afterMs: 9_000, at: 'wss://a' },
    { old: 'works', afterMs: 15_000, at: 'wss://b' },
    { old: 'freezes', afterMs: 5_000, at: 'wss://b' },
  ])(
    "if a rebalance's target hesitates and the old server $old, the client is at $at after $afterMs ms",
    async ({ old, afterMs, at }) => {
      const { world, client, a, c } = cluster();
      await world.advance(20_000);
      c.frozen = true;
      a.connection.sendFrame({ goaway: { graceMs: 100, reason: 'rebalance', endpoints: ['wss://c'] } });
      await world.advance(200);
      a.frozen = old === 'freezes';
      const read = watch(client.get('k'));
      await world.advance(afterMs);
      expect(client.state).toMatchObject({ kind: 'connected', endpoint: at });
      expect(read.state).toBe('fulfilled');
    },
  );

  test('no handshake with a busy server is abandoned before the connect timeout', async () => {
    const { world, servers } = cluster();
    for (const server of servers) server.frozen = true;
    await world.advance(9_999);
    expect(world.dials).toHaveLength(3);
    expect(servers.map(({ open }) => open.length)).toEqual([1, 1, 1]);
  });

  test('a dial that has only reached the host does not excuse a replacement', async () => {
    const { world, client, a, b } = cluster('ab');
    a.frozen = true;
    await world.advance(1_000);
    b.connection.end(closeCodes.replaced, '');
    expect(client.state.kind).toBe('closed');
  });

  test('a client that has replaced itself with a second dial continues, but yields to a rival', async () => {
    const { world, client, a } = cluster('a');
    a.welcome = undefined;
    await world.advance(500);
    a.welcome = welcome;
    await world.advance(4_000);
    expect(client.state.kind).toBe('connected');
    a.connection.end(closeCodes.replaced, '');
    await world.advance(500);
    expect(client.state.kind).toBe('connected');
    a.connection.end(closeCodes.replaced, '');
    expect(client.state.kind).toBe('closed');
  });
});

describe('refusals', () => {
  test('a client that has been connected keeps trying, and reports why', async () => {
    const { world, client, a } = cluster('a');
    await world.settle();
    a.failure = refusal;
    a.connection.break();
    const get = watch(client.get('k'));
    await world.advance(600_000);
    expect(client.state).toMatchObject({ kind: 'waiting', lastError: { code: 'UNAUTHENTICATED' } });
    a.failure = undefined;
    await world.advance(10_000);
    expect(get.state).toBe('fulfilled');
  });

  test.each([
    ['abbbbc', 'connected'],
    ['abbbbbc', 'closed'],
  ])('with closeWhenRefused, the servers %s leave it %s', async (balanced, kind) => {
    const { world, client, a, b } = cluster(balanced, { closeWhenRefused: true });
    await world.settle();
    b.failure = refusal;
    a.connection.break();
    await world.advance(10_000);
    expect(client.state.kind).toBe(kind);
  });

  test('a first connection fails at once', async () => {
    const { world, client, a } = cluster('a');
    a.failure = refusal;
    await world.settle();
    expect(client.state.kind).toBe('closed');
  });
});
