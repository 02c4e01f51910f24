/**
 * Searches the console's archive of runs for the entries that match a query and that the reader may see.
 *
 * Entry ids start with their time, and are listed newest first, so the page `after` a cursor has smaller ids. Bolt starts a separate run
 * for each operation on one node; a search can group the runs of one Bolt process, and the reruns of one change.
 */
import { boltGroupTitle } from '../../orchestration/plans/model/index.ts';
import type { HistoryDatabase } from './database.ts';
import type { HistoryEntry, HistoryGap, HistoryStatus } from './entries.ts';
import { matchingEntries, noUpperBound, type HistoryQuery, type Match } from './matching.ts';
import { isEntryId } from './records.ts';
import type { Gap } from './rows.ts';
import type { HistoryReader } from './visibility.ts';

export interface PageQuery extends HistoryQuery {
  readonly after?: string | undefined;
  readonly limit?: number | undefined;
  /** Lists one entry for each Bolt process and, with `all`, for the reruns of each change. */
  readonly group?: 'bolt' | 'all' | undefined;
}

/** How complete the archive is. A gap is a period from which runs may be missing. */
interface Coverage {
  /** The gaps that overlap the query's time range. */
  readonly gaps: readonly HistoryGap[];
  /** The console has archived everything before this time. Absent if it has never caught up with the servers. */
  readonly currentAsOfMs?: number;
}

export interface HistoryPage extends Coverage {
  /** The newest first. */
  readonly entries: readonly HistoryEntry[];
  /** The `after` of the next page: the id of this page's last entry. */
  readonly next?: string;
}

export class HistoryQueryError extends Error {
  override readonly name = 'HistoryQueryError';
}

const hourMs = 3600 * 1000;
const historyPageMax = 500;

export const checkQuery = ({ after, limit = 1, fromMs = 0, untilMs = 0 }: PageQuery): void => {
  if (after !== undefined && !isEntryId(after))
    throw new HistoryQueryError('the cursor is not valid: use the value of "next" from the previous page');
  if (!Number.isInteger(limit) || limit < 1 || limit > historyPageMax)
    throw new HistoryQueryError(`the limit is ${limit}: use a whole number from 1 to ${historyPageMax}`);
  if (Number.isNaN(fromMs) || Number.isNaN(untilMs))
    throw new HistoryQueryError('the start or end of the time range is not a valid time');
};

/** The query that selects the members of the entry's group. Undefined if the search does not group it. */
const groupQueryOf = (
  { summary: { bolt, rerun } }: Match,
  { group }: PageQuery,
): HistoryQuery | undefined => {
  if (group !== undefined && bolt !== undefined) return { boltProcess: bolt.process };
  return group === 'all' && rerun?.change !== undefined ? { change: rerun.change } : undefined;
};

/** Adds the summary of its group to an entry. Undefined if an earlier page has listed the group. */
const withGroup = async (
  { entry, summary: { bolt, rerun } }: Match,
  members: AsyncIterable<Match>,
  after = noUpperBound,
): Promise<HistoryEntry | undefined> => {
  const statuses: HistoryStatus[] = [];
  const nodes = new Set<string>();
  for await (const { summary } of members) {
    const isOnEarlierPage = summary.id >= after;
    if (isOnEarlierPage) return undefined;
    statuses.push(summary.status);
    nodes.add((summary.bolt ?? summary.rerun)?.node ?? '');
  }
  if (statuses.length <= 1) return entry;
  const failed = statuses.filter((status) => status !== 'ok' && status !== 'running');
  const status: HistoryStatus = failed[0] ?? (statuses.includes('running') ? 'running' : 'ok');
  const common = { status, nodeCount: nodes.size };
  if (bolt !== undefined) {
    const title = boltGroupTitle(statuses.length, [...nodes], failed.length);
    return { ...entry, group: { boltProcess: bolt.process, title, ...common } };
  }
  const title = `${statuses.length} reruns${failed.length > 0 ? `, ${failed.length} not ok` : ''}: ${rerun?.reason}`;
  return { ...entry, reruns: { change: rerun?.change ?? '', title, ...common } };
};

/** The matching entries. With `query.group`, the newest entry of a group stands for all of them. */
async function* groupedEntries(
  database: HistoryDatabase,
  reader: HistoryReader,
  query: PageQuery,
): AsyncGenerator<HistoryEntry> {
  const seenGroups = new Set<string>();
  for await (const match of matchingEntries(database, reader, query, query.after)) {
    const groupQuery = groupQueryOf(match, query);
    if (groupQuery === undefined) {
      yield match.entry;
      continue;
    }
    const groupId = JSON.stringify(groupQuery);
    if (seenGroups.has(groupId)) continue;
    seenGroups.add(groupId);
    // Without the cursor, this finds the group's entries on all pages.
    const members = matchingEntries(database, reader, { ...query, ...groupQuery });
    const grouped = await withGroup(match, members, query.after);
    if (grouped !== undefined) yield grouped;
  }
}

const timeText = (atMs: number): string =>
  `${new Date(atMs).toISOString().slice(0, 16).replace('T', ' ')} UTC`;

const gapText = ({ reason, fromMs = 0, untilMs }: Gap): string => {
  const between = `between ${timeText(fromMs)} and ${timeText(untilMs)}`;
  switch (reason) {
    case 'before_first_start':
      return `This console started its history at ${timeText(untilMs)}. For earlier runs, it has only what the servers still had then.`;
    case 'runs_missing':
      return `Runs, approvals and cancellations ${between} may be missing: the servers deleted their events before this console could read them.`;
    case 'details_missing':
      return `This console could not read some of the runs that were in progress ${between}. They are marked as partial, and a search by node may omit them.`;
    case 'restored':
      return `The cluster was restored or replaced ${between}. Runs of that time may be missing.`;
    case 'retention':
      return `Entries that started before ${timeText(untilMs)} have been deleted, as history.retain_days specifies.`;
    case 'damaged':
      return `This console found damage in its history at ${timeText(untilMs)}. Earlier entries, or their output, may be missing.`;
    default:
      return reason satisfies never;
  }
};

/** Joins the gaps of one reason that are less than an hour apart. */
const mergeGaps = (gaps: readonly Gap[]): readonly Gap[] => {
  const merged: Gap[] = [];
  for (const gap of gaps) {
    const index = merged.findLastIndex(({ reason }) => reason === gap.reason);
    const last = merged[index];
    if (last === undefined || (gap.fromMs ?? 0) - last.untilMs >= hourMs) merged.push(gap);
    else merged[index] = { ...last, untilMs: Math.max(last.untilMs, gap.untilMs) };
  }
  return merged;
};

/** Call it before reading the entries, which it vouches for. */
export const currencyOf = async (database: HistoryDatabase): Promise<Omit<Coverage, 'gaps'>> => {
  const { currentAsOfMs } = (await database.progress()) ?? {};
  return currentAsOfMs === undefined ? {} : { currentAsOfMs };
};

/** Call it after reading the entries, because that may find damage. */
export const gapsOf = async (
  database: HistoryDatabase,
  { fromMs = -Infinity, untilMs = Infinity }: HistoryQuery,
): Promise<readonly HistoryGap[]> => {
  const gaps = (await database.gaps()).filter((gap) => gap.untilMs >= fromMs && (gap.fromMs ?? 0) < untilMs);
  return mergeGaps(gaps).map((gap) => ({ ...gap, text: gapText(gap) }));
};

export const searchPage = async (
  database: HistoryDatabase,
  reader: HistoryReader,
  query: PageQuery,
): Promise<HistoryPage> => {
  checkQuery(query);
  const { limit = 50 } = query;
  const currency = await currencyOf(database);
  const coverage = async (): Promise<Coverage> => ({ gaps: await gapsOf(database, query), ...currency });
  const entries: HistoryEntry[] = [];
  for await (const entry of groupedEntries(database, reader, query)) {
    // If the page is already full, this further entry shows that there is a next page.
    const lastOfFullPage = entries[limit - 1];
    if (lastOfFullPage !== undefined) return { entries, next: lastOfFullPage.id, ...(await coverage()) };
    entries.push(entry);
  }
  return { entries, ...(await coverage()) };
};
