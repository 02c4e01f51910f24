import { expect, test } from 'vitest';
import { drawPlan, run } from './index.ts';
import { isLong } from '../support/length.ts';

/** The first seeds whose nodes take turns. */
const seeds = Array.from({ length: 60 }, (_, at) => at + 1).filter(
  (seed) => drawPlan(seed).turnNodes !== undefined,
);

test('nodes take turns while servers and nodes die', async () => {
  let turns = 0;
  for (const seed of seeds.slice(0, 4)) {
    const { failure, statistics } = await run(drawPlan(seed));
    expect(failure, `seed ${seed}`).toBeUndefined();
    turns += statistics.operations['turn'] ?? 0;
    if (turns > 20 && !isLong) break;
  }
  expect(turns).toBeGreaterThan(20);
}, 300_000);
