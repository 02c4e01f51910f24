import { expect, test } from 'vitest';
import { run } from './index.ts';
import { drawClocksPlan } from './wrong-clocks.ts';

// Promise: consistent-expiry
test.each([
  ['a boot with the clocks a year ahead', 9],
  ['a pause of all machines', 19],
  ['a backup while the clocks were a day ahead', 29],
  ['a backup while the clocks were a day behind', 39],
])(
  'after %s, claims and revocations keep their length, and a restore corrects time',
  async (_, seed) => {
    expect((await run(drawClocksPlan(seed))).failure).toBeUndefined();
  },
  120_000,
);
