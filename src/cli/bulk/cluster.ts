/** Reads many keys from the servers, with requests that all releases know. Sealed values are never opened. */
import { setV8Flags } from '../../lib/garbage/index.ts';
import { denied, FuturestoreError, hasErrorCode, limits } from '../../protocol/index.ts';
import type { Future, Operation } from '../../protocol/index.ts';
import { ownScope, parsePattern, parsePrincipal } from '../../protocol/scopes/index.ts';
import type { OwnPolicies, Pattern } from '../../protocol/scopes/index.ts';
import { timeoutOf, unavailableErrorFor, withClient } from '../command/command-options.ts';
import type { ClientOptions } from '../command/command-options.ts';
import type { CommandClient, CommandEnvironment } from '../command/environment.ts';

export interface Cluster {
  readonly client: CommandClient;
  /** For each request. */
  readonly timeoutMs: number;
}

/** Each answer can have 1 MiB, and is kept until all have arrived. */
const concurrentReadsMax = 64;

export const patternOf = (text: string): Pattern => {
  const parsed = parsePattern(text);
  if (parsed.ok) return parsed.pattern;
  const advice = "for all keys below app, write 'app/**'";
  throw new FuturestoreError(
    'INVALID_KEY',
    `the pattern ${JSON.stringify(text)} ${parsed.problem} (${advice})`,
  );
};

/** People who know other stores expect `app` to be a prefix. */
export const noMatchText = (patterns: readonly Pattern[]): string => {
  const key = patterns.find(({ exact }) => exact)?.text;
  const advice = key === undefined ? '' : `: for the keys below ${key}, write '${key}/**'`;
  return `no key matches ${patterns.map(({ text }) => text).join(' or ')}${advice}`;
};

/** Never uses a relay, which has no batches and may answer from its cache. */
export const withCluster = async (
  environment: CommandEnvironment,
  options: ClientOptions,
  use: (cluster: Cluster) => Promise<void>,
): Promise<void> => {
  setV8Flags('smallHeap');
  const timeoutMs = await timeoutOf(options);
  await withClient(environment, options, (client) =>
    use({ client, timeoutMs }).catch(async (error: unknown) => {
      throw (await unavailableErrorFor(client, error)) ?? error;
    }),
  );
};

export const readKey = ({ client, timeoutMs }: Cluster, key: string): Promise<Future | undefined> =>
  client.get(key, { timeoutMs, asStored: true });

export const clusterTime = async ({ client, timeoutMs }: Cluster): Promise<number> => {
  if (client.clock === undefined) throw new Error('this client cannot read cluster time');
  return client.clock({ timeoutMs });
};

/** Returns why the policies forbid the operation, if they do. */
export type PermissionCheck = (operation: Pick<Operation, 'kind' | 'key'>) => string | undefined;

/** Lets a preview fail as the writes would. The servers still decide. */
export const permissionCheck = async ({ client, timeoutMs }: Cluster): Promise<PermissionCheck> => {
  const rights = await client.rights?.({ timeoutMs });
  const name = client.state.server?.principal ?? '';
  const principal = parsePrincipal(name);
  if (rights === undefined || principal === undefined) return () => undefined;
  const scope = ownScope(JSON.parse(Buffer.from(rights.document).toString()) as OwnPolicies, principal);
  return ({ kind, key }) => (scope.allows(kind, key) ? undefined : denied(kind, key, name).failure.message);
};

export interface Page {
  readonly futures: readonly Future[];
  /** The store's revision when the listing began. */
  readonly firstRevision: number | undefined;
}

interface Listing {
  readonly pattern: string;
  unsent: readonly Future[];
  /** Undefined after the last page. */
  after: string | undefined;
}

const byKey = (one: Future, other: Future): number =>
  one.key < other.key ? -1 : Number(one.key > other.key);

/** Yields each key that matches a pattern once, in the order of keys. */
export async function* listPages(
  { client, timeoutMs }: Cluster,
  patterns: readonly Pattern[],
  { values }: { readonly values: boolean },
): AsyncGenerator<Page, void, undefined> {
  const listings = patterns.map(({ text }): Listing => ({ pattern: text, unsent: [], after: '' }));
  const request = { values, timeoutMs, limit: limits.listPageFuturesMax, asStored: true };
  let firstRevision: number | undefined;
  for (;;) {
    for (const listing of listings) {
      if (listing.unsent.length > 0 || listing.after === undefined) continue;
      const page = await client.list(listing.pattern, { ...request, after: listing.after });
      firstRevision ??= page.revision;
      listing.unsent = page.futures;
      listing.after = page.next;
    }
    // All listings are complete up to this key.
    const [upTo] = listings.flatMap(({ after }) => after ?? []).sort();
    const isDue = ({ key }: Future): boolean => upTo === undefined || key <= upTo;
    const due = listings.flatMap(({ unsent }) => unsent.filter(isDue)).sort(byKey);
    for (const listing of listings) listing.unsent = listing.unsent.filter((future) => !isDue(future));
    yield { futures: due.filter(({ key }, at) => key !== due[at - 1]?.key), firstRevision };
    if (upTo === undefined) return;
  }
}

/** Undefined if the key was deleted after it was listed. */
const reread = (cluster: Cluster, listed: Future): Promise<Future | undefined> =>
  readKey(cluster, listed.key).catch((error: unknown) => {
    if (hasErrorCode(error, 'PERMISSION_DENIED')) return listed;
    throw error;
  });

/**
 * Like `listPages`, with values. Listings have no sensitive values, so those that are wanted are read one by one. A value that the policies
 * withhold is missing.
 */
export async function* listValues(
  cluster: Cluster,
  patterns: readonly Pattern[],
  wantsSensitive: (future: Future) => boolean,
): AsyncGenerator<readonly Future[], void, undefined> {
  const needsRead = (future: Future): boolean =>
    future.sensitive && future.state === 'resolved' && wantsSensitive(future);
  for await (const { futures } of listPages(cluster, patterns, { values: true })) {
    if (!futures.some(needsRead)) {
      yield futures;
      continue;
    }
    for (let from = 0; from < futures.length; from += concurrentReadsMax) {
      const slice = futures.slice(from, from + concurrentReadsMax);
      const read = await Promise.all(slice.map(async (one) => (needsRead(one) ? reread(cluster, one) : one)));
      yield read.filter((future) => future !== undefined);
    }
  }
}
