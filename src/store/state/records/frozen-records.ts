/** Lists all records of the state as they were at one moment, while the state continues to change. */
import type { RecordMemory } from '../indexes/record-memory.ts';
import type { StateRecord } from '../types.ts';
import { keyRecordPrefix } from './key-record-codec.ts';
import { storedKeyOf } from './stored-key.ts';

/** Futures that are stored as bytes, which are nearly all. They need no copy, because those bytes never change. */
export interface FrozenFutures {
  /** In the order of their keys. Those that `encoded` lacks are skipped. */
  readonly rows: Uint32Array;
  readonly encoded: Pick<RecordMemory, 'find'>;
}

/** Yields the futures and the other records in the order of their keys. */
export function* inKeyOrder(
  { rows, encoded }: FrozenFutures,
  others: readonly StateRecord[],
): Generator<StateRecord, void, undefined> {
  // Descending, so that the next one can be popped.
  const remaining = others.toSorted((one, other) => (one.key < other.key ? 1 : -1));
  for (const row of rows) {
    const range = encoded.find(row);
    if (range === undefined) continue;
    const key = keyRecordPrefix + storedKeyOf(range);
    for (let next = remaining.at(-1); next !== undefined && next.key < key; next = remaining.at(-1)) {
      remaining.pop();
      yield next;
    }
    yield { key, value: range.bytes.subarray(range.from, range.to) };
  }
  yield* remaining.reverse();
}
