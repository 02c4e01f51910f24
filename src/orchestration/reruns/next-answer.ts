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

/** What is known about the Puppet run from which a source's present rows come. */
export interface ProducerRun {
  readonly sinceMs?: number | undefined;
  readonly trial?: Omit<NonNullable<Source['trial']>, 'meant'> | undefined;
  /** Absent if it has succeeded, or if no active node has made the rows. */
  readonly run?: Source['run'] | undefined;
}

interface QueryResult extends Pick<
  Answer,
  'asOfMs' | 'isCollection' | 'types' | 'hasAddedNames' | 'omitsMeasurements'
> {
  readonly rows: readonly AnswerRow[];
  /** The rows that the query returned last time. They are kept only in memory, and so are undefined after a restart. */
  readonly earlierRows: readonly AnswerRow[] | undefined;
  /** Is called for each source that has changed, or that has a `trial` or `run`. Without it, those that are unchanged stay as they are. */
  readonly runOf?: (name: string, stored: Source | undefined, hasChanged: boolean) => ProducerRun;
  /** Keeps only the details that must not be lost, for an answer that is otherwise too large. */
  readonly isCompact?: boolean;
}

/** How many changes keep their description. */
const recentMax = 100;
/** Beyond those, how long a change keeps its `sinceMs`, and a removed node stays listed. */
const detailsKeptMs = 3_600_000;
const duplicatesMax = 3;
const duplicateProducersMax = 5;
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

/** Keeps the answer small. A trial stays whole even if it has no rows, since it would otherwise look like a meant removal. */
const withoutOldDetails = (sources: readonly Source[], oldBeforeMs: number): readonly Source[] => {
  const older = sources.slice(recentMax).flatMap((source): readonly Source[] => {
    const { text: _text, sinceMs, ...rest } = source;
    if (source.trial !== undefined) return [source];
    if (source.atMs >= oldBeforeMs) return [{ ...rest, ...(sinceMs !== undefined && { sinceMs }) }];
    return source.digest === digestOfNoRows ? [] : [rest];
  });
  return [...sources.slice(0, recentMax), ...older];
};

const duplicatesIn = (rows: readonly AnswerRow[]): NonNullable<Answer['duplicates']> => {
  const firstProducers = new Map<string, string>();
  const duplicates = new Map<string, Set<string>>();
  for (const { node, resource } of rows) {
    if (resource === undefined) continue;
    const first = firstProducers.get(resource);
    if (first === undefined) firstProducers.set(resource, node);
    else if (first !== node)
      duplicates.set(resource, (duplicates.get(resource) ?? new Set([first])).add(node));
  }
  // PuppetDB's order of rows varies, and must not change the answer.
  return [...duplicates]
    .sort(([one], [other]) => (one < other ? -1 : 1))
    .slice(0, duplicatesMax)
    .map(([resource, producers]) => ({
      resource: resource.slice(0, resourceLengthMax),
      producers: [...producers].sort().slice(0, duplicateProducersMax),
    }));
};

/** A source whose rows are unchanged, after what its producer has done since. Returns the source itself if that makes no difference. */
export const withProducerRun = (source: Source, producer: ProducerRun): Source => {
  const { trial: oldTrial, run: oldRun, ...rest } = source;
  const trial = oldTrial &&
    producer.trial && {
      ...oldTrial,
      ...(oldTrial.doubt !== undefined && { kind: producer.trial.kind, doubt: producer.trial.doubt }),
      ...(producer.trial.by && { by: producer.trial.by }),
    };
  // A failure stands until the next report.
  const run = oldRun && (producer.run === 'running' ? oldRun : producer.run);
  const isSameTrial =
    (trial === undefined) === (oldTrial === undefined) &&
    trial?.doubt === oldTrial?.doubt &&
    trial?.by?.nodes.length === oldTrial?.by?.nodes.length;
  return run === oldRun && isSameTrial ? source : { ...rest, ...(trial && { trial }), ...(run && { run }) };
};

const changedSource = (
  change: Pick<Source, 'name' | 'digest' | 'atMs'>,
  stored: Source | undefined,
  { sinceMs, trial, run }: ProducerRun,
): Source => {
  const previous = stored?.digest ?? digestOfNoRows;
  const meant = stored?.trial?.meant ?? previous;
  return {
    ...change,
    previous,
    ...(sinceMs !== undefined && { sinceMs }),
    ...(trial !== undefined && change.digest !== meant && { trial: { ...trial, meant } }),
    ...(run !== undefined && change.digest !== digestOfNoRows && { run }),
  };
};

const nextSources = (stored: Answer | undefined, result: QueryResult): readonly Source[] => {
  const { asOfMs, rows, earlierRows = [], runOf, isCompact = false } = result;
  const rowsByNode = byNode(rows);
  const earlierRowsByNode = byNode(earlierRows);
  const storedByNode = new Map(stored?.sources.map((source) => [source.name, source]));
  const changed = new Map<string, Source>();
  for (const name of new Set([...rowsByNode.keys(), ...storedByNode.keys()])) {
    const before = earlierRowsByNode.get(name) ?? [];
    const after = rowsByNode.get(name) ?? [];
    const old = storedByNode.get(name);
    const digest = digestOf(after);
    if (digest === (old?.digest ?? digestOfNoRows)) continue;
    const producer = runOf?.(name, old, true) ?? {};
    // In the first answer, the time of a change is unknown, unless it is a trial.
    const atMs = stored === undefined && producer.trial === undefined ? 0 : asOfMs;
    const source = changedSource({ name, digest, atMs }, old, producer);
    // The change can be described only if the earlier rows are those from which the stored digest was computed.
    const text = digestOf(before) === source.previous ? changeText(before, after) : undefined;
    changed.set(name, text === undefined ? source : { ...source, text });
  }
  const unchanged = [...storedByNode.values()]
    .filter(({ name }) => !changed.has(name))
    .map((source) =>
      runOf !== undefined && (source.trial ?? source.run) !== undefined
        ? withProducerRun(source, runOf(source.name, source, false))
        : source,
    );
  if (changed.size === 0 && unchanged.every((source) => source === storedByNode.get(source.name)))
    return stored?.sources ?? [];
  return withoutOldDetails(
    [...changed.values(), ...unchanged],
    isCompact ? Infinity : asOfMs - detailsKeptMs,
  );
};

/**
 * An answer in the first stored format has all rows in one source without a name. If that were simply replaced, each node would seem to
 * have joined, and the holds on that source would end. So the names appear only with a change whose producer is known, outside a trial.
 * Returns the answer with a source for each node, or undefined while the rows must stay without names.
 */
const withNames = (stored: Answer, { rows, earlierRows }: QueryResult): Answer | undefined => {
  const anonymous = stored.sources.find(({ name }) => name === '');
  if (anonymous === undefined || (anonymous.digest === digestOfNoRows && !anonymous.trial)) return stored;
  const isKnown = earlierRows !== undefined && digestOf(earlierRows) === anonymous.digest;
  if (!isKnown || anonymous.trial !== undefined || digestOf(rows) === anonymous.digest) return undefined;
  const sources = [...byNode(earlierRows)].map(([name, own]) => ({
    name,
    digest: digestOf(own),
    previous: digestOfNoRows,
    atMs: 0,
  }));
  return { ...stored, sources };
};

/** Builds the next answer. If no source has changed, its `sources` is the stored array itself, so callers can compare by identity. */
export const nextAnswer = (stored: Answer | undefined, result: QueryResult): Answer => {
  const { asOfMs, isCollection, types, rows, hasAddedNames, omitsMeasurements } = result;
  const before = hasAddedNames && stored ? withNames(stored, result) : stored;
  if (before === undefined && stored !== undefined) {
    const { hasAddedNames: _hasAddedNames, ...rest } = result;
    return nextAnswer(stored, { ...rest, rows: rows.map(({ digest }) => ({ node: '', digest })) });
  }
  const anonymousRows = hasAddedNames
    ? rows.length - byNode(rows).size
    : rows.filter(({ node }) => node === '').length;
  const duplicates = duplicatesIn(rows);
  return {
    asOfMs,
    isCollection,
    sources: nextSources(before, result),
    ...(types !== undefined && { types }),
    ...(anonymousRows > 0 && { anonymousRows }),
    ...(hasAddedNames && { hasAddedNames }),
    ...(omitsMeasurements && { omitsMeasurements }),
    ...(duplicates.length > 0 && { duplicates }),
  };
};
