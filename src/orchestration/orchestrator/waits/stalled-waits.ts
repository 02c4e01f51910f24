/**
 * Fails stuck waits within a plan, where all participants are known: a wait fails immediately if the producer has finished all
 * its planned work without declaring the key. Outside a plan a producer may still appear, so such a wait is only reported.
 *
 * For example, web1 (the waiter) awaits `nodes/db1/out/port`, and db1 (the producer) has no steps left. Both are identified by keys: the
 * producer by the awaited key, and the waiter by the key of the record in which it reports its waits.
 */
import { nodeKeysPattern, nodeOfKey, nodeRunKey } from '../../../protocol/keys/index.ts';
import { nearestKey, type StalledWait } from '../../waits/index.ts';
import type { ActiveRun } from '../runs/active-run.ts';
import { sleep } from '../runtime/coroutines.ts';
import type { Coroutine } from '../runtime/driver.ts';
import type { StoreClient } from '../runtime/store-client.ts';
import type { DeadlocksJob } from './deadlocks-job.ts';

/** The interval between searches, while a run is in progress. */
const searchEachMs = 500;

interface StalledWaitsContext {
  readonly store: StoreClient;
  /** Returns the job that owns the wait graph, and can fail a wait. */
  readonly deadlocks: () => DeadlocksJob;
  /** Returns the plan runs in progress. */
  readonly runs: () => readonly ActiveRun[];
}

/** Returns when no run is in progress, so that an idle server need not wake up. */
export function* failStalledWaits(context: StalledWaitsContext): Coroutine {
  for (;;) {
    yield* sleep(searchEachMs);
    if (context.runs().length === 0) return;
    for (const wait of suspectedWaits(context).toReversed()) yield* failIfStalled(context, wait);
  }
}

const suspectedWaits = (context: StalledWaitsContext): readonly StalledWait[] => {
  const runs = context.runs();
  const willNeverBeDeclared = (key: string, recordKey: string): boolean =>
    planStalledByWait(runs, key, recordKey) !== undefined;
  return [...context.deadlocks().stalledWaits(willNeverBeDeclared)];
};

/**
 * Returns the name of a plan in which the waiter still has work, but the producer has finished. Returns undefined if there is no such plan,
 * or if the producer could still declare the key in another run.
 */
const planStalledByWait = (
  runs: readonly ActiveRun[],
  key: string,
  recordKey: string,
): string | undefined => {
  const producer = nodeOfKey(key);
  const waiter = nodeOfKey(recordKey);
  if (producer === undefined || waiter === undefined || producer === waiter) return undefined;
  let plan: string | undefined;
  for (const run of runs) {
    const producerWork = run.workLeftFor(producer);
    if (producerWork === 'left') return undefined;
    if (producerWork === 'done' && run.workLeftFor(waiter) === 'left') plan = run.planName;
  }
  return plan;
};

/** Checks the store again, and fails the wait unless the producer has declared the key meanwhile or is running Puppet by itself. */
function* failIfStalled({ store, deadlocks, runs }: StalledWaitsContext, wait: StalledWait): Coroutine {
  const { key, record: recordKey } = wait;
  const producer = nodeOfKey(key) ?? '';
  const puppetRuns = yield* store.firstPage(nodeRunKey(producer, '*'));
  const producerFutures = yield* store.firstPage(nodeKeysPattern(producer));
  const isDeclared = (yield* store.get(key)) !== undefined;
  const isRunningPuppet = puppetRuns.some(({ state }) => state === 'pending');
  // The plan runs may have changed during the reads.
  const plan = planStalledByWait(runs(), key, recordKey);
  if (plan === undefined || isDeclared || isRunningPuppet) return;
  // The callback builds the error message. It may mention only keys that the waiter can see.
  deadlocks().failWait(wait, (canSee) => {
    const visibleKeys = producerFutures
      .map((future) => future.key)
      .filter((declaredKey) => canSee(declaredKey));
    const nearest = nearestKey(key, visibleKeys);
    const hint = nearest === undefined ? '' : `; the most similar key that it declared is ${nearest}`;
    return `${key} has not been declared, and ${producer} has finished all its work in the plan ${plan}${hint}`;
  });
}
