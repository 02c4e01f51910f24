/** Deletes the status records of nodes that have been offline for a week. Their values, and turns that they keep, stay. */
import { limits, type Future, type Operation } from '../../protocol/index.ts';
import {
  connectionKey,
  connectionsPattern,
  isNodeStatusKey,
  nodeGoneAfterMs,
  nodeKeysPattern,
  nodeOfKey,
  nodeRecordKey,
  parseTurnKey,
  turnGrantedKey,
  turnsGrantedPattern,
} from '../../protocol/keys/index.ts';
import { inBatches } from './runtime/batches.ts';
import { sleep } from './runtime/coroutines.ts';
import type { Coroutine } from './runtime/driver.ts';
import type { JobContext } from './runtime/job.ts';

type Context = Pick<JobContext, 'store' | 'logger'>;

/** A new leader first expires what has become due. */
const firstSweepMs = 20_000;
const sweepEachMs = 3600 * 1000;

/** For each node that has neither a valid record nor a session: a future that it has left behind. */
function* absentNodes({ store }: Context): Coroutine<ReadonlyMap<string, Future>> {
  const absent = new Map<string, Future>();
  const present = new Set<string>();
  // A kept turn that an operator releases outlasts the other records.
  yield* store.scan([turnsGrantedPattern], { values: false }, (future) => {
    if (future.state === 'expired') absent.set(nodeOfKey(future.key) ?? '', future);
  });
  yield* store.scan([nodeRecordKey('*'), connectionsPattern], { values: false }, (future) => {
    const node = nodeOfKey(future.key) ?? '';
    if (isOpen(future)) present.add(node);
    else absent.set(node, future);
  });
  for (const node of present) absent.delete(node);
  return absent;
}

const isOpen = (future: Future | undefined): boolean =>
  future?.state === 'pending' || future?.state === 'resolved';

/** The futures to delete. None if the node has shown a sign of life within the week. */
const leftoversOf = (node: string, status: ReadonlyMap<string, Future>, nowMs: number): readonly Future[] => {
  if (isOpen(status.get(nodeRecordKey(node))) || isOpen(status.get(connectionKey(node)))) return [];
  const leftovers = [...status.values()].filter(({ key }) => {
    const turn = parseTurnKey(key)?.turn;
    return turn === undefined || !isOpen(status.get(turnGrantedKey(node, turn)));
  });
  const isRecent = ({ state, changedAtMs }: Future): boolean =>
    state !== 'expired' && nowMs - changedAtMs < nodeGoneAfterMs;
  return leftovers.some(isRecent) ? [] : leftovers;
};

/** Deletes with the node's own permissions. Returns the reason if it has lost them. */
function* forgetIfGone(
  { store, logger }: Context,
  node: string,
  trace: Future,
): Coroutine<string | undefined> {
  const status = new Map<string, Future>();
  yield* store.scan([nodeKeysPattern(node)], { values: false }, (future) => {
    if (isNodeStatusKey(future.key)) status.set(future.key, future);
  });
  const deletions = leftoversOf(node, status, yield* store.clusterTimeMs())
    // The trace goes last, so that the next sweep finds what an interrupted one has left.
    .toSorted((one, other) => Number(one.key === trace.key) - Number(other.key === trace.key))
    .map(({ key, revision }): Operation => ({
      kind: 'delete',
      key,
      preconditions: { ifRevision: revision },
    }));
  for (const batch of inBatches(deletions, limits.operationsPerWriteMax)) {
    const outcome = yield* store.write(trace.producer, batch);
    if (outcome.kind !== 'written') return outcome.kind === 'refused' ? outcome.failure.message : undefined;
  }
  if (deletions.length > 0) logger.info({ node }, 'forgot a node that has been offline for a week');
  return undefined;
}

export function* forgetGoneNodes(context: Context): Coroutine {
  yield* sleep(firstSweepMs);
  for (;;) {
    let refusal: { readonly node: string; readonly problem: string } | undefined;
    for (const [node, trace] of yield* absentNodes(context)) {
      const problem = yield* forgetIfGone(context, node, trace);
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
