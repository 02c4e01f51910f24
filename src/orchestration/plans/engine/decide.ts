/**
 * Decides a run's next writes: new orders, timeouts, changes to turns, and finally the run's result.
 *
 * - `facts` are the run's records in the store. `words` has the messages for users.
 * - The window is the period in which targets may start. It ends at `run.untilMs`.
 * - A turn is a permit that only a limited number of nodes can hold at once.
 * - A node claims an order when it starts it. An unclaimed order can be withdrawn, which does not count as an attempt, and frees its slot
 * in the step's concurrency limit.
 * - A rolling step takes its targets (members) down a few at a time. It sends extra orders (probes) to check that the others are healthy.
 */
import {
  interruptsRelay,
  withdrawnResult,
  reconnectMs,
  type Order,
  type OrderResult,
  type LeftHalfWay,
  type PlanResult,
  type Step,
} from '../model/index.ts';
import { cleanupTimeMs, unfinishedCleanups, wasStoppedFor } from './cleanups.ts';
import type { RunFacts } from './facts.ts';
import { stateWithHalfWayFirst } from './half-way-first.ts';
import { assertMayStart } from './invariants.ts';
import { queuedOrderDeadlines, resultGraceMs, withTimeInQueue } from './node-queues.ts';
import type { QueuedOrderDeadline } from './node-queues.ts';
import { OrderBuilder, purposeOf, type NewOrder } from './order-builder.ts';
import { preparedRun } from './prepared-run.ts';
import { placeRenewedEachMs } from './queue-place.ts';
import { rerunWaitChanges, type RerunWaitChange } from './rerun-waits.ts';
import { interruptedResult, resultOf, resultWithAdvice, stoppedResult } from './result.ts';
import type { UnclaimedOrder } from './rolling.ts';
import { failsPlan, isBlockedByWindow } from './rules.ts';
import { isInProgress, runStateOf, timeoutAtMs } from './run-state.ts';
import type { RunState, StepState } from './step-state.ts';
import { turnMoves, type TurnMove } from './turns.ts';
import * as words from './words.ts';

export type { NewOrder };

export interface Decision {
  /** To be written if they are absent. */
  readonly orders: readonly NewOrder[];
  readonly turns: readonly TurnMove[];
  /** Orders that the orchestrator ends without waiting for their nodes. The key is the order's, not its result's. */
  readonly ordersToEnd: readonly EndedOrder[];
  /** The half-way nodes that keep the run from continuing. The queue must stop it. */
  readonly blockedBy?: readonly LeftHalfWay[];
  /** The approval steps that wait for answers. Absent if there are none. */
  readonly asking?: readonly Step[];
  /** Nothing is in progress but approvals outside loops. */
  readonly isAtApproval?: true;
  /** The waits for reruns that start or time out. Absent if there are none. */
  readonly rerunWaits?: readonly RerunWaitChange[];
  /** Set if the run is finished. */
  readonly result?: PlanResult;
  /** The cluster time of the next deadline: decide again then, even if no fact has changed. */
  readonly wakeAtMs?: number;
}

interface EndedOrder {
  readonly key: string;
  readonly result: OrderResult;
  /** End the order only if the node still has not started it when the write is applied. */
  readonly unlessBegun: boolean;
}

interface DecisionTimes {
  readonly nowMs: number;
  readonly leaderSinceMs: number;
}

/** When the run stops waiting for an order, and how the order is then ended. */
interface Deadline extends Omit<EndedOrder, 'key'> {
  readonly atMs: number;
}

/** How long a node that has not started keeps its concurrency slot while other targets are queued. */
const slotReservedMs = 60_000;

/** A lost connection triggers no decision, so a rolling step with an unclaimed order checks its members this often. */
const memberReviewMs = 5000;

/**
 * Decides what a run does next. The decision depends only on the arguments, so any server can continue the run.
 *
 * `leaderSinceMs` is when this server became the leader. No order times out before its node has had `reconnectMs` to reach the new
 * leader.
 */
export const decide = (facts: RunFacts, nowMs: number, leaderSinceMs = 0): Decision => {
  const { result, run } = facts;
  if (result !== undefined) return cleanUpFinishedRun(facts, result);
  const { state, untaken, isBlocked } = stateWithHalfWayFirst(facts, nowMs);
  if (state.problem !== undefined) return finishWith(resultOf(state, 'failed', state.problem));
  const stoppedFor = facts.place?.stoppedFor;
  if (stoppedFor !== undefined) {
    const isOver = unfinishedCleanups(state).length === 0 || nowMs >= lastMomentOf(facts, nowMs);
    if (isOver) return finishWith(stoppedResult(facts, stoppedFor));
    return advanceRun(facts, state, { nowMs, leaderSinceMs });
  }

  const { currentSteps } = state;
  const { timeoutMs } = run.plan;
  const isTimedOut = nowMs >= timeoutAtMs(facts, nowMs);
  const isWindowClosed = nowMs >= (run.untilMs ?? Infinity);
  const isCutShortByWindow = isWindowClosed && currentSteps.some(isCutShortByItsWindow);
  const areAllStepsFinished = currentSteps.every(({ outcome }) => outcome !== undefined);
  const timeoutCause = words.planTimedOut(timeoutMs);
  if (areAllStepsFinished && isTimedOut && state.steps.some((step) => wasStoppedFor(timeoutCause, step)))
    return finishWith(resultOf(state, 'timed_out', timeoutCause));
  if (areAllStepsFinished && !isCutShortByWindow) {
    const failure = failureOf(state);
    if (failure === undefined) return finishWith(resultOf(state, 'ok', undefined));
    if (untaken.length === 0) return finishWith(resultOf(state, 'failed', failure));
    // A health check fails on a node that is half-way.
    return finishWith(resultWithAdvice(state, words.withHalfWayAdvice(failure, untaken)));
  }
  if (isWindowClosed && !currentSteps.some(isInProgress) && !waitsToCleanUp(facts, state))
    return finishWith(resultAfterWindow(facts));

  if (nowMs >= lastMomentOf(facts, nowMs))
    return finishWith(interruptedResult(state, 'timed_out', timeoutCause));
  const decision = advanceRun(facts, state, { nowMs, leaderSinceMs });
  if (isTimedOut) return withOnlyCleanupsRunning(facts, decision, timeoutCause);
  return isBlocked ? { ...decision, blockedBy: untaken } : decision;
};

const finishWith = (result: PlanResult): Decision => ({ orders: [], ordersToEnd: [], turns: [], result });

/** A waiting run that has given no order has nothing to clean up. */
const waitsToCleanUp = ({ hold, orders }: RunFacts, state: RunState): boolean =>
  hold !== undefined && orders.size > 0 && unfinishedCleanups(state).length > 0;

const isCutShortByItsWindow = (state: StepState): boolean =>
  state.reason === words.windowClosed ||
  state.targets.list.some(({ attempt, reason }) => attempt === 0 && reason === words.windowClosed);

/** When the run ends, whatever is still in progress. */
const lastMomentOf = (facts: RunFacts, nowMs: number): number =>
  timeoutAtMs(facts, nowMs) + (preparedRun(facts.run, facts.id).hasCleanups ? cleanupTimeMs : 0);

/** After the plan's timeout: ends all open orders, except those of cleanups. */
const withOnlyCleanupsRunning = (
  { run: { plan }, orders }: RunFacts,
  decision: Decision,
  cause: string,
): Decision => {
  const purposes = new Set(plan.steps.filter(({ always }) => always).map((step) => purposeOf(plan, step)));
  const isCleanup = (key: string): boolean => purposes.has(orders.get(key)?.order?.purpose ?? '');
  const stopped = [...orders]
    .filter(([key, { result }]) => result === undefined && !isCleanup(key))
    .map(([key]) => ({ key, result: timedOut(cause), unlessBegun: false }));
  return {
    ...decision,
    ordersToEnd: [...stopped, ...decision.ordersToEnd.filter(({ key }) => isCleanup(key))],
  };
};

/** The result of a run whose window closed before all targets had started. Unless a step failed, the run counts as timed out. */
const resultAfterWindow = (facts: RunFacts): PlanResult => {
  const state = runStateOf({ ...facts, window: 'closed', hold: undefined });
  const hasFailed = stepsThatFailPlan(state).some(({ outcome }) => outcome !== 'skipped');
  const result = hasFailed
    ? resultOf(state, 'failed', failureOf(state))
    : resultOf(
        state,
        'timed_out',
        words.withAwaitedRun(words.windowClosedTooEarly, facts.place?.waitsForRun),
      );
  return { ...result, isUnfinished: true };
};

/** Includes steps that were skipped because of another step's failure, or because the window closed. */
const stepsThatFailPlan = ({ currentSteps }: RunState): readonly StepState[] =>
  currentSteps.filter(
    ({ step, outcome, isExcluded, loop }) =>
      outcome !== undefined && (failsPlan(step, { outcome, isExcluded }) || loop?.hasStrandedNode === true),
  );

/** The cause of the run's failure, or undefined if no step fails the plan. */
const failureOf = (state: RunState): string | undefined => {
  const failed = stepsThatFailPlan(state);
  // A skipped step is only a consequence, so prefer the step that actually failed.
  const first = failed.find(({ outcome }) => outcome !== 'skipped') ?? failed[0];
  if (first?.outcome === undefined) return undefined;
  return words.stepFailed(first.step, first.outcome, first.reason ?? '');
};

const usesTurns = ({ run, id }: RunFacts): boolean => preparedRun(run, id).hasTurns;

const cleanUpFinishedRun = (facts: RunFacts, result: PlanResult): Decision => ({
  orders: [],
  ordersToEnd: cancelOpenOrders(facts, result),
  turns: usesTurns(facts) ? turnMoves(facts, runStateOf(facts).steps) : [],
});

/** Also cancels the orders of lost nodes: these already have a result, but their nodes may still be executing them. */
const cancelOpenOrders = ({ orders }: RunFacts, planResult: PlanResult): readonly EndedOrder[] => {
  const result = cancellationOf(planResult);
  const end: EndedOrder[] = [];
  for (const [key, order] of orders) {
    if (order.result === undefined) end.push({ key, result, unlessBegun: false });
    else if (order.kind === 'lost' && order.mayStillRun)
      end.push({ key, result: { ...result, wasLost: true }, unlessBegun: false });
  }
  return end;
};

/** The result for an order that is still open when its run finishes. */
const cancellationOf = ({ outcome, cause }: PlanResult): OrderResult => ({
  outcome: 'cancelled',
  cause: words.planHasEnded(outcome, cause),
  runs: [],
});

/** Issues the orders that are due, ends those that have passed their deadline, and finds the time of the next decision. */
const advanceRun = (facts: RunFacts, state: RunState, times: DecisionTimes): Decision => {
  const { currentSteps: steps } = state;
  const { orders, wakeAtMs: nextOrderMs } = ordersToIssue(facts, steps, times.nowMs);
  const { end, wakeAtMs: nextOrderDeadlineMs } = ordersToEnd(facts, steps, times);
  const { changes: rerunWaits, wakeAtMs: nextWaitDeadlineMs } = rerunWaitChanges(facts, steps, times.nowMs);
  const wakeAtMs = Math.min(
    nextRunDeadlineMs(facts, times.nowMs),
    nextOrderMs,
    nextOrderDeadlineMs,
    nextWaitDeadlineMs,
  );
  const asking = steps.filter(({ asks }) => asks !== undefined).map(({ step }) => step);
  return {
    orders,
    ordersToEnd: end,
    turns: usesTurns(facts) ? turnMoves(facts, state.steps) : [],
    wakeAtMs,
    ...(asking.length > 0 && { asking }),
    ...(asking.length > 0 && onlyAsks(facts, steps) && { isAtApproval: true }),
    ...(rerunWaits.length > 0 && { rerunWaits }),
  };
};

const onlyAsks = ({ orders }: RunFacts, steps: readonly StepState[]): boolean =>
  steps.filter(isInProgress).every(({ step, asks }) => asks !== undefined && step.iteration === undefined) &&
  [...orders.values()].every(({ result }) => result !== undefined);

/** When the plan times out or its window closes, whichever comes next. A waiting run does not time out. */
const nextRunDeadlineMs = (facts: RunFacts, nowMs: number): number => {
  const { run, hold } = facts;
  const own = hold ? [nowMs + placeRenewedEachMs] : [timeoutAtMs(facts, nowMs), lastMomentOf(facts, nowMs)];
  const deadlines = [...own, run.untilMs ?? Infinity];
  return Math.min(...deadlines.filter((atMs) => atMs > nowMs));
};

/** The time from which the step's first orders must not start any more, if there is one. */
const windowEndOf = (
  { run: { untilMs } }: RunFacts,
  step: Step,
  steps: readonly StepState[],
  nowMs: number,
): number | undefined => {
  const { iteration } = step;
  // Recovery steps may start while the window is `closing`: it has passed, but running targets are still finishing.
  if (iteration === undefined) return isBlockedByWindow(step, 'closing') ? untilMs : undefined;
  // A node that has started a loop's sub-plan must finish it.
  const loop = steps.find((one) => one.step.name === iteration.loop);
  const isStarting =
    loop?.loop?.startingNodes.has(iteration.node) === true && isBlockedByWindow(loop.step, 'closing');
  return isStarting && nowMs < (untilMs ?? 0) ? untilMs : undefined;
};

/** The orders that are due now, and when the next one is. */
const ordersToIssue = (
  facts: RunFacts,
  steps: readonly StepState[],
  nowMs: number,
): { readonly orders: readonly NewOrder[]; readonly wakeAtMs: number } => {
  let wakeAtMs = Infinity;
  const orders: NewOrder[] = [];
  // Orders are written sequentially. Later steps come first, so that a node that is ahead need not wait until all others have
  // started.
  for (const state of steps.toReversed()) {
    const { step, targets, probes = [] } = state;
    const starting: string[] = [];
    const builder = new OrderBuilder(facts, step, nowMs);
    const windowEndMs = windowEndOf(facts, step, steps, nowMs);
    for (const probe of probes) {
      if (probe.atMs > nowMs) wakeAtMs = Math.min(wakeAtMs, probe.atMs);
      else orders.push(builder.probeOrder(probe));
    }
    for (const [index, { next: nextOrder, attempt }] of targets.list.entries()) {
      if (nextOrder === undefined) continue;
      const node = step.targets[index] ?? '';
      if (nextOrder.key === targets.firstOrders[index]) starting.push(node);
      if (nextOrder.atMs > nowMs) wakeAtMs = Math.min(wakeAtMs, nextOrder.atMs);
      else if (attempt === 0) orders.push(builder.firstOrder(nextOrder, node, windowEndMs));
      else orders.push(builder.followUpOrder(nextOrder));
    }
    if (starting.length > 0) assertMayStart(facts, state, starting);
  }
  return { orders: withTimeInQueue(facts, orders, nowMs), wakeAtMs };
};

/** The open orders to time out or withdraw now, and when to check again. */
const ordersToEnd = (
  facts: RunFacts,
  steps: readonly StepState[],
  { nowMs, leaderSinceMs }: DecisionTimes,
): { readonly end: readonly EndedOrder[]; readonly wakeAtMs: number } => {
  let wakeAtMs = Infinity;
  const unclaimed = unclaimedRollingOrders(facts, steps);
  if (unclaimed.length > 0) wakeAtMs = nowMs + memberReviewMs;

  // An unclaimed order is withdrawn early if it is unsafe because other members have gone down, or if it blocks queued targets.
  const unsafeOrders = new Set(unclaimed.filter(({ isUnsafe }) => isUnsafe).map(({ key }) => key));
  const blockingOrders = ordersBlockingQueues(steps);
  const withdrawAfterMsOf = (key: string): number => {
    if (unsafeOrders.has(key)) return memberReviewMs;
    return blockingOrders.has(key) ? slotReservedMs : Infinity;
  };

  const windowEndMs = facts.run.untilMs;
  const queuedDeadlineOf = queuedOrderDeadlines(facts, steps, nowMs);
  const end: EndedOrder[] = [];
  for (const [key, stored] of facts.orders) {
    const { order, orderedAtMs } = stored;
    // Skip orders that have finished or were deleted.
    if (stored.result !== undefined || order === undefined) continue;
    const withdrawAtMs = orderedAtMs + withdrawAfterMsOf(key);
    const { atMs, ...ended } =
      stored.kind === 'offered'
        ? deadlineToStart(order, {
            orderedAtMs,
            withdrawAtMs,
            windowEndMs,
            leaderSinceMs,
            queued: queuedDeadlineOf(key, stored),
          })
        : deadlineToFinish(order, stored.begunAtMs, leaderSinceMs);
    if (atMs > nowMs) wakeAtMs = Math.min(wakeAtMs, atMs);
    else end.push({ key, ...ended });
  }
  return { end, wakeAtMs };
};

/** Empty while it is unknown which nodes are offline, because the orders' safety cannot be judged then. */
const unclaimedRollingOrders = (
  { offline }: RunFacts,
  steps: readonly StepState[],
): readonly UnclaimedOrder[] => (offline === undefined ? [] : steps.flatMap((step) => step.unclaimed ?? []));

/** The keys of each target's first order, in the steps with queued targets. Follow-up orders are never withdrawn to free a slot. */
const ordersBlockingQueues = (steps: readonly StepState[]): ReadonlySet<string> =>
  new Set(steps.flatMap(({ hasQueue, targets }) => (hasQueue ? targets.firstOrders : [])));

const timedOut = (cause: string): OrderResult => ({ outcome: 'timed_out', cause, runs: [] });

interface UnclaimedOrderTimes {
  readonly orderedAtMs: number;
  /** `Infinity` if there is no reason to withdraw the order early. */
  readonly withdrawAtMs: number;
  readonly windowEndMs: number | undefined;
  readonly leaderSinceMs: number;
  /** Set if the order's own deadline allows for a wait behind other orders of the run. */
  readonly queued: QueuedOrderDeadline | undefined;
}

/** The deadline of an unclaimed order. It times out only if its node is at fault, and is withdrawn otherwise. */
const deadlineToStart = (
  { beginByMs }: Order,
  { orderedAtMs, withdrawAtMs, windowEndMs, leaderSinceMs, queued }: UnclaimedOrderTimes,
): Deadline => {
  const tooLateAtMs = beginByMs + 1;
  const hasLeaderChanged = leaderSinceMs > orderedAtMs;
  const idleTooLongAtMs = Math.max(
    queued?.atMs ?? Infinity,
    hasLeaderChanged ? leaderSinceMs + reconnectMs : 0,
  );
  if (withdrawAtMs < Math.min(tooLateAtMs, idleTooLongAtMs))
    return { atMs: withdrawAtMs, result: withdrawnResult, unlessBegun: true };
  if (queued !== undefined && idleTooLongAtMs < tooLateAtMs)
    return {
      atMs: idleTooLongAtMs,
      result: timedOut(words.didNotStartInTime(queued.beginWithinMs)),
      unlessBegun: true,
    };
  const hadNoTimeToReconnect = hasLeaderChanged && leaderSinceMs > tooLateAtMs - reconnectMs;
  // An order that is issued near the end of the window gets only the time until then.
  const wasCutShortByWindow = tooLateAtMs === windowEndMs;
  const result =
    hadNoTimeToReconnect || wasCutShortByWindow
      ? withdrawnResult
      : timedOut(words.didNotStartInTime(beginByMs - orderedAtMs));
  return { atMs: tooLateAtMs, result, unlessBegun: true };
};

/** The deadline of a running order. After an election, it is extended so that the node can report to the new leader. */
const deadlineToFinish = (order: Order, begunAtMs: number, leaderSinceMs: number): Deadline => {
  // During a reboot or a relay restart, the node cannot enforce the timeout itself, so there is no grace period for its report.
  if (interruptsRelay(order)) {
    const atMs = Math.max(
      begunAtMs + order.timeoutMs,
      leaderSinceMs + Math.min(order.timeoutMs, reconnectMs),
    );
    return { atMs, result: timedOut(words.relayDidNotReturn(order)), unlessBegun: false };
  }
  const atMs = Math.max(begunAtMs + order.timeoutMs, leaderSinceMs) + resultGraceMs;
  return { atMs, result: timedOut(words.reportedNoResult(resultGraceMs)), unlessBegun: false };
};
