/** Reads from the cluster what explains a wait: waiting records, runs, and the states of the awaited keys. */
import {
  lineFor,
  nearestKey,
  WaitGraph,
  type KnownNodes,
  type Knowledge,
  type StoredRecord,
  type StoryReader,
  type TurnSeeker,
} from '../orchestration/waits/index.ts';
import {
  readWaitingRecord,
  turnPartOf,
  turnPartsPattern,
  waitingRecordsPattern,
} from '../protocol/waiting/index.ts';
import { sealedContentType } from '../protocol/index.ts';
import type { Future, OpenAwait, SilentServer, WaitsPage } from '../protocol/index.ts';
import type { CommandListPage, StoreReader } from './environment.ts';
import { hasErrorCode } from './member-changes.ts';

const pageFuturesMax = 1000;
/** How many keys are asked for at the same time. */
const requestsAtOnce = 100;
/** A likely typing error is looked for only in so many keys, because each one takes a few searches. */
const lookedUpMax = 20;

/** Undefined if the policies do not allow the request. */
const ifAllowed = async <T>(asked: Promise<T>): Promise<T | undefined> => {
  try {
    return await asked;
  } catch (error) {
    if (hasErrorCode(error, 'PERMISSION_DENIED')) return undefined;
    throw error;
  }
};

/** All futures of the pattern. Empty if they may not be listed. */
export const listAll = async (
  client: StoreReader,
  pattern: string,
  options: { readonly timeoutMs: number; readonly values?: boolean },
): Promise<readonly Future[]> => {
  const found: Future[] = [];
  let after: string | undefined = '';
  while (after !== undefined) {
    const page: CommandListPage | undefined = await ifAllowed(
      client.list(pattern, { ...options, after, limit: pageFuturesMax }),
    );
    found.push(...(page?.futures ?? []));
    after = page?.next;
  }
  return found;
};

const listOfEach = async (
  client: StoreReader,
  patterns: readonly string[],
  options: { readonly timeoutMs: number; readonly values?: boolean },
): Promise<readonly Future[]> =>
  (await Promise.all(patterns.map((pattern) => listAll(client, pattern, options)))).flat();

/** Keys that differ only in their node or in their last segment are listed together if there are at least so many of them. */
const togetherMin = 50;
/** A page of a list costs about as much as asking for so many single keys. */
const pageWorth = 20;

const differingOnlyIn = (segment: 1 | -1, keys: Iterable<string>): ReadonlyMap<string, readonly string[]> => {
  const groups = new Map<string, string[]>();
  for (const key of keys) {
    const segments = key.split('/');
    const pattern = segments.length > 1 ? segments.with(segment, '*').join('/') : key;
    const group = groups.get(pattern);
    if (group === undefined) groups.set(pattern, [key]);
    else group.push(key);
  }
  return groups;
};

/**
 * The futures of these keys, without values. Keys that may not be listed are left out. There can be a hundred thousand, so they are
 * listed by patterns where that is quicker.
 */
export const statesOf = async (
  client: StoreReader,
  keys: Iterable<string>,
  timeoutMs: number,
): Promise<ReadonlyMap<string, Future | undefined>> => {
  const states = new Map<string, Future | undefined>();
  const left = new Set(keys);
  const listTogether = async (pattern: string, group: readonly string[]): Promise<void> => {
    let after: string | undefined = '';
    for (let pages = 0; after !== undefined && pages * pageWorth < group.length; pages += 1) {
      const page: CommandListPage | undefined = await ifAllowed(
        client.list(pattern, { timeoutMs, after, limit: pageFuturesMax }),
      );
      for (const future of page?.futures ?? []) if (left.delete(future.key)) states.set(future.key, future);
      after = page?.next;
    }
  };
  for (const segment of [1, -1] as const) {
    const groups = [...differingOnlyIn(segment, left)].filter(([, group]) => group.length >= togetherMin);
    await inParallel(groups, ([pattern, group]) => listTogether(pattern, group));
  }
  // What a list of many does not show may be hidden there. Only asking for the key itself tells whether it exists.
  await inParallel([...left], async (key) => {
    const page = await ifAllowed(client.list(key, { timeoutMs, limit: 1 }));
    if (page !== undefined) states.set(key, page.futures[0]);
  });
  return states;
};

export const inParallel = async <T>(all: readonly T[], work: (one: T) => Promise<void>): Promise<void> => {
  const left = all.values();
  const next = async (): Promise<void> => {
    for (const one of left) await work(one);
  };
  await Promise.all(Array.from({ length: Math.min(requestsAtOnce, all.length) }, next));
};

/** A waiting record, and when it was written. */
export interface DatedRecord extends StoredRecord {
  readonly changedAtMs: number;
}

/** Records that this version cannot read are left out. */
export const waitingRecords = async (
  client: StoreReader,
  timeoutMs: number,
  patterns: readonly string[] = [waitingRecordsPattern],
): Promise<readonly DatedRecord[]> => {
  const futures = await listOfEach(client, patterns, { timeoutMs, values: true });
  return futures.flatMap(({ key, revision, producer, value, changedAtMs }) => {
    if (value === undefined) return [];
    const read = readWaitingRecord(value);
    return read.ok ? [{ key, revision, principal: producer, record: read.record, value, changedAtMs }] : [];
  });
};

const pageAwaitsMax = 1000;

interface AllWaits {
  readonly awaits: readonly OpenAwait[];
  readonly silent: readonly SilentServer[];
}

export const allWaits = async (
  client: StoreReader,
  pattern: string,
  timeoutMs: number,
): Promise<AllWaits> => {
  const awaits: OpenAwait[] = [];
  const silent = new Map<number, SilentServer>();
  let after: string | undefined = '';
  while (after !== undefined) {
    const page: WaitsPage = await client.waits(pattern, { after, limit: pageAwaitsMax, timeoutMs });
    awaits.push(...page.awaits);
    for (const server of page.silent) silent.set(server.member, server);
    after = page.next;
  }
  return { awaits, silent: [...silent.values()] };
};

export const keysOfAwait = ({ pattern, alternatives }: OpenAwait): readonly string[] =>
  pattern === undefined ? alternatives.flatMap(({ keys }) => keys) : [pattern];

/** All keys that a record names. */
export const keysOfRecord = ({ record }: StoredRecord): readonly string[] => [
  ...record.waits.flatMap((wait) => (wait.kind === 'sets' ? wait.sets.flat() : [])),
  ...record.owes.map(({ key }) => key),
];

/** The patterns that match the key with any one segment replaced. The last segment comes first. */
const patternsNear = (key: string): readonly string[] => {
  const segments = key.split('/');
  return segments.map((_, index) => segments.with(index, '*').join('/')).reverse();
};

/** For keys that nobody has announced: the announced one that may be meant. */
const nearKeys = async (
  client: StoreReader,
  keys: readonly string[],
  timeoutMs: number,
): Promise<ReadonlyMap<string, string>> => {
  const near = new Map<string, string>();
  for (const key of keys.slice(0, lookedUpMax)) {
    const pages = await Promise.all(
      patternsNear(key).map((pattern) =>
        ifAllowed(client.list(pattern, { timeoutMs, limit: pageFuturesMax })),
      ),
    );
    const candidates = pages.flatMap((page) => page?.futures ?? []).map((future) => future.key);
    const found = nearestKey(key, candidates);
    if (found !== undefined) near.set(key, found);
  }
  return near;
};

export interface KnowledgeOptions {
  readonly timeoutMs: number;
  /** Records that are not in the store, such as those that stand for other awaits. */
  readonly further?: readonly StoredRecord[];
  /** Who could make the values. */
  readonly nodes: KnownNodes;
}

/** What explains why these keys have no value, and what the reader may know. */
export const knowledgeAbout = async (
  client: StoreReader,
  keys: readonly string[],
  records: readonly StoredRecord[],
  { timeoutMs, further = [], nodes }: KnowledgeOptions,
): Promise<{ readonly knowledge: Knowledge; readonly reader: StoryReader }> => {
  const futures = await statesOf(client, [...keys, ...records.flatMap(keysOfRecord)], timeoutMs);
  // A list has no values, and so doesn't tell for whom they were sealed.
  const sealed = [...new Set(keys)].filter((key) => futures.get(key)?.contentType === sealedContentType);
  const readers = new Map<string, Future | undefined>();
  await inParallel(sealed, async (key) => {
    readers.set(key, await ifAllowed(client.get(key, { timeoutMs })));
  });
  const graph = new WaitGraph();
  for (const stored of [...records, ...further]) graph.setRecord(stored);
  for (const [key, future] of futures) graph.setFuture(key, future?.revision ?? 0, future);
  const absent = [...new Set(keys)].filter((key) => futures.has(key) && futures.get(key) === undefined);
  const near = await nearKeys(client, absent, timeoutMs);
  const turns = new Set([...futures.keys()].flatMap((key) => turnPartOf(key)?.turn ?? []));
  const lines = new Map<string, readonly TurnSeeker[]>();
  for (const turn of turns)
    lines.set(turn, lineFor(turn, await listAll(client, turnPartsPattern(turn), { timeoutMs })));
  return {
    knowledge: {
      graph,
      futureOf: (key) => readers.get(key) ?? futures.get(key),
      nodes,
      nearestTo: (key) => near.get(key),
      lineOf: (turn) => lines.get(turn) ?? [],
    },
    reader: {
      mayKnow: (key) => futures.has(key) || near.has(key) || [...near.values()].includes(key),
      nowMs: nodes.nowMs,
    },
  };
};
