/** When the cache may answer, and what it must have forgotten by then. */
import { request } from 'node:http';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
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
      return future;
    };
    await get('nodes/a');
    expect((await relay.ask('/v1/status')).body).toMatchObject({ cache: { entries: 1 } });
  });
});
