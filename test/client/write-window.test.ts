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
