/**
 * A slab allocator that holds one encoded record for each row (the number that stands for a key). With a million records as separate
 * objects, a full garbage collection would take 9.6 instead of 0.6 s.
 *
 * Slabs are append-only, so a view of a record stays valid for as long as a reader keeps it. Replaced and removed records leave holes.
 * `tidy` moves the live records out of the emptiest slabs, which keeps holes to about a quarter of the memory.
 */
import { allocateLongLived } from '../../../protocol/index.ts';
import { assert } from '../assert.ts';
import { NumberColumn } from './columns.ts';

/** Records begin at multiples of this. */
const unitBytes = 8;
const slabUnitsMax = 2 ** 17;
/** Slabs that records share grow with the state, from 4 KiB to 1 MiB. */
const slabBytesMin = 4096;
const slabBytesMax = slabUnitsMax * unitBytes;
/** A shared slab is at least this many times as large as the record that starts it, so that little is wasted at its end. */
const recordsPerSlabMin = 8;
/** A larger record gets a slab of its own. */
const sharedRecordBytesMax = slabBytesMax / recordsPerSlabMin;

/** Two numbers of 32 bits before each record: its row, and its length. */
const headerBytes = 8;

const noSlab = -1;
const noAddress = 0;
/** Offset 0 is unused, so that no record has the address 0. */
const firstOffset = unitBytes;

/** `tidy` may copy this many bytes for each byte that was freed. */
const copiedPerFreedByte = 4;
/** The most that one `tidy` copies, in bytes and in records. That takes a few milliseconds. */
const copiedBytesMax = 8 * 1024 * 1024;
const copiedRecordsMax = 8192;
/** A slab with a smaller part of holes is not emptied. */
const holeShareMin = 1 / 8;

interface Slab {
  readonly bytes: Buffer;
  /** The same memory as 32-bit words, for the headers. */
  readonly words: Uint32Array;
  /** Where the next record goes. */
  end: number;
  /** The bytes of its live records, including headers. */
  liveBytes: number;
}

/** The bytes from `from` up to `to`, without `to` itself. */
export interface RecordByteRange {
  readonly bytes: Buffer;
  readonly from: number;
  readonly to: number;
}

const makeSlab = (length: number): Slab => {
  const bytes = allocateLongLived(length);
  const words = new Uint32Array(bytes.buffer, bytes.byteOffset, length / Uint32Array.BYTES_PER_ELEMENT);
  return { bytes, words, end: firstOffset, liveBytes: 0 };
};

/** An address is a slab's number, followed by 17 bits for the offset in units. It can exceed 32 bits, so it cannot be split by shifting. */
const addressOf = (slabNumber: number, at: number): number => slabNumber * slabUnitsMax + at / unitBytes;
const slabNumberOf = (address: number): number => Math.floor(address / slabUnitsMax);
const byteOffsetOf = (address: number): number => (address & (slabUnitsMax - 1)) * unitBytes;

// `at` is the byte offset of a record's header, and so `at / 4` is the index of its first word.
const rowInHeader = ({ words }: Slab, at: number): number => words[at / 4] ?? 0;
const lengthInHeader = ({ words }: Slab, at: number): number => words[at / 4 + 1] ?? 0;
const writeHeader = ({ words }: Slab, at: number, row: number, length: number): void => {
  words[at / 4] = row;
  words[at / 4 + 1] = length;
};

const sizeWithHeader = (length: number): number => Math.ceil((headerBytes + length) / unitBytes) * unitBytes;

export class RecordMemory {
  #slabs: (Slab | undefined)[] = [];
  readonly #freeSlabNumbers: number[] = [];
  /** The slab that new records are appended to. */
  #fillingSlabNumber = noSlab;
  /** The address of each row's record. */
  #addresses = NumberColumn.wide();
  #allocatedBytes = 0;
  #liveBytes = 0;
  /** How many bytes `tidy` may copy. Removing a record raises it. */
  #copyBudget = 0;
  /** How many records the present `tidy` may still copy. */
  #recordsLeft = 0;
  /** The slab that `tidy` is emptying, possibly over several calls, and the offset of its next record. */
  #evacuatingSlabNumber = noSlab;
  #evacuatedTo = 0;

  /** The total size of all slabs. */
  get allocatedBytes(): number {
    return this.#allocatedBytes;
  }

  /** The size of all live records, including headers. */
  get liveBytes(): number {
    return this.#liveBytes;
  }

  /** Where the row's record is. The caller must not change it, and may keep it. `undefined` if the row has none. */
  find(row: number): RecordByteRange | undefined {
    const address = this.#addresses.get(row);
    if (address === noAddress) return undefined;
    const slab = this.#slab(slabNumberOf(address));
    const at = byteOffsetOf(address);
    const from = at + headerBytes;
    return { bytes: slab.bytes, from, to: from + lengthInHeader(slab, at) };
  }

  /** A read-only copy, which shares the slabs. */
  freeze(): Pick<RecordMemory, 'find'> {
    const copy = new RecordMemory();
    copy.#slabs = [...this.#slabs];
    copy.#addresses = this.#addresses.copy();
    return copy;
  }

  /** Keeps a copy of the record. */
  put(row: number, record: Uint8Array): void {
    this.remove(row);
    const { bytes, from } = this.#reserve(row, record.length);
    bytes.set(record, from);
  }

  /** Keeps a copy of the source from `from` up to `to`. The row must have no record. */
  copy(row: number, source: Buffer, from: number, to: number): void {
    const place = this.#reserve(row, to - from);
    source.copy(place.bytes, place.from, from, to);
  }

  #reserve(row: number, length: number): RecordByteRange {
    const size = sizeWithHeader(length);
    const slabNumber = this.#slabWithSpace(size);
    const slab = this.#slab(slabNumber);
    const at = slab.end;
    writeHeader(slab, at, row, length);
    slab.end += size;
    slab.liveBytes += size;
    this.#liveBytes += size;
    this.#addresses.set(row, addressOf(slabNumber, at));
    const from = at + headerBytes;
    return { bytes: slab.bytes, from, to: from + length };
  }

  /** Does nothing if the row has no record. */
  remove(row: number): void {
    const address = this.#addresses.get(row);
    if (address === noAddress) return;
    this.#addresses.set(row, noAddress);
    const slabNumber = slabNumberOf(address);
    const slab = this.#slab(slabNumber);
    const size = sizeWithHeader(lengthInHeader(slab, byteOffsetOf(address)));
    slab.liveBytes -= size;
    this.#liveBytes -= size;
    this.#copyBudget = Math.min(copiedBytesMax, this.#copyBudget + size * copiedPerFreedByte);
    if (slab.liveBytes === 0 && slabNumber !== this.#fillingSlabNumber) this.#dropSlab(slabNumber);
  }

  /** Frees the emptiest slabs by moving their records, if holes use too much memory. */
  tidy(): void {
    this.#recordsLeft = copiedRecordsMax;
    while (this.#mayCopyMore && this.#hasManyHoles) {
      if (this.#evacuatingSlabNumber === noSlab) {
        this.#evacuatingSlabNumber = this.#emptiestSlabNumber();
        this.#evacuatedTo = firstOffset;
      }
      if (this.#evacuatingSlabNumber === noSlab) return;
      this.#evacuate(this.#evacuatingSlabNumber);
    }
  }

  get #mayCopyMore(): boolean {
    return this.#copyBudget > 0 && this.#recordsLeft > 0;
  }

  get #hasManyHoles(): boolean {
    const holeBytes = this.#allocatedBytes - this.#liveBytes;
    // The unused end of the slab that is being filled also counts as a hole, so some slack is always allowed.
    const slackBytes = 2 * this.#usualSlabBytes;
    return holeBytes > this.#allocatedBytes / 4 && holeBytes > slackBytes;
  }

  /** The size for a new shared slab: about an eighth of the live bytes, as a power of two. */
  get #usualSlabBytes(): number {
    let length = slabBytesMin;
    while (length < slabBytesMax && length * 8 < this.#liveBytes) length *= 2;
    return length;
  }

  #emptiestSlabNumber(): number {
    let emptiest = noSlab;
    let largestHoleShare = holeShareMin;
    for (const [slabNumber, slab] of this.#slabs.entries()) {
      if (slab === undefined || slabNumber === this.#fillingSlabNumber) continue;
      const holeShare = 1 - slab.liveBytes / slab.bytes.length;
      if (holeShare <= largestHoleShare) continue;
      largestHoleShare = holeShare;
      emptiest = slabNumber;
    }
    return emptiest;
  }

  /** Moves live records out of the slab, until it is empty or `tidy` has reached its limits. */
  #evacuate(slabNumber: number): void {
    const slab = this.#slab(slabNumber);
    // Moving the last live record drops the slab, which resets `#evacuatingSlabNumber`.
    while (this.#evacuatingSlabNumber === slabNumber) {
      const at = this.#evacuatedTo;
      assert(at < slab.end, 'a slab has records that are in no place');
      if (!this.#mayCopyMore) return;
      const row = rowInHeader(slab, at);
      const length = lengthInHeader(slab, at);
      this.#evacuatedTo += sizeWithHeader(length);
      const isLive = this.#addresses.get(row) === addressOf(slabNumber, at);
      const from = at + headerBytes;
      if (isLive) this.#move(row, slab.bytes.subarray(from, from + length));
    }
  }

  #move(row: number, record: Uint8Array): void {
    const budgetBefore = this.#copyBudget;
    this.put(row, record);
    // `put` has raised the budget by freeing the old copy, but a move must only reduce it.
    this.#copyBudget = budgetBefore - sizeWithHeader(record.length);
    this.#recordsLeft -= 1;
  }

  /** Returns the number of a slab that has room for this many bytes, and adds one if necessary. */
  #slabWithSpace(size: number): number {
    if (size > sharedRecordBytesMax) return this.#addSlab(firstOffset + size);
    const fillingSlab = this.#slabs[this.#fillingSlabNumber];
    if (fillingSlab !== undefined && fillingSlab.end + size <= fillingSlab.bytes.length)
      return this.#fillingSlabNumber;
    const fullSlabNumber = this.#fillingSlabNumber;
    let length = this.#usualSlabBytes;
    while (length < size * recordsPerSlabMin) length *= 2;
    this.#fillingSlabNumber = this.#addSlab(length);
    // `remove` does not drop an empty slab while it is being filled.
    if (fillingSlab?.liveBytes === 0) this.#dropSlab(fullSlabNumber);
    return this.#fillingSlabNumber;
  }

  #addSlab(length: number): number {
    const slabNumber = this.#freeSlabNumbers.pop() ?? this.#slabs.length;
    const slab = makeSlab(length);
    this.#slabs[slabNumber] = slab;
    this.#allocatedBytes += slab.bytes.length;
    return slabNumber;
  }

  #dropSlab(slabNumber: number): void {
    this.#allocatedBytes -= this.#slab(slabNumber).bytes.length;
    this.#slabs[slabNumber] = undefined;
    this.#freeSlabNumbers.push(slabNumber);
    if (this.#evacuatingSlabNumber === slabNumber) this.#evacuatingSlabNumber = noSlab;
  }

  #slab(slabNumber: number): Slab {
    const slab = this.#slabs[slabNumber];
    assert(slab !== undefined, 'a record is in a slab that is not there');
    return slab;
  }
}
