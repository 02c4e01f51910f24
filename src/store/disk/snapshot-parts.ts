/**
 * Splits a snapshot into parts for sending, and checks received parts.
 *
 * A record in a part is: key length (2 bytes), record length (4 bytes), key, record. The record has
 * the same checksum as on disk. So a flipped bit is found, whether it happened at the sender, on the way, or at the
 * receiver.
 */
import { crc32 } from 'node:zlib';
import type { PackedRecords } from '../../protocol/index.ts';
import type { LogIndex, SnapshotPoint } from '../raft/index.ts';
import { checkedRecords } from './checked-records.ts';
import type { Damage } from './damage.ts';
import { KeyOrderChecker } from './key-order.ts';
import { PagePacker } from './page-packer.ts';
import { encodeStateRecord } from './records.ts';
import type { SnapshotPart, SnapshotReader } from './types.ts';

type Pages = AsyncGenerator<PackedRecords, void, undefined> | Generator<PackedRecords, void, undefined>;

/** Makes a snapshot part of each page of records. The last part is returned only after the pages have ended without an error. */
export class PageSnapshotReader implements SnapshotReader {
  readonly point: SnapshotPoint;
  readonly #pages: Pages;
  readonly #release: (() => Promise<void>) | undefined;
  /** The records of the next part, read ahead to know which part is the last. `undefined` before the first one, and after the last one. */
  #readAhead: Buffer | undefined;
  #nextPartNumber = 0;
  #recordsTotal = 0;
  #ended = false;

  constructor(point: SnapshotPoint, pages: Pages, release?: () => Promise<void>) {
    this.point = point;
    this.#pages = pages;
    this.#release = release;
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
    await this.#release?.();
  }
}

type Records = Iterable<{ readonly key: string; readonly value: Uint8Array }>;

function* pagesOf(records: Records): Generator<PackedRecords, void, undefined> {
  const page = new PagePacker();
  for (const { key, value } of records) {
    page.addRow(key, encodeStateRecord(key, value));
    if (page.isFull) yield page.take();
  }
  if (!page.isEmpty) yield page.take();
}

/** A snapshot that needs no disk. The records must be in the order of their keys, and are taken as the parts are read. */
export const snapshotOfRecords = (point: SnapshotPoint, records: Records): SnapshotReader =>
  new PageSnapshotReader(point, pagesOf(records));

/** Checks that each part of a snapshot follows the one before. */
export class PartChecker {
  readonly #damage: Damage;
  readonly #snapshotIndex: LogIndex;
  readonly #order = new KeyOrderChecker();
  #nextPartNumber = 0;
  #recordsTotal = 0;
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
    this.#order.check(records, refuse);
    this.#recordsTotal += records.length;
    if (part.last && part.recordsTotal !== this.#recordsTotal) {
      refuse(`ends after ${this.#recordsTotal} records instead of ${part.recordsTotal}`);
    }
    this.#nextPartNumber += 1;
    this.#complete = part.last;
    return records;
  }
}
