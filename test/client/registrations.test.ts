/** `register` on three simulated servers, in virtual time. */
import process from 'node:process';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { textOf } from '../../src/client/index.ts';
import { Site } from '../relay/support/site.ts';
import { agentRealm, nameOf } from '../simulation/agent-policies.ts';
import { saveSnapshot } from '../simulation/fleet/restore.ts';
import { makeCa } from '../support/certificates.ts';
import { hourMs, key, staged, ttlMs, valueOf } from './support/stage.ts';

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
