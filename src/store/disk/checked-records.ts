/**
 * Compares packed records with their checksums.
 *
 * Each record is: key length (2 bytes), length of checksum and value (4 bytes), key, CRC-32 of key and value, value.
 */
import { crc32OfRange, dataViewOf } from '../../lib/checksums/index.ts';
import { packedChecksumBytes, packedHeaderBytes, PackedRecords } from '../../protocol/index.ts';

/** Validates untrusted bytes as packed records. Calls `refuse` if one is truncated or has a wrong checksum. */
export const checkedRecords = (bytes: Buffer, refuse: (what: string) => never): PackedRecords => {
  const view = dataViewOf(bytes);
  const key = (from: number, to: number): string => bytes.toString('latin1', from, to);
  let records = 0;
  for (let at = 0; at < bytes.length;) {
    const keyAt = at + packedHeaderBytes;
    if (keyAt > bytes.length) refuse('ends within a record');
    const keyLength = view.getUint16(at);
    const checksumAndValueLength = view.getUint32(at + 2);
    const checksumAt = keyAt + keyLength;
    const end = checksumAt + checksumAndValueLength;
    if (end > bytes.length) refuse('ends within a record');
    const valueAt = checksumAt + packedChecksumBytes;
    if (valueAt > end) refuse(`has a record without a checksum, "${key(keyAt, checksumAt)}"`);
    // The same as `recordChecksum`.
    const checksum = crc32OfRange(crc32OfRange(0, view, keyAt, checksumAt), view, valueAt, end);
    if (view.getInt32(checksumAt) !== checksum)
      refuse(`has the state record "${key(keyAt, checksumAt)}" with a wrong checksum`);
    records += 1;
    at = end;
  }
  return new PackedRecords(bytes, records);
};
