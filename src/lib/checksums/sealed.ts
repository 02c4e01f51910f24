/** Records that start with a checksum: a CRC-32 over the record's name and content, so a misplaced record is detected. */
import { recordChecksum } from './record-checksum.ts';

export const recordChecksumBytes = 4;

/** Writes the checksum into the first four bytes of `record`. The rest is its content. */
export const writeChecksum = (name: string, record: Buffer): void => {
  record.writeUInt32BE(recordChecksum(name, record.subarray(recordChecksumBytes)), 0);
};

/** Returns the content, as a view of the same bytes, or `undefined` if the checksum is wrong. */
export const verifyChecksum = (name: string, record: Buffer): Buffer | undefined => {
  if (record.length < recordChecksumBytes) return undefined;
  const content = record.subarray(recordChecksumBytes);
  return record.readUInt32BE(0) === recordChecksum(name, content) ? content : undefined;
};

export const withChecksum = (name: string, content: Uint8Array): Buffer => {
  const record = Buffer.allocUnsafe(recordChecksumBytes + content.length);
  record.set(content, recordChecksumBytes);
  // The same checksum as in `writeChecksum`, without creating a view.
  record.writeUInt32BE(recordChecksum(name, content), 0);
  return record;
};

/** A safe integer in 8 bytes, big endian. */
export const writeSafeInteger = (into: Buffer, value: number, offset: number): void => {
  into.writeUInt32BE(Math.floor(value / 0x1_0000_0000), offset);
  into.writeUInt32BE(value >>> 0, offset + 4);
};

/** May be larger than a safe integer if the bytes were not written by `writeSafeInteger`. */
export const readSafeInteger = (from: Buffer, offset: number): number =>
  from.readUInt32BE(offset) * 0x1_0000_0000 + from.readUInt32BE(offset + 4);
