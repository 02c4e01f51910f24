/**
 * State records in transit from disk to the store, or between servers. They are packed into one buffer, since creating a million
 * objects would take seconds.
 *
 * The layout of each entry, with the offsets that `PackedCursor` gives. The record is the checksum and the value.
 *
 *     | key length (2 bytes) | record length (4) | key     | checksum (4) | value |
 *                                                ^keyFrom  ^recordFrom    ^from   ^to
 */
import type { Buffer } from 'node:buffer';

export const packedHeaderBytes = 6;
export const packedChecksumBytes = 4;

interface UnpackedRecord {
  readonly key: string;
  /** With its checksum. */
  readonly record: Buffer;
  /** A view of the packed bytes, as `record` is. */
  readonly value: Buffer;
}

/** Iterates over packed records without allocating. It starts before the first record. */
export class PackedCursor {
  readonly bytes: Buffer;
  /** The key spans `keyFrom` to `recordFrom`. */
  keyFrom = 0;
  recordFrom = 0;
  /** The value spans `from` to `to`. */
  from = 0;
  to = 0;

  constructor({ bytes }: Pick<PackedRecords, 'bytes'>) {
    this.bytes = bytes;
  }

  /** Returns false at the end. */
  next(): boolean {
    const { bytes } = this;
    const entryFrom = this.to;
    if (entryFrom >= bytes.length) return false;
    this.keyFrom = entryFrom + packedHeaderBytes;
    this.recordFrom = this.keyFrom + bytes.readUInt16BE(entryFrom);
    this.from = this.recordFrom + packedChecksumBytes;
    this.to = this.recordFrom + bytes.readUInt32BE(entryFrom + 2);
    return true;
  }

  /** The record's key, without its first `skipped` characters. */
  key(skipped = 0): string {
    return this.bytes.toString('latin1', this.keyFrom + skipped, this.recordFrom);
  }
}

export class PackedRecords implements Iterable<UnpackedRecord> {
  readonly bytes: Buffer;
  /** How many records there are. */
  readonly length: number;

  /** The records must be complete. */
  constructor(bytes: Buffer, length: number) {
    this.bytes = bytes;
    this.length = length;
  }

  *[Symbol.iterator](): Generator<UnpackedRecord, void, undefined> {
    const { bytes } = this;
    const cursor = new PackedCursor(this);
    while (cursor.next()) {
      const { recordFrom, from, to } = cursor;
      yield { key: cursor.key(), record: bytes.subarray(recordFrom, to), value: bytes.subarray(from, to) };
    }
  }
}
