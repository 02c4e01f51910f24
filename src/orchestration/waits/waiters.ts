/**
 * Lists who is waiting, by merging two sources that can describe the same wait.
 *
 * An open await is a request that a server is holding. A waiting record is a future in which a client lists its waits, and the keys that it
 * owes (will publish afterwards). Such a client can also await the record's verdict key, through which the servers fail a wait that can
 * never finish.
 */
import type { OpenAwait } from '../../protocol/index.ts';
import { verdictKey } from '../../protocol/keys/index.ts';
import { matches, overlaps, parsePattern, type Pattern } from '../../protocol/scopes/index.ts';
import type { Wait } from '../../protocol/waiting/index.ts';
import type { StoredRecord } from './wait-graph.ts';

/** One wait of one client. */
export interface Waiter {
  readonly principal: string;
  readonly sinceMs: number;
  readonly wait: Wait;
  /** The number of awaited keys that the reader may not see. */
  readonly hidden: number;
  /** The server that holds the await. Absent if the wait is known only from its record. */
  readonly open?: Pick<OpenAwait, 'server' | 'clientName'>;
  /** The id of the waiting Puppet run, if any. */
  readonly run?: string;
  /** `record` and `index` identify the wait in the wait graph. */
  readonly record: string;
  readonly index: number;
}

export interface KnownWaits {
  readonly awaits: readonly OpenAwait[];
  readonly records: readonly StoredRecord[];
  /** When the record with this key was written. */
  readonly writtenAtMs: (record: string) => number | undefined;
}

/** Represents an await as a waiting record that owes no keys. */
const recordOfAwait = (openAwait: OpenAwait, serial: number): StoredRecord => ({
  key: `open/${serial}`,
  revision: 1,
  principal: openAwait.principal,
  record: { waits: [waitOfAwait(openAwait)], owes: [] },
});

const waitOfAwait = ({ alternatives, pattern, atLeast, leastGeneration }: OpenAwait): Wait => {
  const options = {
    ...(atLeast !== undefined && { atLeast }),
    ...(leastGeneration !== undefined && { leastGeneration }),
  };
  return pattern === undefined
    ? { kind: 'sets', sets: alternatives.map(({ keys }) => keys), ...options }
    : { kind: 'pattern', pattern, ...options };
};

const matchesFilter = (wait: Wait, filter: Pattern): boolean => {
  if (wait.kind === 'sets') return wait.sets.some((set) => set.some((key) => matches(filter, key)));
  const parsed = parsePattern(wait.pattern);
  return parsed.ok && overlaps(filter, parsed.pattern);
};

/** An await and the record's wait that describes it get the same id. */
const idOfWait = (principal: string, wait: Wait): string =>
  [principal, ...(wait.kind === 'sets' ? wait.sets.flat().toSorted() : [wait.pattern])].join(' ');

/** Returns a function that finds the waiting record that describes an await: by the record's verdict key, or else by the awaited keys. */
const recordFinder = (
  records: readonly StoredRecord[],
): ((openAwait: OpenAwait) => StoredRecord | undefined) => {
  const byVerdictKey = new Map<string, StoredRecord>();
  const byWaitId = new Map<string, StoredRecord>();
  for (const stored of records) {
    byVerdictKey.set(verdictKey(stored.key), stored);
    for (const wait of stored.record.waits) byWaitId.set(idOfWait(stored.principal, wait), stored);
  }
  return (openAwait) => {
    const awaitedKeys = openAwait.alternatives.flatMap(({ keys }) => keys);
    for (const key of awaitedKeys) if (byVerdictKey.has(key)) return byVerdictKey.get(key);
    return byWaitId.get(idOfWait(openAwait.principal, waitOfAwait(openAwait)));
  };
};

const waiterOfAwait = (openAwait: OpenAwait, recordKey: string): Waiter => ({
  principal: openAwait.principal,
  sinceMs: openAwait.sinceMs,
  wait: waitOfAwait(openAwait),
  hidden: openAwait.alternatives.reduce((sum, set) => sum + set.hidden, 0),
  open: openAwait,
  record: recordKey,
  index: 0,
});

/**
 * Lists each await that no record describes, and then the records' waits that match `filter`. Also returns a synthetic record for each of
 * those awaits, which the caller adds to the wait graph.
 */
export const waitersFor = (
  filter: Pattern,
  { awaits, records, writtenAtMs }: KnownWaits,
): { readonly waiters: readonly Waiter[]; readonly syntheticRecords: readonly StoredRecord[] } => {
  const findRecord = recordFinder(records);
  const awaitByRecord = new Map<string, OpenAwait>();
  const syntheticRecords: StoredRecord[] = [];
  const waiters: Waiter[] = [];
  for (const openAwait of awaits) {
    const stored = findRecord(openAwait);
    if (stored === undefined) {
      const syntheticRecord = recordOfAwait(openAwait, syntheticRecords.length);
      syntheticRecords.push(syntheticRecord);
      waiters.push(waiterOfAwait(openAwait, syntheticRecord.key));
    } else {
      // This await only adds its server and client name to the record's waits, below.
      awaitByRecord.set(stored.key, openAwait);
    }
  }
  for (const { key, principal, record } of records) {
    const openAwait = awaitByRecord.get(key);
    for (const [index, wait] of record.waits.entries()) {
      if (!matchesFilter(wait, filter)) continue;
      const sinceMs = writtenAtMs(key) ?? openAwait?.sinceMs ?? 0;
      waiters.push({
        principal,
        sinceMs,
        wait,
        hidden: 0,
        record: key,
        index,
        ...(openAwait !== undefined && { open: openAwait }),
        ...(record.run !== undefined && { run: record.run }),
      });
    }
  }
  return { waiters, syntheticRecords };
};
