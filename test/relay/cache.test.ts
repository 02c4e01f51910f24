import { readFileSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { Site, eventually } from './support/site.ts';
import type { Reply, RunningRelay } from './support/site.ts';

let site: Site;

beforeEach(async () => {
  site = await Site.start();
});
afterEach(() => site.close());

const hourMs = 3_600_000;

/** Waits only for servers that can be reached. */
const get = async (relay: RunningRelay, key: string): Promise<Reply> =>
  relay.ask(`/v1/futures/${key}${(await relay.status()).connected ? '' : '?timeout_ms=50'}`);
const awaited = (relay: RunningRelay, key: string): Promise<Reply> =>
  relay.post('/v1/await', { keys: [key], timeout_ms: 50 });

const fromCache = (value: string): object => ({ status: 200, body: { from: 'cache', future: { value } } });
const unreachable = { status: 503, body: { error: { code: 'UNAVAILABLE', retryable: true } } };

/** A relay that has read these values and knows cluster time, and then has lost its server. */
const knowing = async (
  values: Readonly<Record<string, object>>,
  options: Parameters<Site['relay']>[0] = {},
): Promise<RunningRelay> => {
  const relay = await site.relay(options);
  await relay.connected();
  for (const [key, more] of Object.entries(values)) {
    expect(await relay.post('/v1/resolve', { key, value: `value of ${key}`, ...more })).toMatchObject({
      status: 200,
    });
    expect(await get(relay, key)).toMatchObject({ status: 200 });
  }
  await site.away();
  await relay.connected(false);
  return relay;
};

/** A new relay process with the same state directory, without servers. */
const restarted = async (relay: RunningRelay): Promise<RunningRelay> => {
  await relay.close();
  const next = await site.relay();
  expect((await next.status()).connected).toBe(false);
  return next;
};

describe('a value that was seen', () => {
  // Promise: relay-cache
  test('is given from the cache while no server can be reached, and only then', async () => {
    const relay = await knowing({ 'nodes/a': {} });
    expect(await get(relay, 'nodes/a')).toMatchObject(fromCache('value of nodes/a'));
    expect(await awaited(relay, 'nodes/a')).toMatchObject({
      status: 200,
      body: { from: 'cache', alternative: 0, futures: [{ value: 'value of nodes/a' }] },
    });
    expect(await get(relay, 'nodes/b')).toMatchObject(unreachable);
    await site.back();
    await relay.connected();
    const { status, body } = await relay.ask('/v1/futures/nodes/a');
    expect(status).toBe(200);
    expect(body).not.toHaveProperty('from');
  });

  test('is given to programs that are waiting for a server when it is lost', async () => {
    const relay = await site.relay();
    await relay.connected();
    await relay.post('/v1/resolve', { key: 'nodes/a', value: 'one' });
    await get(relay, 'nodes/a');
    const other = site.connect();
    // The future is pending again, so the server would not answer.
    await other.declare('nodes/a', { renew: true, ifRevision: 1 }).catch(() => undefined);
    const waiting = relay.post('/v1/await', { keys: ['nodes/a'], least_generation: 1 });
    await site.away();
    expect(await waiting).toMatchObject({ status: 200 });
  });

  test('is still cached in the next process', async () => {
    const relay = await restarted(await knowing({ 'nodes/a': {}, 'nodes/t': { ttl_ms: hourMs } }));
    expect(await get(relay, 'nodes/a')).toMatchObject(fromCache('value of nodes/a'));
    expect(await get(relay, 'nodes/t')).toMatchObject(fromCache('value of nodes/t'));
  });

  // Promise: relay-cache
  test('is given until its TTL is over and not later, also by the next process', async () => {
    let relay = await knowing({ 'nodes/t': { ttl_ms: hourMs } });
    site.machine.aheadMs += hourMs * 0.99;
    expect(await get(relay, 'nodes/t')).toMatchObject(fromCache('value of nodes/t'));
    relay = await restarted(relay);
    expect(await get(relay, 'nodes/t')).toMatchObject(fromCache('value of nodes/t'));
    site.machine.aheadMs += hourMs * 0.01;
    expect(await get(relay, 'nodes/t')).toMatchObject(unreachable);
    expect(await awaited(relay, 'nodes/t')).toMatchObject(unreachable);
    expect(await get(await restarted(relay), 'nodes/t')).toMatchObject(unreachable);
  });

  // Promise: relay-cache
  test('does not become fresh again when the wall clock is set back, also not for the next process', async () => {
    let relay = await knowing({ 'nodes/t': { ttl_ms: hourMs } });
    site.machine.aheadMs += hourMs;
    site.machine.wallWrongMs -= 10 * hourMs;
    expect(await get(relay, 'nodes/t')).toMatchObject(unreachable);
    relay = await restarted(relay);
    expect(await get(relay, 'nodes/t')).toMatchObject(unreachable);
  });

  test('is not used when the wall clock was set forward, because that time may really have passed', async () => {
    const relay = await knowing({ 'nodes/a': {}, 'nodes/t': { ttl_ms: hourMs } });
    site.machine.wallWrongMs += hourMs;
    expect(await get(relay, 'nodes/t')).toMatchObject(unreachable);
    expect(await get(relay, 'nodes/a')).toMatchObject(fromCache('value of nodes/a'));
  });

  test('with a TTL is not served after a reboot until a server has sent the cluster time', async () => {
    let relay = await knowing({ 'nodes/a': {}, 'nodes/t': { ttl_ms: hourMs } });
    site.machine.bootId = 'boot-2';
    site.machine.aheadMs -= performance.now();
    relay = await restarted(relay);
    expect(await get(relay, 'nodes/t')).toMatchObject(unreachable);
    expect(await get(relay, 'nodes/a')).toMatchObject(fromCache('value of nodes/a'));
    await site.back();
    await relay.connected();
    // The program does not read the key again, so this is the old entry.
    await eventually('the time is known', async () => {
      await site.away();
      await relay.connected(false);
      const { status } = await get(relay, 'nodes/t');
      if (status === 200) return true;
      await site.back();
      await relay.connected();
      return false;
    });
  });

  test('is forgotten when its key was deleted', async () => {
    const relay = await site.relay();
    await relay.connected();
    await relay.post('/v1/resolve', { key: 'nodes/a', value: 'one' });
    await get(relay, 'nodes/a');
    await relay.post('/v1/delete', { key: 'nodes/a' });
    expect(await get(relay, 'nodes/a')).toMatchObject({ status: 404 });
    await site.away();
    await relay.connected(false);
    expect(await get(await restarted(relay), 'nodes/a')).toMatchObject(unreachable);
  });

  test('is not given once this relay has replaced or deleted it, or has seen it rejected', async () => {
    const relay = await site.relay();
    await relay.connected();
    const [same, ...changed] = ['nodes/same', 'nodes/a', 'nodes/b', 'nodes/c', 'nodes/d'] as const;
    for (const key of [same, ...changed]) {
      await relay.post('/v1/resolve', { key, value: 'old', ttl_ms: hourMs });
      await get(relay, key);
    }
    await relay.post('/v1/resolve', { key: same, value: 'old', ttl_ms: hourMs });
    await relay.post('/v1/resolve', { key: 'nodes/a', value: 'new', supersede: true });
    await relay.post('/v1/delete', { key: 'nodes/b' });
    await relay.post('/v1/declare', { key: 'nodes/c', renew: true });
    await site.connect().reject('nodes/d', { supersede: true });
    expect(await relay.post('/v1/await', { keys: ['nodes/d'] })).toMatchObject({ status: 424 });
    await site.away();
    await relay.connected(false);
    const replies = await Promise.all(changed.map((key) => get(relay, key)));
    expect(replies.map(({ status }) => status)).toEqual([503, 503, 503, 503]);
    expect(await get(relay, same)).toMatchObject(fromCache('old'));
  });

  test('is not given beyond a TTL that this relay has set since', async () => {
    const relay = await site.relay();
    await relay.connected();
    await relay.post('/v1/resolve', { key: 'nodes/a', value: 'one' });
    await get(relay, 'nodes/a');
    await relay.post('/v1/touch', { key: 'nodes/a', ttl_ms: hourMs });
    await site.away();
    await relay.connected(false);
    site.passes(2 * hourMs);
    expect(await get(relay, 'nodes/a')).toMatchObject(unreachable);
  });

  test('is never a rejection while no server can be reached, since the producer may have tried again', async () => {
    const relay = await site.relay();
    await relay.connected();
    await relay.post('/v1/reject', { key: 'nodes/a', code: 'NO' });
    await get(relay, 'nodes/a');
    await site.away();
    await relay.connected(false);
    expect(await awaited(relay, 'nodes/a')).toMatchObject(unreachable);
  });

  test('is only in memory if it is sensitive', async () => {
    const relay = await knowing({ 'nodes/a': {}, 'nodes/s': { sensitive: true } });
    expect(await get(relay, 'nodes/s')).toMatchObject(fromCache('value of nodes/s'));
    const next = await restarted(relay);
    expect(await get(next, 'nodes/s')).toMatchObject(unreachable);
    expect(await get(next, 'nodes/a')).toMatchObject(fromCache('value of nodes/a'));
  });

  test('is pushed out by newer ones when there are too many values or bytes', async () => {
    const values = { 'nodes/a': {}, 'nodes/b': {}, 'nodes/c': {} };
    const few = await knowing(values, { limits: { cacheEntriesMax: 2 } });
    expect((await get(few, 'nodes/a')).status).toBe(503);
    expect((await get(few, 'nodes/b')).status).toBe(200);
    expect((await get(few, 'nodes/c')).status).toBe(200);
    await few.close();
    const small = await site.relay({ limits: { cacheBytesMax: 600 } });
    expect((await get(small, 'nodes/b')).status).toBe(503);
    expect((await get(small, 'nodes/c')).status).toBe(200);
  });

  test('of another cluster is not given', async () => {
    const before = await knowing({ 'nodes/a': {}, 'nodes/t': { ttl_ms: hourMs } });
    await before.close();
    const other = await Site.start({ clusterId: 'd'.repeat(32) });
    try {
      const relay = await other.relay({ stateDirectory: join(site.directory, 'state'), clock: site.machine });
      await relay.connected();
      expect(await get(relay, 'nodes/a')).toMatchObject({ status: 404 });
      await other.away();
      await relay.connected(false);
      expect(await get(relay, 'nodes/a')).toMatchObject(unreachable);
      expect(await get(relay, 'nodes/t')).toMatchObject(unreachable);
    } finally {
      await other.close();
    }
  });
});

test('the cache on disk never contains a sensitive value', async () => {
  const relay = await knowing({ 'nodes/a': {}, 'nodes/s': { sensitive: true } });
  await relay.close();
  const state = join(site.directory, 'state');
  const onDisk = readdirSync(state)
    .map((name) => readFileSync(join(state, name), 'latin1'))
    .join('\n');
  expect(onDisk).toContain('cache/nodes/a');
  expect(onDisk).not.toContain('cache/nodes/s');
});

describe('a key that is followed', () => {
  const prefetch = async (relay: RunningRelay, keys: readonly string[]): Promise<void> => {
    expect(await relay.post('/v1/prefetch', { keys })).toMatchObject({ status: 202 });
    const alternatives = { alternatives: keys.map((key) => [key]), timeout_ms: 0 };
    expect(await relay.post('/v1/available', alternatives)).toMatchObject({ status: 200 });
  };

  test('is awaited without asking a server, with its latest value', async () => {
    const relay = await site.relay();
    await relay.connected();
    await prefetch(relay, ['nodes/a', 'nodes/b']);
    const other = site.connect();
    await other.resolve('nodes/a', 'one');
    await other.resolve('nodes/a', 'two', { supersede: true });
    await eventually('it has come', async () => {
      const { status, body } = await awaited(relay, 'nodes/a');
      return status === 200 && JSON.stringify(body).includes('"two"');
    });
    expect(await awaited(relay, 'nodes/a')).toMatchObject({
      body: { from: 'cache', futures: [{ generation: 2 }] },
    });
    // The next generation has no value yet.
    const later = relay.post('/v1/await', { keys: ['nodes/a'], least_generation: 3 });
    await other.resolve('nodes/a', 'three', { supersede: true });
    expect(await later).toMatchObject({ body: { futures: [{ generation: 3 }] } });
  });

  test('is awaited together with others without asking a server, if all of them are followed', async () => {
    const keys = ['nodes/a', 'nodes/b', 'nodes/c'];
    const relay = await site.relay();
    await relay.connected();
    for (const key of ['nodes/a', 'nodes/c']) await relay.post('/v1/resolve', { key, value: 'v' });
    const ask = (of: string[]) => relay.post('/v1/await', { keys: of, at_least: 2 });
    expect((await ask(keys)).body).not.toHaveProperty('from');
    await prefetch(relay, keys);
    await eventually('the keys are followed', async () => {
      const { body } = await ask(keys);
      return (body as { from?: string }).from === 'cache';
    });
    expect(await ask(keys)).toMatchObject({ body: { alternatives: [0, 2] } });
    expect((await ask([...keys, 'nodes/d'])).body).not.toHaveProperty('from');
  });

  test('has no cached value once it was deleted or has expired', async () => {
    const relay = await site.relay();
    await relay.connected();
    await prefetch(relay, ['nodes/a', 'nodes/t']);
    const other = site.connect();
    await other.resolve('nodes/a', 'one');
    await other.resolve('nodes/t', 'one', { ttlMs: hourMs });
    for (const key of ['nodes/a', 'nodes/t'])
      expect(await relay.post('/v1/await', { keys: [key] })).toMatchObject({ status: 200 });
    await other.delete('nodes/a');
    site.passes(hourMs);
    for (const key of ['nodes/a', 'nodes/t'])
      await eventually(`${key} has gone`, async () => (await awaited(relay, key)).status === 408);
  });

  test('has no cached value if it was deleted before the relay began to follow it', async () => {
    const relay = await site.relay();
    await relay.connected();
    await relay.post('/v1/resolve', { key: 'nodes/a', value: 'one' });
    await get(relay, 'nodes/a');
    await relay.close();
    await site.connect().delete('nodes/a');
    const next = await site.relay();
    await next.connected();
    await prefetch(next, ['nodes/a']);
    expect(await awaited(next, 'nodes/a')).toMatchObject({ status: 408 });
    const available = await next.post('/v1/available', { alternatives: [['nodes/a']], timeout_ms: 0 });
    expect(available.body).toEqual({ available: [], rejected: [] });
  });

  test('is followed again after a lost connection, and no old value is given until then', async () => {
    const relay = await site.relay();
    await relay.connected();
    await prefetch(relay, ['nodes/a']);
    await relay.post('/v1/resolve', { key: 'nodes/a', value: 'one' });
    expect(await relay.post('/v1/await', { keys: ['nodes/a'] })).toMatchObject({ status: 200 });
    await site.away();
    await relay.connected(false);
    expect(await awaited(relay, 'nodes/a')).toMatchObject({
      body: { from: 'cache', futures: [{ value: 'one' }] },
    });
    await site.back();
    const other = site.connect();
    await other.resolve('nodes/a', 'two', { supersede: true });
    await relay.connected();
    // Either from the cache or from the servers, but always the latest.
    expect(await relay.post('/v1/await', { keys: ['nodes/a'] })).toMatchObject({
      body: { futures: [{ value: 'two' }] },
    });
    await eventually(
      'it is followed again',
      async () => 'from' in ((await awaited(relay, 'nodes/a')).body as object),
    );
  });

  test('is awaited if it must not be subscribed to, and reported as available if the await is refused, too', async () => {
    const relay = await site.relay();
    await relay.connected();
    const alternatives = [['nodes/a'], ['awaited/a'], ['other/a']];
    const available = await relay.post('/v1/available', { alternatives, timeout_ms: 0 });
    expect(available).toMatchObject({ body: { available: [2], rejected: [] } });
    expect(await relay.post('/v1/await', { keys: ['other/a'] })).toMatchObject({ status: 403 });
    await relay.post('/v1/resolve', { key: 'awaited/a', value: 'one' });
    const later = await relay.post('/v1/available', { alternatives: [['awaited/a']] });
    expect(later).toMatchObject({ body: { available: [0] } });
  });

  test('is dropped when there are too many newer ones', async () => {
    const relay = await site.relay({ limits: { followedKeysMax: 3 } });
    await relay.connected();
    await prefetch(relay, ['nodes/a', 'nodes/b']);
    await prefetch(relay, ['nodes/c', 'nodes/d']);
    expect((await relay.ask('/v1/status')).body).toMatchObject({ prefetched: 2 });
    await eventually('one subscription is left', () => site.server.status().subscriptions === 1);
    await relay.post('/v1/resolve', { key: 'nodes/a', value: 'one' });
    await relay.post('/v1/resolve', { key: 'nodes/c', value: 'one' });
    expect((await relay.post('/v1/await', { keys: ['nodes/a'] })).body).not.toHaveProperty('from');
    await eventually(
      'the other is followed',
      async () => 'from' in ((await awaited(relay, 'nodes/c')).body as object),
    );
  });
});

describe('what is available', () => {
  test('are the alternatives whose await would end at once', async () => {
    const relay = await site.relay();
    await relay.connected();
    const alternatives = [['nodes/a'], ['nodes/b', 'nodes/c'], ['nodes/d', 'nodes/e'], ['nodes/f']];
    expect(await relay.post('/v1/available', { alternatives, timeout_ms: 0 })).toMatchObject({
      status: 200,
      body: { available: [], rejected: [] },
    });
    const waiting = relay.post('/v1/available', { alternatives });
    await relay.post('/v1/resolve', { key: 'nodes/b', value: '1' });
    await relay.post('/v1/resolve', { key: 'nodes/c', value: '1' });
    expect(await waiting).toMatchObject({ body: { available: [1], rejected: [] } });
    await relay.post('/v1/reject', { key: 'nodes/e', code: 'NO', message: 'why' });
    const rejected = {
      index: 2,
      key: 'nodes/e',
      generation: 1,
      code: 'NO',
      message: 'why',
      producer: 'agents:web1',
    };
    await eventually('the rejection has come', async () => {
      const { body } = await relay.post('/v1/available', { alternatives, timeout_ms: 0 });
      return JSON.stringify(body) === JSON.stringify({ available: [1, 2], rejected: [rejected] });
    });
  });

  test.each([
    ['was deleted', 'delete', {}],
    ['was declared anew', 'declare', { renew: true }],
  ])('is never a key that %s, also if it may only be awaited', async (_what, change, options) => {
    const relay = await site.relay();
    const available = (within: object) =>
      relay.post('/v1/available', { alternatives: [['awaited/a']], ...within });
    for (const _ of [1, 2]) {
      await relay.post('/v1/resolve', { key: 'awaited/a', value: 'one', supersede: true });
      expect(await available({})).toMatchObject({ body: { available: [0] } });
      await relay.post(`/v1/${change}`, { key: 'awaited/a', ...options });
      expect(await available({ timeout_ms: 0 })).toMatchObject({ body: { available: [] } });
    }
  });

  test('are none when the time is over', async () => {
    const relay = await site.relay();
    await relay.connected();
    const startMs = performance.now();
    const reply = await relay.post('/v1/available', { alternatives: [['nodes/a']], timeout_ms: 1200 });
    expect(reply).toMatchObject({ status: 200, body: { available: [], rejected: [] } });
    expect(performance.now() - startMs).toBeGreaterThan(1100);
  });

  test('are none after less than a second, too', async () => {
    const relay = await site.relay();
    await relay.connected();
    const tookMs = async (): Promise<number> => {
      const startMs = performance.now();
      await relay.post('/v1/available', { alternatives: [['nodes/a']], timeout_ms: 20 });
      return performance.now() - startMs;
    };
    // The first state of the key would wake the request, too.
    await relay.post('/v1/available', { alternatives: [['nodes/a']], timeout_ms: 0 });
    // A busy machine gets further tries.
    await expect.poll(async () => Math.max(await tookMs(), await tookMs())).toBeLessThan(900);
  });

  test('include a followed key whose value the cache had no room for', async () => {
    const relay = await site.relay({ limits: { cacheEntriesMax: 2 } });
    await relay.connected();
    for (const key of ['nodes/a', 'nodes/b', 'nodes/c']) await relay.post('/v1/resolve', { key, value: 'v' });
    const ask = () => relay.post('/v1/available', { alternatives: [['nodes/a']], timeout_ms: 10_000 });
    expect(await ask()).toMatchObject({ body: { available: [0] } });
    for (const key of ['nodes/b', 'nodes/c']) await get(relay, key);
    expect(await ask()).toMatchObject({ body: { available: [0] } });
  });

  test('can be waited for even for years', async () => {
    const relay = await site.relay();
    await relay.connected();
    const waiting = relay.post('/v1/available', { alternatives: [['nodes/a']], timeout_ms: 1e11 });
    await eventually('it is followed', () => site.server.status().subscriptions === 1);
    await relay.post('/v1/resolve', { key: 'nodes/a', value: 'one', timeout_ms: 1e11 });
    expect(await waiting).toMatchObject({ status: 200, body: { available: [0] } });
  });

  test('are those with fresh values while no server can be reached', async () => {
    const relay = await knowing({ 'nodes/a': {}, 'nodes/t': { ttl_ms: hourMs } });
    const ask = async () =>
      (await relay.post('/v1/available', { alternatives: [['nodes/a'], ['nodes/t']], timeout_ms: 0 })).body;
    expect(await ask()).toMatchObject({ available: [0, 1] });
    site.machine.aheadMs += hourMs;
    expect(await ask()).toMatchObject({ available: [0] });
  });
});
