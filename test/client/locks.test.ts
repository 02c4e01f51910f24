/** `lock` and `register` on three simulated servers, in virtual time. `npm run simulate -- --locks` runs them under random faults. */
import process from 'node:process';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { textOf, type Client, type Lock, type LockOptions } from '../../src/client/index.ts';
import { limits } from '../../src/protocol/index.ts';
import { Site } from '../relay/support/site.ts';
import { agentRealm, documentOf, nameOf, withSnapshots } from '../simulation/agent-policies.ts';
import { saveSnapshot } from '../simulation/fleet/restore.ts';
import { drawLocksPlan } from '../simulation/locks/plan.ts';
import type { Machine } from '../simulation/machine.ts';
import { inOwnTurn } from '../simulation/microtasks.ts';
import { pause, startProgram, type Program } from '../simulation/programs.ts';
import { World } from '../simulation/world.ts';
import { makeCa } from '../support/certificates.ts';
import { failed, watch, World as MockWorld, written } from './support/world.ts';

const key = 'locks/job';
const ttlMs = 10_000;
const hourMs = 3_600_000;

class Stage {
  readonly world = new World({ ...drawLocksPlan(1), agentsLatencyMs: 1 });
  #count = 0;
  readonly admin = this.start(-1).client;

  /** Programs with one `number` share a certificate. */
  start(number: number): Program {
    const { programs } = this.world;
    const name = `program ${(this.#count += 1)}`;
    return startProgram(programs, name, number, { random: programs.random(name), sessionGraceMs: 60_000 });
  }

  sleep(ms: number): Promise<void> {
    return pause(this.world.time, this.world.time.world, ms);
  }

  cutOff({ agent }: Program): void {
    for (const { id } of this.world.machines) this.world.agentNetwork.block(agent, id);
  }

  async deny({ agent }: Program, verb?: string): Promise<void> {
    const { policies, bindings, realms } = withSnapshots(documentOf(0, []));
    const document = {
      realms,
      policies: { ...policies, denied: verb === undefined ? [] : [{ deny: [verb], on: '**' }] },
      bindings: [...bindings, { realm: agentRealm, principal: nameOf(agent), policies: ['denied'] }],
    };
    await this.admin.applyPolicies(Buffer.from(JSON.stringify(document)), { force: true });
  }
}

const staged = (play: (stage: Stage) => Promise<void>) => async (): Promise<void> => {
  const { outcome, failure } = await inOwnTurn(() => {
    const stage = new Stage();
    const { world } = stage;
    world.begin();
    const played = watch(stage.admin.clock().then(() => play(stage)));
    while (
      played.state === 'pending' &&
      world.time.nowMs < 200_000 &&
      world.runUntil(world.time.nowMs + 100)
    );
    return { outcome: played, failure: world.failure };
  });
  if (outcome.error !== undefined) throw outcome.error as Error;
  expect(failure).toBeUndefined();
  expect(outcome.state).not.toBe('pending');
};

const valueOf = async (client: Client): Promise<string | undefined> => {
  const future = await client.get(key);
  return future?.state === 'resolved' ? textOf(future) : undefined;
};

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

describe('a registration', () => {
  test(
    'keeps one generation, and comes back after a deletion and after an outage',
    staged(async (stage) => {
      const program = stage.start(1);
      const onError = vi.fn<(error: Error) => void>();
      await stage.admin.resolve(key, 'predecessor');
      await program.client.register(key, { json: 1 }, { sensitive: true, onError });
      await stage.sleep(2 * ttlMs);
      expect(await stage.admin.get(key)).toMatchObject({ state: 'resolved', generation: 2, sensitive: true });
      await stage.admin.delete(key);
      await stage.sleep(ttlMs / 4 + 200);
      expect(await valueOf(stage.admin)).toBe('1');
      stage.cutOff(program);
      await stage.sleep(3 * ttlMs);
      expect(await valueOf(stage.admin)).toBeUndefined();
      stage.world.agentNetwork.unblockAll();
      await stage.admin.await(key);
      expect(onError).not.toHaveBeenCalled();
    }),
  );

  test(
    'is written again right after a restore, however long its TTL is',
    staged(async (stage) => {
      const { client } = stage.start(1);
      const snapshot = await saveSnapshot(client);
      await client.register(key, 'web1', { ttlMs: hourMs });
      stage.world.restore(snapshot);
      await stage.start(2).client.await(key, { timeoutMs: 15_000 });
    }),
  );

  test(
    'is replaced by the next one of its client, without a gap',
    staged(async (stage) => {
      const { client } = stage.start(1);
      const onError = vi.fn<(error: Error) => void>();
      const first = await client.register(key, 'up', { onError });
      const seen: string[] = [];
      const follow = async (): Promise<void> => {
        for await (const event of stage.admin.subscribe(key)) {
          const text =
            event.kind === 'future' && event.future.state === 'resolved' ? textOf(event.future) : 'gone';
          if (event.kind !== 'caught_up' && text !== seen.at(-1)) seen.push(text);
        }
      };
      void follow();
      await stage.sleep(ttlMs / 2);
      const second = await client.register(key, 'draining', { onError });
      await stage.sleep(ttlMs);
      await first.release();
      await expect(client.register(key, new Uint8Array(1024 * 1024 + 1))).rejects.toMatchObject({
        code: 'VALUE_TOO_LARGE',
      });
      await stage.sleep(2 * ttlMs);
      const later = Promise.all(['down', 'stopped'].map((value) => client.register(key, value, { onError })));
      await second.release();
      const [, last] = await later;
      await stage.sleep(2 * ttlMs);
      await last?.release();
      await stage.sleep(ttlMs);
      expect(seen.filter((text) => text !== 'down')).toEqual(['up', 'draining', 'stopped', 'gone']);
      expect(onError).not.toHaveBeenCalled();
    }),
  );

  test(
    'stays if the call that would replace it times out',
    staged(async (stage) => {
      const { client } = stage.start(1);
      await client.register(key, 'up', { onError: () => undefined });
      let timeouts = 0;
      // Some of these end while their write is on the way.
      for (
        let timeoutMs = 1;
        await client.register(key, 'draining', { timeoutMs }).then(
          () => false,
          () => true,
        );
        timeoutMs += 2
      ) {
        timeouts += 1;
        await stage.sleep(200);
        expect(await valueOf(stage.admin)).toBe('up');
      }
      expect(timeouts).toBeGreaterThan(1);
      expect((await stage.admin.get(key))?.generation).toBeGreaterThan(2);
    }),
  );

  test.each(['web1', 'web2'])('leaves a successor’s value %s alone at its release', (value) =>
    staged(async (stage) => {
      const first = await stage.start(1).client.register(key, 'web1');
      const second = await stage.start(1).client.register(key, value);
      await first.release();
      expect(await valueOf(stage.admin)).toBe(value);
      await second[Symbol.asyncDispose]();
      await stage.sleep(ttlMs);
      expect(await stage.admin.get(key)).toBeUndefined();
    })(),
  );

  test(
    'reports a refusal that lasts once, and continues when it is over',
    staged(async (stage) => {
      const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => undefined);
      const program = stage.start(1);
      await program.client.register(key, 'web1');
      for (const [forMs, warnings] of [
        [ttlMs / 4, 0],
        [2 * ttlMs, 1],
        [ttlMs, 2],
      ] as const) {
        await stage.deny(program, 'resolve');
        await stage.sleep(forMs);
        await stage.deny(program);
        await stage.sleep(ttlMs);
        expect(warn).toHaveBeenCalledTimes(warnings);
        expect(await valueOf(stage.admin)).toBe('web1');
      }
      expect(warn.mock.lastCall?.[0]).toContain(`may not resolve ${key}`);
    }),
  );

  test(
    'reports another program with its key, and a revocation',
    staged(async (stage) => {
      const program = stage.start(1);
      const errors: string[] = [];
      await program.client.register(key, 'web1', { onError: ({ message }) => errors.push(message) });
      await stage.start(2).client.register(key, 'web2', { onError: () => undefined });
      await stage.sleep(2 * ttlMs);
      await stage.admin.revoke({ kind: 'principal', realm: agentRealm, name: nameOf(program.agent) });
      await stage.sleep(2000);
      expect(errors).toEqual([expect.stringContaining('its own key'), expect.stringContaining('revoked')]);
    }),
  );

  test('reports that the servers no longer accept its certificate', async () => {
    const site = await Site.start();
    onTestFinished(() => site.close());
    const codes: string[] = [];
    const client = site.connect({ reconnectPauseMs: 100 });
    await client.register('shared/web1', 'web1', { ttlMs: 400, onError: ({ code }) => codes.push(code) });
    const realms = { agents: { tls: { issuer: (await makeCa('other')).cert, identity: 'cn' } } } as const;
    await site.away();
    await site.back({ ...site.policies, realms });
    await expect.poll(() => codes).toContain('UNAUTHENTICATED');
  });

  test(
    'cannot be sealed',
    staged(async ({ admin }) => {
      await expect(admin.register(key, 'secret', { sealedFor: 'web1' } as object)).rejects.toThrow(
        'cannot be sealed',
      );
    }),
  );
});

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
