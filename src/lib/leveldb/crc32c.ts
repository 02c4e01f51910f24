import { crc32c } from '../checksums/index.ts';

/** LevelDB stores checksums "masked" (rotated, plus a constant), because a checksum of data that contains checksums is weak. */
export const maskedCrc32c = (bytes: Uint8Array, start: number, end: number): number => {
  const crc = crc32c(bytes, start, end);
  return (((crc >>> 15) | (crc << 17)) + 0xa282ead8) >>> 0;
};
