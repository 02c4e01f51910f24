/** The keys of the history's entries and gaps, which `database.ts` lists, and the checksums of their values. */
import { verifyText, withTextChecksum } from '../../lib/checksums/index.ts';
import { principalDisplayName } from '../../orchestration/waits/index.ts';
import type { HistoryGap } from './entries.ts';
import { timePrefix, worstOutcomeByNode, type EntryDetails, type EntrySummary } from './records.ts';
import type { NameKind } from './spellings.ts';

export interface Progress {
  readonly clusterId: string;
  /** The id of the last archived event, or 'start'. */
  readonly after: string;
  /** Everything that happened before this time has been handled. Absent until the first catch-up is complete. */
  readonly currentAsOfMs?: number;
}

export type Gap = Omit<HistoryGap, 'text'>;

/** A key prefix, without the final `/ID`. `NameKind` is `n`, `p` or `u`. */
export type Index = 's' | 'o' | `${NameKind | 'r' | 'b' | 'c'}/${string}`;

const indexesOf = ({
  plan,
  run,
  startedBy,
  triggeredBy,
  actions,
  bolt,
  rerun,
}: EntrySummary): readonly Index[] => {
  const people = [startedBy, triggeredBy, ...actions.map(({ by }) => by)].filter((by) => by !== undefined);
  const indexes: Index[] = [`p/${plan}`];
  if (bolt !== undefined) indexes.push(`b/${bolt.process}`);
  if (rerun?.change !== undefined) indexes.push(`c/${rerun.change}`);
  if (run !== undefined) indexes.push(`r/${run}`);
  // A person can be found both as `realm:name` and by the name alone.
  const names = new Set(people.flatMap((principal) => [principal, principalDisplayName(principal)]));
  for (const name of names) indexes.push(`u/${name}`);
  return indexes;
};

/** Every key that an entry may have. */
export const keysOfEntry = (summary: EntrySummary, details: EntryDetails | undefined): readonly string[] => {
  const prefixes: string[] = ['s', 'd', 'o', 'q', 'z', ...indexesOf(summary)];
  if (details !== undefined)
    for (const node of worstOutcomeByNode(details).keys()) prefixes.push(`n/${node}`);
  return prefixes.map((prefix) => `${prefix}/${summary.id}`);
};

export const gapKey = ({ reason, fromMs = 0 }: Gap): string => `g/${timePrefix(fromMs)}${reason}`;

/** The keys and values under which searches find the entry. */
export const indexRowsOf = (
  summary: EntrySummary,
  details: EntryDetails | undefined,
): readonly (readonly [key: string, value: string])[] => {
  const rows = indexesOf(summary).map((index): [string, string] => [`${index}/${summary.id}`, '']);
  if (summary.status === 'running') rows.push([`o/${summary.id}`, '']);
  for (const [node, { status = '' }] of details === undefined ? [] : worstOutcomeByNode(details))
    rows.push([`n/${node}/${summary.id}`, status]);
  return rows;
};

export class DamagedRecordError extends Error {
  override readonly name = 'DamagedRecordError';

  constructor(key: string) {
    super(`the record ${JSON.stringify(key)} is not as it was written`);
  }
}

export const encodeRecord = (key: string, value: unknown): string =>
  withTextChecksum(key, JSON.stringify(value));

/** Throws a `DamagedRecordError`. A record in the first format has no checksum. */
export const decodeRecord = (key: string, record: string): unknown => {
  try {
    return JSON.parse(verifyText(key, record) ?? '');
  } catch {
    throw new DamagedRecordError(key);
  }
};
