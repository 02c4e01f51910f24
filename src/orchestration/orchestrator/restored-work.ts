/**
 * Halts the runs, schedules and reruns of a snapshot for the cluster that is restored from it. That cluster has no record of what
 * happened after the snapshot, so a run that continued would treat a finished order as lost, and retry it or roll it back.
 *
 * The operator can choose to skip `haltWork`, whereas `detachTurns` and `dropRequests` apply to every restore.
 */
import { decide, readRunFacts, restoredResult } from '../plans/engine/index.ts';
import { isOpenRequest } from '../plans/model/index.ts';
import {
  recordContentType,
  writeOrderResult,
  writePlanResult,
  writeScheduleState,
} from '../plans/records/index.ts';
import { readRerunSettings } from '../reruns/index.ts';
import { dueAt, knownSchedule, type KnownSchedule } from '../schedules/index.ts';
import { resolveTo, type Future, type Operation } from '../../protocol/index.ts';
import {
  orderResultKey,
  ordersOfRunPattern,
  parsePlanKey,
  parseRerunKey,
  planRunsPattern,
  requestsPattern,
  rerunKeysPattern,
  rerunPauseKey,
  rerunSettingsKey,
  resultKeyOfRun,
  schedulesPattern,
  stateKeyOfSchedule,
  turnAtWorkKey,
  turnGrantedKey,
  turnKey,
  parseTurnKey,
  turnPlanKey,
} from '../../protocol/keys/index.ts';
import { detachRenumbered } from '../../protocol/waiting/index.ts';

/** The state of a snapshot while it is restored. The store provides it, and `cli` connects the two. */
interface RestoredFutures {
  /** Cluster time as of the snapshot. */
  readonly timeMs: number;
  readonly get: (key: string) => Future | undefined;
  readonly list: (pattern: string) => readonly Future[];
  readonly write: (operation: Operation) => void;
}

interface CancelledRun {
  readonly plan: string;
  readonly run: string;
}

export interface HaltedWork {
  readonly cancelledRuns: readonly CancelledRun[];
  readonly pausedSchedules: readonly string[];
  readonly pausedReruns: boolean;
}

export const nothingHalted: HaltedWork = { cancelledRuns: [], pausedSchedules: [], pausedReruns: false };

const resolve = (key: string, value: Uint8Array, { supersede = false } = {}): Operation =>
  resolveTo(key, value, { contentType: recordContentType, supersede });

export const haltWork = (futures: RestoredFutures): HaltedWork => {
  const cancelledRuns: CancelledRun[] = [];
  for (const run of futures.list(planRunsPattern)) {
    const cancelledRun = cancelIfRunning(futures, run);
    if (cancelledRun !== undefined) cancelledRuns.push(cancelledRun);
  }
  const pausedSchedules: string[] = [];
  for (const future of futures.list(schedulesPattern)) {
    const stateKey = stateKeyOfSchedule(future.key);
    const schedule = knownSchedule(future, futures.get(stateKey));
    if (schedule === undefined || !willStartAgain(schedule, futures.timeMs)) continue;
    const pausedState = { ...schedule.state, sinceMs: futures.timeMs, isPaused: true };
    futures.write(resolve(stateKey, writeScheduleState(pausedState), { supersede: true }));
    pausedSchedules.push(schedule.name);
  }
  return { cancelledRuns, pausedSchedules, pausedReruns: pauseReruns(futures) };
};

/** Also pauses the mode `report`, because Puppet publishes the present mode again, which may be `on`. Returns whether it has paused them. */
const pauseReruns = ({ get, write }: RestoredFutures): boolean => {
  const settings = readRerunSettings(get(rerunSettingsKey)?.value);
  const areOff = settings.ok && settings.value.mode === 'off';
  if (areOff || get(rerunPauseKey())?.state === 'resolved') return false;
  write(
    resolveTo(rerunPauseKey(), new TextEncoder().encode('paused'), {
      contentType: 'text/plain',
      supersede: true,
    }),
  );
  return true;
};

/**
 * Marks the programs that hold or await a turn as lost, since they may have exited after the snapshot. A turn is a permit that only a
 * limited number of nodes can hold. Programs that are still running claim it again.
 */
export const detachTurns = ({ list, get, write }: RestoredFutures): void => {
  const requests = list(turnKey('*', '*'));
  // An `at_work` future can outlive its request, and needs a new generation all the same.
  const orphans = list(turnAtWorkKey('*', '*')).filter(({ key }) => {
    const { node = '', turn = '' } = parseTurnKey(key) ?? {};
    return get(turnKey(node, turn)) === undefined;
  });
  for (const { key } of [...requests, ...orphans]) {
    const { node = '', turn = '' } = parseTurnKey(key) ?? {};
    // The node's futures for this turn: its grant, the marker of a running program, and a plan step's request.
    const request = get(turnKey(node, turn));
    const granted = get(turnGrantedKey(node, turn));
    const atWork = get(turnAtWorkKey(node, turn));
    const plan = get(turnPlanKey(node, turn));
    for (const operation of detachRenumbered({ node, turn, request, granted, atWork, plan }))
      write(operation);
  }
};

/** Deletes the unanswered requests to run published plans, because the original cluster may already have carried them out. */
export const dropRequests = ({ list, write }: RestoredFutures): void => {
  for (const { key } of list(requestsPattern).filter(isOpenRequest))
    write({ kind: 'delete', key, preconditions: {} });
};

/** For a restore that sets cluster time back: what reruns have recorded has later times, and would outrank all new runs. */
export const dropRerunRecords = ({ list, write }: RestoredFutures): void => {
  const keptKinds = new Set([undefined, 'settings', 'fence', 'site_pause', 'pause']);
  for (const { key } of list(rerunKeysPattern))
    if (!keptKinds.has(parseRerunKey(key)?.kind)) write({ kind: 'delete', key, preconditions: {} });
};

/** Returns the run if it was cancelled. A run that can't be read is left to the servers, which fail it without issuing an order. */
const cancelIfRunning = (futures: RestoredFutures, run: Future): CancelledRun | undefined => {
  const resultKey = resultKeyOfRun(run.key);
  const storedResult = futures.get(resultKey);
  const hasFinished = storedResult !== undefined && storedResult.state !== 'pending';
  if (hasFinished) return undefined;
  const ordersPattern = ordersOfRunPattern(parsePlanKey(run.key)?.run ?? '');
  const runFutures = [run, ...futures.list(`${run.key}/**`), ...futures.list(ordersPattern)];
  const facts = readRunFacts(new Map(runFutures.map((future) => [future.key, future])));
  if (facts === undefined) return undefined;
  const result = restoredResult(facts, futures.timeMs);
  futures.write(resolve(resultKey, writePlanResult(result, facts.run.plan)));
  // Cancel the run's open orders too, because a node could start one before the restored servers cancel it.
  const { ordersToEnd: ordersToCancel } = decide({ ...facts, result }, futures.timeMs);
  for (const order of ordersToCancel)
    futures.write(resolve(orderResultKey(order.key), writeOrderResult(order.result)));
  return { plan: facts.plan, run: facts.id };
};

const willStartAgain = ({ schedule, state }: KnownSchedule, nowMs: number): boolean => {
  try {
    return dueAt(schedule, state, nowMs).kind !== 'never';
  } catch {
    // The servers may know a time zone that this machine does not, so assume that the schedule is active.
    return true;
  }
};
