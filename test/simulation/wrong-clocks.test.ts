import { expect, test } from 'vitest';
import { run } from './index.ts';
import { drawClocksPlan } from './wrong-clocks.ts';

// Promise: consistent-expiry
test.each([
  ['a boot with the clocks a year ahead', 9],
  ['a pause of all machines', 19],
])(
  'after %s, claims keep their length, and a restore corrects time and revocations',
  async (_, seed) => {
    expect((await run(drawClocksPlan(seed))).failure).toBeUndefined();
  },
  120_000,
);
