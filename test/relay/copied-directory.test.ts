import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { Site, eventually } from './support/site.ts';
import type { RunningRelay } from './support/site.ts';

let site: Site;

beforeEach(async () => {
  site = await Site.start();
});
afterEach(() => site.close());

const resolve = async (relay: RunningRelay, key: string, value: string, more: object = {}): Promise<void> => {
  const reply = await relay.post('/v1/resolve', { key: `nodes/${key}`, value, supersede: true, ...more });
  expect(reply).toMatchObject({ status: 200 });
};

const valueOf = async (relay: RunningRelay, key: string): Promise<unknown> => {
  const { body } = await relay.ask(`/v1/futures/nodes/${key}`);
  return (body as { future?: { value: string } }).future?.value;
};

const drained = (relay: RunningRelay): Promise<void> =>
  eventually('the queue is empty', async () => (await relay.status()).queue.entries === 0);

const copyOf = (name: string): string => {
  const copy = join(site.directory, name);
  cpSync(join(site.directory, 'state'), copy, { recursive: true });
  return copy;
};

// Promise: relay-queue
describe('a relay whose state directory is an older copy', () => {
  test.each([1, 2, 3])('does what it is asked, when %i writes were made since the copy', async (since) => {
    const relay = await site.relay();
    await relay.connected();
    await resolve(relay, 'a', 'before');
    await relay.close();
    const copy = copyOf('snapshot');
    const original = await site.relay();
    await original.connected();
    for (let i = 0; i < since; i += 1) await resolve(original, `original${i}`, 'x');
    await original.close();
    const restored = await site.relay({ stateDirectory: copy });
    await restored.connected();
    for (let i = 0; i < 4; i += 1) {
      await resolve(restored, `restored${i}`, 'y');
      expect(await valueOf(restored, `restored${i}`)).toBe('y');
    }
    expect(await valueOf(restored, 'original0')).toBe('x');
  });

  test('sends what was queued and never sent, and does not repeat what another process has done', async () => {
    const relay = await site.relay();
    await relay.connected();
    await resolve(relay, 'known', 'first');
    await site.away();
    await relay.connected(false);
    const queue = async (on: RunningRelay, key: string, value: string): Promise<void> => {
      const body = { key: `nodes/${key}`, value, supersede: true, wait: 'queued' };
      expect(await on.post('/v1/resolve', body)).toMatchObject({ status: 202 });
    };
    await queue(relay, 'a', 'old');
    await queue(relay, 'b', 'same');
    await relay.close();
    const copy = copyOf('snapshot');
    await site.back();
    const original = await site.relay();
    await drained(original);
    await resolve(original, 'a', 'new');
    await original.close();
    await site.away();
    const restored = await site.relay({ stateDirectory: copy });
    site.passes(1_000);
    await queue(restored, 'known', 'second');
    await queue(restored, 'c', 'never sent');
    await site.back();
    await drained(restored);
    expect(await valueOf(restored, 'a')).toBe('new');
    expect(await valueOf(restored, 'known')).toBe('second');
    expect(await valueOf(restored, 'c')).toBe('never sent');
    // The first write was made and replaced: that cannot be distinguished from one that never happened.
    expect((await restored.ask('/v1/queue/2')).body).toMatchObject({ error: { code: 'OUTCOME_UNKNOWN' } });
    expect((await restored.ask('/v1/queue/3')).body).toMatchObject({
      state: 'committed',
      result: { generation: 1, unchanged: true },
    });
  });

  test('works beside the relay that has the other copy', async () => {
    const one = await site.relay();
    await one.connected();
    await resolve(one, 'a', '0');
    await one.close();
    const copy = copyOf('copy');
    const original = await site.relay();
    await original.connected();
    const socket = join(site.directory, 'other.sock');
    const readOnlySocket = join(site.directory, 'other-read-only.sock');
    const other = await site.relay({ stateDirectory: copy, socket, readOnlySocket });
    await other.connected();
    for (let i = 0; i < 4; i += 1) {
      await Promise.all([resolve(original, 'one', `one${i}`), resolve(other, 'two', `two${i}`)]);
      expect(await valueOf(other, 'one')).toBe(`one${i}`);
      expect(await valueOf(original, 'two')).toBe(`two${i}`);
    }
  });
});
