/** Who waits, put together from what the servers know of open awaits and from the waiting records. */
import type { OpenAwait } from '../../protocol/index.ts';
import { verdictKey } from '../../protocol/keys/index.ts';
import { matches, overlaps, parsePattern, type Pattern } from '../../protocol/scopes/index.ts';
import type { Wait } from '../../protocol/waiting/index.ts';
import type { StoredRecord } from './wait-graph.ts';

/** One who waits, at one place. */
export interface Waiter {
  readonly principal: string;
  readonly sinceMs: number;
  readonly wait: Wait;
  /** Keys that the reader may not see. */
  readonly hidden: number;
  /** The server that knows of the wait. Absent: only the waiting record tells of it. */
  readonly open?: Pick<OpenAwait, 'server' | 'clientName'>;
  /** The run that waits, if it is one. */
  readonly run?: string;
  /** Where the graph of waits has it. */
  readonly record: string;
  readonly index: number;
}

export interface KnownWaits {
  readonly awaits: readonly OpenAwait[];
  readonly records: readonly StoredRecord[];
  /** When the record with this key was written. */
  readonly writtenAtMs: (record: string) => number | undefined;
}

/** An await as a waiting record, without debts: nobody depends on it. */
const recordOfAwait = (open: OpenAwait, number: number): StoredRecord => ({
  key: `open/${number}`,
  revision: 1,
  principal: open.principal,
  record: { waits: [waitOfAwait(open)], owes: [] },
});

const waitOfAwait = ({ alternatives, pattern, atLeast, leastGeneration }: OpenAwait): Wait => {
  const rest = {
    ...(atLeast !== undefined && { atLeast }),
    ...(leastGeneration !== undefined && { leastGeneration }),
  };
  return pattern === undefined
    ? { kind: 'sets', sets: alternatives.map(({ keys }) => keys), ...rest }
    : { kind: 'pattern', pattern, ...rest };
};

const isAsked = (wait: Wait, asked: Pattern): boolean => {
  if (wait.kind === 'sets') return wait.sets.some((set) => set.some((key) => matches(asked, key)));
  const parsed = parsePattern(wait.pattern);
  return parsed.ok && overlaps(asked, parsed.pattern);
};

/** The same for an await and for the wait of a record that tells of it. */
const idOfWait = (principal: string, wait: Wait): string =>
  [principal, ...(wait.kind === 'sets' ? wait.sets.flat().toSorted() : [wait.pattern])].join(' ');

/**
 * Whoever has a waiting record also awaits its keys, its verdict, or both together. Such an await is the same wait, and the record
 * tells more of it. So it only adds the server and the client's name.
 *
 * `own`: further records for the graph of waits, which stand for awaits without a record.
 */
export const waitersFor = (
  asked: Pattern,
  { awaits, records, writtenAtMs }: KnownWaits,
): { readonly waiters: readonly Waiter[]; readonly own: readonly StoredRecord[] } => {
  const byVerdict = new Map(records.map((stored) => [verdictKey(stored.key), stored]));
  const byWait = new Map(
    records.flatMap((stored) =>
      stored.record.waits.map((wait) => [idOfWait(stored.principal, wait), stored] as const),
    ),
  );
  const opens = new Map<string, OpenAwait>();
  const own: StoredRecord[] = [];
  const waiters: Waiter[] = [];
  for (const open of awaits) {
    const verdict = open.alternatives.flatMap(({ keys }) => keys).find((key) => byVerdict.has(key));
    const stored =
      verdict === undefined
        ? byWait.get(idOfWait(open.principal, waitOfAwait(open)))
        : byVerdict.get(verdict);
    if (stored !== undefined) {
      opens.set(stored.key, open);
      continue;
    }
    const record = recordOfAwait(open, own.length);
    own.push(record);
    const { principal, sinceMs } = open;
    const hidden = open.alternatives.reduce((sum, set) => sum + set.hidden, 0);
    waiters.push({ principal, sinceMs, wait: waitOfAwait(open), hidden, open, record: record.key, index: 0 });
  }
  for (const { key, principal, record } of records) {
    const open = opens.get(key);
    for (const [index, wait] of record.waits.entries()) {
      if (!isAsked(wait, asked)) continue;
      const sinceMs = writtenAtMs(key) ?? open?.sinceMs ?? 0;
      waiters.push({
        principal,
        sinceMs,
        wait,
        hidden: 0,
        record: key,
        index,
        ...(open !== undefined && { open }),
        ...(record.run !== undefined && { run: record.run }),
      });
    }
  }
  return { waiters, own };
};
