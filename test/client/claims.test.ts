/** How long a claim is valid, if answers take time. */
import { describe, expect, test } from 'vitest';
import { describeError } from '../../src/cli/command/exit-codes.ts';
import { claimThroughRelay } from '../../src/cli/command/relay-claim.ts';
import { claimKey } from '../../src/client/index.ts';
import type { AnswerBody, Future } from '../../src/protocol/index.ts';
import { World, futureOf, watch, written } from './support/world.ts';

const key = 'primary';

/** A server whose reads return `futures` in turn, and then the last one. It answers writes when the test calls `answerAfter`. */
const setUp = (...futures: (Future | undefined)[]) => {
  const world = new World();
  const server = world.server('wss://a');
  server.handle = ({ body }): AnswerBody | undefined => {
    if (body.kind === 'open_session') return { kind: 'session_opened' };
    if (body.kind === 'clock') return { kind: 'clock', clusterTimeMs: 50_000 };
    if (body.kind !== 'get') return undefined;
    return { kind: 'got', revision: 1, future: futures.length > 1 ? futures.shift() : futures[0] };
  };
  const answerAfter = async (ms: number, body = written(1)): Promise<void> => {
    await world.settle();
    await world.advance(ms);
    server.connection.answer(server.connection.of('write').at(-1)?.id ?? 0, body);
    await world.settle();
  };
  return { world, client: world.client(), answerAfter };
};

const own = (expiresAtMs: number): Future => ({ ...futureOf(key, 1, 'web1'), expiresAtMs });
const unchanged: AnswerBody = {
  kind: 'written',
  result: { revision: 1, results: [{ generation: 1, state: 'resolved', revision: 1, unchanged: true }] },
};

// Promise: claims
describe('a claim with a TTL', () => {
  test('is valid for the TTL, less the time of the request and an allowance for drift', async () => {
    const { world, client, answerAfter } = setUp(undefined);
    const claim = watch(client.claim(key, { ttlMs: 10_000 }));
    await answerAfter(900);
    const validForMs = 9_060;
    const validUntilMs = world.now() + validForMs;
    expect(claim.value).toEqual({ won: true, winner: 'web1', generation: 1, validForMs, validUntilMs });
  });

  test('is lost if it has expired before its answer, and another client has taken over', async () => {
    const { client, answerAfter } = setUp(undefined, futureOf(key, 2, 'db2'));
    const claim = watch(client.claim(key, { ttlMs: 500 }));
    await answerAfter(500);
    expect(claim.value).toEqual({ won: false, winner: 'db2' });
  });

  test('is made again after a late answer', async () => {
    const { client, answerAfter } = setUp(undefined);
    const claim = watch(client.claim(key, { ttlMs: 500 }));
    await answerAfter(500);
    expect(claim.value).toBeUndefined();
    await answerAfter(100);
    expect(claim.value).toMatchObject({ won: true, validForMs: 379 });
  });

  test('fails if the TTL is too short for any answer', async () => {
    const { client, answerAfter } = setUp(undefined);
    const claim = watch(client.claim(key, { ttlMs: 100 }));
    for (const _ of [1, 2, 3]) await answerAfter(100);
    expect(claim.error).toMatchObject({
      code: 'TIMED_OUT',
      message: expect.stringContaining('within its TTL of 100 ms') as string,
    });
    expect(describeError(claim.error).line).toMatch(/claim it with a longer TTL$/);
  });

  test('keeps its end if it is repeated without a TTL', async () => {
    const { client, answerAfter } = setUp(own(60_000));
    const claim = watch(client.claim(key, { as: 'web1' }));
    await answerAfter(100, unchanged);
    expect(claim.value).toMatchObject({ won: true, generation: 1, validForMs: 9_960 });
  });

  test('is lost if it is repeated without a TTL, and ends before the answer', async () => {
    const { client, answerAfter } = setUp(own(49_999), futureOf(key, 2, 'db2'));
    const claim = watch(client.claim(key, { as: 'web1' }));
    await answerAfter(100, unchanged);
    expect(claim.value).toEqual({ won: false, winner: 'db2' });
  });

  test('counts the time in which the machine was suspended', async () => {
    let wallMs = 0;
    const claim = claimKey(
      key,
      { ttlMs: 5_000 },
      {
        get: () => Promise.resolve(wallMs === 0 ? undefined : futureOf(key, 2, 'db2')),
        write: () => Promise.resolve(void (wallMs += 5_000)),
        principal: () => 'puppet:web1',
        now: () => ({ monotonicMs: 0, wallMs }),
      },
    );
    expect(await claim).toEqual({ won: false, winner: 'db2' });
  });

  test('is made again by the command if it has expired on the way from the relay', async () => {
    const answers = [
      {
        won: true,
        winner: 'web1',
        generation: 1,
        valid_for_ms: 5_000,
        valid_until: new Date(0).toISOString(),
      },
      { won: false, winner: 'db2' },
    ];
    const ask = () => Promise.resolve(answers.shift() ?? expect.unreachable());
    expect(await claimThroughRelay(key, ask)).toEqual({ won: false, winner: 'db2' });
  });

  test('fails if it has expired twice on the way from the relay', async () => {
    const expired = { valid_for_ms: 1, valid_until: new Date(0).toISOString() };
    const ask = () => Promise.resolve({ won: true, winner: 'web1', generation: 1, ...expired });
    expect(await claimThroughRelay(key, ask).catch((error: unknown) => describeError(error))).toEqual({
      line: expect.stringMatching(/claim it with a longer TTL$/) as string,
      exit: 4,
    });
  });
});
