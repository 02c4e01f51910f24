/** Exports the history as JSON or CSV, one entry at a time. */
import type { HistoryDatabase } from './database.ts';
import type { HistoryAction, HistoryEntry } from './entries.ts';
import { matchesName, matchingEntries, type HistoryQuery } from './matching.ts';
import { shownDetails } from './records.ts';
import { checkQuery, currencyOf, gapsOf } from './search.ts';
import type { HistoryReader } from './visibility.ts';

/** `csv` has a row for each entry, and `csv-nodes` one for each of its nodes. */
export type HistoryFormat = 'json' | 'csv' | 'csv-nodes';

export interface HistoryExport {
  readonly contentType: string;
  readonly fileName: string;
  readonly chunks: AsyncIterable<string>;
}

type Cell = string | number | boolean | undefined;

const month = '(?:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)[a-z]*';

/** Text that a spreadsheet would evaluate or convert. */
const autoConvertedPatterns: readonly RegExp[] = [
  // A formula, even after invisible characters or with a full-width sign: =A1, @SUM(A1)
  /^[\s\p{Cc}\p{Cf}]*[=+\-@＝＋－＠]/iu,
  // A leading tab, line break or apostrophe
  /^[\t\r\n']/iu,
  // A number, an amount, a numeric date or a time: 1.10, 1e5, $5, 2026-12-26, 9:30pm
  /^[\s$€£(.]*\d[\d\s.,:/%()-]*(?:e[+-]?\d+|[ap]m)?\s*$/iu,
  /^(?:true|false)$/iu,
  // A date with a number after the month: march1, 1 Dec 2026
  new RegExp(String.raw`^[\d\s./-]*${month}[\s./-]*\d[\d\s.,/-]*$`, 'iu'),
  // A date that ends with the month: 1-Dec
  new RegExp(String.raw`^\d+[\s./-]*${month}$`, 'iu'),
];

/**
 * Matches the position between a separator and a formula, as in `a;=A1`. A spreadsheet that splits at semicolons or tabs starts a new cell
 * there, even inside quotes.
 */
const formulaInside = /(?<=[;\t\r\n])(?=[ "]*[=+\-@])/g;

/** Quotes a CSV cell. An apostrophe is put before anything that a spreadsheet would evaluate or convert. */
const cellOf = (value: Cell): string => {
  if (typeof value !== 'string') return String(value ?? '');
  const text = value.replaceAll(formulaInside, "'");
  const prefix = autoConvertedPatterns.some((pattern) => pattern.test(text)) ? "'" : '';
  return `"${prefix}${text.replaceAll('"', '""')}"`;
};

const joinCells = (cells: readonly Cell[]): string => cells.map(cellOf).join(',');

/** Makes a row from parts that are already quoted. */
const row = (...parts: readonly string[]): string => `${parts.join(',')}\r\n`;

const time = (atMs: number | undefined): string | undefined =>
  atMs === undefined ? undefined : new Date(atMs).toISOString();

/** Who acted, and on what: 'alice (confirm)' for a step, or 'alice (3 nodes)'. */
const actionText = ({ by, step, nodes }: HistoryAction): string => {
  if (step !== undefined) return `${by} (${step})`;
  if (nodes !== undefined) return `${by} (${nodes.length} ${nodes.length === 1 ? 'node' : 'nodes'})`;
  return by;
};

const actionsText = (actions: readonly HistoryAction[], kind: string): string =>
  actions
    .filter((action) => action.kind === kind)
    .map(actionText)
    .join(', ');

const columns: Readonly<Record<string, (entry: HistoryEntry) => Cell>> = {
  started: ({ startedAtMs }) => time(startedAtMs),
  ended: ({ endedAtMs }) => time(endedAtMs),
  plan: ({ plan }) => plan,
  run: ({ run }) => run,
  title: ({ title }) => title,
  started_by: ({ startedBy }) => startedBy,
  status: ({ status }) => status,
  cause: ({ cause }) => cause,
  noop: ({ noop }) => noop,
  version: ({ version }) => version,
  commit: ({ commit }) => commit,
  nodes: ({ nodeCount }) => nodeCount,
  failed_nodes: ({ failedCount }) => failedCount,
  approved_by: ({ actions }) => actionsText(actions, 'approved'),
  refused_by: ({ actions }) => actionsText(actions, 'refused'),
  cancelled_by: ({ actions }) => actionsText(actions, 'cancelled'),
  partial: ({ isPartial }) => isPartial,
};

const nodeColumns = ['node', 'node_status', 'node_cause'];
const emptyNodeCells = joinCells(nodeColumns.map(() => undefined));

async function* csvChunks(
  database: HistoryDatabase,
  reader: HistoryReader,
  query: HistoryQuery,
  format: HistoryFormat,
): AsyncGenerator<string> {
  const hasRowPerNode = format === 'csv-nodes';
  const names = [...Object.keys(columns), ...(hasRowPerNode ? nodeColumns : []), 'parameters'];
  // Without the byte-order mark, Excel assumes a legacy encoding.
  yield `\uFEFF${names.join(',')}\r\n`;
  for await (const { entry } of matchingEntries(database, reader, query)) {
    const entryCells = joinCells(Object.values(columns).map((valueOf) => valueOf(entry)));
    // Only published plans record parameters, and none is sensitive.
    const parametersCell = cellOf(entry.parameters && JSON.stringify(entry.parameters));
    if (!hasRowPerNode) {
      yield row(entryCells, parametersCell);
      continue;
    }
    const details = await database.details(entry.id);
    const nodes = shownDetails(entry, details).nodes.filter(({ node }) => matchesName(node, query.node));
    const nodeRows = nodes.map(({ node, status, cause }) =>
      row(entryCells, joinCells([node, status, cause]), parametersCell),
    );
    // An entry without nodes still gets a row.
    yield nodeRows.length > 0 ? nodeRows.join('') : row(entryCells, emptyNodeCells, parametersCell);
  }
  // Finally, a row for each period in which the history may be incomplete.
  for (const { fromMs, untilMs, text } of await gapsOf(database, query)) {
    const gap: Readonly<Record<string, Cell>> = {
      started: time(fromMs),
      ended: time(untilMs),
      status: 'gap',
      cause: text,
    };
    yield row(joinCells(names.map((name) => gap[name])));
  }
}

async function* jsonChunks(
  database: HistoryDatabase,
  reader: HistoryReader,
  query: HistoryQuery,
): AsyncGenerator<string> {
  // Start with the object up to its open array, so that the entries can be streamed into it.
  yield JSON.stringify({ ...(await currencyOf(database)), entries: [] }).slice(0, -']}'.length);
  let separator = '\n';
  for await (const { entry } of matchingEntries(database, reader, query)) {
    yield separator + JSON.stringify(shownDetails(entry, await database.details(entry.id)));
    separator = ',\n';
  }
  yield `\n],"gaps":${JSON.stringify(await gapsOf(database, query))}}\n`;
}

export const exportOf = (
  database: HistoryDatabase,
  reader: HistoryReader,
  query: HistoryQuery,
  format: HistoryFormat,
): HistoryExport => {
  checkQuery(query);
  const isJson = format === 'json';
  return {
    contentType: isJson ? 'application/json' : 'text/csv; charset=utf-8',
    fileName: `futurestore-history.${isJson ? 'json' : 'csv'}`,
    chunks: isJson ? jsonChunks(database, reader, query) : csvChunks(database, reader, query, format),
  };
};
