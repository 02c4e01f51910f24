/** Clients that claim a key with one certificate, against a real server. */
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { textOf, type Client } from '../../src/client/index.ts';
import type { GatewayEvent } from '../../src/store/server/index.ts';
import { Site } from '../relay/support/site.ts';

const key = 'shared/primary';
const ttlMs = 3_600_000;
const lost = { won: false, winner: 'web1' };
const lifetimes = [
  { lifetime: 'with a TTL', options: { ttlMs } },
  { lifetime: 'without a TTL', options: {} },
];

let site: Site;
beforeEach(async () => {
  const rules = [
    { allow: ['get', 'resolve'], on: key },
    { allow: ['declare'], on: 'shared/promised' },
    { allow: ['snapshot.save'] },
  ] as const;
  site = await Site.start({ access: { policies: { agent: rules } } });
});
afterEach(() => site.close());

const start = (): Client => site.connect({ reconnectPauseMs: 200 });

/** The client ends without a word to the server. */
const crash = async (client: Client): Promise<void> => {
  await site.away();
  await expect.poll(() => client.state.kind).not.toBe('connected');
  await client.close({ graceMs: 0 });
  await site.back();
};

// Promise: claims
describe.each(lifetimes)('a claim $lifetime', ({ options }) => {
  test('is won by one of several replicas, which renews it under one number, also after a reconnect', async () => {
    const replicas = [start(), start(), start()];
    const claimAll = () => Promise.all(replicas.map((replica) => replica.claim(key, options)));
    const expected = (await claimAll()).map(({ won }) => (won ? { won, generation: 1 } : lost));
    expect(expected.filter(({ won }) => won)).toHaveLength(1);
    expect(await claimAll()).toMatchObject(expected);
    await site.away();
    await site.back();
    expect(await claimAll()).toMatchObject(expected);
  });

  test('is renewed by one of the successors of a closed client', async () => {
    const first = start();
    const { generation = Infinity } = await first.claim(key, options);
    const before = await first.get(key);
    await first.close({ graceMs: 0 });
    expect(await start().claim(key, { as: 'db2' })).toEqual(lost);
    const claims = await Promise.all([start().claim(key), start().claim(key)]);
    expect(claims.filter(({ won }) => !won)).toEqual([lost]);
    expect(claims.find(({ won }) => won)?.generation).toBeGreaterThan(generation);
    const addedMs = ((await start().get(key))?.expiresAtMs ?? 0) - (before?.expiresAtMs ?? 0);
    expect(addedMs).toBeGreaterThanOrEqual(0);
    expect(addedMs).toBeLessThan(60_000);
  });

  test('is renewed at once after a patient close that has left a future pending', async () => {
    const first = start();
    await first.claim(key, options);
    await first.declare('shared/promised');
    await first.close({ graceMs: Infinity });
    expect(await start().claim(key, { timeoutMs: 20_000 })).toMatchObject({ won: true });
  });

  test('is renewed by name with `as` and through a relay, and stays with its client', async () => {
    const [holder, relay] = [start(), await site.relay()];
    const won = { won: true, generation: (await holder.claim(key, options)).generation };
    expect(await start().claim(key, { ...options, as: 'web1' })).toMatchObject(won);
    expect((await relay.post('/v1/claim', { key })).body).toMatchObject(won);
    expect(await start().claim(key, options)).toEqual(lost);
    expect(await holder.claim(key, options)).toMatchObject(won);
  });

  test('that was made by name goes to one replica, and stays sensitive', async () => {
    await start().resolve(key, 'web1', { ...options, sensitive: true, contentType: 'x'.repeat(128) });
    expect(await start().claim(key, options)).toMatchObject({ won: true });
    expect(await start().claim(key, options)).toEqual(lost);
    const future = (await start().get(key)) ?? expect.unreachable();
    expect([textOf(future), future.sensitive]).toEqual(['web1', true]);
  });

  test('stays with its replica in a restore', async () => {
    const [holder, other] = [start(), start()];
    const { generation = Infinity } = await holder.claim(key, options);
    await (
      await site.backUp('snapshot')
    )();
    expect(await other.claim(key, options)).toEqual(lost);
    expect((await holder.claim(key, options)).generation).toBeGreaterThan(generation);
    expect(await other.claim(key, options)).toEqual(lost);
  });
});

describe('the claim of a client that has crashed, or is cut off,', () => {
  test('lasts as long as it was promised, although the session ends', async () => {
    const first = start();
    await first.claim(key, { ttlMs });
    await crash(first);
    await site.sessionsEnd();
    const next = start();
    expect(await next.claim(key, { ttlMs })).toEqual(lost);
    site.passes(ttlMs);
    await expect.poll(() => next.claim(key, { ttlMs })).toMatchObject({ won: true, generation: 2 });
  });

  test('without a TTL goes to its successor, which waits for the end of the session', async () => {
    const first = start();
    await first.claim(key);
    await crash(first);
    const next = start();
    await expect
      .poll(() => next.claim(key, { timeoutMs: 400 }).catch(String))
      .toContain('has lost its connection');
    const claim = next.claim(key);
    await expect.poll(() => (site.passes(60_000), next.get(key))).toMatchObject({ generation: 2 });
    expect(await claim).toEqual({ won: true, winner: 'web1', generation: 2 });
  });

  test('is not kept alive by a reader that opens a session with its id', async () => {
    const first = start();
    await first.claim(key);
    const id = (await first.get(key))?.contentType.slice(-32) ?? '';
    await first.close();
    const events: GatewayEvent[] = [];
    const principal = { realm: 'agents', name: 'web2' };
    const opening = { session: id, principal: 'agents:web2', graceMs: 60_000, resume: false };
    const subject = { principal, credential: principal };
    site.server
      .attachGateway({ deliver: (more) => void events.push(...more), connections: 1 })
      .submit([{ kind: 'session_open', connection: 1, request: 1, subject, ...opening }]);
    await expect
      .poll(() => events.find(({ kind }) => kind === 'answer'))
      .toMatchObject({ body: { kind: 'session_opened' } });
    expect(await start().claim(key)).toMatchObject({ won: true });
  });

  test('without a TTL is marked again by a client whose session has ended meanwhile', async () => {
    const holder = start();
    await holder.claim(key);
    await site.away();
    await site.sessionsEnd();
    await site.back();
    expect(await holder.claim(key)).toMatchObject({ won: true, generation: 2 });
    expect(await start().claim(key)).toEqual(lost);
  });
});
