/** Reads many keys, as far as the policies allow. */
import { FuturestoreError, hasErrorCode } from '../../protocol/index.ts';
import type { Future } from '../../protocol/index.ts';
import type { StorePage, StoreReader } from './context.ts';

export const pageFuturesMax = 1000;
/** Concurrent requests. */
const requestsAtOnce = 100;

/** Undefined if the policies do not allow the request. */
export const ifAllowed = async <T>(request: Promise<T>): Promise<T | undefined> => {
  try {
    return await request;
  } catch (error) {
    if (hasErrorCode(error, 'PERMISSION_DENIED')) return undefined;
    throw error;
  }
};

/** All futures of the pattern. */
export const listAllOrThrow = async (
  client: Pick<StoreReader, 'list'>,
  pattern: string,
  options: { readonly timeoutMs: number; readonly values?: boolean },
): Promise<readonly Future[]> => {
  const found: Future[] = [];
  for await (const page of listedPages(client, pattern, options)) found.push(...page);
  return found;
};

/** The same futures, for a reader that need not hold them all at once. */
export async function* listedPages(
  client: Pick<StoreReader, 'list'>,
  pattern: string,
  options: { readonly timeoutMs: number; readonly values?: boolean },
): AsyncGenerator<readonly Future[], void, undefined> {
  let after: string | undefined = '';
  while (after !== undefined) {
    const page: StorePage = await client.list(pattern, { ...options, after, limit: pageFuturesMax });
    yield page.futures;
    after = page.next;
  }
}

/** All futures of the pattern. Empty if they may not be listed. */
export const listAll: typeof listAllOrThrow = async (client, pattern, options) =>
  (await ifAllowed(listAllOrThrow(client, pattern, options))) ?? [];

export const listAllOfPatterns = async (
  client: StoreReader,
  patterns: readonly string[],
  options: { readonly timeoutMs: number; readonly values?: boolean },
): Promise<readonly Future[]> =>
  (await Promise.all(patterns.map((pattern) => listAll(client, pattern, options)))).flat();

/** Keys that differ only in their node or in their last segment are listed together if there are at least so many of them. */
const groupSizeMin = 50;
/** A page of a list costs about as much as asking for so many single keys. */
const keysPerPageCost = 20;

/** Positions in a key such as `nodes/web1/out/port`. */
const nodeSegment = 1;
const lastSegment = -1;

interface KeyGroup {
  readonly pattern: string;
  readonly keyCount: number;
}

/** Groups the keys that differ only in one segment, under the pattern that has `*` there. Omits small groups. */
const groupsWorthListing = (keys: Iterable<string>, segment: number): readonly KeyGroup[] => {
  const keyCounts = new Map<string, number>();
  for (const key of keys) {
    const segments = key.split('/');
    const pattern = segments.length > 1 ? segments.with(segment, '*').join('/') : key;
    keyCounts.set(pattern, (keyCounts.get(pattern) ?? 0) + 1);
  }
  return [...keyCounts]
    .map(([pattern, keyCount]) => ({ pattern, keyCount }))
    .filter(({ keyCount }) => keyCount >= groupSizeMin);
};

/**
 * The futures of these keys, without values. A key that does not exist maps to undefined, and one that the client may not list is omitted.
 *
 * There can be a hundred thousand keys. So large groups of similar keys are listed by pattern first, and only the rest one by one.
 */
export const readFutureStates = async (
  client: StoreReader,
  keys: Iterable<string>,
  timeoutMs: number,
): Promise<ReadonlyMap<string, Future | undefined>> => {
  const states = new Map<string, Future | undefined>();
  const remaining = new Set(keys);
  const listGroup = async ({ pattern, keyCount }: KeyGroup): Promise<void> => {
    let after: string | undefined = '';
    // The pattern may match far more keys than are wanted. Stop once the pages have cost as much as single requests would.
    const pagesMax = Math.ceil(keyCount / keysPerPageCost);
    for (let pages = 0; after !== undefined && pages < pagesMax; pages += 1) {
      const page: StorePage | undefined = await ifAllowed(
        client.list(pattern, { timeoutMs, after, limit: pageFuturesMax }),
      );
      for (const future of page?.futures ?? []) {
        const isWanted = remaining.delete(future.key);
        if (isWanted) states.set(future.key, future);
      }
      after = page?.next;
    }
  };
  await inParallel(groupsWorthListing(remaining, nodeSegment), listGroup);
  await inParallel(groupsWorthListing(remaining, lastSegment), listGroup);
  // A key that no list has shown may be absent, or hidden by the policies. Only a request for the key itself tells which.
  await inParallel([...remaining], async (key) => {
    const page = await ifAllowed(client.list(key, { timeoutMs, limit: 1 }));
    if (page !== undefined) states.set(key, page.futures[0]);
  });
  return states;
};

export const inParallel = async <T>(items: readonly T[], work: (item: T) => Promise<void>): Promise<void> => {
  // The workers share one iterator, so each item is taken once.
  const remaining = items.values();
  const worker = async (): Promise<void> => {
    for (const item of remaining) await work(item);
  };
  await Promise.all(Array.from({ length: Math.min(requestsAtOnce, items.length) }, worker));
};

/** Throws CANCELLED as soon as the signal aborts. The read itself continues until its timeout. */
export const unlessAborted = <T>(read: Promise<T>, signal: AbortSignal | undefined): Promise<T> =>
  new Promise((resolve, reject) => {
    const abort = (): void => reject(new FuturestoreError('CANCELLED', 'the request was cancelled'));
    if (signal?.aborted === true) abort();
    signal?.addEventListener('abort', abort);
    read.finally(() => signal?.removeEventListener('abort', abort)).then(resolve, reject);
  });
