/** When the cache may answer, and what it must have forgotten by then. */
import { once } from 'node:events';
import { request } from 'node:http';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { FuturestoreError } from '../../src/client/index.ts';
import type { Client } from '../../src/client/index.ts';
import { relayLimits } from '../../src/relay/index.ts';
import { Notifier } from '../../src/relay/notifier.ts';
import { Outage } from '../../src/relay/outage.ts';
import { systemHost } from '../../src/relay/system-host.ts';
import { systemTimers } from '../../src/relay/timers.ts';
import type { Connected } from '../../src/relay/uplink.ts';
import { Site, eventually } from './support/site.ts';
import type { Reply, RunningRelay } from './support/site.ts';

describe('an outage', () => {
  beforeEach(() => void vi.useFakeTimers());
  afterEach(() => void vi.useRealTimers());

  const start = () => {
    const uplink = {
      connected: undefined as Connected | undefined,
      unreachable: true,
      changed: new Notifier(),
      check: (): Promise<void> => Promise.resolve(),
    };
    const setConnected = async (isConnected: boolean, forMs: number): Promise<void> => {
      uplink.connected = isConnected ? ({} as Connected) : undefined;
      uplink.unreachable = !isConnected;
      uplink.changed.notify();
      await vi.advanceTimersByTimeAsync(forMs);
    };
    return { uplink, setConnected, outage: new Outage(uplink, systemTimers, relayLimits.reconnectMsMax) };
  };

  test('starts 5 s after the start of the relay, or after each loss of the connection', async () => {
    const { outage, setConnected } = start();
    for (const _ of [1, 2]) {
      await setConnected(false, 4_999);
      expect(outage).toMatchObject({ isOngoing: false, isReconnecting: true });
      await setConnected(false, 1);
      expect(outage).toMatchObject({ isOngoing: true, isReconnecting: false });
      await setConnected(true, 1);
      expect(outage).toMatchObject({ isOngoing: false, isReconnecting: false });
    }
  });

  test('is not postponed by connections on which the cluster does not answer', async () => {
    const { outage, uplink, setConnected } = start();
    uplink.check = () => new Promise(() => undefined);
    await setConnected(false, 3_000);
    await setConnected(true, 1_000);
    await setConnected(false, 1_000);
    expect(outage.isOngoing).toBe(true);
  });
});

// Promise: relay-cache
describe('the cache', () => {
  let site: Site;
  let relay: RunningRelay;
  let other: Client;
  /** Ends the relay's latest reconnect period, which never ends by itself. */
  let startOutage: () => void;
  const reconnectMsMax = 123_456;

  const startRelay = (): Promise<RunningRelay> =>
    site.relay({
      limits: { reconnectMsMax },
      host: {
        ...systemHost,
        after: (ms, callback) => {
          if (ms !== reconnectMsMax) return systemHost.after(ms, callback);
          startOutage = callback;
          return () => undefined;
        },
      },
    });
  const get = (key: string, timeoutMs = 50_000): Promise<Reply> =>
    relay.ask(`/v1/futures/${key}?timeout_ms=${timeoutMs}`);
  const disconnect = async (): Promise<void> => {
    await site.away();
    await relay.connected(false);
  };

  beforeEach(async () => {
    site = await Site.start();
    other = site.connect();
    relay = await startRelay();
    for (const key of ['nodes/a', 'nodes/kept']) {
      await other.resolve(key, 'old');
      await get(key);
    }
  });
  afterEach(() => site.close());

  test.each(['the connection is lost', 'the relay restarts'])(
    'is not used just after %s: reads wait',
    async (what) => {
      await other.delete('nodes/a');
      await disconnect();
      if (what === 'the relay restarts') {
        await relay.close();
        relay = await startRelay();
      }
      const read = get('nodes/a');
      const available = relay.post('/v1/available', {
        alternatives: [['nodes/a'], ['nodes/kept']],
      });
      const unavailable = { status: 503, body: { error: { code: 'UNAVAILABLE' } } };
      expect(await get('nodes/a', 20)).toMatchObject(unavailable);
      for (const more of [{}, { at_least: 1 }])
        expect(await relay.post('/v1/await', { keys: ['nodes/a'], timeout_ms: 20, ...more })).toMatchObject(
          unavailable,
        );
      await site.back();
      expect(await read).toMatchObject({ status: 404 });
      expect(await available).toMatchObject({ body: { available: [1] } });
    },
  );

  test('answers waiting reads when the outage starts, and later ones at once', async () => {
    await disconnect();
    const read = get('nodes/a');
    const available = relay.post('/v1/available', { alternatives: [['nodes/a']], timeout_ms: 0 });
    expect(await get('nodes/a', 20)).toMatchObject({ status: 503 });
    startOutage();
    expect(await read).toMatchObject({ body: { from: 'cache' } });
    expect(await available).toMatchObject({ body: { available: [0] } });
    expect(await get('nodes/a', 1)).toMatchObject({ body: { from: 'cache' } });
  });

  /** Watches until `text` has arrived. `meanwhile` runs once the watch has caught up. */
  const watchUntil = async (text: string, meanwhile?: () => Promise<unknown>): Promise<void> => {
    let received = '';
    const watch = request({ socketPath: relay.socket, path: '/v1/watch?pattern=nodes/*' }, (response) =>
      response.on('data', (bytes: Buffer) => (received += bytes.toString())).on('error', () => undefined),
    );
    watch.on('error', () => undefined).end();
    await eventually('the watch has caught up', () => received.includes('caught_up'));
    await meanwhile?.();
    await eventually(`${text} has arrived`, () => received.includes(text));
    watch.destroy();
  };
  const remove = (): Promise<unknown> => other.delete('nodes/a');
  const replace = (): Promise<unknown> => other.resolve('nodes/a', 'new', { supersede: true });
  const list = (): Promise<unknown> => relay.ask('/v1/futures?pattern=nodes/*');
  const post = (path: string, body: object) => (): Promise<unknown> => relay.post(path, body);
  const nothing = (): Promise<void> => Promise.resolve();

  test.each([
    ['a listing without it', remove, list],
    ['a listing with its successor', replace, list],
    ['a stale read', replace, () => relay.ask('/v1/futures/nodes/a?stale=true')],
    ['the initial state of a watch', remove, () => watchUntil('caught_up')],
    ['a deletion in a watch', nothing, () => watchUntil('deleted', remove)],
    ['a change in a watch', nothing, () => watchUntil('"new"', replace)],
    ['an await of a pattern', remove, post('/v1/await', { pattern: 'nodes/*', at_least: 1 })],
    ['an await of some keys', remove, post('/v1/await', { keys: ['nodes/a', 'nodes/kept'], at_least: 1 })],
    ['a lost claim', replace, post('/v1/claim', { key: 'nodes/a' })],
    ['a failed delete', remove, post('/v1/delete', { key: 'nodes/a' })],
    ['a refused resolve', replace, post('/v1/resolve', { key: 'nodes/a', value: 'old' })],
    ['a failed precondition', replace, post('/v1/delete', { key: 'nodes/a', if_generation: 1 })],
  ])('forgets a value that is outdated according to %s', async (_what, change, learn) => {
    await change();
    // A refusal that the cached value explains outdates nothing.
    await relay.post('/v1/resolve', { key: 'nodes/kept', value: 'another' });
    await learn();
    await disconnect();
    startOutage();
    expect(await get('nodes/a', 20)).toMatchObject({ status: 503 });
    expect(await get('nodes/kept')).toMatchObject({ body: { from: 'cache' } });
  });

  const write = (kind: string, body: object): Promise<Reply> =>
    relay.post(`/v1/${kind}`, { key: 'nodes/a', wait: 'queued', ...body });
  const follow = (): Promise<Reply> => relay.post('/v1/available', { alternatives: [['nodes/a']] });
  const restartInOutage = async (): Promise<void> => {
    await relay.close();
    relay = await startRelay();
    startOutage();
  };
  /** For each kind of read, whether it finds a value. */
  const served = async (key = 'nodes/a'): Promise<boolean[]> => {
    const awaits = [{ keys: [key] }, { any_of: [['nodes/none'], [key]] }, { keys: [key], at_least: 1 }];
    const replies = await Promise.all([
      get(key, 1),
      relay.ask(`/v1/futures/${key}?timeout_ms=1&stale=true`),
      ...awaits.map((body) => relay.post('/v1/await', { ...body, timeout_ms: 1 })),
    ]);
    const { body } = await relay.post('/v1/available', { alternatives: [[key]], timeout_ms: 0 });
    return [
      ...replies.map(({ status }) => status === 200),
      (body as { available: number[] }).available.length > 0,
    ];
  };
  const expectServed = async (isServed: boolean, key?: string): Promise<void> =>
    expect(await served(key)).toEqual(Array.from({ length: 6 }, () => isServed));

  const outdating = [
    ['resolve', { value: 'new', supersede: true }],
    ['resolve', { value: 'old', sensitive: true, supersede: true }],
    ['resolve', { value: 'old', ttl_ms: 3_600_000 }],
    ['reject', { supersede: true }],
    ['declare', { renew: true }],
    ['touch', { ttl_ms: 3_600_000 }],
    ['delete', {}],
  ] as const;

  test.each(outdating)(
    'serves no value that a queued %s outdates, also after a restart: %j',
    async (kind, body) => {
      await follow();
      await disconnect();
      startOutage();
      expect(await write(kind, body)).toMatchObject({ status: 202 });
      await expectServed(false);
      await restartInOutage();
      await expectServed(false);
      await expectServed(true, 'nodes/kept');
    },
  );

  test.each(outdating)('serves no value that a committed %s has outdated: %j', async (kind, body) => {
    expect(await write(kind, body)).toMatchObject({ status: 200 });
    await disconnect();
    await restartInOutage();
    await expectServed(false);
  });

  test('serves a value that the queued writes repeat, or cannot replace', async () => {
    await disconnect();
    startOutage();
    await write('declare', {});
    await write('resolve', { value: 'old', supersede: true });
    await write('resolve', { value: 'new' });
    await write('reject', {});
    await expectServed(true);
  });

  test('serves a value again once the write that would have outdated it has failed', async () => {
    expect(await write('delete', { if_generation: 9 })).toMatchObject({ status: 409 });
    await disconnect();
    startOutage();
    await expectServed(true);
  });

  test('lists nothing, and matches no pattern', async () => {
    await disconnect();
    startOutage();
    const listed = await relay.ask('/v1/futures?pattern=nodes/*&timeout_ms=1');
    const matched = await relay.post('/v1/await', { pattern: 'nodes/*', at_least: 1, timeout_ms: 1 });
    for (const { body } of [listed, matched]) expect(body).toHaveProperty('error');
  });

  test('does not answer for a followed key while a write of it is on its way', async () => {
    await follow();
    const sent = vi.spyOn(relay.clients[0] as Client, 'batch');
    const stop = new AbortController();
    sent.mockImplementationOnce(async () => {
      await once(stop.signal, 'abort');
      throw new FuturestoreError('INVALID_ARGUMENT', 'refused');
    });
    await write('delete', { timeout_ms: 1 });
    expect((await relay.post('/v1/await', { keys: ['nodes/a'] })).body).not.toHaveProperty('from');
    expect(
      (await relay.post('/v1/available', { alternatives: [['nodes/a']], timeout_ms: 0 })).body,
    ).toMatchObject({ available: [] });
    const available = follow();
    stop.abort();
    expect((await available).body).toMatchObject({ available: [0] });
  });

  test('forgets a followed value that a write with an unknown outcome may have replaced', async () => {
    await follow();
    const client = relay.clients[0] as Client;
    // The connection is lost before a subscription reports anything.
    const subscribe = client.subscribe.bind(client);
    vi.spyOn(client, 'subscribe').mockImplementation(() => subscribe('nodes/none'));
    vi.spyOn(client, 'batch').mockRejectedValue(new FuturestoreError('OUTCOME_UNKNOWN', 'lost'));
    const { body } = await write('resolve', { value: 'new', supersede: true });
    expect(body).toMatchObject({ error: { code: 'OUTCOME_UNKNOWN' } });
    await disconnect();
    startOutage();
    await expectServed(false);
  });

  test('keeps the values outside a page of a listing', async () => {
    await relay.ask('/v1/futures?pattern=nodes/*&limit=1');
    await relay.ask('/v1/futures?pattern=nodes/*&after=nodes/a');
    await relay.ask('/v1/futures?pattern=shared/*');
    expect((await relay.ask('/v1/status')).body).toMatchObject({ cache: { entries: 2 } });
  });

  test("does not get a value back from a read that the relay's own delete has overtaken", async () => {
    const client = relay.clients[0] as Client;
    const read = client.get.bind(client);
    client.get = async (...parameters) => {
      const future = await read(...parameters);
      await relay.post('/v1/delete', { key: 'nodes/a' });
      await relay.post('/v1/resolve', { key: 'nodes/later', value: 'new' });
      return future;
    };
    await get('nodes/a');
    expect((await relay.ask('/v1/status')).body).toMatchObject({ cache: { entries: 1 } });
  });
});
