/** Checks that the keys of packed records ascend, within each page and from one page to the next. */
import { PackedCursor, type PackedRecords } from '../../protocol/index.ts';

/** Whether key A sorts before key B. Both are ranges of `bytes`, because creating a million strings would double the time of the check. */
const sortsBefore = (bytes: Buffer, startA: number, endA: number, startB: number, endB: number): boolean => {
  const lengthA = endA - startA;
  const lengthB = endB - startB;
  const commonLength = Math.min(lengthA, lengthB);
  for (let offset = 0; offset < commonLength; offset += 1) {
    const byteA = bytes[startA + offset] ?? 0;
    const byteB = bytes[startB + offset] ?? 0;
    if (byteA !== byteB) return byteA < byteB;
  }
  return lengthA < lengthB;
};

export class KeyOrderChecker {
  #lastKey = '';

  check(page: PackedRecords, refuse: (what: string) => never): void {
    const cursor = new PackedCursor(page);
    const { bytes } = cursor;
    if (!cursor.next()) return;
    if (cursor.key() <= this.#lastKey) refuse(`has "${cursor.key()}" after "${this.#lastKey}"`);
    // A key ends where its record starts.
    let previousStart = cursor.keyFrom;
    let previousEnd = cursor.recordFrom;
    while (cursor.next()) {
      const { keyFrom: start, recordFrom: end } = cursor;
      if (!sortsBefore(bytes, previousStart, previousEnd, start, end))
        refuse(`has "${cursor.key()}" after "${bytes.toString('latin1', previousStart, previousEnd)}"`);
      previousStart = start;
      previousEnd = end;
    }
    this.#lastKey = bytes.toString('latin1', previousStart, previousEnd);
  }
}
