/**
 * Deletes the status records of nodes that have been offline for a week. Their values, and turns that they keep, stay.
 *
 * Only time in which the servers ran counts. Each sweep adds it up in the store, so the count outlasts elections and restarts. No other
 * timer ends a node, except a TTL on its stored record.
 */
import { dayMs } from '../../lib/values/index.ts';
import { limits, type Future, type Operation } from '../../protocol/index.ts';
import {
  connectionKey,
  connectionsPattern,
  isNodeStatusKey,
  nodeGoneAfterMs,
  nodeKeysPattern,
  nodeOfKey,
  nodeRecordKey,
  offlineTimeKey,
  parseTurnKey,
  turnGrantedKey,
  turnsGrantedPattern,
} from '../../protocol/keys/index.ts';
import { deleteIfUnchanged } from '../../protocol/waiting/index.ts';
import { inBatches } from './runtime/batches.ts';
import { sleep } from './runtime/coroutines.ts';
import type { Coroutine } from './runtime/driver.ts';
import type { JobContext } from './runtime/job.ts';
import type { WriteOutcome } from './runtime/write-outcome.ts';

type Context = Pick<JobContext, 'store' | 'logger'>;

/** A new leader first expires what has become due. */
const firstSweepMs = 20_000;
const sweepEachMs = 3600 * 1000;
/** Frequent elections do not cause more writes than this allows. */
const stepMsMin = sweepEachMs / 2;
/** Running servers add a step sooner, so the rest of a longer one was an outage. */
const stepMsMax = 2 * sweepEachMs;

const isOpen = (future: Future | undefined): boolean =>
  future?.state === 'pending' || future?.state === 'resolved';

/** A relay renews its record daily. If the policies do not let it report its connection, nothing else shows that it runs. */
function* isCurrent({ store }: Context, record: Future | undefined): Coroutine<boolean> {
  if (record?.expiresAtMs === undefined) return record !== undefined;
  return (yield* store.clusterTimeMs()) - record.changedAtMs <= dayMs + sweepEachMs;
}

/** For each node that may be offline, or was at the last sweep: a future that it has left behind. */
function* absentNodes({ store }: Context): Coroutine<ReadonlyMap<string, Future>> {
  const absent = new Map<string, Future>();
  const withoutConnection = new Map<string, Future>();
  // A kept turn that an operator releases outlasts the other records.
  yield* store.scan([turnsGrantedPattern], { values: false }, (future) => {
    if (future.state === 'expired') absent.set(nodeOfKey(future.key) ?? '', future);
  });
  yield* store.scan(
    [offlineTimeKey('*'), nodeRecordKey('*'), connectionsPattern],
    { values: false },
    (future) => {
      const node = nodeOfKey(future.key) ?? '';
      if (future.key === offlineTimeKey(node) || !isOpen(future)) absent.set(node, future);
      if (future.key === connectionKey(node)) withoutConnection.delete(node);
      else if (future.expiresAtMs !== undefined) withoutConnection.set(node, future);
    },
  );
  return new Map([...withoutConnection, ...absent]);
}

/** The futures to delete once the node is gone. */
const leftoversOf = (node: string, status: ReadonlyMap<string, Future>): readonly Future[] =>
  [...status.values()].filter(({ key }) => {
    const turn = parseTurnKey(key)?.turn;
    return turn === undefined || !isOpen(status.get(turnGrantedKey(node, turn)));
  });

/** The count so far, and since when it has not advanced. A sign of life starts it again. Undefined if everything else has expired. */
const lastCount = (
  leftovers: readonly Future[],
  count: Future | undefined,
): { readonly offlineMs: number; readonly atMs: number } | undefined => {
  const [sign] = leftovers
    .filter(({ key, state }) => state !== 'expired' && key !== count?.key)
    .sort((one, other) => other.revision - one.revision);
  if (sign === undefined) return undefined;
  if (count === undefined || count.revision < sign.revision) return { offlineMs: 0, atMs: sign.changedAtMs };
  const offlineMs = Number(new TextDecoder().decode(count.value));
  return { offlineMs: offlineMs > 0 ? offlineMs : 0, atMs: count.changedAtMs };
};

const countOperation = (node: string, offlineMs: number, before: Future | undefined): Operation => ({
  kind: 'resolve',
  key: offlineTimeKey(node),
  value: new TextEncoder().encode(String(Math.floor(offlineMs))),
  contentType: 'text/plain',
  sensitive: false,
  supersede: true,
  preconditions: before === undefined ? { ifAbsent: true } : { ifRevision: before.revision },
});

const refusalOf = (outcome: WriteOutcome): string | undefined =>
  outcome.kind === 'refused' ? outcome.failure.message : undefined;

/** Uses the node's permissions. Only if it has lost them, the servers write as themselves. */
function* write(
  { store }: Context,
  producer: string,
  operations: readonly Operation[],
  attribution?: Parameters<Context['store']['write']>[2],
): Coroutine<WriteOutcome> {
  const outcome = yield* store.write(producer, operations, attribution);
  if (outcome.kind !== 'refused') return outcome;
  const own = yield* store.writeAsServer(operations);
  return own.kind === 'refused' ? outcome : own;
}

function* forget(
  context: Context,
  node: string,
  leftovers: readonly Future[],
  trace: Future,
): Coroutine<string | undefined> {
  // The count and the trace go last, so that the next sweep finishes an interrupted one.
  const rank = ({ key }: Future): number => [offlineTimeKey(node), trace.key].lastIndexOf(key);
  const deletions = leftovers.toSorted((one, other) => rank(one) - rank(other)).map(deleteIfUnchanged);
  for (const batch of inBatches(deletions, limits.operationsPerWriteMax)) {
    const outcome = yield* write(context, trace.producer, batch);
    if (outcome.kind !== 'written') return refusalOf(outcome);
  }
  if (deletions.length > 0) context.logger.info({ node }, 'forgot a node that has been offline for a week');
  return undefined;
}

/** Returns the reason if a gone node cannot be forgotten. */
function* countOrForget(context: Context, node: string, trace: Future): Coroutine<string | undefined> {
  const { store } = context;
  const status = new Map<string, Future>();
  yield* store.scan([nodeKeysPattern(node)], { values: false }, (future) => {
    if (isNodeStatusKey(future.key)) status.set(future.key, future);
  });
  const count = yield* store.get(offlineTimeKey(node));
  const connection = status.get(connectionKey(node));
  const stored = status.get(nodeRecordKey(node));
  const record = isOpen(stored) ? stored : undefined;
  // A node can have only a record, for example if it has no relay.
  if (connection === undefined ? yield* isCurrent(context, record) : isOpen(connection)) {
    if (count !== undefined) yield* write(context, count.producer, [deleteIfUnchanged(count)]);
    return undefined;
  }
  const leftovers = leftoversOf(node, status);
  const last = lastCount(leftovers, count);
  if (last === undefined) return yield* forget(context, node, leftovers, trace);
  // Negative if cluster time was set back.
  const elapsedMs = (yield* store.clusterTimeMs()) - last.atMs;
  const offlineMs = last.offlineMs + Math.min(Math.max(0, elapsedMs), stepMsMax);
  // A record without a TTL is not a relay's: the PuppetDB service has taken the node over.
  const isTakenOver = record !== undefined && record.expiresAtMs === undefined;
  if (offlineMs >= nodeGoneAfterMs)
    return isTakenOver ? undefined : yield* forget(context, node, leftovers, trace);
  if (Math.abs(elapsedMs) < stepMsMin) return undefined;
  // As the producer too, so that the count can be deleted with the same permissions.
  const { producer } = trace;
  const operation = countOperation(node, offlineMs, count);
  const outcome = yield* write(context, producer, [operation], { producer, author: undefined });
  return elapsedMs >= nodeGoneAfterMs ? refusalOf(outcome) : undefined;
}

export function* forgetGoneNodes(context: Context): Coroutine {
  yield* sleep(firstSweepMs);
  for (;;) {
    let refusal: { readonly node: string; readonly problem: string } | undefined;
    for (const [node, trace] of yield* absentNodes(context)) {
      const problem = yield* countOrForget(context, node, trace);
      if (problem !== undefined) refusal ??= { node, problem };
    }
    if (refusal !== undefined)
      context.logger.warn(
        refusal,
        'the records of a gone node cannot be deleted: run futurestore nodes --forget',
      );
    yield* sleep(sweepEachMs);
  }
}
