/** Packs rows into reusable pages of bytes, to avoid an object per row. */
import { packedHeaderBytes, PackedRecords } from '../../protocol/index.ts';
import type { Cursor } from './engine.ts';

/** A page is full at this size: large enough to keep the overhead per page low, and small enough that a slow reader holds little memory. */
const fullBytes = 256 * 1024;
const pageBytesMin = 4096;

/** Packs rows one after the other. Each is the key's length (2 bytes), the record's length (4 bytes), the key, and the record. */
export class PagePacker {
  #page: Buffer = Buffer.alloc(0);
  #end = 0;
  #rows = 0;

  get isFull(): boolean {
    return this.#end >= fullBytes;
  }

  get isEmpty(): boolean {
    return this.#rows === 0;
  }

  /** Adds a row whose key and record are ranges of these buffers. */
  add(
    key: Buffer,
    keyFrom: number,
    keyTo: number,
    record: Buffer,
    recordFrom: number,
    recordTo: number,
  ): void {
    let at = this.#reserveRow(keyTo - keyFrom, recordTo - recordFrom);
    const page = this.#page;
    for (let index = keyFrom; index < keyTo; index += 1) page[at++] = key[index] ?? 0;
    record.copy(page, at, recordFrom, recordTo);
  }

  addRow(key: string, record: Buffer): void {
    const at = this.#reserveRow(key.length, record.length);
    this.#page.write(key, at, 'latin1');
    this.#page.set(record, at + key.length);
  }

  /** Makes room for a whole row, and writes the two lengths. Returns the offset for the key. */
  #reserveRow(keyBytes: number, recordBytes: number): number {
    const at = this.#end;
    const keyAt = at + packedHeaderBytes;
    this.#end = keyAt + keyBytes + recordBytes;
    this.#rows += 1;
    if (this.#end > this.#page.length) this.#grow(at);
    this.#page.writeUInt16BE(keyBytes, at);
    this.#page.writeUInt32BE(recordBytes, at + 2);
    return keyAt;
  }

  #grow(used: number): void {
    const page = Buffer.allocUnsafeSlow(Math.max(pageBytesMin, this.#end * 2));
    page.set(this.#page.subarray(0, used));
    this.#page = page;
  }

  /** Returns what was added since the last call. The next page is written to the same memory. */
  take(): PackedRecords {
    const records = new PackedRecords(this.#page.subarray(0, this.#end), this.#rows);
    this.#end = 0;
    this.#rows = 0;
    return records;
  }
}

/** Packs the cursor's remaining rows, without the first `prefixLength` characters of their keys. */
export async function* packedRows(
  cursor: Cursor,
  prefixLength: number,
): AsyncGenerator<PackedRecords, void, undefined> {
  const page = new PagePacker();
  for (let rows = await cursor.next(); rows.length > 0; rows = await cursor.next()) {
    for (const [key, record] of rows) {
      page.addRow(key.slice(prefixLength), record);
      if (page.isFull) yield page.take();
    }
  }
  if (!page.isEmpty) yield page.take();
}
