import { crc32 } from 'node:zlib';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { crc32c, crc32OfRange, dataViewOf } from '../../src/lib/checksums/index.ts';

test("the CRC-32 of any range, short or long, continues as zlib's does", async () => {
  const bytes = fc.uint8Array({ minLength: 1200, maxLength: 1200 });
  await fc.assert(
    fc.property(bytes, fc.nat(100), fc.nat(1000), fc.integer(), (buffer, from, length, before) => {
      const view = buffer.subarray(3);
      expect(crc32OfRange(before, dataViewOf(view), from, from + length)).toBe(
        crc32(view.subarray(from, from + length), before >>> 0) | 0,
      );
    }),
  );
});

test('CRC-32C has its standard check value', () => {
  expect(crc32c(Buffer.from('..123456789..').subarray(1), 1, 10)).toBe(0xe3069283);
});
