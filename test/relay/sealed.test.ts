import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import type { Client } from '../../src/client/index.ts';
import { certificateKey } from '../../src/protocol/keys/index.ts';
import { Site } from './support/site.ts';
import type { RunningRelay } from './support/site.ts';

const secret = 'correct horse battery staple';
const key = 'nodes/db1/out/password';

let site: Site;
/** That of web1. */
let relay: RunningRelay;
let db1: Client;

const inState = (text: string): boolean => {
  const directory = join(site.directory, 'state');
  return readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .some(({ parentPath, name }) => {
      const bytes = readFileSync(join(parentPath, name));
      return bytes.includes(text) || bytes.includes(Buffer.from(text).toString('base64').slice(0, -4));
    });
};

beforeEach(async () => {
  site = await Site.start();
  const readersCa = site.agentCa.cert;
  relay = await site.relay({ makeClient: (options) => site.connect({ ...options, readersCa }) });
  await relay.connected();
  db1 = site.connect({ ...(await site.certificateOf('db1')), readersCa });
  await db1.resolve(certificateKey('web1'), site.agent.cert);
  await db1.resolve(certificateKey('db2'), (await site.certificateOf('db2')).cert);
});
afterEach(() => site.close());

describe('a relay', () => {
  test('seals what programs give it, and never writes it in the clear to its disk', async () => {
    const body = { key, json: { password: secret }, sealed_for: ['web1', 'db2'] };
    const result = { key, generation: 1, state: 'resolved', unchanged: false, sealedFor: ['db2', 'web1'] };
    expect(await relay.post('/v1/resolve', body)).toMatchObject({ status: 200, body: { result } });
    expect(await relay.post('/v1/resolve', body)).toMatchObject({ body: { result: { unchanged: true } } });
    const read = await relay.ask(`/v1/futures/${key}`);
    expect(read.body).toMatchObject({
      future: {
        value: JSON.stringify({ password: secret }),
        contentType: 'application/json',
        sensitive: true,
        sealedFor: ['db2', 'web1'],
      },
    });
    expect(await relay.post('/v1/await', { keys: [key] })).toMatchObject({
      status: 200,
      body: { futures: [{ value: JSON.stringify({ password: secret }) }] },
    });
    await relay.post('/v1/resolve', { key: 'nodes/db1/out/plain', value: 'not a secret at all' });
    expect(inState('not a secret at all')).toBe(true);
    expect(inState(secret)).toBe(false);
  });

  test('says whether a sealed value is there already', async () => {
    const body = { key, value: secret, sealed_for: ['db2'] };
    expect((await relay.post('/v1/compare', body)).body).toEqual({ same: false });
    await relay.post('/v1/resolve', body);
    expect((await relay.post('/v1/compare', body)).body).toEqual({ same: true });
    for (const other of [{ value: 'other' }, { sealed_for: ['db2', 'web1'] }, { content_type: 'text/html' }])
      expect((await relay.post('/v1/compare', { ...body, ...other })).body).toEqual({ same: false });
    expect(await relay.post('/v1/compare', { key, value: secret })).toMatchObject({ status: 400 });
    expect(await relay.post('/v1/compare', body, { readOnly: true })).toMatchObject({ status: 403 });
  });

  test('gives nobody a value that was sealed for others as if it were plain', async () => {
    await db1.resolve(key, secret, { sealedFor: ['db2'] });
    const problem = `${key} is sealed for db2, and not for web1`;
    const read = await relay.ask(`/v1/futures/${key}`);
    expect(read.body).toMatchObject({
      future: {
        contentType: 'application/vnd.futurestore.sealed+json',
        sealedProblem: expect.stringContaining(problem) as string,
      },
    });
    const late = await relay.post('/v1/await', { keys: [key], timeout_ms: 200 });
    expect(late).toMatchObject({
      status: 408,
      body: { error: { message: expect.stringContaining(problem) as string } },
    });
    await relay.post('/v1/prefetch', { keys: [key] });
    const available = await relay.post('/v1/available', { alternatives: [[key]], timeout_ms: 300 });
    expect(available.body).toMatchObject({ available: [] });
    expect(await relay.post('/v1/await', { pattern: 'nodes/db1/out/*', at_least: 1 })).toMatchObject({
      status: 403,
      body: { error: { code: 'SEALED' } },
    });
    const waiting = relay.post('/v1/await', { keys: [key], timeout_ms: 20_000 });
    await db1.resolve(key, secret, { sealedFor: ['db2', 'web1'], supersede: true });
    expect(await waiting).toMatchObject({ status: 200, body: { futures: [{ value: secret }] } });
  });

  test('queues no sealed value, since it can be sealed only for certificates that the servers have', async () => {
    await site.away();
    const body = { key, value: secret, sealed_for: ['db2'], wait: 'queued', timeout_ms: 5_000 };
    expect(await relay.post('/v1/resolve', body)).toMatchObject({
      status: 503,
      body: { error: { code: 'UNAVAILABLE', retryable: true } },
    });
    expect((await relay.status()).queue.entries).toBe(0);
    expect(inState(secret)).toBe(false);
  });

  test.each([
    [{ sealed_for: [] }, 'must list at least one reader'],
    [{ sealed_for: 'db2' }, 'sealed_for'],
    [{ sealed_for: ['db2'], request_id: 'a' }, 'must be omitted for a sealed value'],
  ])('refuses %j, and writes nothing', async (more, message) => {
    expect(await relay.post('/v1/resolve', { key, value: secret, ...more })).toMatchObject({
      status: 400,
      body: { error: { message: expect.stringContaining(message) as string } },
    });
    expect(await db1.get(key)).toBeUndefined();
  });
});
