/**
 * Detects lost write batches. When LevelDB recovers, it silently drops damaged records of its log.
 *
 * So every synced batch writes a record with its own number, and removes that of the previous batch. Normally exactly one such record
 * remains. If a batch is lost from the middle, its predecessor's record is never removed, so two remain. Losses at the end are detected by
 * comparing the number with a copy that is kept elsewhere.
 *
 * Unsynced batches are not in the chain, because a power failure may lose them. The exception is the last batch of a received snapshot,
 * which is flushed before anything relies on it.
 *
 * There are two chains, called lanes: `staging` for received snapshots, and `writes` for the rest. They are written concurrently, so
 * LevelDB may interleave them in any way.
 */
import type { EngineBatch, View } from './engine.ts';
import { allRows } from './engine.ts';
import { batchKey, batchPrefix } from './keyspaces.ts';
import { damaged } from './damage.ts';
import { decodeRecord, decodePair, encodePair } from './records.ts';

export type Lane = 'writes' | 'staging';

export class BatchChain {
  readonly #lane: Lane;
  #number: number;
  #note: number;

  constructor(lane: Lane, number: number, note: number) {
    this.#lane = lane;
    this.#number = number;
    this.#note = note;
  }

  /** The number of the last batch. 0 if there is none yet. */
  get number(): number {
    return this.#number;
  }

  /** The caller's data, stored with the last batch. For `writes` it is the last log index, and for `staging` the snapshot's generation. */
  get note(): number {
    return this.#note;
  }

  /** Adds the chain's record to the batch, and returns the batch's number. Each batch must be written before the next one is linked. */
  link(batch: EngineBatch, note: number): number {
    const number = this.#number + 1;
    const key = batchKey(this.#lane, number);
    batch.put(key, encodePair(key, number, note));
    if (this.#number > 0) batch.remove(batchKey(this.#lane, this.#number));
    this.#number = number;
    this.#note = note;
    return number;
  }

  static async recover(where: string, view: View, lane: Lane): Promise<BatchChain> {
    const rows = await allRows(view, batchPrefix(lane));
    const [oldestRecord, ...laterRecords] = rows.map(([key, value]) =>
      decodeRecord(where, key, value, decodePair),
    );
    if (oldestRecord === undefined) return new BatchChain(lane, 0, 0);
    const [number, note] = oldestRecord;
    if (laterRecords.length > 0)
      throw damaged(
        where,
        `the batch after number ${number} of the ${lane} is missing, but later batches exist`,
      );
    return new BatchChain(lane, number, note);
  }
}
