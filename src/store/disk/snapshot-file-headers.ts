/** Encodes and decodes the header of a snapshot file, and the header of each of its parts. Both end with a CRC-32 of their other bytes. */
import { crc32 } from 'node:zlib';
import { FuturestoreError } from '../../protocol/index.ts';
import type { Damage } from './damage.ts';
import { checkedInfo } from './snapshot-info.ts';
import type { SnapshotFileInfo } from './snapshot-info.ts';
import type { SnapshotPart } from './types.ts';

const checksumBytes = 4;

const writeChecksum = (header: Buffer): void => {
  header.writeUInt32BE(crc32(header.subarray(0, -checksumBytes)), header.length - checksumBytes);
};

const hasValidChecksum = (header: Buffer): boolean =>
  crc32(header.subarray(0, -checksumBytes)) === header.readUInt32BE(header.length - checksumBytes);

// ---- the file's header: magic, format version, length of the text, JSON text, checksum ----

const magic = Buffer.from('futurestore snapshot\r\n\x1a\0', 'latin1');
const fileVersion = 1;
const headerOffsets = { version: magic.length, textLength: magic.length + 4 } as const;
/** The size of the fields before the JSON text. */
export const headerStartBytes = magic.length + 8;
/** The header's JSON has a few hundred bytes. The limit keeps a damaged length from filling the memory. */
const headerTextBytesMax = 64 * 1024;

export const encodeHeader = (info: SnapshotFileInfo): Buffer => {
  const text = Buffer.from(JSON.stringify(info));
  const header = Buffer.alloc(headerStartBytes + text.length + checksumBytes);
  header.set(magic);
  header.writeUInt32BE(fileVersion, headerOffsets.version);
  header.writeUInt32BE(text.length, headerOffsets.textLength);
  header.set(text, headerStartBytes);
  writeChecksum(header);
  return header;
};

const wrongMagicReason = (start: Buffer): string => {
  const begins = (hex: string): boolean => start.toString('hex').startsWith(hex);
  // The magic numbers of gzip, zstd and xz.
  if (begins('1f8b') || begins('28b52ffd') || begins('fd377a58'))
    return 'it is compressed, so unpack it first (gunzip, unzstd or unxz)';
  // The magic has a CR LF after this name, which a text-mode transfer changes.
  if (start.toString('latin1').startsWith('futurestore snapshot'))
    return 'its line endings were changed, probably by a text-mode transfer: copy it in binary mode';
  return 'it is not a Futurestore snapshot';
};

/** Validates the first `headerStartBytes` of a file, and returns how many bytes of the header follow them. */
export const remainingHeaderBytes = (start: Buffer, damage: Damage): number => {
  if (!start.subarray(0, magic.length).equals(magic)) throw damage(wrongMagicReason(start));
  const textBytes = start.readUInt32BE(headerOffsets.textLength);
  if (textBytes > headerTextBytesMax) throw damage(`its header has a length of ${textBytes} bytes`);
  return textBytes + checksumBytes;
};

export const decodeHeader = (header: Buffer, path: string, damage: Damage): SnapshotFileInfo => {
  if (!hasValidChecksum(header)) throw damage('its header has a wrong checksum');
  const version = header.readUInt32BE(headerOffsets.version);
  if (version !== fileVersion) {
    throw new FuturestoreError(
      'DATA_FOREIGN',
      `The snapshot file ${path} has format version ${version}; this program reads ${fileVersion}. ` +
        'Use the version of futurestore that wrote it.',
    );
  }
  const text = header.subarray(headerStartBytes, -checksumBytes).toString();
  try {
    return checkedInfo(JSON.parse(text));
  } catch (error) {
    throw damage('its header is malformed', error);
  }
};

// ---- a part's header ----

/** The first byte of each section after the file's header. */
export const sectionKinds = { part: 1, lastPart: 2, trailer: 3 } as const;
const partOffsets = { kind: 0, number: 1, recordsLength: 5, recordsChecksum: 9 } as const;
export const partHeaderBytes = 17;

interface PartHeader extends Pick<SnapshotPart, 'number' | 'checksum' | 'last'> {
  /** The size of the part's records, in bytes. */
  readonly length: number;
}

export const encodePartHeader = ({ number, records, checksum, last }: SnapshotPart): Buffer => {
  const header = Buffer.alloc(partHeaderBytes);
  header[partOffsets.kind] = last ? sectionKinds.lastPart : sectionKinds.part;
  header.writeUInt32BE(number, partOffsets.number);
  header.writeUInt32BE(records.length, partOffsets.recordsLength);
  header.writeUInt32BE(checksum, partOffsets.recordsChecksum);
  writeChecksum(header);
  return header;
};

/** `at` is the header's position in the file, for error messages. */
export const decodePartHeader = (header: Buffer, at: number, damage: Damage): PartHeader => {
  if (!hasValidChecksum(header)) throw damage(`the part header at byte ${at} has a wrong checksum`);
  const kind = header[partOffsets.kind];
  if (kind !== sectionKinds.part && kind !== sectionKinds.lastPart)
    throw damage(`expected a part at byte ${at}, but found a block of kind ${kind}`);
  return {
    number: header.readUInt32BE(partOffsets.number),
    length: header.readUInt32BE(partOffsets.recordsLength),
    checksum: header.readUInt32BE(partOffsets.recordsChecksum),
    last: kind === sectionKinds.lastPart,
  };
};
