/**
 * Sorts rows by revision, incrementally. With a million futures, `sort` would block the server for a second and use 0.3 s more CPU
 * time.
 */

const digitBits = 16;
const radix = 1 << digitBits;
/** At some tens of nanoseconds each, a step takes a millisecond or two. */
const rowsPerStep = 16_384;

const isLastOfStep = (index: number): boolean => index % rowsPerStep === rowsPerStep - 1;

/** Replaces each count with the sum of the counts before it: [2, 0, 3, 1] becomes [0, 2, 2, 5]. */
const convertCountsToOffsets = (counts: Uint32Array): void => {
  let sum = 0;
  for (let digit = 0; digit < radix; digit += 1) {
    const count = counts[digit] ?? 0;
    counts[digit] = sum;
    sum += count;
  }
};

/** A stable radix sort of the row numbers from 0 to `count` - 1. It yields after each step, so that the server can do other work. */
export function* inRevisionOrder(
  count: number,
  revisionOf: (row: number) => number,
): Generator<void, Uint32Array, undefined> {
  const revisions = new Float64Array(count);
  let order = new Uint32Array(count);
  let nextOrder = new Uint32Array(count);
  let highestRevision = 0;
  for (let row = 0; row < count; row += 1) {
    const revision = revisionOf(row);
    revisions[row] = revision;
    order[row] = row;
    if (revision > highestRevision) highestRevision = revision;
    if (isLastOfStep(row)) yield;
  }
  const offsets = new Uint32Array(radix);
  // From the lowest digit to the highest. Each pass keeps the order of the one before for equal digits.
  for (let scale = 1; scale <= highestRevision; scale *= radix) {
    const digitOf = (row: number): number => Math.floor((revisions[row] ?? 0) / scale) % radix;
    // Count the rows with each digit, turn the counts into start offsets, and then move each row to its offset.
    offsets.fill(0);
    for (let row = 0; row < count; row += 1) {
      if (isLastOfStep(row)) yield;
      const digit = digitOf(row);
      offsets[digit] = (offsets[digit] ?? 0) + 1;
    }
    convertCountsToOffsets(offsets);
    let placed = 0;
    for (const row of order) {
      if (isLastOfStep(placed)) yield;
      placed += 1;
      const digit = digitOf(row);
      const offset = offsets[digit] ?? 0;
      offsets[digit] = offset + 1;
      nextOrder[offset] = row;
    }
    [order, nextOrder] = [nextOrder, order];
    yield;
  }
  return order;
}
