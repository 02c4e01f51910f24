import { expect, test } from 'vitest';
import { namesInSentence, namesText, shortened } from '../../src/lib/values/index.ts';

test('a shortened text fits its length, and has no half of a character', () => {
  expect(['abcd', 'abcde', 'ab😀c'].map((text) => shortened(text, 4))).toEqual(['abcd', 'abc…', 'ab…']);
});

test('a list of names counts those that it omits', () => {
  const both = (first: readonly string[], total: number) => [
    namesText(first, total),
    namesInSentence(first, total),
  ];
  expect(both([], 0)).toEqual(['', '']);
  expect(both(['a'], 1)).toEqual(['a', 'a']);
  expect(both(['a', 'b', 'c'], 3)).toEqual(['a, b, c', 'a, b and c']);
  expect(both(['a', 'b'], 3)).toEqual(['a, b and 1 more', 'a, b and 1 more']);
});
