/** Lists one page of keys for the key browser, with the viewer's own connection. */
import type { Future } from '../../../client/index.ts';
import { errorMessage } from '../../../lib/values/index.ts';
import { ifAllowed, type StoreReader } from '../../../orchestration/operations/index.ts';
import { nodeValuesPattern } from '../../../protocol/keys/index.ts';
import {
  patternIntersection,
  contains,
  isSegment,
  overlaps,
  parsePattern,
  type Pattern,
} from '../../../protocol/scopes/index.ts';

export interface KeyPage {
  readonly futures: readonly Future[];
  /** The key after which the next page starts. Absent on the last page. */
  readonly next?: string;
  /** Why keys may be missing. */
  readonly problems: readonly string[];
}

const keysPerPage = 100;
/** How many patterns are listed for one page. Each needs its own request. */
const listsMax = 16;
const timeoutMs = 10_000;

/** The patterns to search for a filter. Without a wildcard, a filter can be a key, a folder or a node's name, so each is tried. */
const patternsOf = (filter: string): readonly string[] => {
  if (filter === '') return [nodeValuesPattern('*'), 'shared/**'];
  if (filter.includes('*')) return [filter];
  const patterns = [filter, `${filter}/**`];
  if (isSegment(filter)) patterns.push(nodeValuesPattern(filter));
  return patterns;
};

/** The servers list a pattern only if a single rule allows all of it. Any other pattern is split into its overlaps with the rules. */
const permittedParts = (wanted: Pattern, allowed: readonly Pattern[] | undefined): readonly string[] => {
  if (allowed === undefined || allowed.some((rule) => contains(rule, wanted))) return [wanted.text];
  return allowed.filter((rule) => overlaps(rule, wanted)).map((rule) => patternIntersection(rule, wanted));
};

/** Warnings for the viewer if the permitted patterns do not cover the wanted ones, or are too many to list. */
const coverageProblems = (wanted: readonly Pattern[], permitted: readonly string[]): string[] => {
  const problems: string[] = [];
  const restricted = wanted.filter(({ text }) => !permitted.includes(text));
  // An exact key is only one guess at what the filter means, so it needs no warning if the other guesses can be listed.
  const isWildcardRestricted = restricted.some(({ exact }) => !exact);
  if (permitted.length === 0 || isWildcardRestricted)
    problems.push('Only the keys that you have permission to list are shown.');
  if (permitted.length > listsMax)
    problems.push(
      `Only ${listsMax} of your ${permitted.length} permitted patterns were listed: narrow the filter.`,
    );
  return problems;
};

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

/** `allowed`: the patterns that the viewer may list, if they are known. Errors are returned as problems. */
export const readKeyPage = async (
  reader: Pick<StoreReader, 'list'>,
  { filter, after }: { readonly filter: string; readonly after: string },
  allowed: readonly Pattern[] | undefined,
): Promise<KeyPage> => {
  const parsed = patternsOf(filter.replace(/\/$/, '')).map((text) => parsePattern(text));
  // The first pattern is the filter as it was typed. The others are derived from it, and are dropped if they are invalid.
  const [asTyped] = parsed;
  if (asTyped?.ok === false)
    return {
      futures: [],
      problems: [
        `"${filter}" ${asTyped.problem}. Enter a key, a folder, or a pattern such as nodes/*/out/url.`,
      ],
    };
  const wanted = parsed.flatMap((one) => (one.ok ? [one.pattern] : []));
  const permitted = [...new Set(wanted.flatMap((one) => permittedParts(one, allowed)))];
  const problems = coverageProblems(wanted, permitted);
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
