import { expect, test } from 'vitest';
import { WriteWindow } from '../../src/client/write-window.ts';
import { World } from './support/world.ts';

const writeBytes = 10_000;

/** A window with a delay of one second. */
function paced() {
  const world = new World();
  const window = new WriteWindow(world);
  const lift = window.limit(1000);
  let lastId = 0;
  const send = (bytes: number): number => {
    window.sent((lastId += 1), bytes, world.now());
    return lastId;
  };
  const fill = (): number[] => {
    const ids: number[] = [];
    while (!window.isFull) ids.push(send(writeBytes));
    return ids;
  };
  const answer = async (afterMs: number, ids: readonly number[]): Promise<void> => {
    await world.advance(afterMs);
    for (const id of ids) window.answered(id);
  };
  return { world, window, lift, send, fill, answer };
}

test('the window grows fourfold per round trip on a fast link, and ends with its limit', async () => {
  const { window, lift, fill, answer } = paced();
  for (const count of [4, 16, 64, 256]) {
    const ids = fill();
    expect(ids).toHaveLength(count);
    await answer(100, ids);
  }
  fill();
  lift();
  expect(window.isFull).toBe(false);
});

test('a renewal that is answered quickly, just after slow writes, does not make the link look fast', async () => {
  const { send, fill, answer } = paced();
  const slow = fill();
  await answer(990, []);
  await answer(10, [...slow, send(100)]);
  expect(fill().length).toBeLessThanOrEqual(slow.length + 1);
});

test('nor does a burst of answers after a stall', async () => {
  const { send, fill, answer } = paced();
  const stalled = fill();
  await answer(1000, stalled.slice(0, 1));
  await answer(10, [...stalled.slice(1), send(writeBytes)]);
  expect(fill().length).toBeLessThanOrEqual(stalled.length + 1);
});

test.each([
  ['a distant server', 'advance', 2000],
  ['a program that blocks', 'pause', 2000],
  ['a program that blocks briefly, with a short TTL', 'pause', 150],
] as const)('the window also grows if a round trip exceeds the delay: %s', async (_, how, ms) => {
  const { world, window, send, fill, answer } = paced();
  window.limit(ms / 2);
  for (let round = 0; round < 6; round += 1) {
    const ids = fill();
    await world[how](ms);
    await answer(0, ids);
    if (how === 'pause') await answer(5, [send(100)]);
  }
  expect(world.timerCount).toBe(0);
  expect(fill().length * writeBytes).toBeGreaterThan(1_000_000);
});

test.each([300, 2000, 3000])(
  'a program that blocks for %d ms at a time keeps a slow link busy, and its renewals are answered in time',
  async (pauseMs) => {
    const { world, fill, answer } = paced();
    const [msPerWrite, rounds, startMs] = [50, 60, world.now()];
    const sent: { id: number; doneAtMs: number }[] = [];
    let [freeAtMs, count] = [startMs, 0];
    for (let round = 0; round < rounds; round += 1) {
      // A renewal would be sent now.
      expect(freeAtMs - world.now()).toBeLessThan(Math.max(1000, pauseMs));
      for (const id of fill()) {
        freeAtMs = Math.max(freeAtMs, world.now()) + msPerWrite;
        sent.push({ id, doneAtMs: freeAtMs });
      }
      world.pause(pauseMs);
      const done = sent.filter(({ doneAtMs }) => doneAtMs <= world.now()).map(({ id }) => id);
      await answer(0, done.slice(count));
      count = done.length;
    }
    expect(count * msPerWrite).toBeGreaterThan(0.9 * rounds * pauseMs);
  },
);

/** Keeps the window full on a link of this speed for five minutes, with a renewal every two seconds. Reports on the last minute. */
async function saturate(
  bytesPerMs: number,
  bytes: number,
  latencyAt: (elapsedMs: number) => number,
  stallMs = 0,
) {
  const { world, window, send } = paced();
  const flights: { id: number; bytes: number; sentAtMs: number; doneAtMs: number }[] = [];
  const last = { bytes: 0, waitMs: 0 };
  let freeAtMs = 0;
  for (let nowMs = 0; nowMs < 300_000; nowMs += 20) {
    const transmit = (size: number): void => {
      freeAtMs = Math.max(freeAtMs, nowMs) + size / bytesPerMs;
      flights.push({ id: send(size), bytes: size, sentAtMs: nowMs, doneAtMs: freeAtMs + latencyAt(nowMs) });
    };
    if (nowMs < 200_000 && nowMs % 20_000 === 18_500) {
      for (const flight of flights) flight.doneAtMs += stallMs;
      freeAtMs += stallMs;
    }
    while ((flights[0]?.doneAtMs ?? Infinity) <= nowMs) {
      const flight = flights.shift() ?? expect.unreachable();
      window.answered(flight.id);
      if (nowMs < 240_000) continue;
      last.bytes += flight.bytes;
      last.waitMs = Math.max(last.waitMs, nowMs - flight.sentAtMs);
    }
    if (nowMs % 2000 === 0) transmit(100);
    while (!window.isFull) transmit(bytes);
    await world.advance(20);
  }
  return { busyShare: last.bytes / bytesPerMs / 60_000, waitMs: last.waitMs };
}

test.each([
  ['at once', 2000, (elapsedMs: number) => (elapsedMs < 10_000 ? 20 : 1500)],
  ['at once', 30_000, (elapsedMs: number) => (elapsedMs < 10_000 ? 20 : 1500)],
  ['gradually', 2000, (elapsedMs: number) => Math.min(20 + elapsedMs / 40, 1500)],
])(
  'a busy link stays in use if its latency rises %s, with writes of %d bytes',
  async (_, bytes, latencyAt) => {
    const { busyShare, waitMs } = await saturate(300, bytes, latencyAt);
    expect(busyShare).toBeGreaterThan(0.6);
    expect(waitMs).toBeLessThan(2.3 * 1500);
  },
);

test.each([
  ['its own queue', 100, 10_000, 0, 1300],
  ['a link on which the smallest window takes too long', 20, 2000, 0, 1900],
  ['large writes', 40, 100_000, 0, 2700],
  ['earlier stalls', 100, 10_000, 2000, 1300],
])('the window does not mistake %s for latency', async (_, bytesPerMs, bytes, stallMs, waitMsMax) => {
  const { busyShare, waitMs } = await saturate(bytesPerMs, bytes, () => 20, stallMs);
  expect(busyShare).toBeGreaterThan(0.9);
  expect(waitMs).toBeLessThan(waitMsMax);
});

test('renewals show a higher latency even if several are always on their way', async () => {
  const { send, fill, answer } = paced();
  await answer(10, [send(100)]);
  const renewals: number[] = [];
  for (let count = 0; count < 30; count += 1) {
    renewals.push(send(100));
    await answer(200, renewals.splice(0, renewals.length - Math.min(9, Math.floor(count / 2))));
  }
  const first = fill();
  for (const id of renewals) await answer(200, [id]);
  await answer(200, first);
  expect(fill().length).toBeGreaterThan(first.length);
});
