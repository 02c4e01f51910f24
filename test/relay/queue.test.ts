import { cpSync, readFileSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { Level } from 'level';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import type { Client } from '../../src/client/index.ts';
import { FuturestoreError } from '../../src/protocol/index.ts';
import { StateDirectory } from '../../src/relay/state-directory.ts';
import { Site, eventually } from './support/site.ts';
import type { RunningRelay } from './support/site.ts';

let site: Site;

beforeEach(async () => {
  site = await Site.start();
});
afterEach(() => site.close());

const hourMs = 3_600_000;

const queue = async (
  relay: RunningRelay,
  value: string,
  key = `nodes/${value}`,
  more: object = {},
): Promise<number> => {
  const { status, body } = await relay.post('/v1/resolve', { key, value, wait: 'queued', ...more });
  expect({ status, body }).toMatchObject({ status: 202 });
  return (body as { queued: { id: number } }).queued.id;
};

const drained = (relay: RunningRelay): Promise<void> =>
  eventually('all that was queued has been sent', async () => (await relay.status()).queue.entries === 0);

const outcome = async (relay: RunningRelay, id: number): Promise<unknown> =>
  (await relay.ask(`/v1/queue/${id}`)).body;

const values = async (
  relay: RunningRelay,
): Promise<(readonly [key: string, revision: number, generation: number])[]> => {
  const { body } = await relay.ask('/v1/futures?pattern=nodes/**');
  const { futures } = body as { futures: { key: string; revision: number; generation: number }[] };
  return futures.map(({ key, revision, generation }) => [key, revision, generation]);
};

/** A relay that was connected once, and has lost its server. */
const offlineRelay = async (options: Parameters<Site['relay']>[0] = {}): Promise<RunningRelay> => {
  const relay = await site.relay(options);
  await relay.connected();
  await site.away();
  await relay.connected(false);
  return relay;
};

// Promise: relay-queue
test('a write is answered only when it is on disk', async () => {
  const relay = await offlineRelay();
  let onDisk = (): void => undefined;
  const disk = new Promise<void>((resolve) => (onDisk = resolve));
  const descriptor = Object.getOwnPropertyDescriptor(StateDirectory.prototype, 'synced');
  const synced = descriptor?.value as (this: StateDirectory) => Promise<void>;
  const asked = vi.spyOn(StateDirectory.prototype, 'synced').mockImplementation(async function (
    this: StateDirectory,
  ) {
    await disk;
    await synced.call(this);
  });
  let answered = false;
  const queued = queue(relay, 'a').then((id) => {
    answered = true;
    return id;
  });
  await eventually('the disk is asked', () => asked.mock.calls.length === 1);
  // A later request is answered first, so the write had time enough.
  await relay.status();
  expect(answered).toBe(false);
  onDisk();
  expect(await queued).toBe(1);
  asked.mockRestore();
});

test('a batch is synced if somebody waits for that', async () => {
  const writes: unknown[] = [];
  const state = await StateDirectory.open(join(site.directory, 'other'), (error) => {
    throw error;
  });
  const batches = vi.spyOn(Level.prototype, 'batch').mockImplementation(function (this: unknown) {
    const operations: unknown[] = [];
    const isRecord = (name: unknown): boolean => !String(name).startsWith('batch/');
    const batch = {
      put: (name: string, text: string) => isRecord(name) && operations.push([name, text.trimEnd()]),
      del: (name: string) => isRecord(name) && operations.push([name]),
      write: (options: unknown) => Promise.resolve(writes.push([operations, options])),
    };
    return batch as never;
  });
  state.put('a', 1);
  await state.synced();
  state.put('b', 2);
  state.put('c', 3);
  state.remove('c');
  await state.close();
  batches.mockRestore();
  expect(writes).toEqual([
    [[['a', '1']], { sync: true }],
    [[['b', '2'], ['c']], { sync: false }],
  ]);
});

describe('a write that was accepted while no server could be reached', () => {
  test('is sent when a server is back, in order and once', async () => {
    const relay = await offlineRelay();
    const ids = [];
    for (let i = 0; i < 20; i += 1) ids.push(await queue(relay, `k${String(i).padStart(2, '0')}`));
    expect(ids).toEqual(Array.from({ length: 20 }, (_, at) => at + 1));
    expect((await relay.ask('/v1/queue')).body).toMatchObject({
      entries: ids.map((id) => ({ id, attempts: 0 })),
    });
    await site.back();
    await drained(relay);
    expect(await values(relay)).toEqual(
      ids.map((id) => [`nodes/k${String(id - 1).padStart(2, '0')}`, id, 1]),
    );
    expect(await outcome(relay, 1)).toMatchObject({
      state: 'committed',
      result: { generation: 1, unchanged: false },
    });
  });

  test('is answered when it is committed, if the program waits for that', async () => {
    const relay = await offlineRelay();
    const committed = relay.post('/v1/resolve', { key: 'nodes/a', value: 'one' });
    await eventually('it is queued', async () => (await relay.status()).queue.entries === 1);
    await site.back();
    expect(await committed).toMatchObject({ status: 200, body: { result: { key: 'nodes/a', revision: 1 } } });
  });

  test('is still sent when the time limit of the program is over, and the answer has its number', async () => {
    const relay = await offlineRelay();
    const reply = await relay.post('/v1/reject', { key: 'nodes/a', code: 'NO', timeout_ms: 5 });
    // Not a status after which programs send it again.
    expect(reply).toMatchObject({
      status: 202,
      body: { queued: { id: 1 }, message: expect.stringContaining('will still be sent') as string },
    });
    expect(await outcome(relay, 1)).toEqual({ state: 'queued' });
    await site.back();
    await drained(relay);
    expect(await outcome(relay, 1)).toMatchObject({ state: 'committed', result: { state: 'rejected' } });
  });

  test('is sent by the next process, before newer writes, and numbers continue', async () => {
    const relay = await offlineRelay();
    await queue(relay, 'a');
    await queue(relay, 'b');
    await relay.close();
    const next = await site.relay();
    expect(await queue(next, 'c')).toBe(3);
    await next.close();
    await site.back();
    const last = await site.relay();
    await drained(last);
    expect(await values(last)).toEqual([
      ['nodes/a', 1, 1],
      ['nodes/b', 2, 1],
      ['nodes/c', 3, 1],
    ]);
    expect(await outcome(last, 2)).toMatchObject({ state: 'committed' });
    expect(await last.post('/v1/resolve', { key: 'nodes/d', value: 'd' })).toMatchObject({ status: 200 });
    expect(await outcome(last, 4)).toMatchObject({ state: 'committed' });
  });

  test('is sent even if the old session has ended meanwhile', async () => {
    const relay = await offlineRelay();
    await queue(relay, 'a');
    await relay.close();
    site.passes(24 * hourMs);
    const next = await site.relay();
    await queue(next, 'b');
    await site.back();
    await drained(next);
    expect((await values(next)).map(([key]) => key)).toEqual(['nodes/a', 'nodes/b']);
  });

  // Promise: relay-queue
  test('has a TTL that counts from the acceptance', async () => {
    const relay = await offlineRelay();
    await queue(relay, 'long', 'nodes/long', { ttl_ms: 2 * hourMs });
    await queue(relay, 'short', 'nodes/short', { ttl_ms: hourMs });
    site.passes(hourMs + 1000);
    await site.back();
    await drained(relay);
    const { body } = await relay.ask('/v1/futures/nodes/long');
    const { changedAt, expiresAt } = (body as { future: { changedAt: string; expiresAt: string } }).future;
    const leftMs = Date.parse(expiresAt) - Date.parse(changedAt);
    expect(leftMs).toBeGreaterThan(hourMs - 30_000);
    expect(leftMs).toBeLessThan(hourMs);
    expect(await relay.ask('/v1/futures/nodes/short')).toMatchObject({ status: 404 });
  });

  test('does not block the others when the servers refuse it, and its outcome says why', async () => {
    const relay = await offlineRelay();
    await queue(relay, 'x', 'other/x');
    await queue(relay, 'a');
    await site.back();
    await drained(relay);
    expect(await outcome(relay, 1)).toMatchObject({ state: 'failed', error: { code: 'PERMISSION_DENIED' } });
    expect(await outcome(relay, 2)).toMatchObject({ state: 'committed' });
  });

  // Promise: relay-queue
  test('is refused when the queue has too many writes or bytes, and no earlier write is dropped', async () => {
    const full = { status: 429, body: { error: { code: 'QUEUE_FULL', retryable: true } } };
    const relay = await offlineRelay({ limits: { queueEntriesMax: 3, queueBytesMax: 5_000 } });
    await queue(relay, 'a');
    expect(
      await relay.post('/v1/resolve', { key: 'nodes/x', value: 'x'.repeat(5_000), wait: 'queued' }),
    ).toMatchObject(full);
    await queue(relay, 'b');
    await queue(relay, 'c');
    expect(await relay.post('/v1/resolve', { key: 'nodes/d', value: 'd', wait: 'queued' })).toMatchObject(
      full,
    );
    await site.back();
    await drained(relay);
    expect((await values(relay)).map(([key]) => key)).toEqual(['nodes/a', 'nodes/b', 'nodes/c']);
    expect(await relay.post('/v1/resolve', { key: 'nodes/d', value: 'd', wait: 'queued' })).toMatchObject({
      status: 200,
    });
  });

  test('counts towards the limit while it is being accepted', async () => {
    const relay = await offlineRelay({ limits: { queueEntriesMax: 5 } });
    const replies = await Promise.all(
      Array.from({ length: 12 }, (_, at) =>
        relay.post('/v1/resolve', { key: `nodes/k${at}`, value: 'v', wait: 'queued' }),
      ),
    );
    expect(replies.filter(({ status }) => status === 202)).toHaveLength(5);
    expect(replies.filter(({ status }) => status === 429)).toHaveLength(7);
    await site.back();
    await drained(relay);
    expect(await values(relay)).toHaveLength(5);
  });

  test('is done once however often it comes with the same request_id, also to the next process', async () => {
    const body = { key: 'nodes/a', value: 'one', supersede: true, request_id: 'deploy-7', wait: 'queued' };
    const relay = await offlineRelay();
    const replies = await Promise.all([1, 2, 3].map(() => relay.post('/v1/resolve', body)));
    expect(replies.map((reply) => reply.body)).toEqual([1, 2, 3].map(() => ({ queued: { id: 1 } })));
    await relay.close();
    const next = await site.relay();
    expect(await next.post('/v1/resolve', body)).toMatchObject({ status: 202, body: { queued: { id: 1 } } });
    await site.back();
    await drained(next);
    await next.close();
    const last = await site.relay();
    const answer = { status: 200, body: { result: { generation: 1, unchanged: false } } };
    expect(await last.post('/v1/resolve', body)).toMatchObject(answer);
    expect(await last.post('/v1/resolve', { ...body, value: 'two' })).toMatchObject({
      status: 400,
      body: { error: { code: 'INVALID_ARGUMENT' } },
    });
    expect(await values(last)).toEqual([['nodes/a', 1, 1]]);
  });

  test('has an outcome that is remembered until there are too many newer ones', async () => {
    const relay = await offlineRelay({ limits: { outcomesMax: 2 } });
    for (const value of ['a', 'b', 'c']) await queue(relay, value);
    await site.back();
    await drained(relay);
    expect((await relay.ask('/v1/queue/1')).status).toBe(404);
    await relay.close();
    const next = await site.relay({ limits: { outcomesMax: 2 } });
    expect((await next.ask('/v1/queue/1')).status).toBe(404);
    expect(await outcome(next, 3)).toMatchObject({ state: 'committed', result: { key: 'nodes/c' } });
  });
});

/**
 * Copies the state directory when a write is about to be sent. The copy is what a relay leaves that was killed at that
 * moment.
 */
const killedWhileSending = async (value: string, before: object = {}): Promise<string> => {
  const left = join(site.directory, 'left');
  const relay = await site.relay({
    makeClient: (options) => {
      const client = site.connect(options);
      const batch = client.batch.bind(client);
      client.batch = (...parameters: Parameters<Client['batch']>) => {
        cpSync(join(site.directory, 'state'), left, { recursive: true });
        return batch(...parameters);
      };
      return client;
    },
  });
  await relay.connected();
  const body = { key: 'nodes/a', value, supersede: true, ...before };
  expect(await relay.post('/v1/resolve', body)).toMatchObject({ status: 200 });
  await relay.close();
  return left;
};

describe('a write that was sent, but not answered when the process was killed', () => {
  test('is sent again and happens once, with the same answer', async () => {
    const left = await killedWhileSending('one');
    const next = await site.relay({ stateDirectory: left });
    await drained(next);
    // A second write would have opened generation 2.
    expect(await values(next)).toEqual([['nodes/a', 1, 1]]);
    expect(await outcome(next, 1)).toMatchObject({
      state: 'committed',
      result: { revision: 1, unchanged: false },
    });
  });

  test('is recognised by its effect when the session has ended', async () => {
    const left = await killedWhileSending('one');
    await site.sessionsEnd();
    const next = await site.relay({ stateDirectory: left });
    await drained(next);
    expect(await values(next)).toEqual([['nodes/a', 1, 1]]);
    expect(await outcome(next, 1)).toMatchObject({
      state: 'committed',
      result: { generation: 1, unchanged: true },
    });
  });

  test('is recognised by its effect when changed policies refuse it now', async () => {
    const left = await killedWhileSending('one');
    const next = await site.relay({
      stateDirectory: left,
      makeClient: (options) => {
        const client = site.connect(options);
        client.batch = () =>
          Promise.reject(new FuturestoreError('PERMISSION_DENIED', 'nodes/a is not yours any more'));
        return client;
      },
    });
    await drained(next);
    expect(await outcome(next, 1)).toMatchObject({
      state: 'committed',
      result: { generation: 1, unchanged: true },
    });
  });

  test('ends as OUTCOME_UNKNOWN, and is not sent again, when its key was changed since', async () => {
    const left = await killedWhileSending('one');
    const other = site.connect();
    await other.resolve('nodes/a', 'another', { supersede: true });
    await other.close();
    await site.sessionsEnd();
    const next = await site.relay({ stateDirectory: left });
    await drained(next);
    expect(await values(next)).toEqual([['nodes/a', 2, 2]]);
    expect(await outcome(next, 1)).toMatchObject({ state: 'failed', error: { code: 'OUTCOME_UNKNOWN' } });
  });
});

describe('a future that was declared through the relay', () => {
  test('survives a restart of the relay, and is rejected when the relay is down for longer than its grace period', async () => {
    const relay = await site.relay();
    await relay.connected();
    expect(await relay.post('/v1/declare', { key: 'nodes/a' })).toMatchObject({ status: 200 });
    await relay.close();
    site.passes(30_000);
    const next = await site.relay();
    await next.connected();
    expect((await next.ask('/v1/futures/nodes/a')).body).toMatchObject({ future: { state: 'pending' } });
    await next.close();
    const other = site.connect();
    await site.sessionsEnd();
    await expect(other.await('nodes/a', { timeoutMs: 5_000 })).rejects.toMatchObject({
      rejection: { code: 'PRODUCER_LOST' },
    });
  });
});

// Promise: relay-access
test('a sensitive value is on disk while it is queued, and is not in the listing of the queue', async () => {
  const relay = await offlineRelay();
  await queue(relay, 's3cret', 'nodes/token', { sensitive: true });
  const encoded = Buffer.from('s3cret').toString('base64');
  const onDisk = (): string =>
    readdirSync(join(site.directory, 'state'))
      .map((name) => readFileSync(join(site.directory, 'state', name), 'latin1'))
      .join('\n');
  expect(onDisk()).toContain(encoded);
  expect(JSON.stringify((await relay.ask('/v1/queue')).body)).not.toContain('s3cret');
});
