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

test('the window also grows for a program that blocks for longer than the delay, and a renewal does not undo that', async () => {
  const { world, send, fill, answer } = paced();
  for (const count of [4, 16, 64, 256]) {
    const ids = fill();
    expect(ids).toHaveLength(count);
    world.pause(2000);
    await answer(0, ids);
    await answer(5, [send(100)]);
  }
  expect(world.timerCount).toBe(0);
});

test.each([300, 2000])(
  'a program that blocks for %d ms at a time does not flood a slow link',
  async (pauseMs) => {
    const { world, fill, answer } = paced();
    const msPerWrite = 100;
    const waitsMs: number[] = [];
    for (let round = 0; round < 12; round += 1) {
      // They share a frame, and so are answered together.
      const ids = fill();
      waitsMs.push(ids.length * msPerWrite);
      for (let leftMs = ids.length * msPerWrite; leftMs > 0; leftMs -= pauseMs) world.pause(pauseMs);
      await answer(0, ids);
    }
    expect(Math.max(...waitsMs)).toBeLessThanOrEqual(1000 + 3 * pauseMs);
  },
);
