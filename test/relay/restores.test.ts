/** Relays and clients that keep running while their cluster is restored. */
import { request as httpRequest } from 'node:http';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { textOf, type Claim, type Client } from '../../src/client/index.ts';
import { certificateKey, connectionKey, nodeRecordKey } from '../../src/protocol/keys/index.ts';
import { Node } from './support/orders.ts';
import { Site, type RunningRelay } from './support/site.ts';

let site: Site;
let client: Client;
beforeEach(async () => {
  const rules = [
    { allow: ['get', 'await', 'list', 'subscribe', 'declare', 'resolve', 'reject', 'delete'], on: '**' },
    { allow: ['snapshot.save'] },
  ] as const;
  site = await Site.start({ access: { policies: { agent: rules } } });
  client = site.connect({ reconnectPauseMs: 200 });
  await client.resolve(key, 'db1');
});
afterEach(() => site.close());

const key = 'shared/db/address';

const publish = (text: string): Promise<unknown> => client.resolve(key, text, { supersede: true });

/** Writes more than a test does after its restore. */
const writeLostValue = async (): Promise<void> => {
  for (let count = 0; count < 20; count += 1) await publish(`lost ${count}`);
  await publish('db2');
};

const valueAt = async (relay: RunningRelay): Promise<unknown> => {
  const { body } = await relay.post('/v1/await', { keys: [key] });
  return (body as { futures?: { value: string }[] }).futures?.[0]?.value;
};

const openLease = (relay: RunningRelay): Promise<{ readonly id: string; close(): void }> =>
  new Promise((resolve) => {
    const request = httpRequest(
      { socketPath: relay.socket, path: '/v1/lifeline', method: 'POST' },
      (response) => {
        response.on('error', () => undefined);
        response.once('data', (line: Buffer) => {
          const { lifeline: id } = JSON.parse(line.toString()) as { lifeline: string };
          resolve({ id, close: () => request.destroy() });
        });
      },
    );
    request.end('{}');
  });

// Promise: rewinds-are-noticed
describe.each(['snapshot', 'cold backup'] as const)('after a restore from a %s', (kind) => {
  test('a relay serves the values of the restored store for a key that it follows', async () => {
    const relay = await site.relay();
    const restore = await site.backUp(kind);
    await writeLostValue();
    await relay.post('/v1/prefetch', { keys: [key] });
    await expect.poll(() => valueAt(relay)).toBe('db2');
    await restore();
    await expect.poll(() => valueAt(relay)).toBe('db1');
    await publish('db3');
    await expect.poll(() => valueAt(relay)).toBe('db3');
  });

  test('a relay that was stopped meanwhile drops the lost values from its disk', async () => {
    const restore = await site.backUp(kind);
    await writeLostValue();
    expect(await valueAt(await site.relay())).toBe('db2');
    await site.stopRelay();
    await restore();
    const relay = await site.relay();
    await expect
      .poll(async () => (await relay.ask('/v1/status')).body)
      .toMatchObject({ connected: true, cache: { entries: 0 } });
  });

  test('a node that joined after the backup publishes its record, certificate and connection again', async () => {
    const restore = await site.backUp(kind);
    await site.relay(new Node(site).with({ certificate: () => site.agent.cert }));
    const keys = [nodeRecordKey('web1'), certificateKey('web1'), connectionKey('web1')];
    const published = async (): Promise<number> =>
      (await Promise.all(keys.map((one) => client.get(one)))).filter(Boolean).length;
    await expect.poll(published).toBe(3);
    await writeLostValue();
    await restore();
    await expect.poll(published).toBe(3);
  });

  test("a dead program's future is rejected, although the backup lacks its declaration", async () => {
    const relay = await site.relay();
    await relay.connected();
    const restore = await site.backUp(kind);
    const lease = await openLease(relay);
    await relay.post('/v1/declare', { key: 'nodes/web1/out/x', lifeline: lease.id });
    await writeLostValue();
    await valueAt(relay);
    await restore();
    await expect.poll(() => relay.clients[0]?.state).toMatchObject({ rewinds: 1 });
    lease.close();
    await expect.poll(async () => (await client.get('nodes/web1/out/x'))?.state).toBe('rejected');
  });
});

// Promise: numbers-are-never-reused
test('an await for the generation after a lost one gets the next value', async () => {
  const restore = await site.backUp('snapshot');
  await writeLostValue();
  const { generation } = await client.await(key);
  const next = client.await(key, { leastGeneration: generation + 1 });
  await restore();
  await publish('db3');
  expect(textOf(await next)).toBe('db3');
});

// Promise: claims
test('the holder of a restored claim gets a higher number than its lost successor, and keeps its TTL', async () => {
  const relay = await site.relay();
  const claimants = Object.entries({
    'shared/direct': (name: string) => client.claim(name, { as: 'db1' }),
    'shared/relayed': async (name: string) =>
      (await relay.post('/v1/claim', { key: name, as: 'db1' })).body as Claim,
  });
  await client.claim('shared/direct', { as: 'db1' });
  await client.claim('shared/relayed', { as: 'db1', ttlMs: 3_600_000 });
  const restore = await site.backUp('snapshot');
  await client.delete('shared/direct');
  const { generation: lost = Infinity } = await client.claim('shared/direct', { as: 'db2' });
  await restore();
  for (const [name, claim] of claimants) {
    const before = await client.await(name);
    const { generation } = await claim(name);
    expect(generation).toBeGreaterThan(lost);
    expect(await claim(name)).toMatchObject({ won: true, generation });
    const after = await client.await(name);
    expect(after).toMatchObject({ generation, contentType: before.contentType });
    expect(Math.abs((after.expiresAtMs ?? 0) - (before.expiresAtMs ?? 0))).toBeLessThan(60_000);
  }
});

// Promise: sealed-values
test('sealed values stay readable after a restore, and can be written over old and pending futures', async () => {
  await client.resolve(certificateKey('web1'), site.agent.cert);
  const options = { sealedFor: 'web1', supersede: true };
  for (const name of ['kept', 'replaced']) await client.resolve(`shared/${name}`, 'old', options);
  await client.declare('shared/pending', { tied: false });
  const restore = await site.backUp('snapshot');
  await restore();
  const changes = client.subscribe(['shared/replaced', 'shared/pending']);
  while ((await changes.next()).value?.kind !== 'caught_up');
  const firstChanges = Promise.all([changes.next(), changes.next()]);
  const waiting = client.await(['shared/kept', 'shared/pending', 'shared/absent']);
  await client.resolve('shared/replaced', 'new', options);
  for (const name of ['pending', 'absent'])
    await client.resolve(`shared/${name}`, 'new', { sealedFor: 'web1' });
  expect((await waiting).map(textOf)).toEqual(['old', 'new', 'new']);
  expect(textOf(await client.await('shared/replaced'))).toBe('new');
  // No value was stored in a generation that it was not sealed for.
  for (const { value } of await firstChanges)
    expect(value?.kind === 'future' && textOf(value.future)).toBe('new');
});
