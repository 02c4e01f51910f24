/**
 * Summarizes the rows of a PuppetDB query as the answer that the store keeps. When the answer changes, the nodes whose catalogs used the
 * query must run Puppet again. A collection is a query for exported resources.
 *
 * The answer has one entry, called a source, for each node that contributes rows. A source has a digest of the node's rows, the digest
 * before their last change, and a description of that change. The most recently changed sources come first.
 */
import { sumOfDigests } from './digests.ts';
import type { Answer, Source } from './records.ts';

export interface AnswerRow {
  /** Empty if the row names no node. */
  readonly node: string;
  readonly digest: number;
  /** `Type[title]`, in a collection. */
  readonly resource?: string;
}

interface QueryResult extends Pick<Answer, 'asOfMs' | 'isCollection'> {
  readonly rows: readonly AnswerRow[];
  /** The rows that the query returned last time. They are kept only in memory, and so are undefined after a restart. */
  readonly earlierRows: readonly AnswerRow[] | undefined;
}

/** How many changes keep their description, and how many removed nodes stay listed. */
const recentMax = 100;
const resourceLengthMax = 200;
const digestOfNoRows = 0;

const byNode = (rows: readonly AnswerRow[]): ReadonlyMap<string, readonly AnswerRow[]> => {
  const groups = new Map<string, AnswerRow[]>();
  for (const row of rows) {
    const group = groups.get(row.node);
    if (group === undefined) groups.set(row.node, [row]);
    else group.push(row);
  }
  return groups;
};

const digestOf = (rows: readonly AnswerRow[]): number => sumOfDigests(rows.map(({ digest }) => digest));

const without = (rows: readonly AnswerRow[], others: readonly AnswerRow[]): readonly AnswerRow[] => {
  const digests = new Set(others.map(({ digest }) => digest));
  return rows.filter(({ digest }) => !digests.has(digest));
};

/** Such as `web1 exported Host[web1] and 2 more`. Undefined unless the rows are resources. */
const describeRows = (verb: string, [first, ...others]: readonly AnswerRow[]): string | undefined => {
  if (first?.resource === undefined) return undefined;
  const more = others.length > 0 ? ` and ${others.length} more` : '';
  return `${first.node} ${verb} ${first.resource.slice(0, resourceLengthMax)}${more}`;
};

/** Describes a node's new rows or, if it has none, its removed rows. */
const changeText = (before: readonly AnswerRow[], after: readonly AnswerRow[]): string | undefined => {
  const added = without(after, before);
  const [firstAdded] = added;
  if (firstAdded === undefined) return describeRows('no longer exports', without(before, after));
  const wasExportedBefore = before.some(({ resource }) => resource === firstAdded.resource);
  return describeRows(wasExportedBefore ? 'changed' : 'exported', added);
};

/** Keeps the answer small: beyond the most recent changes, drops the descriptions and the nodes that have no rows any more. */
const withoutOldDetails = (sources: readonly Source[]): readonly Source[] => {
  const recent = sources.slice(0, recentMax);
  const older = sources
    .slice(recentMax)
    .filter(({ digest }) => digest !== digestOfNoRows)
    .map(({ name, digest, previous, atMs }) => ({ name, digest, previous, atMs }));
  return [...recent, ...older];
};

/** Builds the next answer. If nothing has changed, its `sources` is the stored array itself, so callers can compare by identity. */
export const nextAnswer = (
  stored: Answer | undefined,
  { asOfMs, isCollection, rows, earlierRows = [] }: QueryResult,
): Answer => {
  const rowsByNode = byNode(rows);
  const earlierRowsByNode = byNode(earlierRows);
  const storedByNode = new Map(stored?.sources.map((source) => [source.name, source]));
  const allNodes = new Set([...rowsByNode.keys(), ...storedByNode.keys()]);
  // In the first answer, the time of the change is unknown.
  const atMs = stored === undefined ? 0 : asOfMs;
  const changed = new Map<string, Source>();
  for (const name of allNodes) {
    const before = earlierRowsByNode.get(name) ?? [];
    const after = rowsByNode.get(name) ?? [];
    const storedDigest = storedByNode.get(name)?.digest ?? digestOfNoRows;
    const digest = digestOf(after);
    if (digest === storedDigest) continue;
    // The change can be described only if the earlier rows are those from which the stored digest was computed.
    const text = digestOf(before) === storedDigest ? changeText(before, after) : undefined;
    changed.set(name, { name, digest, previous: storedDigest, atMs, ...(text !== undefined && { text }) });
  }
  if (changed.size === 0) return { asOfMs, isCollection, sources: stored?.sources ?? [] };
  const unchanged = [...storedByNode.values()].filter(({ name }) => !changed.has(name));
  return { asOfMs, isCollection, sources: withoutOldDetails([...changed.values(), ...unchanged]) };
};
