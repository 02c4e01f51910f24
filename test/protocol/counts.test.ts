import { expect, test } from 'vitest';
import { Counts } from '../../src/lib/collections/index.ts';

test('things are counted, and a thing of which none is left is forgotten', () => {
  const counts = new Counts<string>();
  expect(counts.add('a')).toBe(1);
  expect(counts.add('a', 2)).toBe(3);
  counts.add('b');
  expect([counts.of('a'), counts.of('b'), counts.of('c')]).toEqual([3, 1, 0]);
  expect(counts.add('b', -1)).toBe(0);
  // What was never there can't be owed.
  counts.add('c', -1);
  counts.add('c');
  expect([...counts]).toEqual([
    ['a', 3],
    ['c', 1],
  ]);
  expect(counts.size).toBe(2);
});
