/**
 * Reads from the cluster what explains a wait: waiting records, runs, and the states of the awaited keys.
 *
 * A waiting record is a future in which a blocked client lists its waits. An open await is a request that a server is holding.
 */
import { sealedContentType } from '../../../protocol/index.ts';
import type { Future, OpenAwait, SilentServer, WaitsPage } from '../../../protocol/index.ts';
import {
  readWaitingRecord,
  parseTurnKey,
  turnSubkeysPattern,
  waitingRecordsPattern,
} from '../../../protocol/waiting/index.ts';
import { queueFor, nearestKey, WaitGraph, withEffectiveWaits } from '../../waits/index.ts';
import type {
  WaitContext,
  KnownNodes,
  StoredRecord,
  DiagnosisReader,
  TurnParticipant,
} from '../../waits/index.ts';
import type { StoreReader } from '../context.ts';
import {
  ifAllowed,
  inParallel,
  listAll,
  listAllOfPatterns,
  pageFuturesMax,
  readFutureStates,
} from '../reads.ts';

/** Typos are searched for in only this many keys, because each needs several requests. */
const typoSearchesMax = 20;

/** A waiting record, and when it was written. */
export interface DatedRecord extends StoredRecord {
  readonly changedAtMs: number;
}

/** Records that this version cannot read are omitted. */
export const waitingRecords = async (
  client: StoreReader,
  timeoutMs: number,
  patterns: readonly string[] = [waitingRecordsPattern],
): Promise<readonly DatedRecord[]> => {
  const futures = await listAllOfPatterns(client, patterns, { timeoutMs, values: true });
  return futures.flatMap(({ key, revision, producer, value, changedAtMs }) => {
    if (value === undefined) return [];
    const read = readWaitingRecord(value);
    return read.ok ? [{ key, revision, principal: producer, record: read.record, value, changedAtMs }] : [];
  });
};

const pageAwaitsMax = 1000;

interface AllWaits {
  readonly awaits: readonly OpenAwait[];
  /** The servers that did not answer. */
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

const awaitedKeysOf = ({ record }: StoredRecord): readonly string[] =>
  record.waits.flatMap((wait) => (wait.kind === 'sets' ? wait.sets.flat() : []));

/** All keys that a waiting record names: those that its client awaits, and those that it has yet to publish (`owes`). */
export const keysOfRecord = (stored: StoredRecord): readonly string[] => [
  ...awaitedKeysOf(stored),
  ...stored.record.owes.map(({ key }) => key),
];

/** One pattern for each segment of the key, with `*` in place of that segment, starting from the last. */
const patternsNear = (key: string): readonly string[] => {
  const segments = key.split('/');
  return segments.map((_, index) => segments.with(index, '*').join('/')).reverse();
};

/** For an undeclared key: the declared key that was probably meant. */
export const findSimilarKey = async (
  client: StoreReader,
  key: string,
  timeoutMs: number,
): Promise<string | undefined> => {
  const pages = await Promise.all(
    patternsNear(key).map((pattern) => ifAllowed(client.list(pattern, { timeoutMs, limit: pageFuturesMax }))),
  );
  return nearestKey(
    key,
    pages.flatMap((page) => page?.futures ?? []).map((future) => future.key),
  );
};

const findSimilarKeys = async (
  client: StoreReader,
  keys: readonly string[],
  timeoutMs: number,
): Promise<ReadonlyMap<string, string>> => {
  const similarKeys = new Map<string, string>();
  for (const key of keys.slice(0, typoSearchesMax)) {
    const found = await findSimilarKey(client, key, timeoutMs);
    if (found !== undefined) similarKeys.set(key, found);
  }
  return similarKeys;
};

export interface DiagnosisOptions {
  readonly timeoutMs: number;
  /** Records that the caller has made up, for open awaits whose clients wrote none. */
  readonly syntheticRecords?: readonly StoredRecord[];
  /** The possible producers. */
  readonly nodes: KnownNodes;
}

/** The keys that the caller may list, each with its future, or with undefined if the key is absent. */
type VisibleFutures = ReadonlyMap<string, Future | undefined>;

const waitGraphOf = (records: readonly StoredRecord[], futures: VisibleFutures): WaitGraph => {
  const graph = new WaitGraph();
  for (const stored of records) graph.setRecord(stored);
  for (const [key, future] of futures) graph.setFuture(key, future?.revision ?? 0, future);
  return graph;
};

/** The names of the turns that any of the keys belong to. */
const turnsOf = (keys: Iterable<string>): ReadonlySet<string> => {
  const turns = new Set<string>();
  for (const key of keys) {
    const turn = parseTurnKey(key)?.turn;
    if (turn !== undefined) turns.add(turn);
  }
  return turns;
};

/** Reads what is needed to diagnose why these keys have no value. The returned `reader` describes the user who will see the diagnosis. */
export const readDiagnosisContext = async (
  client: StoreReader,
  keys: readonly string[],
  records: readonly StoredRecord[],
  { timeoutMs, syntheticRecords = [], nodes }: DiagnosisOptions,
): Promise<{ readonly context: WaitContext; readonly reader: DiagnosisReader }> => {
  const futures: VisibleFutures = await readFutureStates(
    client,
    [...keys, ...records.flatMap(keysOfRecord)],
    timeoutMs,
  );
  const distinctKeys = [...new Set(keys)];

  const awaitedKeys = new Set([...keys, ...records.flatMap(awaitedKeysOf)]);

  // Fetch sealed values in full: the diagnosis says who can decrypt them, and that list is part of the value.
  const sealedKeys = [...awaitedKeys].filter((key) => futures.get(key)?.contentType === sealedContentType);
  const sealedFutures = new Map<string, Future | undefined>();
  await inParallel(sealedKeys, async (key) => {
    sealedFutures.set(key, await ifAllowed(client.get(key, { timeoutMs })));
  });

  const futureOf = (key: string): Future | undefined => sealedFutures.get(key) ?? futures.get(key);
  const effectiveRecords = records.map((stored) => withEffectiveWaits(stored, { futureOf, nodes }));
  const graph = waitGraphOf([...effectiveRecords, ...syntheticRecords], futures);

  // An absent key may be a typo.
  const absentKeys = distinctKeys.filter((key) => futures.has(key) && futures.get(key) === undefined);
  const similarKeys = await findSimilarKeys(client, absentKeys, timeoutMs);
  const suggestedKeys = new Set(similarKeys.values());

  // A wait for a turn is explained by the turn's queue.
  const queues = new Map<string, readonly TurnParticipant[]>();
  for (const turn of turnsOf(futures.keys())) {
    const turnFutures = await listAll(client, turnSubkeysPattern(turn), { timeoutMs });
    queues.set(turn, queueFor(turn, turnFutures));
  }

  return {
    context: {
      graph,
      futureOf,
      nodes,
      nearestTo: (key) => similarKeys.get(key),
      queueOfTurn: (turn) => queues.get(turn) ?? [],
    },
    reader: {
      // The suggestions come from the caller's own listings, so they are visible too.
      canSeeKey: (key) => futures.has(key) || suggestedKeys.has(key),
      nowMs: nodes.nowMs,
    },
  };
};
