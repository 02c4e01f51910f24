import { expect, test } from 'vitest';
import { Totals, type Statistics } from './statistics.ts';

const statistics = (keys: number, undecided: number): Statistics => ({
  seeds: 1,
  simulatedMs: 0,
  processorMs: 0,
  loaded: { simulatedMs: 0, processorMs: 0 },
  events: 0,
  faults: {},
  operations: {},
  happenings: {},
  rules: { linearizable: { judged: keys - undecided, undecided } },
});

const totalsOf = (...runs: readonly (readonly [keys: number, undecided: number])[]): Totals => {
  const totals = new Totals();
  for (const [at, [keys, undecided]] of runs.entries()) totals.add(at + 1, statistics(keys, undecided));
  return totals;
};

test('the output always shows how many keys were left undecided, even if none were', () => {
  expect(totalsOf([10, 0]).rulesText).toMatch(/^linearizable +10 judged +0 undecided$/m);
  expect(totalsOf([10, 0]).undecided).toBeUndefined();
});

test('runs fail if more than one key in 2,000 is undecided', () => {
  expect(totalsOf([10, 0], [10, 1]).undecided).toContain('1 of 20 keys were left undecided');
  expect(totalsOf([10, 0], [10, 1]).undecided).toContain('in seeds 2');
  expect(totalsOf([1999, 1]).undecided).toBeDefined();
  expect(totalsOf([2000, 1]).undecided).toBeUndefined();
  expect(totalsOf([2000, 1]).rulesText).toMatch(/ 1999 judged +1 undecided$/m);
});
