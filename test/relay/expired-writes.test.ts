/** Writes and claims whose TTL or deadline ends while the relay has no connection. */
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { describeError } from '../../src/cli/command/exit-codes.ts';
import { errorFromJson, type JsonError } from '../../src/cli/command/relay-json.ts';
import { textOf } from '../../src/client/index.ts';
import type { Future } from '../../src/protocol/index.ts';
import { resolveTo } from '../../src/protocol/index.ts';
import { evidenceOf } from '../../src/relay/write-evidence.ts';
import { sendableForMs } from '../../src/relay/write-lifetime.ts';
import { relayBehindLink } from './support/link.ts';
import type { Link } from './support/link.ts';
import { Site, eventually } from './support/site.ts';
import type { Reply, RunningRelay } from './support/site.ts';

let site: Site;
let link: Link;
let relay: RunningRelay;

beforeEach(async () => {
  site = await Site.start();
  link = await relayBehindLink(site);
  relay = link.relay;
});
afterEach(() => site.close());

const key = 'shared/primary';
const hourMs = 3_600_000;
const announcement = { key, value: 'old', ttl_ms: hourMs, supersede: true };

const disconnect = async (): Promise<void> => {
  link.cut();
  await relay.connected(false);
};

const idOf = ({ body }: Reply): number => (body as { queued: { id: number } }).queued.id;

const outcomeAfterRepair = async (id: number): Promise<unknown> => {
  link.repair();
  await eventually('the queue is empty', async () => (await relay.status()).queue.entries === 0);
  return (await relay.ask(`/v1/queue/${id}`)).body;
};

const stored = (): Promise<Future | undefined> => site.connect().get(key);

/** Returns the id of a write that was sent, and whose connection failed before the answer. */
const sentAndUnanswered = async (lost: 'requests' | 'answers'): Promise<number> => {
  link.lose(lost);
  const id = idOf(await relay.post('/v1/resolve', { ...announcement, timeout_ms: 1 }));
  await eventually('the write is on its way', async () => {
    if (lost === 'answers') return (await stored()) !== undefined;
    const { body } = await relay.ask('/v1/queue');
    return JSON.stringify(body).includes('"attempts":1') && link.lostBytes() > 0;
  });
  await disconnect();
  return id;
};

test('an expired write is retryable only if repeating it can succeed', async () => {
  await disconnect();
  const named = { ...announcement, request_id: 'beat-1' };
  const namedId = idOf(await relay.post('/v1/resolve', { ...named, wait: 'queued' }));
  const unnamedId = idOf(await relay.post('/v1/resolve', { ...announcement, wait: 'queued' }));
  site.passes(2 * hourMs);
  const error = { code: 'TIMED_OUT', retryable: false, details: { expired: true } };
  expect(await outcomeAfterRepair(namedId)).toMatchObject({ error });
  expect(await outcomeAfterRepair(unnamedId)).toMatchObject({ error: { retryable: true } });
  expect((await relay.post('/v1/resolve', named)).body).toMatchObject({ error });
  expect((await relay.post('/v1/resolve', { ...named, request_id: 'beat-2' })).status).toBe(200);
});

// Promise: relay-queue
describe('a queued write', () => {
  test.each([
    ['resolve', announcement],
    ['reject', { key, code: 'NO', ttl_ms: hourMs, supersede: true }],
    ['touch', { key, ttl_ms: hourMs }],
    ['declare', { key, deadline_ms: hourMs, renew: true }],
  ])('is not sent after it has expired, and its outcome says so: %s', async (kind, body) => {
    await disconnect();
    const id = idOf(await relay.post(`/v1/${kind}`, { ...body, wait: 'queued' }));
    site.passes(hourMs);
    const { revision } = await site.connect().resolve(key, 'new');
    expect(await outcomeAfterRepair(id)).toMatchObject({
      state: 'failed',
      error: { code: 'TIMED_OUT', message: expect.stringContaining('was not sent') as string },
    });
    expect(await stored()).toMatchObject({ state: 'resolved', revision });
  });

  test('that has expired is reported without the advice to allow more time, also after a restart', async () => {
    await disconnect();
    const id = idOf(await relay.post('/v1/resolve', { ...announcement, wait: 'queued' }));
    site.passes(hourMs);
    const lineOf = (outcome: unknown): string =>
      describeError(errorFromJson((outcome as { error: JsonError }).error)).line;
    expect(lineOf(await outcomeAfterRepair(id))).toMatch(/write again if it is still needed$/);
    await relay.close();
    const { body } = await (await site.relay()).ask(`/v1/queue/${id}`);
    expect(lineOf(body)).toMatch(/write again if it is still needed$/);
  });

  test('is not sent if the machine has been up for longer than its TTL, whatever the wall clock shows', async () => {
    await disconnect();
    const id = idOf(await relay.post('/v1/resolve', { ...announcement, wait: 'queued' }));
    site.machine.bootId = 'boot-2';
    site.passes(hourMs);
    site.machine.wallWrongMs = -10 * hourMs;
    expect(await outcomeAfterRepair(id)).toMatchObject({ error: { code: 'TIMED_OUT' } });
  });

  test('is sent with the shortest TTL if it waits for less than a second', () => {
    const operation = resolveTo(key, Buffer.from('v'), { ttlMs: 1, contentType: 'text/plain' });
    expect([999, 1_000].map((ageMs) => sendableForMs(operation, ageMs))).toEqual([1, 0]);
  });

  test.each(['requests', 'answers'] as const)(
    'is not resent after it has expired, and its outcome is unknown (%s were lost)',
    async (lost) => {
      const id = await sentAndUnanswered(lost);
      site.passes(hourMs);
      const { revision } = await site.connect().resolve(key, 'new');
      expect(await outcomeAfterRepair(id)).toMatchObject({ error: { code: 'OUTCOME_UNKNOWN' } });
      expect(await stored()).toMatchObject({ state: 'resolved', revision });
    },
  );

  test('is resent with what is left of its TTL', async () => {
    const id = await sentAndUnanswered('requests');
    site.passes(hourMs / 2);
    expect(await outcomeAfterRepair(id)).toMatchObject({ state: 'committed' });
    const { expiresAtMs = Infinity, changedAtMs = 0 } = (await stored()) ?? {};
    expect(expiresAtMs - changedAtMs).toBeLessThanOrEqual(hourMs / 2);
  });

  test('is applied once although it is resent with another TTL', async () => {
    const id = await sentAndUnanswered('answers');
    site.passes(hourMs / 2);
    const { revision } = await site.connect().resolve(key, 'new', { supersede: true });
    expect(await outcomeAfterRepair(id)).toMatchObject({ state: 'committed', result: { generation: 1 } });
    expect(await stored()).toMatchObject({ revision });
  });

  test('that renews a TTL is not proved by an equal value from before its acceptance', async () => {
    await site.connect().resolve(key, 'v', { ttlMs: hourMs, contentType: 'text/plain' });
    const future = (await stored()) as Future;
    const renewal = resolveTo(key, Buffer.from('v'), { ttlMs: hourMs, contentType: 'text/plain' });
    expect(evidenceOf(renewal, future, undefined, future.changedAtMs)).toBe('happened');
    expect(evidenceOf(renewal, future, undefined, future.changedAtMs + 1)).toBe('did_not_happen');
  });
});

// Promise: claims
describe('a claim through the relay', () => {
  const claim = (timeoutMs = 50_000): Promise<Reply> =>
    relay.post('/v1/claim', { key, ttl_ms: hourMs, timeout_ms: timeoutMs });

  /** Starts a claim whose read is answered, but whose write is not. */
  const interruptedClaim = async (): Promise<{ readonly reply: Promise<Reply> }> => {
    const client = link.client();
    const batch = client.batch.bind(client);
    client.batch = (...parameters) => {
      client.batch = batch;
      link.lose('answers');
      return batch(...parameters);
    };
    const reply = claim();
    await eventually('the claim is stored', async () => (await stored()) !== undefined);
    await disconnect();
    return { reply };
  };

  test('names the new holder if it has expired before its answer', async () => {
    const { reply } = await interruptedClaim();
    site.passes(hourMs);
    expect(await site.connect().claim(key, { as: 'db2' })).toEqual({
      won: true,
      winner: 'db2',
      generation: 2,
    });
    link.repair();
    expect((await reply).body).toEqual({ won: false, winner: 'db2' });
    expect(textOf((await stored()) as Future)).toBe('db2');
  });

  test('is valid only for what is left of its TTL', async () => {
    const { reply } = await interruptedClaim();
    site.passes(hourMs / 2);
    link.repair();
    const body = (await reply).body as { valid_for_ms: number; valid_until: string };
    expect(body).toMatchObject({ won: true, generation: 1 });
    expect(body.valid_for_ms).toBeLessThan(hourMs / 2);
    expect(Date.parse(body.valid_until)).toBeLessThan(site.machine.wallMs() + hourMs / 2);
  });

  test('is not judged from the cache', async () => {
    await claim();
    await relay.ask(`/v1/futures/${key}`);
    await disconnect();
    expect(await relay.ask(`/v1/futures/${key}`)).toMatchObject({ body: { from: 'cache' } });
    expect((await claim(50)).body).toHaveProperty('error');
  });
});
