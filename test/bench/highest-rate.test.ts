import { expect, test } from 'vitest';
import { highestRate } from '../../bench/highest-rate.ts';

test.each([20, 499, 500, 1_000, 3_333, 20_000])(
  'the search ends at most 10%% below a limit of %i, after few trials',
  async (limit) => {
    const tried: number[] = [];
    const rate = await highestRate(500, async (one) => {
      tried.push(one);
      return one <= limit;
    });
    expect(rate).toBeLessThanOrEqual(limit);
    expect(rate * 1.1).toBeGreaterThan(limit);
    expect(tried).toContain(rate);
    expect(new Set(tried).size).toBeLessThanOrEqual(11);
  },
);

test('a rate that has failed once needs two passes', async () => {
  const withFirst = (...results: boolean[]) =>
    highestRate(500, async (rate) => results.shift() ?? rate <= 2_000);
  expect(await withFirst(false)).toBe(2_000);
  expect(await withFirst(false, true, false)).toBeLessThan(500);
});

test('the search reports 0 if no rate passes', async () => {
  expect(await highestRate(500, async () => false)).toBe(0);
});
