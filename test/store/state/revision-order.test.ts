import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { inRevisionOrder } from '../../../src/store/state/indexes/revision-order.ts';

const sorted = (
  revisions: readonly number[],
): { readonly steps: number; readonly rows: readonly number[] } => {
  const generator = inRevisionOrder(revisions.length, (row) => revisions[row] ?? 0);
  for (let steps = 1; ; steps += 1) {
    const next = generator.next();
    if (next.done === true) return { steps, rows: [...next.value] };
  }
};

const expected = (revisions: readonly number[]): readonly number[] =>
  [...revisions.keys()].sort((one, other) => (revisions[one] ?? 0) - (revisions[other] ?? 0));

test('rows are sorted by revision, and rows of one revision keep their order', async () => {
  const revision = fc.oneof(fc.nat(3), fc.nat(200_000), fc.maxSafeNat());
  await fc.assert(
    fc.property(fc.array(revision), (revisions) => {
      expect(sorted(revisions).rows).toEqual(expected(revisions));
    }),
    { numRuns: 300 },
  );
});

test('a large number of rows is sorted in many short steps', () => {
  const revisions = Array.from({ length: 300_000 }, (_, row) => (row * 7919) % 300_007);
  const { steps, rows } = sorted(revisions);
  expect(steps).toBeGreaterThan(12);
  expect(rows).toEqual(expected(revisions));
});
