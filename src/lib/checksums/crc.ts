/**
 * CRCs of a range of bytes, eight bytes a step ("slicing by 8"). zlib has no CRC-32C, which LevelDB uses. It has CRC-32, but needs a new
 * view and a native call for each range, which doubles the time to check small records.
 */
import { crc32 } from 'node:zlib';

/** At `256 * n + byte`: the CRC of that byte followed by n zero bytes. */
const tableOf = (reversedPolynomial: number): Int32Array => {
  const table = new Int32Array(8 * 256);
  for (let byte = 0; byte < 256; byte += 1) {
    let crc = byte;
    for (let zeros = 0; zeros < 8; zeros += 1) {
      for (let bit = 0; bit < 8; bit += 1) crc = crc & 1 ? (crc >>> 1) ^ reversedPolynomial : crc >>> 1;
      table[256 * zeros + byte] = crc;
    }
  }
  return table;
};

/** The CRCs are signed here, because V8 would allocate half of all unsigned ones. The casts are safe: no index exceeds the table. */
const extend = (table: Int32Array, before: number, bytes: DataView, from: number, to: number): number => {
  let crc = ~before;
  let at = from;
  for (; at + 8 <= to; at += 8) {
    const low = crc ^ bytes.getInt32(at, true);
    const high = bytes.getInt32(at + 4, true);
    crc =
      (table[7 * 256 + (low & 255)] as number) ^
      (table[6 * 256 + ((low >>> 8) & 255)] as number) ^
      (table[5 * 256 + ((low >>> 16) & 255)] as number) ^
      (table[4 * 256 + (low >>> 24)] as number) ^
      (table[3 * 256 + (high & 255)] as number) ^
      (table[2 * 256 + ((high >>> 8) & 255)] as number) ^
      (table[256 + ((high >>> 16) & 255)] as number) ^
      (table[high >>> 24] as number);
  }
  for (; at < to; at += 1) crc = (table[(crc ^ bytes.getUint8(at)) & 255] as number) ^ (crc >>> 8);
  return ~crc;
};

export const dataViewOf = ({ buffer, byteOffset, byteLength }: Uint8Array): DataView =>
  new DataView(buffer, byteOffset, byteLength);

// Made at their first use, because most commands need neither.
let castagnoliTable: Int32Array | undefined;
let zlibTable: Int32Array | undefined;

/** Throws a RangeError if the range exceeds the bytes. */
export const crc32c = (bytes: Uint8Array, from: number, to: number): number =>
  extend((castagnoliTable ??= tableOf(0x82f63b78)), 0, dataViewOf(bytes), from, to) >>> 0;

/** From this length on, zlib is faster. */
const zlibBytesMin = 512;

/** Continues the CRC-32 `before`, which is 0 at first. The result is signed. */
export const crc32OfRange = (before: number, bytes: DataView, from: number, to: number): number =>
  to - from < zlibBytesMin
    ? extend((zlibTable ??= tableOf(0xedb88320)), before, bytes, from, to)
    : crc32(new Uint8Array(bytes.buffer, bytes.byteOffset + from, to - from), before >>> 0) | 0;
