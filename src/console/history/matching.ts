/** Finds the history's entries that match a query and that the reader may see, newest first. */
import { wildcardMatcher } from '../../orchestration/plans/language/index.ts';
import { principalDisplayName } from '../../orchestration/waits/index.ts';
import type { HistoryDatabase } from './database.ts';
import type { Index } from './rows.ts';
import type { HistoryEntry, HistoryStatus } from './entries.ts';
import { shownEntry, timePrefix, worstOutcomeByNode, type EntrySummary } from './records.ts';
import { normalisedName } from './spellings.ts';
import { mayRead, withVisibleActions, type HistoryReader } from './visibility.ts';

/** An entry must match all fields. Names match regardless of case and encoding, and a `*` in them matches any text. */
export interface HistoryQuery {
  readonly node?: string | undefined;
  readonly plan?: string | undefined;
  /** 'realm:name' or 'name', of anyone who started, triggered, answered, cancelled or altered the run. */
  readonly person?: string | undefined;
  /** A part of one parameter's `NAME=VALUE`. */
  readonly parameter?: string | undefined;
  readonly status?: HistoryStatus | undefined;
  readonly boltProcess?: string | undefined;
  /** Only the reruns of this change. */
  readonly change?: string | undefined;
  /** The start is at or after `fromMs`, and before `untilMs`. */
  readonly fromMs?: number | undefined;
  readonly untilMs?: number | undefined;
}

export interface Match {
  readonly entry: HistoryEntry;
  readonly summary: EntrySummary;
}

/** Sorts after every entry id. */
export const noUpperBound = '~';

/** Each index costs a read for every batch. A pattern with more names matches many entries, so a scan of all soon finds them. */
const mergedIndexesMax = 50;

/** Chooses the indexes to scan. `database.ts` explains their names. */
const indexesFor = (
  database: HistoryDatabase,
  { boltProcess, change, node, person, plan, status }: HistoryQuery,
): readonly Index[] => {
  if (boltProcess !== undefined) return [`b/${boltProcess}`];
  if (change !== undefined) return [`c/${change}`];
  const candidates = [
    node === undefined ? undefined : database.indexesNamed('n', node),
    status === 'running' ? (['o'] as const) : undefined,
    person === undefined ? undefined : database.indexesNamed('u', person),
    plan === undefined ? undefined : database.indexesNamed('p', plan),
  ];
  return candidates.find((indexes) => indexes !== undefined && indexes.length <= mergedIndexesMax) ?? ['s'];
};

export const matchesName = (name: string, wanted: string | undefined): boolean =>
  wanted === undefined || wanted === name || wildcardMatcher(normalisedName(wanted))(normalisedName(name));

const matchesPerson = (
  { startedBy, triggeredBy, actions }: EntrySummary,
  person: string | undefined,
): boolean => {
  if (person === undefined) return true;
  const isPerson = (by: string | undefined): boolean =>
    by !== undefined && (matchesName(principalDisplayName(by), person) || matchesName(by, person));
  return isPerson(startedBy) || isPerson(triggeredBy) || actions.some(({ by }) => isPerson(by));
};

/** Applies the filters that need only the summary, and that the scanned index may not cover. */
const matchesSummary = (summary: EntrySummary, { plan, person, status, change }: HistoryQuery): boolean =>
  matchesName(summary.plan, plan) &&
  (status === undefined || summary.status === status) &&
  (change === undefined || summary.rerun?.change === change) &&
  matchesPerson(summary, person);

const matchesParameter = (parameters: HistoryEntry['parameters'], wanted: string | undefined): boolean => {
  if (wanted === undefined) return true;
  const matches = wildcardMatcher(`*${wanted.toLowerCase()}*`);
  return Object.entries(parameters ?? {}).some(([name, text]) => matches(`${name}=${text}`.toLowerCase()));
};

/** The outcome on the first node that matches, which is empty while it is unknown. Undefined if no node matches. */
const statusOnNode = async (
  database: HistoryDatabase,
  id: string,
  wanted: string,
): Promise<string | undefined> => {
  const details = (await database.details(id)) ?? { steps: [] };
  for (const [node, { status = '' }] of worstOutcomeByNode(details))
    if (matchesName(node, wanted)) return status;
  return undefined;
};

/** Only runs of published plans record parameters. */
const parametersOf = async (
  database: HistoryDatabase,
  { id, version, parameters }: EntrySummary,
): Promise<HistoryEntry['parameters']> =>
  version === undefined ? undefined : (parameters ?? (await database.details(id))?.parameters);

/** `after`: only the entries that are older than the one with this id. */
export async function* matchingEntries(
  database: HistoryDatabase,
  reader: HistoryReader,
  query: HistoryQuery,
  after = noUpperBound,
): AsyncGenerator<Match, void, undefined> {
  const { node, person, parameter, fromMs, untilMs } = query;
  const until = untilMs === undefined ? noUpperBound : timePrefix(untilMs);
  const range = { from: timePrefix(fromMs ?? 0), before: after < until ? after : until };
  const indexes = indexesFor(database, query);
  const isScanningNodes = indexes[0]?.startsWith('n/') === true;
  for await (const batch of database.find(indexes, range))
    for (const { summary, indexValue } of batch) {
      if (!matchesSummary(summary, query) || !mayRead(reader, summary)) continue;
      const visible = withVisibleActions(reader, summary);
      // Match the person again, because a search must not reveal who has answered a step that the reader cannot see.
      if (!matchesPerson(visible, person)) continue;
      const parameters = await parametersOf(database, summary);
      if (!matchesParameter(parameters, parameter)) continue;
      const entry = { ...shownEntry(visible), ...(parameters && { parameters }) };
      if (node === undefined) {
        yield { entry, summary };
        continue;
      }
      // A search for one node also shows that node's outcome, which is the value in its index.
      const nodeStatus = isScanningNodes ? indexValue : await statusOnNode(database, summary.id, node);
      if (nodeStatus === undefined) continue;
      yield { entry: nodeStatus === '' || node.includes('*') ? entry : { ...entry, nodeStatus }, summary };
    }
}
