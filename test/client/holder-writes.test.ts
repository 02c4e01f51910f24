/** The writes of a program that has a lock or a registration, which share its link with the renewals. */
import { describe, expect, test } from 'vitest';
import type { Client, Lock } from '../../src/client/index.ts';
import { limits } from '../../src/protocol/index.ts';
import { key, staged, ttlMs, valueOf } from './support/stage.ts';
import { failed, watch, World as MockWorld, written } from './support/world.ts';

describe('a program’s own writes', () => {
  const writeAll = (client: Client, count: number, bytes: number) =>
    Promise.all(
      Array.from({ length: count }, (_, at) =>
        client.resolve('data', String(at).padEnd(bytes), { supersede: true }),
      ),
    );

  // Promise: locks
  test(
    'cost it neither a lock nor a registration, and are applied once and in order',
    staged(async (stage) => {
      const { client, agent } = stage.start(1);
      stage.world.agentNetwork.bytesPerSecond.set(agent, 100_000);
      const lock = await client.lock(key);
      await client.register('entry', 'web1');
      const results = await writeAll(client, 100, 20_000);
      expect(results.map(({ generation }) => generation)).toEqual(results.map((_, at) => at + 1));
      expect(lock.signal.reason).toBeUndefined();
      expect(await client.get('entry')).toMatchObject({ state: 'resolved', generation: 1 });
    }),
  );

  test(
    'do not cost it the lock if it also blocks for almost a third of the TTL at a time',
    staged(async (stage) => {
      const { client, agent, life } = stage.start(1);
      const { time, agentNetwork } = stage.world;
      agentNetwork.bytesPerSecond.set(agent, 80_000);
      const lock = await client.lock(key);
      const writes = watch(writeAll(client, 120, 20_000));
      for (let block = 0; block < 15; block += 1) {
        await stage.sleep(5);
        time.stop(life);
        await stage.sleep(2900);
        time.resume(life, true);
      }
      expect([writes.state, lock.signal.reason]).toEqual(['fulfilled', undefined]);
    }),
  );

  test(
    'keep their order with renewals across a lost connection',
    staged(async (stage) => {
      const { client, agent } = stage.start(1);
      stage.world.agentNetwork.bytesPerSecond.set(agent, 50_000);
      const lock = await client.lock(key);
      const writes = writeAll(client, 40, 10_000);
      // The first renewal is on its way, behind some of the writes.
      await stage.sleep(ttlMs / 4 + 100);
      stage.world.agentNetwork.reset((one) => one === agent);
      const results = await writes;
      expect(results.map(({ generation }) => generation)).toEqual(results.map((_, at) => at + 1));
      expect(lock.signal.reason).toBeUndefined();
    }),
  );

  test(
    'take effect before a later registration or release',
    staged(async (stage) => {
      const { client } = stage.start(1);
      const lock = await client.lock(key);
      for (const act of [() => client.register('entry', 'ready'), () => lock.release()]) {
        const writes = watch(writeAll(client, 20, 20_000));
        await act();
        await stage.sleep(0);
        expect(writes.state).toBe('fulfilled');
      }
    }),
  );

  test(
    'are paced only while it holds a lock, and then still fill a distant link',
    staged(async (stage) => {
      const { client } = stage.start(1);
      const latencyMs = 100;
      stage.world.agentNetwork.conditions.latencyMs = latencyMs;
      const roundTrips = async (): Promise<number> => {
        const { nowMs } = stage.world.time;
        await writeAll(client, 100, 10_000);
        return (stage.world.time.nowMs - nowMs) / (2 * latencyMs);
      };
      await roundTrips();
      const free = await roundTrips();
      const lock = await client.lock(key);
      expect(await roundTrips()).toBeLessThan(free + 4);
      await lock.release();
      expect(await roundTrips()).toBeLessThan(free + 1);
    }),
  );

  // Promise: locks
  test.each([
    ['release', (lock: Lock) => lock.release()],
    ['close', (_: Lock, client: Client) => client.close({ graceMs: 10 * ttlMs })],
  ])('all take effect before the next holder wins, if they outlast the TTL after %s', (_, end) =>
    staged(async (stage) => {
      const { client, agent } = stage.start(1);
      stage.world.agentNetwork.bytesPerSecond.set(agent, 100_000);
      const lock = await client.lock(key);
      const standby = stage.start(2).client;
      const seen = standby.lock(key).then(() => standby.get('data'));
      const writes = writeAll(client, 150, 20_000);
      const ended = end(lock, client);
      expect(lock.signal.aborted).toBe(true);
      await stage.sleep(ttlMs);
      stage.world.agentNetwork.reset((one) => one === agent);
      await Promise.all([ended, writes]);
      const { nowMs } = stage.world.time;
      expect(await seen).toMatchObject({ generation: 150 });
      expect(stage.world.time.nowMs - nowMs).toBeLessThan(1000);
    })(),
  );

  test(
    'delay a release by one TTL at most if the servers do not answer, and the renewals then end',
    staged(async (stage) => {
      const holder = stage.start(1);
      const lock = await holder.client.lock(key);
      stage.cutOff(holder);
      const writes = writeAll(holder.client, 20, 20_000);
      const released = watch(lock.release());
      await stage.sleep(ttlMs + 100);
      expect(released.state).toBe('fulfilled');
      stage.world.agentNetwork.unblockAll();
      await writes;
      await stage.sleep(ttlMs + 100);
      const { index } = stage.world.state;
      await stage.sleep(ttlMs);
      expect([await valueOf(stage.admin), stage.world.state.index]).toEqual([undefined, index]);
    }),
  );

  test.each([
    ['before they start', 10_000, 2 * ttlMs],
    ['while they are queued', 10_000, 0],
    ['while large ones are queued', 50_000, 0],
  ])('reach full speed again if the latency rises %s', (_, bytes, idleMs) =>
    staged(async (stage) => {
      const { client } = stage.start(1);
      const { time, agentNetwork } = stage.world;
      const lock = await client.lock(key);
      const latencyMs = 800;
      agentNetwork.conditions.latencyMs = latencyMs;
      await stage.sleep(idleMs);
      const { nowMs } = time;
      await writeAll(client, 2_000_000 / bytes, bytes);
      // With the smallest window, they would need 40 or more.
      expect((time.nowMs - nowMs) / (2 * latencyMs)).toBeLessThan(15);
      expect(lock.signal.reason).toBeUndefined();
    })(),
  );

  test(
    'do not cost it the lock if each occupies the link for almost a third of the TTL',
    staged(async (stage) => {
      const { client, agent } = stage.start(1);
      stage.world.agentNetwork.bytesPerSecond.set(agent, 20_000);
      const lock = await client.lock(key);
      // The small ones must not make the large ones' time look like latency.
      await Promise.all(
        Array.from({ length: 40 }, (_, at) => writeAll(client, 1, at % 2 === 0 ? 10 : 62_000)),
      );
      expect(lock.signal.reason).toBeUndefined();
    }),
  );

  /** A holder whose server refuses the writes to some keys for now. */
  async function rateLimited(
    count: number,
    isRefused: (key: string, nowMs: number) => boolean,
  ): Promise<void> {
    const world = new MockWorld();
    const startMs = world.now();
    world.server('wss://a').handle = ({ body }) => {
      if (body.kind !== 'write')
        return { kind: body.kind === 'open_session' ? 'session_opened' : 'cancelled' };
      const isLimited = isRefused(body.operations[0]?.key ?? '', world.now() - startMs);
      return isLimited ? failed('RATE_LIMITED') : written(1, body.operations.length);
    };
    world.random = () => 0.5;
    const client = world.client({ endpoints: ['wss://a'] });
    const lock = watch(client.lock(key, { timeoutMs: 0, ttlMs: 2000 }));
    await world.settle();
    const writes = watch(
      Promise.all(Array.from({ length: count }, (_, at) => client.resolve(`data/${at}`, 'x'))),
    );
    await world.advance(20_000);
    expect([writes.state, lock.value?.signal.aborted]).toEqual(['fulfilled', false]);
  }

  test('do not use up the rate limit that renewals need', async () => {
    let [tokens, atMs] = [5, 0];
    await rateLimited(60, (_, nowMs) => {
      [tokens, atMs] = [Math.min(5, tokens + (nowMs - atMs) / 100), nowMs];
      if (tokens < 1) return true;
      tokens -= 1;
      return false;
    });
  });

  test('leave sequence numbers for renewals while the oldest write is refused, and then all finish', () =>
    rateLimited(limits.rememberedAnswersMax + 10, (refused, nowMs) => refused === 'data/0' && nowMs < 6000));
});
