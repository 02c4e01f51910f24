/** Asks what the servers do not push: how they are, who waits, and how the awaited keys stand. */
import type {
  ClusterStatus,
  Future,
  ListOptions,
  ListPage,
  OpenAwait,
  RequestOptions,
  SilentServer,
  WaitsOptions,
  WaitsPage,
} from '../../../client/index.ts';
import { nearestKey } from '../../../orchestration/waits/index.ts';

export interface Surveying {
  clock(options: RequestOptions): Promise<number>;
  status(options: RequestOptions): Promise<ClusterStatus>;
  waits(pattern: string, options: WaitsOptions): Promise<WaitsPage>;
  list(pattern: string, options: ListOptions): Promise<ListPage>;
}

const timeoutMs = 10_000;
const pageMax = 1000;
const requestsAtOnce = 50;

const codeOf = (error: unknown): string =>
  error instanceof Error && 'code' in error && typeof error.code === 'string' ? error.code : '';

/** Undefined if the policies don't allow it. */
export const ifAllowed = async <T>(asked: Promise<T>): Promise<T | undefined> => {
  try {
    return await asked;
  } catch (error) {
    if (codeOf(error) === 'PERMISSION_DENIED') return undefined;
    throw error;
  }
};

export interface AllAwaits {
  readonly awaits: readonly OpenAwait[];
  readonly silent: readonly SilentServer[];
}

export const allAwaits = async (client: Surveying): Promise<AllAwaits> => {
  const awaits: OpenAwait[] = [];
  const silent = new Map<number, SilentServer>();
  let after: string | undefined = '';
  while (after !== undefined) {
    const page: WaitsPage = await client.waits('**', { after, limit: pageMax, timeoutMs });
    awaits.push(...page.awaits);
    for (const server of page.silent) silent.set(server.member, server);
    after = page.next;
  }
  return { awaits, silent: [...silent.values()] };
};

/** By key. Undefined: there is no such key. Keys that may not be listed are left out. */
export const statesOf = async (
  client: Surveying,
  keys: readonly string[],
): Promise<ReadonlyMap<string, Future | undefined>> => {
  const states = new Map<string, Future | undefined>();
  const left = [...keys];
  const next = async (): Promise<void> => {
    for (let key = left.pop(); key !== undefined; key = left.pop()) {
      const page = await ifAllowed(client.list(key, { timeoutMs, limit: 1, stale: true }));
      if (page !== undefined) states.set(key, page.futures[0]);
    }
  };
  await Promise.all(Array.from({ length: Math.min(requestsAtOnce, left.length) }, next));
  return states;
};

export const futuresOf = async (client: Surveying, pattern: string): Promise<readonly Future[]> => {
  const futures: Future[] = [];
  let after: string | undefined = '';
  while (after !== undefined) {
    const page: ListPage | undefined = await ifAllowed(
      client.list(pattern, { timeoutMs, after, limit: pageMax, stale: true }),
    );
    futures.push(...(page?.futures ?? []));
    after = page?.next;
  }
  return futures;
};

/** An announced key that is like the one that nobody has announced, with any one segment replaced. */
export const nearKey = async (client: Surveying, key: string): Promise<string | undefined> => {
  const segments = key.split('/');
  const patterns = segments.map((_, index) => segments.with(index, '*').join('/')).reverse();
  const pages = await Promise.all(
    patterns.map((pattern) => ifAllowed(client.list(pattern, { timeoutMs, limit: pageMax, stale: true }))),
  );
  return nearestKey(
    key,
    pages.flatMap((page) => page?.futures.map((future) => future.key) ?? []),
  );
};
