import { expect, test } from 'vitest';
import { WriteWindow } from '../../src/client/write-window.ts';

const writeBytes = 10_000;

/** A window with a delay of one second. */
function paced() {
  const clock = { nowMs: 0 };
  const window = new WriteWindow(() => clock.nowMs);
  const lift = window.limit(1000);
  let lastId = 0;
  const send = (bytes: number): number => {
    window.sent((lastId += 1), bytes, clock.nowMs);
    return lastId;
  };
  const fill = (): number[] => {
    const ids: number[] = [];
    while (!window.isFull) ids.push(send(writeBytes));
    return ids;
  };
  const answer = (afterMs: number, ids: readonly number[]): void => {
    clock.nowMs += afterMs;
    for (const id of ids) window.answered(id);
  };
  return { window, lift, send, fill, answer };
}

test('the window grows fourfold per round trip on a fast link, and ends with its limit', () => {
  const { window, lift, fill, answer } = paced();
  for (const count of [4, 16, 64, 256]) {
    const ids = fill();
    expect(ids).toHaveLength(count);
    answer(100, ids);
  }
  fill();
  lift();
  expect(window.isFull).toBe(false);
});

test('a renewal that is answered quickly, just after slow writes, does not make the link look fast', () => {
  const { send, fill, answer } = paced();
  const slow = fill();
  answer(990, []);
  answer(10, [...slow, send(100)]);
  expect(fill().length).toBeLessThanOrEqual(slow.length + 1);
});

test('nor does a burst of answers after a stall', () => {
  const { send, fill, answer } = paced();
  const stalled = fill();
  answer(1000, stalled.slice(0, 1));
  answer(10, [...stalled.slice(1), send(writeBytes)]);
  expect(fill().length).toBeLessThanOrEqual(stalled.length + 1);
});
