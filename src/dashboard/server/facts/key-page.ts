/** Lists one page of keys for the key browser, with the viewer's own connection. */
import type { Future } from '../../../client/index.ts';
import { errorMessage } from '../../../lib/values/index.ts';
import { ifAllowed, type StoreReader } from '../../../orchestration/operations/index.ts';
import { limits } from '../../../protocol/index.ts';
import { nodeValuesPattern } from '../../../protocol/keys/index.ts';
import {
  patternIntersection,
  contains,
  overlaps,
  parsePattern,
  type Pattern,
} from '../../../protocol/scopes/index.ts';
import { KeySearch } from './key-search.ts';

interface KeysWanted {
  readonly filter: string;
  readonly after: string;
}

export interface KeyPage {
  readonly futures: readonly Future[];
  /** The key after which the next page starts. Absent on the last page. */
  readonly next?: string;
  /** Why keys may be missing. */
  readonly problems: readonly string[];
  /** How many keys a search has compared so far. Absent unless one is in progress. */
  readonly searchedCount?: number;
  /** Why the filter may match nothing. */
  readonly note?: string;
}

const keysPerPage = 100;
/** How many patterns are listed for one page. Each needs its own request. */
const listsMax = 16;
/** How many of the keys that a search has found are read at once. Each can have a value of 1 MiB. */
const readsAtOnce = 10;
const timeoutMs = 10_000;

const validPatterns = (texts: readonly string[]): readonly Pattern[] =>
  texts.map((text) => parsePattern(text)).flatMap((parsed) => (parsed.ok ? [parsed.pattern] : []));

const publishedValues = validPatterns([nodeValuesPattern('*'), 'shared/**']);

/** The servers list a pattern only if a single rule allows all of it. Any other pattern is split into its overlaps with the rules. */
const permittedParts = (wanted: Pattern, allowed: readonly Pattern[] | undefined): readonly string[] => {
  if (allowed === undefined || allowed.some((rule) => contains(rule, wanted))) return [wanted.text];
  return allowed.filter((rule) => overlaps(rule, wanted)).map((rule) => patternIntersection(rule, wanted));
};

const permittedPartsOfAll = (
  wanted: readonly Pattern[],
  allowed: readonly Pattern[] | undefined,
): readonly string[] => [...new Set(wanted.flatMap((one) => permittedParts(one, allowed)))];

/** A warning for the viewer if the permitted patterns do not cover the wanted ones. */
const permissionProblems = (wanted: readonly Pattern[], permitted: readonly string[]): string[] =>
  wanted.every(({ text }) => permitted.includes(text))
    ? []
    : ['Only the keys that you have permission to list are shown.'];

type ListedPage = Awaited<ReturnType<StoreReader['list']>>;

/** Large values end a server's page early. The remaining keys are then listed without values, so that the page is full and cheap. */
const listPage = async (
  reader: Pick<StoreReader, 'list'>,
  pattern: string,
  after: string,
): Promise<ListedPage> => {
  const first = await reader.list(pattern, { after, limit: keysPerPage, values: true, timeoutMs });
  const limit = keysPerPage - first.futures.length;
  if (first.next === undefined || limit === 0) return first;
  const rest = await reader.list(pattern, { after: first.next, limit, timeoutMs });
  return { ...rest, futures: [...first.futures, ...rest.futures] };
};

/** Merges the pages of several patterns into one, sorted by key and without duplicates. */
const mergePages = (pages: readonly ListedPage[]): Omit<KeyPage, 'problems'> => {
  // Each pattern's page ends at a different key. Cut the merged list at the earliest of these, because it would have gaps after that.
  const pageEnds = pages.map((page) => page.next).filter((key) => key !== undefined);
  const [earliestEnd] = pageEnds.toSorted();
  const byKey = new Map<string, Future>();
  for (const future of pages.flatMap((page) => page.futures))
    if (earliestEnd === undefined || future.key <= earliestEnd) byKey.set(future.key, future);
  const merged = [...byKey.values()].sort((a, b) => (a.key < b.key ? -1 : 1));
  const futures = merged.slice(0, keysPerPage);
  const next = merged.length > keysPerPage ? futures.at(-1)?.key : earliestEnd;
  return next === undefined ? { futures } : { futures, next };
};

const listPatterns = async (
  reader: Pick<StoreReader, 'list'>,
  wanted: readonly Pattern[],
  after: string,
  allowed: readonly Pattern[] | undefined,
): Promise<KeyPage> => {
  const permitted = permittedPartsOfAll(wanted, allowed);
  const problems = permissionProblems(wanted, permitted);
  if (permitted.length > listsMax)
    problems.push(
      `Only ${listsMax} of your ${permitted.length} permitted patterns were listed: narrow the filter.`,
    );
  const pages = await Promise.all(
    permitted.slice(0, listsMax).map(async (pattern) => {
      try {
        const page = await ifAllowed(listPage(reader, pattern, after));
        if (page === undefined)
          problems.push(`You lack permission to list all of ${pattern}: narrow the filter.`);
        return page;
      } catch (error) {
        problems.push(`Cannot list ${pattern}: ${errorMessage(error)}`);
        return undefined;
      }
    }),
  );
  const mergedPage = mergePages(pages.filter((page) => page !== undefined));
  return { ...mergedPage, problems: problems.toSorted() };
};

/** The current futures of these keys, if they still exist. As on a server's page, large values end the reading of values. */
const readFutures = async (
  reader: Pick<StoreReader, 'list'>,
  keys: readonly string[],
): Promise<readonly Future[]> => {
  const futures: Future[] = [];
  for (let at = 0; at < keys.length; at += readsAtOnce) {
    const valueBytes = futures.reduce((sum, { value }) => sum + (value?.length ?? 0), 0);
    const options = { values: valueBytes < limits.listPageBytesMax, timeoutMs };
    const pages = await Promise.all(
      keys.slice(at, at + readsAtOnce).map((key) => ifAllowed(reader.list(key, options))),
    );
    futures.push(...pages.flatMap((page) => page?.futures ?? []));
  }
  return futures;
};

const searchText = async (
  reader: Pick<StoreReader, 'list'>,
  { filter, after }: KeysWanted,
  allowed: readonly Pattern[] | undefined,
  search: KeySearch,
): Promise<KeyPage> => {
  const everything = validPatterns(['**']);
  // The text is often a key, a folder or a node. Scanning those first shows their keys at once, however large the store is.
  const name = filter.replace(/\/$/, '');
  const likely = name.includes('*') ? [] : validPatterns([name, `${name}/**`, nodeValuesPattern(name)]);
  const patterns = permittedPartsOfAll([...likely, ...everything], allowed);
  const problems = permissionProblems(everything, patterns);
  try {
    const fallbacks = permittedPartsOfAll(publishedValues, allowed);
    // One more key shows whether there is a next page.
    const query = { text: filter, patterns, fallbacks, after, keysMax: keysPerPage + 1, timeoutMs };
    const { keys, denied, searchedCount } = await search.step(reader, query);
    const futures = await readFutures(reader, keys.slice(0, keysPerPage));
    problems.push(
      ...denied.map((pattern) => `Not all of ${pattern} was searched: you may not list some of its keys.`),
    );
    if (searchedCount !== undefined) return { futures, problems, searchedCount };
    const next = keys.length > keysPerPage ? keys[keysPerPage - 1] : undefined;
    return { futures, problems, ...(next !== undefined && { next }) };
  } catch (error) {
    return { futures: [], problems: [...problems, `Cannot search the keys: ${errorMessage(error)}`] };
  }
};

/**
 * A filter is a pattern if it is a valid one with a wildcard. Any other filter is a part of a key. Errors are returned as problems.
 *
 * `allowed`: the patterns that the viewer may list, if they are known. Pass the same `search` again to continue it.
 */
export const readKeyPage = async (
  reader: Pick<StoreReader, 'list'>,
  wanted: KeysWanted,
  allowed: readonly Pattern[] | undefined,
  search = new KeySearch(),
): Promise<KeyPage> => {
  const { filter, after } = wanted;
  if (filter === '') return listPatterns(reader, publishedValues, after, allowed);
  const [pattern] = validPatterns([filter]);
  if (pattern?.exact === false) {
    const note = 'A pattern must match the whole key, and each * in it stands for one segment.';
    return { ...(await listPatterns(reader, [pattern], after, allowed)), note };
  }
  const [foreign] = /[^\w.~@:=/*-]/u.exec(filter) ?? [];
  if (foreign === undefined) return searchText(reader, wanted, allowed, search);
  const note = `No key can contain "${foreign}": keys have only A-Z a-z 0-9 . _ ~ @ : = - and /.`;
  return { futures: [], problems: [], note };
};
