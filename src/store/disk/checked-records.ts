/**
 * Compares packed records with their checksums.
 *
 * Each record is: key length (2 bytes), length of checksum and value (4 bytes), key, CRC-32 of key and value, value.
 */
import { recordChecksum } from '../../lib/checksums/index.ts';
import { packedChecksumBytes, packedHeaderBytes, PackedRecords } from '../../protocol/index.ts';

/** Validates untrusted bytes as packed records. Calls `refuse` if one is truncated or has a wrong checksum. */
export const checkedRecords = (bytes: Buffer, refuse: (what: string) => never): PackedRecords => {
  let records = 0;
  for (let at = 0; at < bytes.length;) {
    const keyAt = at + packedHeaderBytes;
    if (keyAt > bytes.length) refuse('ends within a record');
    const keyLength = bytes.readUInt16BE(at);
    const checksumAndValueLength = bytes.readUInt32BE(at + 2);
    const checksumAt = keyAt + keyLength;
    const end = checksumAt + checksumAndValueLength;
    if (end > bytes.length) refuse('ends within a record');
    const valueAt = checksumAt + packedChecksumBytes;
    const key = (): string => bytes.toString('latin1', keyAt, checksumAt);
    if (valueAt > end) refuse(`has a record without a checksum, "${key()}"`);
    const checksum = recordChecksum(bytes.subarray(keyAt, checksumAt), bytes.subarray(valueAt, end));
    if (bytes.readUInt32BE(checksumAt) !== checksum)
      refuse(`has the state record "${key()}" with a wrong checksum`);
    records += 1;
    at = end;
  }
  return new PackedRecords(bytes, records);
};
