/** Converts the library's requests and answers into the records of a history. */
import { crc32 } from 'node:zlib';
import type { Future, Operation, OperationResult } from '../../src/client/index.ts';
import type {
  HistoryFuture,
  HistoryRecord,
  HistorySeen,
  HistoryWrite,
  HistoryWritten,
} from '../history/index.ts';

type Mutable<Value> = Value extends unknown ? { -readonly [Key in keyof Value]: Value[Key] } : never;
/** A record that is still open: the answer is filled in later. */
export type Recorded<Kind extends HistoryRecord['kind']> = Mutable<Extract<HistoryRecord, { kind: Kind }>>;

const recordedBytesMax = 40;

/** A long value is recorded as its start and a checksum, so that a history of large values fits into memory. */
export const recordedValue = (value: Uint8Array): string => {
  const start = Buffer.from(value.subarray(0, recordedBytesMax)).toString();
  return value.length <= recordedBytesMax ? start : `${start}… ${crc32(value)}`;
};

export const writtenOf = ({ generation, state, revision, unchanged }: OperationResult): HistoryWritten => ({
  generation,
  state,
  revision,
  unchanged,
});

export const seenOf = (future: Future | undefined): HistorySeen => {
  if (future === undefined) return { state: 'absent' };
  const { state, generation, revision, value, rejection, expiresAtMs, deadlineAtMs, changedAtMs } = future;
  return {
    state,
    generation,
    revision,
    changedAtMs,
    ...(value !== undefined && { value: recordedValue(value) }),
    ...(rejection !== undefined && { code: rejection.code }),
    ...(expiresAtMs !== undefined && { expiresAtMs }),
    ...(deadlineAtMs !== undefined && { deadlineAtMs }),
  };
};

export const futuresOf = (futures: readonly Future[]): HistoryFuture[] =>
  futures.map((future) => ({ key: future.key, seen: seenOf(future) }));

export const historyOf = (operation: Operation): HistoryWrite => {
  const { kind, key, preconditions } = operation;
  const base = { kind, key, ...preconditions };
  switch (operation.kind) {
    case 'declare': {
      const { renew, tied, deadlineMs } = operation;
      return { ...base, renew, tied, ...(deadlineMs !== undefined && { deadlineMs }) };
    }
    case 'resolve': {
      const { value, supersede, ttlMs } = operation;
      return {
        ...base,
        value: recordedValue(value),
        supersede,
        ...(ttlMs !== undefined && { ttlMs }),
      };
    }
    case 'reject': {
      const { rejection, supersede, ttlMs } = operation;
      return { ...base, code: rejection.code, supersede, ...(ttlMs !== undefined && { ttlMs }) };
    }
    case 'delete':
      return base;
    case 'touch':
      return { ...base, ttlMs: operation.ttlMs };
    default:
      return operation satisfies never;
  }
};
