/** `lock` on three simulated servers, in virtual time. `npm run simulate -- --locks` runs it under random faults. */
import { describe, expect, onTestFinished, test } from 'vitest';
import type { Client, Lock, LockOptions } from '../../src/client/index.ts';
import { Site } from '../relay/support/site.ts';
import { nameOf } from '../simulation/agent-policies.ts';
import { saveSnapshot } from '../simulation/fleet/restore.ts';
import type { Machine } from '../simulation/machine.ts';
import { hourMs, key, staged, ttlMs, valueOf } from './support/stage.ts';
import { watch } from './support/world.ts';

// Promise: locks
describe('a lock', () => {
  test(
    'excludes callers with one client or certificate, is handed over at once, and nobody polls',
    staged(async (stage) => {
      const [one, other] = [stage.start(1).client, stage.start(1).client];
      let lock = await one.lock(key, { ttlMs: hourMs });
      const won: Lock[] = [];
      for (const client of [one, one, other]) void client.lock(key).then((later) => won.push(later));
      await stage.sleep(1000);
      const { index } = stage.world.state;
      await stage.sleep(ttlMs);
      expect(stage.world.state.index).toBe(index);
      for (let round = 0; round < 3; round += 1) {
        expect(won).toEqual([]);
        await lock[Symbol.asyncDispose]();
        await stage.sleep(200);
        expect(lock.signal.reason).toMatchObject({ code: 'CANCELLED' });
        expect(won[0]?.generation).toBeGreaterThan(lock.generation);
        lock = won.shift() ?? expect.unreachable();
      }
    }),
  );

  test(
    'excludes claims, even by its holder’s name',
    staged(async (stage) => {
      const { client, agent } = stage.start(1);
      for (const lockOptions of [{}, { value: nameOf(agent) }]) {
        const lock = await client.lock(key, lockOptions);
        for (const options of [{}, { as: nameOf(agent) }])
          expect((await client.claim(key, options)).won).toBe(false);
        await lock.release();
      }
    }),
  );

  test(
    'shows its value to others, and excludes callers with the same one',
    staged(async (stage) => {
      const [one, other] = [stage.start(1).client, stage.start(1).client];
      const lock = await one.lock(key, { value: { json: 'db1:5432' } });
      const next = watch(other.lock(key, { value: { json: 'db1:5432' } }));
      await expect(one.lock(key, { value: { json: 'db1:5432' }, timeoutMs: 0 })).rejects.toMatchObject({
        code: 'LOCK_HELD',
      });
      await stage.sleep(2 * ttlMs);
      expect([await valueOf(stage.admin), next.state, lock.signal.aborted]).toEqual([
        '"db1:5432"',
        'pending',
        false,
      ]);
      await lock.release();
      await stage.sleep(200);
      expect(next.state).toBe('fulfilled');
    }),
  );

  test(
    'can be tried, and only a holder makes that fail with LOCK_HELD',
    staged(async (stage) => {
      const [{ client }, other] = [stage.start(1), stage.start(2)];
      const codeOf = (caller: Client) =>
        caller.lock(key, { timeoutMs: 0 }).catch(({ code }: { code: string }) => code);
      const lock = await client.lock(key, { timeoutMs: 0 });
      const waiting = client.lock(key);
      const { nowMs } = stage.world.time;
      expect([await codeOf(client), await codeOf(other.client)]).toEqual(['LOCK_HELD', 'LOCK_HELD']);
      expect(stage.world.time.nowMs - nowMs).toBeLessThan(1000);
      await lock.release();
      void (await waiting).release();
      await (await client.lock(key, { timeoutMs: 0 })).release();
      stage.cutOff(other);
      expect([await codeOf(other.client), await codeOf(stage.start(2).client)]).toEqual([
        'TIMED_OUT',
        'UNAVAILABLE',
      ]);
    }),
  );

  test(
    'fences writes to the store, and is still handed over at once',
    staged(async (stage) => {
      const { client } = stage.start(1);
      const { generation, release } = await client.lock(key);
      const write = () =>
        client.batch((batch) => batch.touch(key, ttlMs, { ifGeneration: generation }).resolve('data', 'x'));
      await write();
      await release();
      await stage.start(2).client.lock(key, { timeoutMs: 0 });
      await expect(write()).rejects.toMatchObject({ code: 'PRECONDITION_FAILED' });
    }),
  );

  test(
    'is aborted with the reason before the next caller wins, and stays lost',
    staged(async (stage) => {
      const holder = stage.start(1);
      const { signal, release } = await holder.client.lock(key);
      await stage.sleep(2 * ttlMs);
      expect(signal.aborted).toBe(false);
      stage.cutOff(holder);
      const next = await stage.start(2).client.lock(key);
      expect(signal.reason).toMatchObject({
        code: 'TIMED_OUT',
        message: expect.stringContaining('not renewed'),
      });
      const { nowMs } = stage.world.time;
      await release();
      expect(stage.world.time.nowMs).toBe(nowMs);
      stage.world.agentNetwork.unblockAll();
      await stage.sleep(2 * ttlMs);
      expect(next.signal.aborted).toBe(false);
      await next.release();
      await stage.sleep(ttlMs / 2);
      expect(await valueOf(stage.admin)).toBeUndefined();
    }),
  );

  test.each([
    ['deleted', (admin: Client) => admin.delete(key), undefined],
    ['replaced', (admin: Client) => admin.resolve(key, 'other', { supersede: true }), 'other'],
    ['expired', (admin: Client) => admin.touch(key, 1), undefined],
  ])('is aborted by the next renewal after its key was %s', (_, change, value) =>
    staged(async (stage) => {
      const lock = await stage.start(1).client.lock(key);
      await change(stage.admin);
      await stage.sleep(ttlMs / 4 + 200);
      expect(lock.signal.reason).toMatchObject({ code: 'PRECONDITION_FAILED' });
      await lock.release();
      expect(await valueOf(stage.admin)).toBe(value);
    })(),
  );

  test(
    'survives the silent death of its server, also after the link was slow',
    staged(async (stage) => {
      const { world } = stage;
      const holder = stage.start(1);
      await holder.client.clock();
      stage.cutOff(holder);
      const answered = holder.client.clock();
      await stage.sleep(9000);
      world.agentNetwork.unblockAll();
      await answered;
      const lock = await holder.client.lock(key);
      const serves = ({ life }: Machine): boolean =>
        life !== undefined && [...world.agentNetwork.agentsOf(life)].includes(holder.agent);
      (world.machines.find(serves) ?? expect.unreachable()).crash({ silent: true, keepSome: true });
      await stage.sleep(2 * ttlMs);
      expect(lock.signal.reason).toBeUndefined();
    }),
  );

  test(
    'is aborted as soon as a paused process looks at it',
    staged(async (stage) => {
      const { client, life } = stage.start(1);
      const lock = await client.lock(key);
      stage.world.time.stop(life);
      await stage.start(2).client.lock(key);
      expect(lock.signal.aborted).toBe(true);
    }),
  );

  test(
    'is waited for until a timeout, a signal or close, and those calls leave nothing behind',
    staged(async (stage) => {
      const holder = stage.start(1);
      const lock = await holder.client.lock(key);
      const [{ client }, closing, controller] = [
        stage.start(2),
        stage.start(2).client,
        new AbortController(),
      ];
      const errorOf = (caller: Client, options: LockOptions) =>
        caller.lock(key, options).catch((error: unknown) => error);
      const errors = Promise.all([
        errorOf(client, { timeoutMs: 500 }),
        errorOf(client, { timeoutMs: 300 }),
        errorOf(client, { signal: controller.signal }),
        errorOf(closing, {}),
      ]);
      await stage.sleep(1000);
      controller.abort('enough');
      await closing.close();
      expect(await errors).toMatchObject([
        { code: 'TIMED_OUT', message: expect.stringContaining(`held by agents:${nameOf(holder.agent)}`) },
        { code: 'TIMED_OUT' },
        { code: 'CANCELLED', cause: 'enough' },
        { code: 'CONNECTION_CLOSED' },
      ]);
      await lock.release();
      // One of these ends while its write is on the way.
      for (let timeoutMs = 1; timeoutMs < 120; timeoutMs += 2) {
        await client.lock(key, { timeoutMs }).then(
          ({ release }) => release(),
          () => undefined,
        );
        await stage.sleep(200);
        expect(await valueOf(stage.admin)).toBeUndefined();
      }
    }),
  );

  test(
    'is refused with a TTL that is shorter than a write',
    staged(async ({ admin }) => {
      await expect(admin.lock(key, { ttlMs: 2 })).rejects.toThrow('use a longer TTL');
    }),
  );

  test(
    'waits after a restore until an earlier holder has given up, and only then',
    staged(async (stage) => {
      const [holder, { client }] = [stage.start(1), stage.start(2)];
      const snapshot = await saveSnapshot(client);
      const { signal, generation } = await holder.client.lock(key);
      stage.cutOff(holder);
      stage.world.restore(snapshot);
      await expect(client.lock(key, { timeoutMs: ttlMs / 2 })).rejects.toThrow('the store was restored');
      const next = await client.lock(key);
      expect([signal.aborted, next.generation > generation]).toEqual([true, true]);
      await client.lock('locks/other', { timeoutMs: 500 });
    }),
  );

  test('does not mistake a later holder for itself when a cold backup uses its generation again', async () => {
    const site = await Site.start();
    onTestFinished(() => site.close());
    const restore = await site.backUp('cold backup');
    const holder = site.connect();
    const lock = await holder.lock('shared/job', { ttlMs: hourMs });
    await holder.resolve('shared/later', 'lost');
    await restore();
    const next = await site.connect().lock('shared/job', { ttlMs: hourMs });
    await lock.release();
    expect(await holder.get('shared/job')).toMatchObject({ generation: next.generation });
  });
});

test(
  'close releases locks and registrations',
  staged(async (stage) => {
    const { client } = stage.start(1);
    const { signal } = await client.lock(key);
    await client.register('locks/address', 'web1');
    await client.close();
    expect(signal.reason).toMatchObject({ code: 'CONNECTION_CLOSED' });
    expect((await stage.admin.list('locks/*')).futures).toEqual([]);
    await expect(client.lock(key)).rejects.toMatchObject({ code: 'CONNECTION_CLOSED' });
    await expect(client.register(key, 'web1')).rejects.toMatchObject({ code: 'CONNECTION_CLOSED' });
  }),
);

test(
  'a missing verb fails the call, also while another caller holds the lock',
  staged(async (stage) => {
    const program = stage.start(1);
    const { client } = program;
    await stage.admin.lock(key);
    for (const verb of ['subscribe', 'resolve', 'touch', 'delete']) {
      await stage.deny(program, verb);
      await stage.sleep(500);
      await expect(client.lock(key)).rejects.toThrow(
        new RegExp(`may not ${verb}.*subscribe, resolve, touch and delete`),
      );
      if (verb === 'resolve' || verb === 'delete')
        await expect(client.register('a', 'b')).rejects.toThrow(
          new RegExp(`may not ${verb}.*resolve and delete`),
        );
    }
    expect(await stage.admin.get('a')).toBeUndefined();
  }),
);
