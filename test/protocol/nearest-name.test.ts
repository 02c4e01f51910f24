import { test as property, fc } from '@fast-check/vitest';
import { expect, test } from 'vitest';
import { editDistance, nearestName } from '../../src/lib/text/index.ts';

test('the nearest name is found if it is near', () => {
  const known = ['listen', 'cert', 'key', 'ca'];
  expect(nearestName('lisen', known)).toBe('listen');
  expect(nearestName('LISTEN', known)).toBe('listen');
  expect(nearestName('litsen', known)).toBe('listen');
  expect(nearestName('hostname', known)).toBeUndefined();
  expect(nearestName('x'.repeat(100_000), known)).toBeUndefined();
});

property.prop([fc.string({ maxLength: 12 }), fc.string({ maxLength: 12 })])(
  'the distance of texts is a distance',
  (a, b) => {
    const distance = editDistance(a, b);
    expect(editDistance(b, a)).toBe(distance);
    expect(distance === 0).toBe(a === b);
    expect(distance).toBeLessThanOrEqual(Math.max(a.length, b.length));
    expect(distance).toBeGreaterThanOrEqual(Math.abs(a.length - b.length));
  },
);
