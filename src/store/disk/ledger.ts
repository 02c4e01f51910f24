/**
 * Keeps the totals of all records, and stores them with every batch.
 *
 * LevelDB compacts a damaged table without checking it, and gives the result new checksums. A flipped bit can thus remove records, or bring
 * back earlier versions of them, and each record that remains still has a right checksum. Only the totals show that.
 */
import assert from 'node:assert/strict';
import {
  absent,
  NamedRecords,
  RunningTotal,
  summandOf,
  type Total,
  recordChecksumBytes,
} from '../../lib/checksums/index.ts';
import { damaged } from './damage.ts';
import type { EngineBatch } from './engine.ts';
import { keys } from './keyspaces.ts';
import { decodeNumbers, encodeNumbers } from './records.ts';

export interface StoredTotals {
  /**
   * How often the directory had been opened. Releases without totals change records, even while the applied index stays the same, but all
   * of them count their starts. So the totals are valid only with this count.
   */
  readonly starts: number;
  /** The last synced batch in the chain of writes, which shows if the totals themselves are an earlier version. */
  readonly batchNumber: number;
  /** The hard state and the records under meta/, except for the totals. */
  readonly meta: Total;
  readonly log: Total;
  /** Undefined until a server has loaded the state. */
  readonly state: Total | undefined;
}

const encodeTotals = ({ starts, batchNumber, meta, log, state }: StoredTotals): Buffer => {
  const numbers = [starts, batchNumber, meta.count, meta.sum, log.count, log.sum];
  if (state !== undefined) numbers.push(state.count, state.sum);
  return encodeNumbers(keys.totals, numbers);
};

export const decodeTotals = (content: Buffer): StoredTotals => {
  const numbers = decodeNumbers(content);
  const totalAt = (at: number): Total | undefined => {
    const [count, sum] = numbers.slice(at);
    return count === undefined || sum === undefined ? undefined : { count, sum };
  };
  const [starts = 0, batchNumber = 0] = numbers;
  const [meta, log, state] = [totalAt(2), totalAt(4), totalAt(6)];
  if (meta === undefined || log === undefined) throw new RangeError('the totals are incomplete');
  return { starts, batchNumber, meta, log, state };
};

/** `what` names the records, in the plural. Nothing is checked without an expected total. */
export const checkTotal = (where: string, what: string, found: Total, expected: Total | undefined): void => {
  if (expected === undefined) return;
  if (found.count !== expected.count)
    throw damaged(where, `it has ${found.count} ${what}, but ${expected.count} were written`);
  if (found.sum !== expected.sum) throw damaged(where, `its ${what} are not those that were written last`);
};

export class Ledger {
  readonly #meta = new RunningTotal();
  readonly #metaRecords = new NamedRecords(this.#meta);
  readonly #log = new RunningTotal();
  /** The summand of each log entry, oldest first. */
  readonly #entries: number[] = [];
  /** The state's records are too many to remember here, so the writer supplies their total. */
  state: Total | undefined;

  get meta(): Total {
    return this.#meta.total;
  }

  get log(): Total {
    return this.#log.total;
  }

  /** Undefined removes the record. Its checksum is computed anew, because that of an unknown record has not been verified. */
  setMeta(key: string, record: Buffer | undefined): void {
    this.#metaRecords.set(key, record?.subarray(recordChecksumBytes));
  }

  /** The record's checksum must be right. */
  appendEntry(record: Buffer): void {
    const summand = summandOf(record.readUInt32BE(0));
    this.#entries.push(summand);
    this.#log.replace(absent, summand);
  }

  /** Positions count from the log's first entry, which has 0. */
  removeEntries(position: number, count: number): void {
    assert(position + count <= this.#entries.length, 'entries beyond the end of the log were removed');
    for (const summand of this.#entries.splice(position, count)) this.#log.replace(summand, absent);
  }

  /** Call it after all other changes of the batch. */
  store(into: EngineBatch, starts: number, batchNumber: number): void {
    const { meta, log, state } = this;
    into.put(keys.totals, encodeTotals({ starts, batchNumber, meta, log, state }));
  }
}
