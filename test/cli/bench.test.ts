import { EventEmitter, on } from 'node:events';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { runLoad, type Samples } from '../../src/cli/bench/load.ts';
import { pause, Route, type BenchClient } from '../../src/cli/bench/route.ts';
import { verdictOf } from '../../src/cli/bench/verdict.ts';
import type { SubscriptionEvent } from '../../src/cli/command/environment.ts';
import { runCommand } from './support/command.ts';

const calm = { busyShare: 0.1, unmeasured: [] };

describe('the load', () => {
  beforeEach(() => void vi.useFakeTimers());
  afterEach(() => void vi.useRealTimers());

  interface Played {
    readonly write?: (revision: number) => Promise<void>;
    readonly isDelivered?: (revision: number) => boolean;
  }

  /** 1,000 writes, after an unmeasured one. A read takes 2 ms, a delivery 4 ms and a write 7 ms. */
  const play = async ({ write = () => pause(7), isDelivered = () => true }: Played) => {
    const changes = new EventEmitter();
    let writes = 0;
    const client: BenchClient = {
      get: () => pause(2).then(() => undefined),
      batch: async () => {
        const revision = (writes += 1);
        if (isDelivered(revision)) setTimeout(() => changes.emit('change', { kind: 'deleted', revision }), 4);
        await write(revision);
        return { revision, results: [] };
      },
      subscribe: async function* () {
        yield { kind: 'caught_up' };
        for await (const events of on(changes, 'change')) yield* events as SubscriptionEvent[];
      },
    };
    const route = new Route('bench/a', client, client, 5_000);
    const load = route
      .open(new AbortController().signal)
      .then(() => runLoad([route], { rate: 100, durationMs: 10_000 }, () => {}));
    await vi.advanceTimersByTimeAsync(30_000);
    return { ...verdictOf(await load, calm), sent: writes - 1 };
  };

  test('times each request, even if the waiter is notified before the writer', async () => {
    expect(await play({})).toMatchObject({
      status: 'ok',
      writes: { count: 1000, medianMs: 7, maxMs: 7 },
      reads: { count: 1000, medianMs: 2, maxMs: 2 },
      writeToWaiter: { count: 1000, medianMs: 4, maxMs: 4 },
    });
  });

  test('counts a skipped change until the next one arrives', async () => {
    const { writeToWaiter } = await play({ isDelivered: (revision) => revision !== 50 });
    expect(writeToWaiter).toMatchObject({ count: 1000, maxMs: 14 });
  });

  test('fails if the waiter misses the last write', async () => {
    expect(await play({ isDelivered: (revision) => revision <= 1000 })).toMatchObject({
      status: 'failed',
      writeToWaiter: { count: 999 },
    });
  });

  test('keeps its rate on a slow cluster, but stops when the cluster falls behind', async () => {
    expect(await play({ write: () => pause(300) })).toMatchObject({ status: 'failed', sent: 1000 });
    expect(await play({ write: () => pause(4_900) })).toMatchObject({ status: 'failed', sent: 401 });
  });

  test('stops at the first failed request', async () => {
    const write = (revision: number) => (revision === 201 ? Promise.reject(new Error('full')) : pause(7));
    expect(await play({ write })).toMatchObject({ status: 'failed', problems: ['full'], sent: 200 });
  });
});

describe('the verdict', () => {
  const fast = Array<number>(100).fill(1);
  const withP99 = (ms: number): number[] => [9_000, ms, ...fast.slice(2)];
  const good: Samples = {
    writesMs: fast,
    readsMs: fast,
    deliveriesMs: fast,
    sendDelaysMs: fast,
    failure: undefined,
  };

  test.each(['writesMs', 'readsMs', 'deliveriesMs'])('allows %s 250 ms at the 99th percentile', (name) => {
    expect(verdictOf({ ...good, [name]: withP99(250) }, calm).status).toBe('ok');
    expect(verdictOf({ ...good, [name]: withP99(251) }, calm).status).toBe('failed');
  });

  test('neither passes nor blames the cluster if the command was the bottleneck', () => {
    const own = { status: 'unknown', clientWasBottleneck: true };
    for (const samples of [good, { ...good, writesMs: withP99(900), failure: 'timed out' }]) {
      expect(verdictOf({ ...samples, sendDelaysMs: withP99(51) }, calm)).toMatchObject(own);
      expect(verdictOf(samples, { ...calm, busyShare: 0.91 })).toMatchObject(own);
    }
    expect(verdictOf({ ...good, sendDelaysMs: withP99(50) }, { ...calm, busyShare: 0.9 }).status).toBe('ok');
  });

  test('blames the cluster only for what the delays of the command cannot explain', () => {
    const statusOf = (samples: Partial<Samples>) =>
      verdictOf({ ...good, sendDelaysMs: [60], ...samples }, calm).status;
    expect(statusOf({ writesMs: withP99(370) })).toBe('unknown');
    expect(statusOf({ writesMs: withP99(371) })).toBe('failed');
    expect(statusOf({ failure: 'timed out' })).toBe('failed');
    expect(statusOf({ failure: 'timed out', sendDelaysMs: [...fast, 6_000] })).toBe('unknown');
  });

  test('is no pass with too few writes, or without one of the servers', () => {
    expect(verdictOf({ ...good, writesMs: fast.slice(1) }, calm).status).toBe('unknown');
    expect(verdictOf(good, { ...calm, unmeasured: ['down'] }).status).toBe('unknown');
  });
});

test.each([
  ['--rate', '0'],
  ['--rate', '10001'],
  ['--duration', '46s'],
  ['--prefix', 'a/*'],
  ['--prefix', 'a/'.repeat(16)],
])('bench refuses %s %s', async (option, text) => {
  const { code, stderr } = await runCommand(['bench', option, text]);
  expect(code).toBe(2);
  expect(stderr).toContain(`${option} "${text}"`);
});
