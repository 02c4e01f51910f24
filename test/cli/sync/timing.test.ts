/** When `futurestore sync` writes, in virtual time. The mirror is real; its source and the files are not. */
import { PassThrough } from 'node:stream';
import { expect, onTestFinished, test, vi } from 'vitest';
import type { NamedValues } from '../../../src/cli/sync/named-values.ts';
import { syncContinuously } from '../../../src/cli/sync/sync.ts';
import type { Target } from '../../../src/cli/sync/target.ts';
import { Mirror } from '../../../src/client/index.ts';
import { fakeClient, future } from '../support/command.ts';

const passes = (ms: number): Promise<unknown> => vi.advanceTimersByTimeAsync(ms);

type Change = 'resolved' | 'expired' | 'expired late' | 'rejected' | 'deleted';

/** Starts with the keys a and b. */
const following = async (ttlMs = 15_000) => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'setInterval', 'clearInterval', 'performance'] });
  onTestFinished(() => void vi.useRealTimers());
  const events = Object.assign(new PassThrough({ objectMode: true }), {
    isExact: true,
    return: () => Promise.resolve({ done: true, value: undefined } as const),
  });
  let fellBehind = (): void => {};
  const mirror = new Mirror({
    environment: {
      now: () => performance.now(),
      setTimer: (ms, callback) => setTimeout(callback, ms),
      clearTimer: (timer) => clearTimeout(timer as NodeJS.Timeout),
      defer: (callback) => queueMicrotask(callback),
    },
    subscribe: (watcher) => {
      fellBehind = () => watcher.fellBehind();
      return events;
    },
  });
  const written: string[] = [];
  const reports: string[] = [];
  const startsMs: number[] = [];
  const target = {
    isCommandDue: false,
    write: (values: NamedValues) => {
      const names = [...values.keys()].join('');
      target.isCommandDue = names !== written.at(-1);
      if (target.isCommandDue) written.push(names);
      return target.isCommandDue;
    },
    read: (names: ReadonlySet<string>) =>
      new Map([...names].filter((name) => written.at(-1)?.includes(name)).map((name) => [name, Buffer.of()])),
    markCommandDone: () => (target.isCommandDue = false),
    readTtls: () => new Map(),
    saveTtls: vi.fn(),
    readPatterns: () => ['*'],
    savePatterns: vi.fn(),
    names: () => [],
    removeOldVersions: vi.fn(),
    forgetFailedCheck: vi.fn(),
    parentClosedToGroup: vi.fn(),
  };
  void syncContinuously({
    client: fakeClient({ mirror: () => mirror }).client,
    patterns: ['*'],
    target: target as unknown as Target,
    runCommand: () => {
      startsMs.push(performance.now());
      return Promise.resolve({ exit: 0, text: '' });
    },
    report: (text) => reports.push(text),
    interruption: new AbortController().signal,
  });
  let revision = 0;
  const push = (changes: Readonly<Record<string, Change>>): void => {
    revision += 1;
    for (const [key, change] of Object.entries(changes)) {
      if (change === 'deleted') {
        events.write({ kind: 'deleted', key, revision });
        continue;
      }
      const state = change === 'expired late' ? 'expired' : change;
      const changedAtMs = { resolved: 0, rejected: 0, expired: ttlMs, 'expired late': ttlMs + 5_000 }[change];
      const changed = future(key, { state, revision, changedAtMs, expiresAtMs: ttlMs });
      events.write({ kind: 'future', key, revision, future: changed });
    }
  };
  const send = async (changes: Readonly<Record<string, Change>>, thenMs = 1_000): Promise<void> => {
    push(changes);
    events.write({ kind: 'caught_up', position: { clusterId: 'c', epoch: 1, revision } });
    await passes(thenMs);
  };
  const outage = async (ms: number): Promise<void> => {
    fellBehind();
    await passes(ms);
  };
  await send({ a: 'resolved', b: 'resolved' });
  return { written, reports, startsMs, push, send, outage };
};

test('a single change and an ordinary expiry are written at once', async () => {
  const { written, send } = await following();
  await send({ c: 'resolved' }, 10);
  expect(written).toEqual(['ab', 'abc']);
  await passes(14_000);
  await send({ a: 'expired' }, 10);
  expect(written.at(-1)).toBe('bc');
});

// Promise: synced-files
test.each([
  { ttlMs: 15_000, waitMs: 30_000 },
  { ttlMs: 600_000, waitMs: 120_000 },
])(
  'after an outage, a dead producer with a TTL of $ttlMs ms is removed after $waitMs ms',
  async ({ ttlMs, waitMs }) => {
    const { written, send, outage } = await following(ttlMs);
    await outage(ttlMs);
    await send({ a: 'expired', b: 'expired' });
    await send({ a: 'resolved' }, waitMs - 2_000);
    expect(written).toEqual(['ab']);
    await passes(2_000);
    expect(written).toEqual(['ab', 'a']);
  },
);

test('a value that expires just after the outage is awaited, unless it was renewed since', async () => {
  const { written, send, outage } = await following();
  await outage(13_000);
  await send({});
  await send({ a: 'expired' });
  await send({ a: 'resolved', b: 'resolved' }, 15_000);
  await send({ b: 'expired' });
  expect(written).toEqual(['ab', 'a']);
});

test('servers that hang without losing the connection count as an outage', async () => {
  const { written, send } = await following();
  await passes(20_000);
  await send({ a: 'expired late', b: 'expired' }, 20_000);
  expect(written).toEqual(['ab']);
});

// Promise: synced-files
test.each(['deleted', 'rejected'] as const)(
  'a key that is %s after an outage is removed at once',
  async (change) => {
    const { written, send, outage } = await following();
    await outage(8_000);
    await send({ a: change });
    await send({ b: change });
    expect(written).toEqual(['ab', 'b', '']);
  },
);

test('while an expired value is kept, other changes are written, and so is its own deletion', async () => {
  const { written, send, outage } = await following();
  await outage(20_000);
  await send({ a: 'expired', b: 'resolved' }, 3_000);
  await send({ c: 'resolved' }, 3_000);
  await send({ b: 'deleted' }, 3_000);
  await send({ a: 'deleted' }, 3_000);
  expect(written).toEqual(['ab', 'abc', 'ac', 'c']);
});

test('an expired value is also kept if a nearly full store deletes its key', async () => {
  const { written, push, send, outage } = await following();
  await send({ c: 'resolved' }, 6_000);
  await send({ b: 'resolved', c: 'resolved' });
  await outage(10_000);
  await send({ a: 'deleted' });
  push({ b: 'expired' });
  await send({ b: 'deleted', c: 'expired' }, 100);
  await send({ c: 'deleted' }, 10_000);
  expect(written).toEqual(['ab', 'abc']);
});

// Promise: synced-files
test('a value is kept if a short restart has cost its producer one renewal', async () => {
  const { written, send, outage } = await following(60_000);
  await passes(29_000);
  await outage(9_000);
  await send({}, 21_000);
  await send({ a: 'expired', b: 'expired' }, 10_000);
  await send({ a: 'resolved' }, 42_000);
  expect(written).toEqual(['ab']);
  await passes(4_000);
  expect(written).toEqual(['ab', 'a']);
});

test('a move to another server delays no expiry', async () => {
  const { written, send, outage } = await following();
  await outage(900);
  await send({}, 13_000);
  await send({ a: 'expired' });
  expect(written).toEqual(['ab', 'b']);
});

test("further outages neither use up the producers' time, nor start it again", async () => {
  const { written, send, outage } = await following();
  for (const expected of ['ab', 'ab', 'b']) {
    await outage(60_000);
    await send({ a: 'expired', b: 'resolved' }, 12_000);
    expect(written.at(-1)).toBe(expected);
  }
});

test("a burst stays below systemd's limit of five starts in 10 s, and its last change is applied", async () => {
  const { written, startsMs, send } = await following();
  for (const key of 'cdefghijklmnopqrstuvwxyz') await send({ [key]: 'resolved' }, 600);
  await passes(10_000);
  expect(written.at(-1)).toHaveLength(26);
  for (const [at, startMs] of startsMs.entries())
    expect(startMs - (startsMs[at - 5] ?? -Infinity)).toBeGreaterThan(10_000);
});
