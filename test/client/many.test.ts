/** Awaits for many, and claims. */
import { describe, expect, test } from 'vitest';
import { FuturestoreError, claimKey } from '../../src/client/index.ts';
import type { AnswerBody, Future, Request } from '../../src/protocol/index.ts';
import { World, failed, futureOf, watch, written } from './support/world.ts';

const awaited = (...keys: string[]): AnswerBody => ({
  kind: 'awaited',
  alternative: 0,
  futures: keys.map((key) => futureOf(key, 1)),
});

describe('awaitMany', () => {
  test('of a pattern returns all futures of the answer', async () => {
    const world = new World();
    const server = world.server('wss://a');
    server.handle = () => awaited('a/1', 'a/2', 'a/3');
    const result = watch(world.client().awaitMany('a/*', { atLeast: 2, leastGeneration: 4 }));
    await world.settle();
    expect(result.value?.map(({ key }) => key)).toEqual(['a/1', 'a/2', 'a/3']);
    expect(server.connection.of('await')[0]?.body).toEqual({
      kind: 'await',
      alternatives: [],
      pattern: 'a/*',
      atLeast: 2,
      leastGeneration: 4,
    });
  });

  test('of alternatives returns those that are complete, also if they share keys', async () => {
    const world = new World();
    const server = world.server('wss://a');
    server.handle = () => awaited('b', 'c', 'd');
    const anyOf = ['a', ['b', 'c'], ['c', 'a'], ['d', 'c']];
    const result = watch(world.client().awaitMany({ anyOf }, { atLeast: 2 }));
    await world.settle();
    expect(
      result.value?.map(({ alternative, futures }) => [alternative, ...futures.map(({ key }) => key)]),
    ).toEqual([
      [1, 'b', 'c'],
      [3, 'd', 'c'],
    ]);
  });
});

describe('claim', () => {
  /** A server with one key. As the real store, it takes a value if there is no other one. */
  const withKey = () => {
    const world = new World();
    const server = world.server('wss://a');
    const state = { value: undefined as string | undefined, contentType: '', ttls: [] as unknown[] };
    server.handle = ({ body }: Request): AnswerBody | undefined => {
      if (body.kind === 'open_session') return { kind: 'session_opened' };
      if (body.kind === 'get') {
        const future: Future | undefined =
          state.value === undefined
            ? undefined
            : { ...futureOf(body.key, 1), value: Buffer.from(state.value), contentType: state.contentType };
        return { kind: 'got', revision: 1, future };
      }
      const [operation] = body.kind === 'write' ? body.operations : [];
      if (operation?.kind !== 'resolve') return undefined;
      const value = Buffer.from(operation.value).toString();
      if (state.value !== undefined && state.value !== value) return failed('ALREADY_SETTLED');
      state.value = value;
      state.contentType = operation.contentType;
      state.ttls.push(operation.ttlMs);
      return written(1);
    };
    return { world, state };
  };

  // Promise: claims
  test('is won by exactly one of several concurrent clients, and all learn its name', async () => {
    const { world, state } = withKey();
    const names = ['one', 'two', 'three', 'four'];
    const claims = names.map((as) => watch(world.client().claim('primary', { as })));
    await world.settle();
    const winner = state.value;
    expect(names).toContain(winner);
    expect(claims.map(({ value }) => value)).toEqual(
      names.map((name) => (name === winner ? { won: true, winner, generation: 1 } : { won: false, winner })),
    );
  });

  test('uses the name of the principal, and can be repeated by the winner, which renews the TTL', async () => {
    const { world, state } = withKey();
    const client = world.client();
    for (const ttlMs of [1_000, 2_000]) {
      const claim = watch(client.claim('primary', { ttlMs }));
      await world.settle();
      expect(claim.value).toMatchObject({ won: true, winner: 'web1', generation: 1 });
    }
    expect(state.ttls).toEqual([1_000, 2_000]);
  });

  /** A server whose key has the claimant's name in this form. As the real store, it takes only the same form again. */
  const withName = (form: Partial<Future>) => {
    const world = new World();
    const server = world.server('wss://a');
    const future = { ...futureOf('primary', 1, 'web1'), ...form };
    server.handle = ({ body }): AnswerBody | undefined => {
      if (body.kind === 'open_session') return { kind: 'session_opened' };
      if (body.kind === 'get') return { kind: 'got', revision: 1, future };
      const [operation] = body.kind === 'write' ? body.operations : [];
      // A claim that asks again and again gets no answer in the end.
      if (operation?.kind !== 'resolve' || server.connection.of('write').length > 5) return undefined;
      const isSame = operation.contentType === future.contentType && operation.sensitive === future.sensitive;
      return isSame ? written(1) : failed('ALREADY_SETTLED');
    };
    return world;
  };

  test.each([{ contentType: 'application/octet-stream' }, { sensitive: true }])(
    'is won by the one whose name a resolve has put there with %o',
    async (form) => {
      const world = withName(form);
      const claim = watch(world.client().claim('primary', { as: 'web1' }));
      await world.settle();
      expect(claim.value).toEqual({ won: true, winner: 'web1', generation: 1 });
    },
  );

  test('fails if the key has the own name as a sealed value, which no write can repeat', async () => {
    const future = { ...futureOf('primary', 1, 'web1'), sensitive: true, sealed: { for: ['web1'] } };
    const errors = [new FuturestoreError('ALREADY_SETTLED', 'it has a value')];
    const claim = claimKey(
      'primary',
      {},
      {
        get: () => Promise.resolve(future),
        write: () => Promise.reject(errors.shift() ?? new Error('it was written again')),
        principal: () => 'puppet:web1',
      },
    );
    await expect(claim).rejects.toMatchObject({ code: 'ALREADY_SETTLED' });
  });

  test('ends in time if nobody answers', async () => {
    const world = new World();
    world.server('wss://a');
    const claim = watch(world.client().claim('primary', { timeoutMs: 3_000 }));
    await world.advance(3_001);
    expect(claim.error).toMatchObject({ code: 'TIMED_OUT' });
  });
});
