/**
 * Searches the console's archive of runs for the entries that match a query and that the reader may see.
 *
 * Entry ids start with their time, and are listed newest first, so the page `after` a cursor has smaller ids. Bolt starts a separate run
 * for each operation on one node; a search can group the runs of one Bolt process.
 */
import { boltGroupTitle } from '../../orchestration/plans/index.ts';
import { principalDisplayName } from '../../orchestration/waits/index.ts';
import type { Gap, HistoryDatabase, Index } from './database.ts';
import type { HistoryEntry, HistoryGap, HistoryStatus } from './entries.ts';
import { isEntryId, shownEntry, timePrefix, type EntrySummary } from './records.ts';
import { normalisedName } from './spellings.ts';
import { mayRead, withVisibleActions, type HistoryReader } from './visibility.ts';

/** An entry must match all fields. Names match regardless of case and encoding. */
export interface HistoryQuery {
  readonly node?: string | undefined;
  readonly plan?: string | undefined;
  /** 'realm:name' or 'name', of anyone who started, triggered, answered, cancelled or altered the run. */
  readonly person?: string | undefined;
  readonly status?: HistoryStatus | undefined;
  readonly boltProcess?: string | undefined;
  /** The start is at or after `fromMs`, and before `untilMs`. */
  readonly fromMs?: number | undefined;
  readonly untilMs?: number | undefined;
}

export interface PageQuery extends HistoryQuery {
  readonly after?: string | undefined;
  readonly limit?: number | undefined;
  /** Lists one entry for each Bolt process. */
  readonly group?: 'bolt' | undefined;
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
/** Sorts after every entry id. */
const noUpperBound = '~';

export const checkQuery = ({ after, limit = 1, fromMs = 0, untilMs = 0 }: PageQuery): void => {
  if (after !== undefined && !isEntryId(after))
    throw new HistoryQueryError('the cursor is not valid: use the value of "next" from the previous page');
  if (!Number.isInteger(limit) || limit < 1 || limit > historyPageMax)
    throw new HistoryQueryError(`the limit is ${limit}: use a whole number from 1 to ${historyPageMax}`);
  if (Number.isNaN(fromMs) || Number.isNaN(untilMs))
    throw new HistoryQueryError('the start or end of the time range is not a valid time');
};

/**
 * Chooses the indexes to scan: by Bolt process (`b`), node (`n`), running entries (`o`), person (`u`), plan (`p`), or all entries (`s`).
 */
const indexesFor = (
  database: HistoryDatabase,
  { boltProcess, node, person, plan, status }: HistoryQuery,
): readonly Index[] => {
  if (boltProcess !== undefined) return [`b/${boltProcess}`];
  if (node !== undefined) return database.indexesNamed('n', node);
  if (status === 'running') return ['o'];
  if (person !== undefined) return database.indexesNamed('u', person);
  return plan === undefined ? ['s'] : database.indexesNamed('p', plan);
};

export const matchesName = (name: string, wanted: string | undefined): boolean =>
  wanted === undefined || wanted === name || normalisedName(wanted) === normalisedName(name);

const matchesPerson = (
  { startedBy, triggeredBy, actions }: EntrySummary,
  person: string | undefined,
): boolean => {
  if (person === undefined) return true;
  const isPerson = (by: string | undefined): boolean =>
    by !== undefined && (matchesName(principalDisplayName(by), person) || matchesName(by, person));
  return isPerson(startedBy) || isPerson(triggeredBy) || actions.some(({ by }) => isPerson(by));
};

/** Applies the filters that the scanned index may not cover. */
const matchesFilters = (summary: EntrySummary, { node, plan, person, status }: HistoryQuery): boolean => {
  if (!matchesName(summary.plan, plan)) return false;
  if (status !== undefined && summary.status !== status) return false;
  // A search by node scans the node's index, unless it also names a Bolt process. So only Bolt runs can have the wrong node.
  if (summary.bolt !== undefined && !matchesName(summary.bolt.node, node)) return false;
  return matchesPerson(summary, person);
};

interface Match {
  readonly entry: HistoryEntry;
  readonly bolt: EntrySummary['bolt'];
}

export async function* matchingEntries(
  database: HistoryDatabase,
  reader: HistoryReader,
  query: PageQuery,
): AsyncGenerator<Match, void, undefined> {
  const { node, person, boltProcess, fromMs, untilMs, after = noUpperBound } = query;
  const until = untilMs === undefined ? noUpperBound : timePrefix(untilMs);
  const before = after < until ? after : until;
  const range = { from: timePrefix(fromMs ?? 0), before };
  for await (const batch of database.find(indexesFor(database, query), range))
    for (const { summary, indexValue } of batch) {
      if (!matchesFilters(summary, query) || !mayRead(reader, summary)) continue;
      const visible = withVisibleActions(reader, summary);
      // Match the person again, because a search must not reveal who has answered a step that the reader cannot see.
      if (!matchesPerson(visible, person)) continue;
      const { bolt } = summary;
      // A search by node also shows that node's outcome, which is the value in the node index.
      let nodeStatus: string | undefined;
      if (node !== undefined) {
        const isScanningNodeIndex = boltProcess === undefined;
        nodeStatus = isScanningNodeIndex
          ? indexValue
          : await database.nodeStatus(bolt?.node ?? '', summary.id);
      }
      const entry = shownEntry(visible);
      yield { entry: nodeStatus ? { ...entry, nodeStatus } : entry, bolt };
    }
}

/** Adds the summary of its Bolt process to an entry. Undefined if an earlier page has listed the process. */
const withGroup = async (
  entry: HistoryEntry,
  boltProcess: string,
  members: AsyncIterable<Match>,
  after = noUpperBound,
): Promise<HistoryEntry | undefined> => {
  const statuses: HistoryStatus[] = [];
  const nodes = new Set<string>();
  for await (const member of members) {
    const isOnEarlierPage = member.entry.id >= after;
    if (isOnEarlierPage) return undefined;
    statuses.push(member.entry.status);
    nodes.add(member.bolt?.node ?? '');
  }
  if (statuses.length <= 1) return entry;
  const failed = statuses.filter((status) => status !== 'ok' && status !== 'running');
  const groupStatus = failed[0] ?? (statuses.includes('running') ? 'running' : 'ok');
  const title = boltGroupTitle(statuses.length, [...nodes], failed.length);
  return { ...entry, group: { boltProcess, title, status: groupStatus, nodeCount: nodes.size } };
};

/** The matching entries. With `query.group`, the newest entry of a Bolt process stands for all of them. */
async function* groupedEntries(
  database: HistoryDatabase,
  reader: HistoryReader,
  query: PageQuery,
): AsyncGenerator<HistoryEntry> {
  const seenProcesses = new Set<string>();
  for await (const { entry, bolt } of matchingEntries(database, reader, query)) {
    if (bolt === undefined || query.group === undefined) {
      yield entry;
      continue;
    }
    if (seenProcesses.has(bolt.process)) continue;
    seenProcesses.add(bolt.process);
    // Without the cursor, this finds the process's entries on all pages.
    const members = matchingEntries(database, reader, {
      ...query,
      boltProcess: bolt.process,
      after: undefined,
    });
    const grouped = await withGroup(entry, bolt.process, members, query.after);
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

export const coverageOf = async (
  database: HistoryDatabase,
  { fromMs = -Infinity, untilMs = Infinity }: HistoryQuery,
): Promise<Coverage> => {
  const { currentAsOfMs } = (await database.progress()) ?? {};
  const gaps = (await database.gaps()).filter((gap) => gap.untilMs >= fromMs && (gap.fromMs ?? 0) < untilMs);
  return {
    gaps: mergeGaps(gaps).map((gap) => ({ ...gap, text: gapText(gap) })),
    ...(currentAsOfMs !== undefined && { currentAsOfMs }),
  };
};

export const searchPage = async (
  database: HistoryDatabase,
  reader: HistoryReader,
  query: PageQuery,
): Promise<HistoryPage> => {
  checkQuery(query);
  const { limit = 50 } = query;
  const coverage = await coverageOf(database, query);
  const entries: HistoryEntry[] = [];
  for await (const entry of groupedEntries(database, reader, query)) {
    // If the page is already full, this further entry shows that there is a next page.
    const lastOfFullPage = entries[limit - 1];
    if (lastOfFullPage !== undefined) return { entries, next: lastOfFullPage.id, ...coverage };
    entries.push(entry);
  }
  return { entries, ...coverage };
};
