/**
 * The checksums of stored records, and their totals. A record's own checksum shows that it has changed. Only the total of a set of records
 * shows that one is missing, surplus, or an earlier version of itself.
 */
import { recordChecksum } from './record-checksum.ts';

export { recordChecksum };
export {
  readSafeInteger,
  recordChecksumBytes,
  verifyChecksum,
  withChecksum,
  writeChecksum,
  writeSafeInteger,
} from './sealed.ts';
export { hasTextChecksum, verifyText, withTextChecksum } from './sealed-text.ts';

/** How many records there are, and the sum of their checksums modulo 2^32. */
export interface Total {
  readonly count: number;
  readonly sum: number;
}

/** The summand of a record that does not exist. */
export const absent = 0;

/** What a record adds to a total. It is never `absent`, so four bytes can hold either. */
export const summandOf = (checksum: number): number => (checksum === absent ? 1 : checksum);

/** The total of a changing set of records. The caller remembers their summands. */
export class RunningTotal {
  #count = 0;
  #sum = 0;

  get total(): Total {
    return { count: this.#count, sum: this.#sum };
  }

  /** Takes two summands. One is `absent` for a record that is added or removed. */
  replace(before: number, after: number): void {
    this.#count += Number(after !== absent) - Number(before !== absent);
    this.#sum = (this.#sum - before + after) >>> 0;
  }
}

/** Remembers the summands of records by their names. */
export class NamedRecords {
  readonly #total: RunningTotal;
  readonly #summands = new Map<string, number>();

  constructor(total: RunningTotal) {
    this.#total = total;
  }

  /** Undefined removes the record. */
  set(name: string, content: string | Uint8Array | undefined): void {
    const summand = content === undefined ? absent : summandOf(recordChecksum(name, content));
    this.#total.replace(this.#summands.get(name) ?? absent, summand);
    if (content === undefined) this.#summands.delete(name);
    else this.#summands.set(name, summand);
  }
}
