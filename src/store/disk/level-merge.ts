/**
 * Reads rows in key order directly from LevelDB's table files, without going through LevelDB.
 *
 * A table is a file of sorted rows, divided into blocks. A sorted run is a sequence of tables whose keys do not overlap: each table of
 * level 0 is one, and so is each further level as a whole. The runs are merged. Among rows with the same key, the highest sequence number
 * wins.
 */
import { read } from 'node:fs';
import { promisify } from 'node:util';
import type { PackedRecords } from '../../protocol/index.ts';
import {
  blockTrailerBytes,
  footerBytes,
  handlesIn,
  hasRightChecksum,
  internalKeyBytes as keySuffixBytes,
  readFooter,
  type BlockHandle,
} from '../../lib/leveldb/index.ts';
import { PagePacker } from './page-packer.ts';

/** A table is read in chunks of whole blocks, up to this size. A larger block is a chunk of its own. */
const chunkBytes = 512 * 1024;
/** The type of a row that has a value. The other one is a deletion. */
const valueType = 1;

interface TableToRead {
  readonly number: number;
  readonly bytes: number;
  /** The file descriptor. */
  readonly descriptor: number;
}

export interface RowsToRead {
  /** The tables of each sorted run, in key order. */
  readonly runs: readonly (readonly TableToRead[])[];
  /** Selects the rows, and is removed from their keys. */
  readonly prefix: string;
}

const readFrom = promisify(read);

/** Distinguishes a damaged table from a failed allocation, which is also a RangeError. */
export const isTableDamage = (error: unknown): error is RangeError =>
  error instanceof RangeError && !error.message.includes('allocation failed');

const endOfBlock = ({ offset, size }: BlockHandle): number => offset + size + blockTrailerBytes;

/** `readUIntLE` reads at most six bytes, so the seventh is added separately. */
const readUInt56LE = (bytes: Buffer, at: number): number =>
  bytes.readUIntLE(at, 6) + (bytes[at + 6] ?? 0) * 2 ** 48;

type PrefixPosition = 'before' | 'within' | 'after';

/** A cursor over the rows under a prefix in one sorted run. For speed, it advances synchronously until its chunk is used up. */
class SortedRun {
  readonly #tables: TableToRead[];
  readonly #prefix: Buffer;
  #table: TableToRead | undefined;
  /** The table's unvisited blocks in reverse order, so that the next one can be popped. */
  #remainingBlocks: BlockHandle[] = [];
  /** The part of the table that is in memory. */
  chunk: Buffer = Buffer.alloc(0);
  /** The memory behind `chunk`, which is reused for each read. */
  #buffer = Buffer.alloc(0);
  #chunkFileOffset = 0;
  /** Where the next row starts in `chunk`. */
  #readAt = 0;
  /** Where the rows of the current block end in `chunk`. */
  #rowsEnd = 0;
  /** Where the current row is, relative to the range of keys with the prefix. */
  #position: PrefixPosition = 'before';

  // The current row. Its key is the first `keyLength` bytes of `key`, and its value is in `chunk`, from `valueFrom` to `valueTo`.
  key = Buffer.allocUnsafeSlow(1024);
  keyLength = 0;
  sequence = 0;
  hasValue = false;
  valueFrom = 0;
  valueTo = 0;

  constructor(tables: readonly TableToRead[], prefix: Buffer) {
    this.#tables = [...tables];
    this.#prefix = prefix;
  }

  /** Advances to the next row with the prefix. Returns false if the chunk has no more: then call `refill`. */
  next(): boolean {
    do {
      while (this.#readAt >= this.#rowsEnd) {
        if (!this.#enterNextBlock()) return false;
      }
      this.#readRow();
    } while (this.#position === 'before');
    return this.#position === 'within';
  }

  /** Reads more from disk and advances to the next row. Returns false at the end. */
  async refill(): Promise<boolean> {
    while (this.#position !== 'after') {
      if (this.#remainingBlocks.length === 0) {
        this.#table = this.#tables.shift();
        if (this.#table === undefined) return false;
        await this.#readIndex(this.#table);
      }
      await this.#readChunk();
      if (this.next()) return true;
    }
    return false;
  }

  async #readIndex(table: TableToRead): Promise<void> {
    const footer = readFooter(await this.#read(table, table.bytes - footerBytes, Buffer.alloc(footerBytes)));
    if (footer === undefined) throw new RangeError(`table ${table.number} has no valid footer`);
    // The footer's second handle locates the index block, which lists the data blocks.
    const [, { offset, size }] = footer;
    // The footer has no checksum.
    if (endOfBlock({ offset, size }) > table.bytes)
      throw new RangeError(`table ${table.number} has its index beyond its end`);
    const index = await this.#read(table, offset, Buffer.alloc(size + blockTrailerBytes));
    if (!hasRightChecksum(index, { offset: 0, size }))
      throw new RangeError(`table ${table.number} has an index with a wrong checksum`);
    this.#remainingBlocks = handlesIn(index, { offset: 0, size }, this.#prefix).reverse();
  }

  /** Reads as many of the next blocks as fit into `chunkBytes`, and at least one. */
  async #readChunk(): Promise<void> {
    const first = this.#remainingBlocks.at(-1);
    if (first === undefined || this.#table === undefined) return;
    let end = endOfBlock(first);
    for (let index = this.#remainingBlocks.length - 2; index >= 0; index -= 1) {
      const block = this.#remainingBlocks[index];
      if (block === undefined || endOfBlock(block) - first.offset > chunkBytes) break;
      end = endOfBlock(block);
    }
    const length = end - first.offset;
    if (length > this.#buffer.length) this.#buffer = Buffer.allocUnsafeSlow(Math.max(length, chunkBytes));
    this.chunk = await this.#read(this.#table, first.offset, this.#buffer.subarray(0, length));
    this.#chunkFileOffset = first.offset;
  }

  /** Fills the buffer, and returns it. */
  async #read({ descriptor, number }: TableToRead, from: number, into: Buffer): Promise<Buffer> {
    const { length } = into;
    const { bytesRead } = await readFrom(descriptor, into, 0, length, from);
    if (bytesRead !== length) throw new RangeError(`table ${number} ends before byte ${from + length}`);
    return into;
  }

  /** Returns false if the next block is not in memory. */
  #enterNextBlock(): boolean {
    const block = this.#remainingBlocks.at(-1);
    if (block === undefined) return false;
    const from = block.offset - this.#chunkFileOffset;
    const end = from + block.size;
    if (from < 0 || end + blockTrailerBytes > this.chunk.length) return false;
    if (!hasRightChecksum(this.chunk, { offset: from, size: block.size }))
      throw new RangeError(
        `table ${this.#table?.number} has a block with a wrong checksum at byte ${block.offset}`,
      );
    // The trailer's first byte is the compression type.
    if (this.chunk[end] !== 0) throw new RangeError('a block is compressed');
    this.#remainingBlocks.pop();
    this.#readAt = from;
    // After its rows, a block has search offsets (restarts, unused here) and then their count, of four bytes each.
    const restartCountAt = end - 4;
    this.#rowsEnd = restartCountAt - 4 * this.chunk.readUInt32LE(restartCountAt);
    return true;
  }

  /** Each byte has seven bits of the number, lowest first. Its top bit is set if another byte follows. */
  #readVarint(): number {
    let byte = this.chunk[this.#readAt++] ?? 0;
    let value = byte & 127;
    for (let scale = 128; byte > 127; scale *= 128) {
      byte = this.chunk[this.#readAt++] ?? 0;
      value += (byte & 127) * scale;
    }
    return value;
  }

  /**
   * Decodes the next row. A row omits the leading bytes that its stored key shares with the previous row's, which are still in `key`.
   *
   *     row:         sharedKeyBytes | newKeyBytes | valueBytes | the new bytes of the stored key | value
   *     stored key:  key | type (1 byte) | sequence number (7 bytes)
   */
  #readRow(): void {
    const sharedKeyBytes = this.#readVarint();
    const newKeyBytes = this.#readVarint();
    const valueBytes = this.#readVarint();
    const newKeyFrom = this.#readAt;
    const storedKeyBytes = sharedKeyBytes + newKeyBytes;
    this.valueFrom = newKeyFrom + newKeyBytes;
    this.valueTo = this.valueFrom + valueBytes;
    if (this.valueTo > this.#rowsEnd || storedKeyBytes < keySuffixBytes)
      throw new RangeError('a row is truncated');

    // Enlarge the key's buffer if needed, keeping its content, and append the new bytes to the shared ones.
    if (storedKeyBytes > this.key.length) this.key = Buffer.concat([this.key], storedKeyBytes * 2);
    const { key, chunk } = this;
    for (let at = 0; at < newKeyBytes; at += 1) key[sharedKeyBytes + at] = chunk[newKeyFrom + at] ?? 0;

    this.keyLength = storedKeyBytes - keySuffixBytes;
    this.hasValue = key[this.keyLength] === valueType;
    this.sequence = readUInt56LE(key, this.keyLength + 1);
    this.#readAt = this.valueTo;
    // The position can change only if the key differs from the previous one within the length of the prefix.
    if (sharedKeyBytes <= this.#prefix.length) this.#position = this.#positionOfKey();
  }

  #positionOfKey(): PrefixPosition {
    const length = Math.min(this.keyLength, this.#prefix.length);
    // Compares the key's first `length` bytes with the whole prefix.
    const order = this.key.compare(this.#prefix, 0, this.#prefix.length, 0, length);
    if (order === 0) return 'within';
    return order < 0 ? 'before' : 'after';
  }

  /** Whether this run's current row comes after the other run's. Rows are ordered by key, and newest first if their keys are equal. */
  isAfter(other: SortedRun): boolean {
    const length = Math.min(this.keyLength, other.keyLength);
    const { key } = this;
    const otherKey = other.key;
    for (let at = this.#prefix.length; at < length; at += 1) {
      const difference = (key[at] ?? 0) - (otherKey[at] ?? 0);
      if (difference !== 0) return difference > 0;
    }
    return this.keyLength === other.keyLength
      ? this.sequence < other.sequence
      : this.keyLength > other.keyLength;
  }
}

/** The key that was visited last. */
class LastKey {
  #bytes = Buffer.alloc(1024);
  #length = -1;

  equalsKeyOf({ key, keyLength }: SortedRun): boolean {
    if (keyLength !== this.#length) return false;
    // Compare from the end, because most keys start alike.
    for (let at = keyLength - 1; at >= 0; at -= 1) if (key[at] !== this.#bytes[at]) return false;
    return true;
  }

  copyKeyOf({ key, keyLength }: SortedRun): void {
    if (keyLength > this.#bytes.length) this.#bytes = Buffer.alloc(keyLength * 2);
    for (let index = 0; index < keyLength; index += 1) this.#bytes[index] = key[index] ?? 0;
    this.#length = keyLength;
  }
}

/** A k-way merge. It keeps the runs sorted by their current rows. */
class Merge {
  readonly #runs: SortedRun[] = [];
  readonly #prefixLength: number;
  readonly #lastKey = new LastKey();

  constructor(prefixLength: number) {
    this.#prefixLength = prefixLength;
  }

  get first(): SortedRun | undefined {
    return this.#runs[0];
  }

  add(run: SortedRun): void {
    this.#runs.unshift(run);
    this.#sink(run);
  }

  /** Call this after the first run has been refilled. */
  reorderFirst(): void {
    const run = this.#runs[0];
    if (run !== undefined) this.#sink(run);
  }

  removeFirst(): void {
    this.#runs.shift();
  }

  /** Moves the first run, which has advanced, to its sorted position. */
  #sink(run: SortedRun): void {
    const runs = this.#runs;
    for (let index = 1; index < runs.length; index += 1) {
      const next = runs[index];
      if (next === undefined || !run.isAfter(next)) return;
      runs[index - 1] = next;
      runs[index] = run;
    }
  }

  /** Packs rows until the page is full or the first run needs a refill. */
  pack(page: PagePacker): 'page_full' | 'needs_refill' {
    for (let run = this.first; run !== undefined; run = this.first) {
      if (page.isFull) return 'page_full';
      // A key's newest row comes first. Skip its older rows, and skip deletions.
      if (!this.#lastKey.equalsKeyOf(run)) {
        this.#lastKey.copyKeyOf(run);
        if (run.hasValue)
          page.add(run.key, this.#prefixLength, run.keyLength, run.chunk, run.valueFrom, run.valueTo);
      }
      if (!run.next()) break;
      this.#sink(run);
    }
    return 'needs_refill';
  }
}

/** The rows in the order of their keys. Each page is valid until the next one is asked for. Throws a RangeError for a damaged table. */
export async function* mergedRows({
  runs,
  prefix,
}: RowsToRead): AsyncGenerator<PackedRecords, void, undefined> {
  const prefixBytes = Buffer.from(prefix, 'latin1');
  const merge = new Merge(prefixBytes.length);
  for (const tables of runs) {
    const run = new SortedRun(tables, prefixBytes);
    if (await run.refill()) merge.add(run);
  }
  const page = new PagePacker();
  while (merge.first !== undefined) {
    if (merge.pack(page) === 'page_full') yield page.take();
    else if (await merge.first.refill()) merge.reorderFirst();
    else merge.removeFirst();
  }
  if (!page.isEmpty) yield page.take();
}
