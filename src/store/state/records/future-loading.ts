/** The temporary state of the table of futures while it is loaded from disk, and the steps that compare it with the other tables. */
import type { SessionId } from '../types.ts';
import type { Counters } from './counters.ts';
import { keyRecordPrefix } from './key-record-codec.ts';
import type { KeyRecord } from './key-record.ts';
import type { SessionTable } from './sessions.ts';
import { damaged } from './state-table.ts';

/** What `FutureTable.load` collects for `finishLoad`. The table refers to each key by a number, its row. */
export interface Loading {
  /** The greatest key loaded so far. */
  lastKey: string;
  /** Each row's revision. */
  readonly revisions: number[];
  /** The pending futures that are tied to a session: they are rejected when it ends. */
  readonly ties: { readonly record: KeyRecord; readonly session: SessionId }[];
  readonly deletions: KeyRecord[];
  /** Parallel arrays: the rows that need a timer, and their due times. */
  readonly timerRows: number[];
  readonly dueTimesMs: number[];
}

export const startLoading = (): Loading => ({
  lastKey: '',
  revisions: [],
  ties: [],
  deletions: [],
  timerRows: [],
  dueTimesMs: [],
});

/** How many rows `finishLoad` indexes between two yields. At 0.25 µs each, that takes a few milliseconds. */
const rowsPerStep = 16_384;

export const isTimeToYield = (index: number): boolean => index % rowsPerStep === rowsPerStep - 1;

/** The records of deletions up to the revision `forgottenUpTo` were removed from the disk, so finding one means that it is damaged. */
export const checkLoadedDeletions = ({ deletions }: Loading, { forgottenUpTo }: Counters): void => {
  for (const { key, revision } of deletions) {
    if (revision <= forgottenUpTo)
      throw damaged(`${keyRecordPrefix}${key}`, 'is a deletion that was forgotten');
  }
};

/** Links each tied future with its session, of which the disk record has only the id. */
export const tieLoadedFutures = ({ ties }: Loading, sessions: SessionTable): void => {
  for (const { record, session: sessionId } of ties) {
    // The future may have expired already although its record on disk still says pending.
    if (record.future?.state !== 'pending') continue;
    const session = sessions.find(sessionId);
    if (session === undefined)
      throw damaged(`${keyRecordPrefix}${record.key}`, 'is tied to a session that does not exist');
    record.tied = session;
    session.tiedKeys ??= new Set();
    session.tiedKeys.add(record);
  }
};
