/**
 * Reads over many keys, in pages: `list` in the order of keys, and `changesAfter` in the order of revisions. The work for each page is
 * bounded.
 *
 * A query's `within` is a wider pattern whose keys the reader may all see. Where possible, only a secondary index of that pattern's keys is
 * searched, so that the duration reveals nothing about hidden keys. Such an index is built on demand, a little with each read.
 *
 * A row is a key's number in the table. Each page reports its cost in `looked`: the number of comparisons of a key with a pattern.
 */
import { withoutValue } from '../../protocol/index.ts';
import type { Change, Future } from '../../protocol/index.ts';
import { isContiguous, matches, skipFrom, type Pattern } from '../../protocol/scopes/index.ts';
import type { FutureTable } from './records/futures.ts';
import type { KeyRecord } from './records/key-record.ts';
import type { ReplacedVersion } from './records/pins.ts';
import type { KeyOrder } from './indexes/key-order.ts';
import type { OrderedRows } from './indexes/ordered-rows.ts';
import { assert } from './assert.ts';
import { visibleAt } from './commands/transitions.ts';
import type { ChangesPage, ChangesQuery, ListPage, ListQuery, Pin } from './types.ts';

/** How many keys are compared for one page of a list. If none of them match, that takes a few milliseconds. */
const listVisitMax = 10_000;
/** How many keys one read may add to a secondary index. That takes about two milliseconds. */
const keysIndexedPerRead = 1000;
/** What a future's numbers, times and framing take in a page. */
const futureOverheadBytes = 64;

const sizeOf = ({ key, value, contentType, rejection, producer }: Future): number =>
  futureOverheadBytes +
  key.length +
  (value?.length ?? 0) +
  contentType.length +
  (rejection === undefined ? 0 : rejection.code.length + rejection.message.length) +
  producer.length;

/**
 * The keys to scan for the pattern: the secondary index of `within` if one is needed and available, or else all keys. While that index is
 * incomplete, this builds a little more of it and returns 'making'.
 */
const prepareKeysToScan = (
  order: KeyOrder,
  pattern: Pattern,
  within: Pattern | undefined,
): OrderedRows | 'making' => {
  // The keys of a contiguous pattern (one without `*`) are adjacent in sorted order, so no hidden keys lie between them.
  if (within === undefined || isContiguous(within) || isContiguous(pattern)) return order.all;
  return order.matching(within, keysIndexedPerRead) ?? order.all;
};

/** A `scan` callback returns this to stop, its own key to continue, or a later key (from `skipFrom`) to skip ahead. */
const stopScan = undefined;

/** Whether the key starts with the text before the pattern's first wildcard. A scan can stop at the first key that does not. */
const isInRange = ({ exact, text, literalPrefix }: Pattern, key: string): boolean =>
  exact ? key === text : key.startsWith(literalPrefix);

export const list = (table: FutureTable, query: ListQuery): ListPage => {
  const { pattern, after, limit, bytesMax, nowMs, visitMax = listVisitMax } = query;
  const keys = prepareKeysToScan(table.liveKeys, pattern, query.within);
  // An empty page with `resumeAfter` makes the caller repeat the query.
  if (keys === 'making') return { futures: [], next: undefined, resumeAfter: after, looked: 0 };
  const prefix = pattern.literalPrefix;
  const futures: Future[] = [];
  let bytes = 0;
  let looked = 0;
  let lastCompared = '';
  let hasMore = false;
  const firstKey = after > prefix ? after : prefix;
  keys.scan(firstKey, (key, row) => {
    if (!isInRange(pattern, key)) return stopScan;
    if (looked >= visitMax) {
      hasMore = true;
      return stopScan;
    }
    looked++;
    lastCompared = key;
    if (!matches(pattern, key)) return skipFrom(pattern, key);
    // The previous page has already covered `after` itself.
    if (key === after) return key;
    const { future } = table.at(row, key);
    if (future === undefined) return key;
    const asOfNow = visibleAt(future, nowMs);
    const shown = query.values && !asOfNow.sensitive ? asOfNow : withoutValue(asOfNow);
    bytes += sizeOf(shown);
    // A full page ends only at the next match. If it ended earlier, an empty next page could reveal that hidden keys exist.
    const isPageFull = futures.length > 0 && (futures.length >= limit || bytes > bytesMax);
    if (isPageFull) {
      hasMore = true;
      return stopScan;
    }
    futures.push(shown);
    // An exact pattern matches no further key.
    return pattern.exact ? stopScan : key;
  });
  if (!hasMore) return { futures, next: undefined, resumeAfter: undefined, looked };
  // `next` is sent to the reader, so it must be a key that the reader may see.
  const lastShownKey = futures.at(-1)?.key;
  if (lastShownKey !== undefined) return { futures, next: lastShownKey, resumeAfter: undefined, looked };
  // The page is empty. The last compared key may be hidden, so it goes into `resumeAfter`, which stays in the server.
  return { futures, next: undefined, resumeAfter: lastCompared, looked };
};

const matchesAny = (patterns: readonly Pattern[], key: string): boolean => {
  for (const pattern of patterns) if (matches(pattern, key)) return true;
  return false;
};

const changeOf = ({ key, revision, future }: KeyRecord): Change =>
  future === undefined ? { kind: 'deleted', revision, key } : { kind: 'future', revision, key, future };

/** Beyond this many changes, sorting the matching keys by revision is faster than walking all changes. */
const walkedChangesMax = 512;
/** How many keys may be collected for each page. That takes about a millisecond. */
const collectedKeysMax = 2048;

/** The rows of the matching keys that have changed after the query's revision, in the order of revisions. */
const changedMatchingRows = (
  table: FutureTable,
  query: ChangesQuery,
): { readonly rows: readonly number[] | 'too many'; readonly looked: number } => {
  const changed = new Set<number>();
  let looked = 0;
  for (const [patternIndex, pattern] of query.patterns.entries()) {
    for (const order of [table.liveKeys, table.deletedKeys]) {
      const keys = prepareKeysToScan(order, pattern, query.within?.[patternIndex]);
      // Scan all keys while the index is being built.
      const candidates = keys === 'making' ? order.all : keys;
      let isOverLimit = false;
      candidates.scan(pattern.literalPrefix, (key, row) => {
        if (!isInRange(pattern, key)) return stopScan;
        if (looked >= collectedKeysMax) {
          isOverLimit = true;
          return stopScan;
        }
        looked++;
        if (!matches(pattern, key)) return skipFrom(pattern, key);
        if (table.revisions.revisionOf(row) > query.revision) changed.add(row);
        return pattern.exact ? stopScan : key;
      });
      if (isOverLimit) return { rows: 'too many', looked };
    }
  }
  const rows = [...changed].sort(
    (one, other) => table.revisions.revisionOf(one) - table.revisions.revisionOf(other),
  );
  return { rows, looked };
};

const isNearlyCaughtUp = (table: FutureTable, readerRevision: number, storeRevision: number): boolean => {
  if (storeRevision - readerRevision > walkedChangesMax) return false;
  // One revision can change many keys, so count them.
  let changes = 0;
  table.revisions.walk(readerRevision, () => {
    changes += 1;
    return changes <= walkedChangesMax;
  });
  return changes <= walkedChangesMax;
};

interface WalkResult {
  readonly looked: number;
  /** The patterns match too many keys to collect and sort. The next page's query passes this back, to skip the attempt. */
  readonly manyKeys: boolean;
}

/**
 * Visits the changes after the query's revision, in the order of revisions, until `visit` returns false. For a reader that is far behind,
 * it tries to collect and sort only the matching keys. Otherwise it walks all changes.
 */
const walkChanges = (
  table: FutureTable,
  query: ChangesQuery,
  storeRevision: number,
  visit: (row: number, revision: number) => boolean,
): WalkResult => {
  const manyKeys = query.manyKeys ?? false;
  if (manyKeys || isNearlyCaughtUp(table, query.revision, storeRevision)) {
    table.revisions.walk(query.revision, visit);
    return { looked: 0, manyKeys };
  }
  const { rows, looked } = changedMatchingRows(table, query);
  if (rows === 'too many') {
    table.revisions.walk(query.revision, visit);
    return { looked, manyKeys: true };
  }
  for (const row of rows) {
    const wantsMore = visit(row, table.revisions.revisionOf(row));
    if (!wantsMore) break;
  }
  return { looked, manyKeys: false };
};

const noRevision = 0;

/** Collects the changes of one page. A revision is never split: one that overfills the page is left for the next. */
class PageCollector {
  readonly changes: Change[] = [];
  visits = 0;
  /** The last revision whose changes are all in the page. */
  completeUpTo: number;
  /** A limit has ended the page before the last change. */
  isTruncated = false;
  readonly #table: FutureTable;
  readonly #query: ChangesQuery;
  #bytes = 0;
  /** The revision whose changes are being collected. */
  #openRevision = noRevision;
  /** How many of the changes belong to revisions before the open one. */
  #earlierChangeCount = 0;

  constructor(table: FutureTable, query: ChangesQuery) {
    this.#table = table;
    this.#query = query;
    this.completeUpTo = query.revision;
  }

  /** Adds the row's change if its key matches. Returns false if the page has ended. */
  visit(row: number, revision: number): boolean {
    if (this.#openRevision !== noRevision && revision !== this.#openRevision) {
      this.closeRevision();
      if (this.#hasReachedLimit()) this.isTruncated = true;
      if (this.isTruncated) return false;
    }
    this.#openRevision = revision;
    this.visits++;
    if (matchesAny(this.#query.patterns, this.#table.keyOf(row))) {
      const change = changeOf(this.#table.at(row));
      this.changes.push(change);
      this.#bytes += change.kind === 'future' ? sizeOf(change.future) : change.key.length;
    }
    return true;
  }

  /** Keeps the open revision's changes if they fit, or if the page would be empty without them. Otherwise the page ends before them. */
  closeRevision(): void {
    if (this.#openRevision === noRevision) return;
    const isOverfull = this.changes.length > this.#query.limit || this.#bytes > this.#query.bytesMax;
    if (isOverfull && this.#earlierChangeCount > 0) {
      this.changes.length = this.#earlierChangeCount;
      this.isTruncated = true;
    } else {
      this.completeUpTo = this.#openRevision;
      this.#earlierChangeCount = this.changes.length;
    }
    this.#openRevision = noRevision;
  }

  #hasReachedLimit(): boolean {
    const { limit, bytesMax, visitMax } = this.#query;
    return this.changes.length >= limit || this.#bytes >= bytesMax || this.visits >= visitMax;
  }
}

/** Adds the versions that were the latest at the pinned revision, and have been replaced since. That may end the page earlier. */
const withReplacedVersions = (
  table: FutureTable,
  query: ChangesQuery,
  pin: Pin,
  page: ChangesPage,
): ChangesPage => {
  const replaced: ReplacedVersion[] = [];
  let { upTo, looked } = page;
  for (const versions of table.pins.lists) {
    let visits = 0;
    let previousRevision = noRevision;
    for (const version of versions.after(query.revision)) {
      if (visits >= query.visitMax && version.revision > previousRevision)
        upTo = Math.min(upTo, previousRevision);
      if (version.revision > upTo) break;
      visits += 1;
      previousRevision = version.revision;
      if (version.replacedAt > pin.revision && matchesAny(query.patterns, version.change.key))
        replaced.push(version);
    }
    looked += visits * query.patterns.length;
  }
  const changes = [...page.changes, ...replaced.map(({ change }) => change)]
    .filter(({ revision }) => revision <= upTo)
    .sort((one, other) => one.revision - other.revision);
  return { ...page, changes, upTo, looked };
};

/** One page of the changes after the query's revision. */
export const changesAfter = (table: FutureTable, query: ChangesQuery, storeRevision: number): ChangesPage => {
  const { pin } = query;
  assert(pin?.isLost() !== true, 'the state is read through a lost pin');
  const lastRevision = pin?.revision ?? storeRevision;
  const collector = new PageCollector(table, query);
  const { looked, manyKeys } = walkChanges(
    table,
    query,
    storeRevision,
    (row, revision) => revision <= lastRevision && collector.visit(row, revision),
  );
  collector.closeRevision();
  const page = {
    changes: collector.changes,
    upTo: collector.isTruncated ? collector.completeUpTo : Math.max(query.revision, lastRevision),
    looked: looked + collector.visits * query.patterns.length,
    manyKeys,
  };
  return pin === undefined ? page : withReplacedVersions(table, query, pin, page);
};

/** A page of `expiredAfter` visits this many keys, and the rest of its last revision. Deleting them takes about as long as their expiry. */
const expiredVisitsMax = 250;

export const expiredAfter = (
  table: FutureTable,
  revision: number,
  storeRevision: number,
): { readonly keys: readonly string[]; readonly upTo: number } => {
  const keys: string[] = [];
  let upTo = storeRevision;
  let lastRevision = revision;
  let visits = 0;
  table.revisions.walk(revision, (row, rowRevision) => {
    if (visits >= expiredVisitsMax && rowRevision > lastRevision) {
      upTo = lastRevision;
      return false;
    }
    visits += 1;
    lastRevision = rowRevision;
    const { key, future } = table.at(row);
    if (future?.state === 'expired') keys.push(key);
    return true;
  });
  return { keys, upTo };
};
