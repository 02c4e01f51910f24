/** A client whose store goes back to a backup. */
import { beforeEach, describe, expect, test } from 'vitest';
import type { Client } from '../../src/client/index.ts';
import type { Welcome } from '../../src/protocol/index.ts';
import { failed, watch, welcome, World, type Server, type Watched } from './support/world.ts';

const before: Welcome = { ...welcome, revision: 100, foundingId: 'first' };
const restored = { clusterId: 'c2', epoch: 2, foundingId: 'second', revision: 40 };

let world: World;
let server: Server;
let client: Client;
let waiting: Watched<unknown>;
/** The counts that `onStateChange` has reported. */
let reported: number[];

beforeEach(async () => {
  world = new World();
  server = world.server('wss://a:1');
  server.welcome = before;
  reported = [];
  client = world.client({
    onStateChange: (state) => void (state.kind === 'connected' && reported.push(state.rewinds ?? 0)),
  });
  waiting = watch(client.await('k', { leastGeneration: 5 }));
  await world.settle();
});

/** Reconnects to a server with another welcome, whose cluster confirms this revision. */
const reconnect = async (other: Partial<Welcome>, confirmed: number | undefined): Promise<void> => {
  server.welcome = { ...before, ...other };
  server.handle = ({ body }) => {
    if (confirmed === undefined) return undefined;
    if (body.kind === 'get') return { kind: 'got', revision: confirmed, future: undefined };
    return body.kind === 'clock' ? { kind: 'clock', clusterTimeMs: 1, revision: confirmed } : undefined;
  };
  server.connection.break();
  await world.advance(1000);
};

// Promise: rewinds-are-noticed
describe('a rewind', () => {
  test.each<[string, Partial<Welcome>]>([
    ['a cold backup', { revision: 40 }],
    ['a restore that keeps its numbers', restored],
  ])('by %s is reported once, and ends an await for a generation', async (_, other) => {
    const plain = watch(client.await('k'));
    await reconnect(other, other.revision);
    expect(waiting.error).toMatchObject({ code: 'PRECONDITION_FAILED', message: /gone back/ });
    expect([plain.state, reported.at(-1)]).toEqual(['pending', 1]);
    await reconnect(other, other.revision);
    expect(reported.at(-1)).toBe(1);
  });

  test('leaves the await open if the restored cluster has new numbers', async () => {
    await reconnect(restored, 1.8e14);
    expect([waiting.state, reported]).toEqual(['pending', [0, 1]]);
  });

  test('is noticed against a revision that only an answer has shown', async () => {
    const read = client.get('k');
    await world.settle();
    const { id } = server.connection.of('get')[0] ?? expect.unreachable();
    server.connection.answer(id, { kind: 'got', revision: 300, future: undefined });
    await read;
    await reconnect({ revision: 200 }, 200);
    expect(reported.at(-1)).toBe(1);
  });

  test('is noticed against what an earlier client has seen', async () => {
    await reconnect({}, 40);
    server.welcome = { ...before, revision: 40 };
    const next = world.client({ seen: client.seen });
    await world.settle();
    expect(next.state).toMatchObject({ rewinds: 1 });
  });

  test('is asked about again after a temporary failure', async () => {
    await reconnect({ revision: 40 }, undefined);
    const { id } = server.connection.of('clock')[0] ?? expect.unreachable();
    server.handle = () => ({ kind: 'clock', clusterTimeMs: 1, revision: 40 });
    server.connection.answer(id, failed('UNAVAILABLE'));
    await world.advance(1000);
    expect(reported.at(-1)).toBe(1);
  });

  test('resets a subscription whose position the store has passed again', async () => {
    client.subscribe('k', { from: { clusterId: 'c1', epoch: 1, revision: 50 } });
    await world.settle();
    await reconnect({ revision: 60 }, 60);
    expect(server.connection.of('subscribe').map(({ body }) => body.start)).toMatchObject([
      { position: { epoch: 1, revision: 50 } },
      { position: { epoch: 0 } },
    ]);
  });
});

describe('no rewind is reported', () => {
  test('for a server that lags', async () => {
    await reconnect({ revision: 40 }, 100);
    expect([waiting.state, reported]).toEqual(['pending', [0, 0]]);
  });

  test('for a stale read', async () => {
    await reconnect({ revision: 40 }, undefined);
    server.handle = () => ({ kind: 'got', revision: 40, future: undefined });
    const read = watch(client.get('k', { stale: true }));
    await world.settle();
    expect([read.state, waiting.state, reported]).toEqual(['fulfilled', 'pending', [0, 0]]);
  });

  test('and nothing is asked after an ordinary reconnect', async () => {
    await reconnect({ revision: 100 }, 100);
    expect([server.connection.of('clock'), reported]).toEqual([[], [0, 0]]);
  });
});
