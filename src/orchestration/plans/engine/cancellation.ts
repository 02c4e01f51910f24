/**
 * The record of where a cancelled run stood.
 *
 * A user cancels a run by writing its result, which stops all further orders. But the run advances while that write is on its way:
 *
 *     the user reads the run     web1 is drained
 *     the leader continues       web1 is enabled, and web2 is drained
 *     the result is written      it still says that web1 is drained
 *
 * So that result is provisional. Once the run's orders have ended, the leader replaces it with the record, which it derives from them.
 * A stored run can still lack it, so a reader whose wait has timed out derives the record itself.
 */
import { noBytes } from '../../../lib/values/index.ts';
import { orchestratorName } from '../../../protocol/events/index.ts';
import type { Future } from '../../../protocol/index.ts';
import type { OrderFacts, RunFacts } from './facts.ts';
import { cancelledResult } from './result.ts';
import { withoutMissedCleanups } from './words.ts';
import { ordersKeptMs, type PlanResult, type StepResult } from '../model/index.ts';
import { readPlanResult } from '../records/index.ts';

/** How long after a cancellation readers wait for the leader's record. It is enough for an election. */
const recordWaitMs = 5000;

/** The result that cancels a run. `cause` names the user and the reason. */
export const provisionalResult = (facts: RunFacts, cause: string): PlanResult => ({
  ...cancelledResult(facts, cause),
  isProvisional: true,
});

/** Undefined unless the run was cancelled. A result starts with its outcome, so no other has to be parsed. */
export const cancellationIn = ({ value = noBytes }: Future): PlanResult | undefined => {
  if (!String.fromCharCode(...value.subarray(0, 40)).includes('"cancelled"')) return undefined;
  const read = readPlanResult(value);
  return read.ok && read.value.outcome === 'cancelled' ? read.value : undefined;
};

/**
 * Whether this result of a run is a cancellation that the leader has yet to record. The orchestrator becomes the result's producer with the
 * first order, so any other producer has cancelled a run in which nothing has happened.
 */
export const awaitsRecord = (result: Future | undefined): boolean => {
  const cancellation = result?.producer === orchestratorName ? cancellationIn(result) : undefined;
  return cancellation !== undefined && cancellation.cancelledAtMs === undefined;
};

/** How much longer to wait for the record. 0 if none is expected. */
export const recordDueInMs = (result: Future | undefined, nowMs: number): number =>
  result !== undefined && awaitsRecord(result)
    ? Math.max(0, Math.min(recordWaitMs, result.changedAtMs + recordWaitMs - nowMs))
    : 0;

/** The order as it was before the run's end cancelled it. Otherwise an interrupted node would count as failed. */
const beforeCancellation = (facts: OrderFacts, cancelledAtMs: number): OrderFacts => {
  const { kind, order, orderedAtMs, result, endedAtMs = 0 } = facts;
  if (result?.outcome !== 'cancelled' || endedAtMs < cancelledAtMs) return facts;
  const issued = { orderedAtMs, ...(order !== undefined && { order }) };
  if (result.wasLost === true)
    return { ...issued, kind: 'lost', mayStillRun: true, endedAtMs, result: { outcome: 'lost', runs: [] } };
  if (kind === 'withdrawn') return facts;
  return kind === 'missed'
    ? { ...issued, kind: 'offered', isMissedLater: true }
    : { ...issued, kind: 'started', begunAtMs: orderedAtMs };
};

/** The facts of a cancelled run as the cancellation found them, with the results that nodes have still reported. */
export const factsAtCancellation = (ended: RunFacts): RunFacts => {
  const { result: _, endedAtMs = Infinity, ...facts } = ended;
  return {
    ...facts,
    // The engine caches finished iterations by run, and may have seen these orders as cancelled.
    run: { ...facts.run },
    orders: new Map([...facts.orders].map(([key, order]) => [key, beforeCancellation(order, endedAtMs)])),
  };
};

/** Whether orders were perhaps deleted before a record was stored. The rest would show too little work. */
const mayLackOrders = (
  { orders, endedAtMs = 0 }: RunFacts,
  stored: PlanResult,
  derived: PlanResult,
  nowMs: number,
): boolean => {
  // The results of cancelled orders are deleted last.
  if ([...orders.values()].some(({ order, orderedAtMs }) => order === undefined && orderedAtMs >= endedAtMs))
    return true;
  const derivedSteps = new Map(derived.steps.map((step) => [step.name, step]));
  const showsMoreWork = ({ name, done, unchanged = [], halfDone = [] }: StepResult): boolean => {
    const own = derivedSteps.get(name);
    const known = new Set([...(own?.done ?? []), ...(own?.halfDone ?? [])]);
    // Without any order, nothing but the stored result says that none was ever issued.
    if (orders.size === 0)
      return own === undefined || [...done, ...halfDone].some((node) => !known.has(node));
    for (const node of unchanged) known.add(node);
    return done.some((node) => !known.has(node));
  };
  return (orders.size === 0 && nowMs >= endedAtMs + ordersKeptMs) || stored.steps.some(showsMoreWork);
};

/** Derives the record of a cancelled run from its orders. Undefined if they no longer show where it stood. */
export const cancellationRecord = (facts: RunFacts, nowMs: number): PlanResult | undefined => {
  const { result, endedAtMs } = facts;
  if (result?.outcome !== 'cancelled' || endedAtMs === undefined) return undefined;
  const derived = cancelledResult(
    factsAtCancellation(facts),
    withoutMissedCleanups(result.cause ?? 'cancelled'),
  );
  return mayLackOrders(facts, result, derived, nowMs) ? undefined : { ...derived, cancelledAtMs: endedAtMs };
};
