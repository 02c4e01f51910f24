/**
 * What LevelDB's files look like: its manifest, which lists the tables, and the blocks of a table.
 *
 * Formats: https://github.com/google/leveldb/tree/main/doc, log_format.md and table_format.md; db/version_edit.cc.
 */
import { maskedCrc32c } from './crc32c.ts';

/** The manifest is in LevelDB's log format. That splits each record into fragments, so that none crosses the end of a block. */
const logBlockBytes = 32 * 1024;
const fragmentHeaderBytes = 7;
const fragmentOffsets = { checksum: 0, length: 4, type: 6 } as const;
const fragmentTypes = { full: 1, first: 2, middle: 3, last: 4 } as const;

interface Fragment {
  readonly startsRecord: boolean;
  readonly endsRecord: boolean;
  readonly data: Buffer;
}

/** Reads and checks the fragment at byte `at`. Returns undefined if the file ends within it. */
const readFragment = (
  file: Buffer,
  at: number,
  blockEnd: number,
  refuse: (what: string) => Error,
): Fragment | undefined => {
  const dataStart = at + fragmentHeaderBytes;
  const end = dataStart + file.readUInt16LE(at + fragmentOffsets.length);
  const isBlockComplete = blockEnd <= file.length;
  if (isBlockComplete && end > blockEnd) throw refuse(`has a record with an invalid length at byte ${at}`);
  if (end > file.length) return undefined;
  // The checksum covers the type and the data.
  if (file.readUInt32LE(at + fragmentOffsets.checksum) !== maskedCrc32c(file, at + fragmentOffsets.type, end))
    throw refuse(`has a record with a wrong checksum at byte ${at}`);
  const type = file[at + fragmentOffsets.type];
  return {
    startsRecord: type === fragmentTypes.full || type === fragmentTypes.first,
    endsRecord: type === fragmentTypes.full || type === fragmentTypes.last,
    data: file.subarray(dataStart, end),
  };
};

/**
 * The records of a file in LevelDB's log format. If the file ends within a record, its writer died, and that record is
 * dropped, as LevelDB does. Zeros up to the end of the file are skipped: some file systems leave them after a loss of power,
 * because a file's length can reach the disk before its content.
 */
const readLogRecords = (file: Buffer, refuse: (what: string) => Error): Buffer[] => {
  const records: Buffer[] = [];
  let unfinishedRecord: Buffer[] = [];
  let at = 0;
  while (at + fragmentHeaderBytes <= file.length) {
    const blockEnd = (Math.floor(at / logBlockBytes) + 1) * logBlockBytes;
    if (at + fragmentHeaderBytes > blockEnd) {
      // The rest of the block is padding, because no header fits into it.
      at = blockEnd;
      continue;
    }
    const expectsNewRecord = unfinishedRecord.length === 0;
    if (expectsNewRecord && isZero(file, at, at + fragmentHeaderBytes)) {
      if (isZero(file, at, file.length)) break;
      // Zeros before other data are records that a failing disk has lost. LevelDB would skip them silently.
      throw refuse(`has zeros in place of a record at byte ${at}`);
    }
    const fragment = readFragment(file, at, blockEnd, refuse);
    if (fragment === undefined) break;
    if (fragment.startsRecord !== expectsNewRecord) throw refuse(`has a misplaced record at byte ${at}`);
    unfinishedRecord.push(fragment.data);
    if (fragment.endsRecord) {
      records.push(Buffer.concat(unfinishedRecord));
      unfinishedRecord = [];
    }
    at += fragmentHeaderBytes + fragment.data.length;
  }
  return records;
};

const isZero = (file: Buffer, from: number, end: number): boolean => {
  for (let at = from; at < end; at += 1) if (file[at] !== 0) return false;
  return true;
};

/** Reads LevelDB's varints and length-prefixed strings. Throws a RangeError at the end of the bytes. */
export class VarintReader {
  readonly #bytes: Buffer;
  #at: number;
  readonly #end: number;

  constructor(bytes: Buffer, at = 0, end = bytes.length) {
    this.#bytes = bytes;
    this.#at = at;
    this.#end = end;
  }

  get position(): number {
    return this.#at;
  }

  get done(): boolean {
    return this.#at >= this.#end;
  }

  varint(): number {
    let value = 0;
    for (let factor = 1; factor <= 2 ** 63; factor *= 128) {
      if (this.#at >= this.#end) throw new RangeError('a number is truncated');
      const byte = this.#bytes[this.#at] ?? 0;
      this.#at += 1;
      value += (byte & 127) * factor;
      if (byte < 128) return value;
    }
    throw new RangeError('a number has more than ten bytes');
  }

  bytes(length: number): Buffer {
    if (this.#at + length > this.#end) throw new RangeError('a string is truncated');
    this.#at += length;
    return this.#bytes.subarray(this.#at - length, this.#at);
  }

  string(): Buffer {
    return this.bytes(this.varint());
  }
}

/** A table that belongs to the present state of the database. */
export interface LiveTable {
  readonly level: number;
  readonly number: number;
  readonly bytes: number;
  /** Its first and its last key. */
  readonly first: Buffer;
  readonly last: Buffer;
}

/** LevelDB's own keys end with a byte for the type of the row, and seven for its sequence number. */
export const internalKeyBytes = 8;

export const userKey = (key: Buffer): Buffer => key.subarray(0, -internalKeyBytes);

/** Applies one record of the manifest (a version edit) to the set of live tables. Fields about anything else are skipped. */
const applyEdit = (record: Buffer, tables: Map<number, LiveTable>): void => {
  const edit = new VarintReader(record);
  while (!edit.done) {
    const tag = edit.varint();
    switch (tag) {
      case 1: // the comparator's name
        edit.string();
        break;
      case 2: // the log's number
      case 3: // the next file's number
      case 4: // the last sequence number
      case 9: // the previous log's number
        edit.varint();
        break;
      case 5: // where a level's next compaction begins
        edit.varint();
        edit.string();
        break;
      case 6: {
        // a deleted table: its level and number
        edit.varint();
        tables.delete(edit.varint());
        break;
      }
      case 7: {
        // a new table
        const level = edit.varint();
        const number = edit.varint();
        const bytes = edit.varint();
        const first = userKey(edit.string());
        const last = userKey(edit.string());
        tables.set(number, { level, number, bytes, first, last });
        break;
      }
      default:
        throw new RangeError(`unknown tag ${tag}`);
    }
  }
};

/** The name of the manifest, from the content of the file CURRENT. */
export const manifestNamedIn = (current: Buffer, refuse: (what: string) => Error): string => {
  const name = /^(MANIFEST-\d+)\n$/.exec(current.toString('latin1'))?.[1];
  if (name === undefined) throw refuse('names no manifest');
  return name;
};

/** The tables of a database whose manifest has this content. `refuse` makes the error for a damaged one. */
export const tablesIn = (manifest: Buffer, refuse: (what: string) => Error): LiveTable[] => {
  const tables = new Map<number, LiveTable>();
  for (const record of readLogRecords(manifest, refuse)) applyEdit(record, tables);
  return [...tables.values()];
};

export const footerBytes = 48;
export const tableMagic = Buffer.from('57fb808b247547db', 'hex');
/** A compression type and a checksum. */
export const blockTrailerBytes = 5;

/** Where a block is in a table file. */
export interface BlockHandle {
  readonly offset: number;
  readonly size: number;
}

/** The metaindex block and the index block. `undefined` if the bytes are no footer. */
export const readFooter = (footer: Buffer): readonly [BlockHandle, BlockHandle] | undefined => {
  if (footer.length < footerBytes || !footer.subarray(-8).equals(tableMagic)) return undefined;
  const handles = new VarintReader(footer);
  return [readHandle(handles), readHandle(handles)];
};

export const readHandle = (reader: VarintReader): BlockHandle => ({
  offset: reader.varint(),
  size: reader.varint(),
});

/** Whether the block's trailer has its checksum, which also covers the byte that says how the block is compressed. */
export const hasRightChecksum = (file: Buffer, { offset, size }: BlockHandle): boolean =>
  file.readUInt32LE(offset + size + 1) === maskedCrc32c(file, offset, offset + size + 1);

/** The values of an index or metaindex block, which are handles. With `fromKey`, it omits an index's blocks that have only lower keys. */
export const handlesIn = (file: Buffer, { offset, size }: BlockHandle, fromKey?: Buffer): BlockHandle[] => {
  // A block ends with its restart offsets and their count, of four bytes each. They are not needed here.
  const restartCountAt = offset + size - 4;
  const entriesEnd = restartCountAt - 4 * file.readUInt32LE(restartCountAt);
  const entries = new VarintReader(file, offset, entriesEnd);
  const handles: BlockHandle[] = [];
  while (!entries.done) {
    entries.varint(); // bytes shared with the key before
    const keyBytes = entries.varint();
    entries.varint(); // bytes of the value, which is the handle
    // An index stores whole keys, each at least as high as all keys of its block.
    const key = entries.bytes(keyBytes);
    const handle = readHandle(entries);
    if (fromKey === undefined || userKey(key).compare(fromKey) >= 0) handles.push(handle);
  }
  return handles;
};

export const tableName = (number: number, existingFiles: ReadonlySet<string>): string => {
  const digits = number.toString().padStart(6, '0');
  // Very old versions of LevelDB used .sst, and LevelDB still reads those files.
  return existingFiles.has(`${digits}.sst`) ? `${digits}.sst` : `${digits}.ldb`;
};
