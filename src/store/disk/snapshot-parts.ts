/**
 * Splits a snapshot into parts for sending, and checks received parts.
 *
 * A record in a part is: key length (2 bytes), record length (4 bytes), key, record. The record has
 * the same checksum as on disk. So a flipped bit is found, whether it happened at the sender, on the way, or at the
 * receiver.
 */
import { crc32 } from 'node:zlib';
import { PackedCursor, type PackedRecords } from '../../protocol/index.ts';
import type { LogIndex, SnapshotPoint } from '../raft/index.ts';
import { checkedRecords } from './checked-records.ts';
import type { Damage } from './damage.ts';
import type { View } from './engine.ts';
import type { SnapshotPart, SnapshotReader } from './types.ts';

/** Turns a view (the database at one moment) into snapshot parts, one for each page of records. */
export class ViewSnapshotReader implements SnapshotReader {
  readonly point: SnapshotPoint;
  readonly #view: View;
  readonly #pages: AsyncGenerator<PackedRecords, void, undefined>;
  /** The records of the next part, read ahead to know which part is the last. `undefined` before the first one, and after the last one. */
  #readAhead: Buffer | undefined;
  #nextPartNumber = 0;
  #recordsTotal = 0;
  #ended = false;

  constructor(point: SnapshotPoint, view: View, pages: AsyncGenerator<PackedRecords, void, undefined>) {
    this.point = point;
    this.#view = view;
    this.#pages = pages;
  }

  async #readPage(): Promise<Buffer | undefined> {
    const { value: page } = await this.#pages.next();
    if (page === undefined) return undefined;
    this.#recordsTotal += page.length;
    // Copy it, because the next page reuses this memory.
    return Buffer.from(page.bytes);
  }

  async next(): Promise<SnapshotPart | undefined> {
    if (this.#ended) return undefined;
    // The first call has nothing read ahead. A snapshot without records still has one, empty, part.
    const records = this.#readAhead ?? (await this.#readPage()) ?? Buffer.alloc(0);
    this.#readAhead = await this.#readPage();
    this.#ended = this.#readAhead === undefined;
    const number = this.#nextPartNumber;
    this.#nextPartNumber += 1;
    return {
      number,
      records,
      checksum: crc32(records),
      last: this.#ended,
      recordsTotal: this.#ended ? this.#recordsTotal : 0,
    };
  }

  async close(): Promise<void> {
    this.#ended = true;
    await this.#pages.return();
    await this.#view.close();
  }
}

/** Whether key A sorts before key B. Both are ranges of `bytes`, because creating a million strings would double the time of the check. */
const sortsBefore = (bytes: Buffer, startA: number, endA: number, startB: number, endB: number): boolean => {
  const lengthA = endA - startA;
  const lengthB = endB - startB;
  const commonLength = Math.min(lengthA, lengthB);
  for (let offset = 0; offset < commonLength; offset += 1) {
    const byteA = bytes[startA + offset] ?? 0;
    const byteB = bytes[startB + offset] ?? 0;
    if (byteA !== byteB) return byteA < byteB;
  }
  return lengthA < lengthB;
};

/** Checks that each part of a snapshot follows the one before. */
export class PartChecker {
  readonly #damage: Damage;
  readonly #snapshotIndex: LogIndex;
  #nextPartNumber = 0;
  #recordsTotal = 0;
  #lastKey = '';
  #complete = false;

  /** `damage` turns a message into the error to throw, and adds where the parts came from. */
  constructor(damage: Damage, snapshotIndex: LogIndex) {
    this.#damage = damage;
    this.#snapshotIndex = snapshotIndex;
  }

  get complete(): boolean {
    return this.#complete;
  }

  /** How many records there were so far. */
  get recordsTotal(): number {
    return this.#recordsTotal;
  }

  /** Checks that the keys ascend, both from the previous part to this one and within this one. */
  #checkOrder(cursor: PackedCursor, refuse: (what: string) => never): void {
    const { bytes } = cursor;
    if (!cursor.next()) return;
    if (cursor.key() <= this.#lastKey) refuse(`has "${cursor.key()}" after "${this.#lastKey}"`);
    // A key ends where its record starts.
    let previousStart = cursor.keyFrom;
    let previousEnd = cursor.recordFrom;
    while (cursor.next()) {
      const { keyFrom: start, recordFrom: end } = cursor;
      if (!sortsBefore(bytes, previousStart, previousEnd, start, end))
        refuse(`has "${cursor.key()}" after "${bytes.toString('latin1', previousStart, previousEnd)}"`);
      previousStart = start;
      previousEnd = end;
    }
    this.#lastKey = bytes.toString('latin1', previousStart, previousEnd);
  }

  /** Returns the part's records. Throws if any is damaged, or if the part is not the next one. */
  check(part: SnapshotPart): PackedRecords {
    const name = `part ${part.number} of the snapshot at index ${this.#snapshotIndex}`;
    const refuse = (what: string): never => {
      throw this.#damage(`${name} ${what}`);
    };
    if (this.#complete) refuse('comes after the last one');
    if (part.number !== this.#nextPartNumber) refuse(`comes where part ${this.#nextPartNumber} was expected`);
    if (crc32(part.records) !== part.checksum) refuse('has a wrong checksum');
    const { buffer, byteOffset, byteLength } = part.records;
    const records = checkedRecords(Buffer.from(buffer, byteOffset, byteLength), refuse);
    this.#checkOrder(new PackedCursor(records), refuse);
    this.#recordsTotal += records.length;
    if (part.last && part.recordsTotal !== this.#recordsTotal) {
      refuse(`ends after ${this.#recordsTotal} records instead of ${part.recordsTotal}`);
    }
    this.#nextPartNumber += 1;
    this.#complete = part.last;
    return records;
  }
}
