import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import type { LearnedServers, ServerMemory, ServerSettings } from '../../src/client/index.ts';
import { serverMemoryIn } from '../../src/client/server-memory.ts';
import { watch, welcome, World, type Server } from './support/world.ts';

const [a, b, c] = ['wss://a:1', 'wss://b:2', 'wss://c:3'] as const;
const down = { kind: 'unreachable', text: 'down' } as const;
const { clusterId } = welcome;

const memoryOf = (...endpoints: readonly string[]): ServerMemory => {
  let kept: LearnedServers = { clusterId, endpoints };
  return { load: () => kept, save: (learned) => void (kept = learned) };
};

const answerGets: Server['handle'] = ({ body }) =>
  body.kind === 'get' ? { kind: 'got', revision: welcome.revision, future: undefined } : undefined;

test('a client that loses all its configured servers continues with one that the cluster has named', async () => {
  const world = new World();
  const [old, fresh] = [world.server(a), world.server(b)];
  old.welcome = { ...welcome, endpoints: [`${a}/`, b, 'no address'] };
  fresh.welcome = { ...welcome, endpoints: [b, c] };
  const serverMemory = memoryOf();
  const client = world.client({ endpoints: [a], serverMemory });
  await world.settle();
  expect(serverMemory.load()).toEqual({ clusterId, endpoints: [b] });
  old.failure = down;
  old.connection.end(1006, '');
  await world.advance(5000);
  expect(client.state).toMatchObject({ kind: 'connected', endpoint: b });
  expect(serverMemory.load()).toEqual({ clusterId, endpoints: [b, c] });
});

test('configured servers are tried first, and a server that has left is forgotten only on the word of a majority', async () => {
  const world = new World();
  const server = world.server(a);
  server.welcome = { ...welcome, endpoints: [a, c] };
  server.handle = answerGets;
  const serverMemory = memoryOf(b);
  const client = world.client({ endpoints: [a], serverMemory });
  watch(client.get('key', { stale: true }));
  await world.settle();
  expect(world.dials.map(({ endpoint }) => endpoint)).toEqual([a]);
  expect(serverMemory.load()?.endpoints).toEqual([c, b]);
  watch(client.get('key'));
  await world.settle();
  expect(serverMemory.load()?.endpoints).toEqual([c]);
});

test('a connected client follows the members, also when its own server is no longer among them', async () => {
  const world = new World();
  const old = world.server(a);
  old.welcome = { ...welcome, endpoints: [a] };
  old.handle = answerGets;
  world.server(c);
  const serverMemory = memoryOf();
  const reported: unknown[] = [];
  const client = world.client({
    endpoints: [a],
    serverMemory,
    onStateChange: (state) => void (state.kind === 'connected' && reported.push(state.server.endpoints)),
  });
  watch(client.get('key'));
  await world.settle();
  old.connection.sendFrame({ endpoints: [a, b] });
  old.connection.sendFrame({ goaway: { graceMs: 3_600_000, reason: 'drain' } });
  old.connection.sendFrame({ endpoints: [c] });
  expect(reported).toEqual([[a], [a, b], [c]]);
  expect(serverMemory.load()?.endpoints).toEqual([c]);
  old.failure = down;
  old.connection.end(1006, '');
  await world.advance(5000);
  expect(client.state).toMatchObject({ kind: 'connected', endpoint: c });
});

test.each([
  ['keeps what it has learned if the profile still names a known server', [a, 'wss://d:4'], b],
  ['does not return to its former cluster', ['wss://d:4'], undefined],
])('a client whose profile has changed %s', async (_what, endpoints, expected) => {
  let changed: ServerSettings | undefined;
  const changedServers = (): ServerSettings | undefined => {
    const settings = changed;
    changed = undefined;
    return settings;
  };
  const world = Object.assign(new World(), { changedServers });
  const old = world.server(a);
  old.welcome = world.server(b).welcome = { ...welcome, endpoints: [a, b] };
  world.server('wss://d:4').failure = down;
  const client = world.client({ endpoints: [a], serverMemory: memoryOf() });
  await world.settle();
  const serverMemory = memoryOf();
  changed = { endpoints, serverMemory };
  old.failure = down;
  old.connection.end(1006, '');
  await world.advance(60_000);
  expect(client.state.kind === 'connected' ? client.state.endpoint : undefined).toBe(expected);
  expect(serverMemory.load()?.endpoints).toEqual(expected === undefined ? [] : [expected]);
});

test('a client of a load balancer learns nothing', async () => {
  const world = new World();
  const balancer = world.server('wss://balancer');
  balancer.welcome = { ...welcome, endpoints: [a, b] };
  const serverMemory = memoryOf();
  const client = world.client({ serverMemory });
  await world.settle();
  balancer.connection.sendFrame({ endpoints: [a, c] });
  expect([client.state.kind, serverMemory.load()?.endpoints]).toEqual(['connected', []]);
});

test.each([
  ['the same cluster gets', clusterId, 1],
  ['another cluster never gets', 'f'.repeat(32), 0],
])('at a remembered address, %s the requests', async (_what, id, count) => {
  const world = new World();
  world.server(a).failure = down;
  const remembered = world.server(b);
  remembered.welcome = { ...welcome, clusterId: id, endpoints: [b] };
  const client = world.client({ endpoints: [a], serverMemory: memoryOf(b) });
  client.await('key').catch(() => undefined);
  await world.advance(5000);
  expect(remembered.connection.of('await')).toHaveLength(count);
  expect(client.state.kind === 'connected').toBe(count === 1);
});

// Promise: one-cluster
test.each([
  ['refuses a second founding of its cluster', { foundingId: 'second' }, /second cluster/],
  ['does not stay with an empty server, which could found one', { revision: 0 }, /not joined/],
  ['follows a restore, which has a new id', { clusterId: 'f'.repeat(32), foundingId: 'second' }, undefined],
  ['accepts a server that an older version has left without the founding id', { revision: 7 }, undefined],
])('a client %s', async (_what, other, problem) => {
  const world = new World();
  const [first, second] = [world.server(a), world.server(b)];
  first.welcome = { ...welcome, foundingId: 'first' };
  second.welcome = { ...welcome, ...other };
  second.failure = down;
  const errors: string[] = [];
  const client = world.client({
    endpoints: [a, b],
    onStateChange: (state) => void (state.kind === 'waiting' && errors.push(state.lastError.message)),
  });
  await world.advance(5000);
  second.failure = undefined;
  first.failure = down;
  first.connection.end(1006, '');
  await world.advance(60_000);
  expect(client.state.kind === 'connected').toBe(problem === undefined);
  if (problem === undefined) return;
  expect(errors.join()).toMatch(problem);
  first.failure = undefined;
  await world.advance(60_000);
  expect(client.state).toMatchObject({ kind: 'connected', endpoint: a });
});

test('the file is for one list of endpoints and one CA, and a damaged one is ignored', () => {
  const directory = mkdtempSync(join(tmpdir(), 'futurestore-servers-'));
  const memory = (endpoints: readonly string[], ca = 'ca'): ServerMemory =>
    serverMemoryIn(directory, { endpoints, ca }, undefined);
  const learned = { clusterId, endpoints: [c] };
  memory([a, b]).save(learned);
  expect([memory([b, a]).load(), memory([a]).load(), memory([a, b], 'other').load()]).toEqual([
    learned,
    undefined,
    undefined,
  ]);
  const [file = ''] = readdirSync(directory);
  for (const text of ['', '{"clusterId": "1", "endp', 'null', '{"clusterId": "1", "endpoints": [1]}']) {
    writeFileSync(join(directory, file), text);
    expect(memory([a, b]).load()).toBeUndefined();
  }
  // A file is in the way of the directory.
  serverMemoryIn(join(directory, file), { endpoints: [a], ca: '' }, undefined).save(learned);
  rmSync(directory, { recursive: true });
});
