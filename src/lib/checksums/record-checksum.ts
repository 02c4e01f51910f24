import { crc32 } from 'node:zlib';

/** A CRC-32 over a record's name and content, so that a misplaced record is detected too. */
export const recordChecksum = (name: string | Uint8Array, content: string | Uint8Array): number => {
  const ofName = crc32(name);
  // For an empty array without memory behind it, zlib returns 0 instead of the checksum so far.
  return content.length === 0 ? ofName : crc32(content, ofName);
};
