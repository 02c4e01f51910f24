/**
 * CRC-32C (Castagnoli), which LevelDB uses in its files. zlib has only the other polynomial. It takes eight bytes a step
 * ("slicing by 8"), so 200 MB of tables are checked in well under a second.
 */
const reversedPolynomial = 0x82f63b78;

const crcOfByte = (byte: number): number => {
  let crc = byte;
  for (let bit = 0; bit < 8; bit += 1) crc = crc & 1 ? (crc >>> 1) ^ reversedPolynomial : crc >>> 1;
  return crc;
};

const appendZeroByte = (crc: number): number => crcOfByte(crc & 255) ^ (crc >>> 8);

// The lookup tables: tN[byte] is the CRC of that byte followed by N zero bytes.
const t0 = Uint32Array.from({ length: 256 }, (_, byte) => crcOfByte(byte));
const t1 = t0.map(appendZeroByte);
const t2 = t1.map(appendZeroByte);
const t3 = t2.map(appendZeroByte);
const t4 = t3.map(appendZeroByte);
const t5 = t4.map(appendZeroByte);
const t6 = t5.map(appendZeroByte);
const t7 = t6.map(appendZeroByte);

// The casts are safe: the indices are bytes, and the tables have 256 entries.
const crc32c = (bytes: Uint8Array, start = 0, end = bytes.length): number => {
  let crc = -1;
  let at = start;
  for (; at + 8 <= end; at += 8) {
    // Mix the first four bytes into the CRC. Then look up each of the eight in the table for the number of bytes that follow it.
    crc ^=
      (bytes[at] as number) |
      ((bytes[at + 1] as number) << 8) |
      ((bytes[at + 2] as number) << 16) |
      ((bytes[at + 3] as number) << 24);
    crc =
      (t7[crc & 255] as number) ^
      (t6[(crc >>> 8) & 255] as number) ^
      (t5[(crc >>> 16) & 255] as number) ^
      (t4[crc >>> 24] as number) ^
      (t3[bytes[at + 4] as number] as number) ^
      (t2[bytes[at + 5] as number] as number) ^
      (t1[bytes[at + 6] as number] as number) ^
      (t0[bytes[at + 7] as number] as number);
  }
  for (; at < end; at += 1) crc = (t0[(crc ^ (bytes[at] as number)) & 255] as number) ^ (crc >>> 8);
  return ~crc >>> 0;
};

/** LevelDB stores checksums "masked" (rotated, plus a constant), because a checksum of data that contains checksums is weak. */
export const maskedCrc32c = (bytes: Uint8Array, start: number, end: number): number => {
  const crc = crc32c(bytes, start, end);
  return (((crc >>> 15) | (crc << 17)) + 0xa282ead8) >>> 0;
};
