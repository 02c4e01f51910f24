import { isObject } from '../../lib/values/index.ts';
import { asLogIndex, asTerm } from '../raft/index.ts';
import type { LogIndex, Term } from '../raft/index.ts';

/** The metadata in a snapshot file. */
export interface SnapshotFileInfo {
  /** The cluster from which it was taken. */
  readonly clusterId: string;
  readonly epoch: number;
  readonly revision: number;
  /** The last log entry whose changes are in it. */
  readonly index: LogIndex;
  readonly term: Term;
  /** When the file was written, by the writer's clock, in milliseconds since 1970. */
  readonly savedAtMs: number;
  /** How far cluster time was ahead of the servers' clocks; negative if it was behind. Absent if it was about right. */
  readonly timeAheadMs?: number | undefined;
  /** Only in a scheduled backup, where it stands in for a clock that may be set back. */
  readonly series?: SeriesPlace | undefined;
}

interface SeriesPlace {
  /** Tells the data of the server that has saved the backup from earlier data of that server. */
  readonly id: number;
  /** Higher than that of all earlier backups in the series, and not below the time in milliseconds since 1970. */
  readonly order: number;
}

/** The same as plain numbers, which the writer checks. */
export type UncheckedSnapshotInfo = Omit<SnapshotFileInfo, 'index' | 'term'> & {
  readonly index: number;
  readonly term: number;
};

export interface SnapshotFileSummary extends SnapshotFileInfo {
  readonly records: number;
  /** The size of the whole file. */
  readonly bytes: number;
  /** The public keys that an encrypted file was made for. Absent if it is not encrypted, or if another program did it. */
  readonly encryptedFor?: readonly string[];
}

const isSeriesPlace = (value: unknown): value is SeriesPlace =>
  isObject(value) && Number.isSafeInteger(value['id']) && Number.isSafeInteger(value['order']);

/** Validates parsed metadata. Throws if it is invalid. */
export const checkedInfo = (value: unknown): SnapshotFileInfo => {
  if (typeof value !== 'object' || value === null) throw new TypeError('not an object');
  const fields = new Map<string, unknown>(Object.entries(value));
  const number = (name: string, min: number): number => {
    const found = fields.get(name);
    if (typeof found !== 'number' || !Number.isSafeInteger(found) || found < min)
      throw new RangeError(`${name} is ${String(found)}, not a whole number of at least ${min}`);
    return found;
  };
  const clusterId = fields.get('clusterId');
  if (typeof clusterId !== 'string' || clusterId === '') throw new TypeError('it has no cluster id');
  const series = fields.get('series');
  return {
    clusterId,
    epoch: number('epoch', 1),
    revision: number('revision', 0),
    index: asLogIndex(number('index', 1)),
    term: asTerm(number('term', 1)),
    savedAtMs: number('savedAtMs', 0),
    ...(fields.get('timeAheadMs') !== undefined && {
      timeAheadMs: number('timeAheadMs', Number.MIN_SAFE_INTEGER),
    }),
    ...(isSeriesPlace(series) && { series }),
  };
};
