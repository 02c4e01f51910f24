/**
 * The progress of one target in one step, derived from its orders.
 *
 * A target passes through up to three phases: the step's work, a reboot and a health check. Each attempt at a phase is one order, named
 * `PHASE.NUMBER`, such as `web.1` or `web.check.2`. The orchestrator can withdraw an order that its node has not started. The node then
 * gets another one, without using up a try.
 */
import { orderKey } from '../../../protocol/keys/index.ts';
import {
  reconnectMs,
  isOk,
  isNodeWork,
  type OrderResult,
  type Outcome,
  type Step,
  type TargetStatus,
  type TargetView,
  type Work,
} from '../model/index.ts';
import type { OrderFacts, StateFacts } from './facts.ts';
import { mayBegin, wasNeverBegun } from './order-state.ts';
import type { PreparedStep } from './prepared-run.ts';
import type { WithheldBy } from './unknown-results.ts';
import {
  attemptFailed,
  checkFailed,
  machineMayRestart,
  machineRestarts,
  notStartedYet,
  othersGoFirst,
  queuedOnNode,
  causeSentence,
} from './words.ts';

export interface TargetState {
  /** For a node inside a loop: the step that it is at. */
  readonly step?: string;
  readonly status: TargetStatus;
  /** Set once the target has finished the step. */
  readonly outcome?: Outcome | undefined;
  readonly reason?: string | undefined;
  /** 1 for the work's first try, and 0 before it. */
  readonly attempt: number;
  /** Cluster time of the last change. */
  readonly sinceMs?: number | undefined;
  /** The ids of the Puppet runs of its orders. */
  readonly runs: readonly string[];
  /** The result of the work's last finished attempt. */
  readonly last?: OrderResult | undefined;
  /** The order that comes next, and when. */
  readonly next?: NextOrder | undefined;
  /**
   * Set while the target waits for the step's turn, a cluster-wide semaphore. `ask`: not queued yet. `asked`: next in the queue. `held_up`:
   * behind others.
   */
  readonly turn?: 'ask' | 'asked' | 'held_up';
  /** The step takes nodes down a few at a time, and this one starts only when the others are known to be healthy. */
  readonly awaitsMembers?: true;
  /** It has failed because the node did not start an order. */
  readonly neverBegun?: true;
  /** It has had orders, and certainly none of them has begun. For a node of a loop, that includes the orders to other nodes. */
  readonly isUntouched?: true | undefined;
  /** For a node of a loop that did not succeed: the run's end has stopped it, and no failure of its own. */
  readonly isInterrupted?: true;
  /** It is `unchanged` without an order, because one of the step's comparisons is false. */
  readonly isUnselected?: true;
  /** It is `skipped` because an earlier step has tolerated its failure, which does not count against this step's `maxFailures`. */
  readonly isLeftOut?: true;
}

interface NextOrder {
  /** It replaces an order whose start deadline passed just after an election, and only gives the node time to reconnect. */
  readonly isExtension?: true;
  readonly key: string;
  readonly work: Work;
  /** The earliest cluster time for the order. 0: at once. */
  readonly atMs: number;
}

/** How a target is shown in each phase: its status while an order runs, and the reason that is made from the cause of a failure. */
const phaseDisplay = {
  work: { activeStatus: 'working', failureReason: attemptFailed },
  reboot: { activeStatus: 'working', failureReason: attemptFailed },
  check: { activeStatus: 'checking', failureReason: checkFailed },
} as const;

/** One phase of a step on a target. It is retried until it succeeds or runs out of tries. */
interface Phase {
  readonly kind: 'work' | 'reboot' | 'check';
  readonly name: string;
  readonly work: Work;
  readonly tries: number;
  readonly trySleepMs: number;
}

interface LatestAttempt {
  /** The number of attempts at the phase so far. Withdrawn orders do not count. */
  readonly attempt: number;
  readonly latestOrder: OrderFacts;
  /** Certainly none of the phase's orders has begun. */
  readonly isUntouched: boolean;
  /** The ids of the target's Puppet runs up to this attempt, including those of earlier phases. */
  readonly runs: readonly string[];
  /** Set if another attempt follows. */
  readonly next?: NextOrder;
}

interface Target {
  readonly facts: StateFacts;
  readonly step: Step;
  readonly node: string;
}

export const noPuppetRuns: readonly string[] = [];

/** Whether the target is running, or has been admitted and is about to start. */
export const isActive = ({ outcome, attempt, next, turn, awaitsMembers }: TargetState): boolean =>
  outcome === undefined &&
  (attempt > 0 || next !== undefined || turn !== undefined || awaitsMembers === true);

/** Whether the target counts against its step's `maxFailures`. */
export const countsAsFailed = ({ outcome, isLeftOut }: TargetState): boolean =>
  outcome !== undefined && !isOk(outcome) && isLeftOut !== true;

/** Whether work may have begun for the target in this run. */
export const isTouched = ({ attempt, isUntouched }: TargetState): boolean =>
  attempt > 0 && isUntouched !== true;

/** The states of all targets of a step, in the order of the step. */
export class TargetStates {
  readonly list: readonly TargetState[];
  /** The key of each target's first order. */
  readonly firstOrders: readonly string[];
  readonly #indexByNode: ReadonlyMap<string, number>;

  constructor(
    { indexByNode, firstOrders }: Pick<PreparedStep, 'indexByNode' | 'firstOrders'>,
    list: readonly TargetState[],
  ) {
    this.list = list;
    this.firstOrders = firstOrders;
    this.#indexByNode = indexByNode;
  }

  /** Undefined if the step does not have this target. */
  get(node: string): TargetState | undefined {
    const index = this.#indexByNode.get(node);
    return index === undefined ? undefined : this.list[index];
  }
}

export interface StepTargets {
  readonly step: Step;
  readonly targets: TargetStates;
  /** The option of the run that keeps the step from running, so that its result is unknown. */
  readonly withheldBy?: WithheldBy | undefined;
}

export const noTargets = new TargetStates({ indexByNode: new Map(), firstOrders: [] }, []);

/** The state of a target that has at least one order in this step. */
export const targetStateFromOrders = (
  facts: StateFacts,
  step: Step,
  node: string,
  firstOrder: OrderFacts,
): TargetState => {
  const { name, work, tries, trySleepMs, reboot, check } = step;
  // This only narrows the type of `work`: an approval step has no orders.
  if (!isNodeWork(work)) return { status: 'working', attempt: 1, runs: [] };
  const target: Target = { facts, step, node };
  const workPhase: Phase = { kind: 'work', name, work, tries, trySleepMs };
  const latest = latestAttempt(target, workPhase, firstOrder);
  let state = stateOfAttempt(step, workPhase, latest);
  if (latest.isUntouched && !hasSucceeded(state)) return { ...state, isUntouched: true };
  if (reboot !== undefined && hasSucceeded(state)) {
    const phase: Phase = { kind: 'reboot', name: `${name}.reboot`, work: reboot, tries: 1, trySleepMs: 0 };
    state = stateInLaterPhase(target, phase, state);
  }
  if (check !== undefined && hasSucceeded(state)) {
    const phase: Phase = { name: `${name}.check`, ...check, kind: 'check' };
    state = stateInLaterPhase(target, phase, state);
  }
  return state;
};

const hasSucceeded = ({ outcome }: TargetState): boolean => outcome !== undefined && isOk(outcome);

const phaseOrderKey = ({ facts, node }: Target, phase: Phase, orderNumber: number): string =>
  orderKey(node, facts.id, `${phase.name}.${orderNumber}`);

/** The target's state in the reboot or check phase. `before` is its state after the preceding phase, which succeeded. */
const stateInLaterPhase = (target: Target, phase: Phase, before: TargetState): TargetState => {
  const { facts, step } = target;
  // These two fields describe the step's work, so later phases keep them.
  const { attempt, last } = before;
  const key = phaseOrderKey(target, phase, 1);
  const firstOrder = facts.orders.get(key);
  if (firstOrder === undefined) {
    const status = phaseDisplay[phase.kind].activeStatus;
    const next = { key, work: phase.work, atMs: 0 };
    return { status, attempt, runs: before.runs, sinceMs: before.sinceMs, last, next };
  }
  const state = stateOfAttempt(step, phase, latestAttempt(target, phase, firstOrder, before.runs));
  if (hasSucceeded(state)) {
    const { status, outcome, reason, runs, sinceMs } = state;
    // A reboot counts as a change by the step. After a check, even one that changed something, the earlier outcome remains.
    if (phase.kind === 'reboot' && outcome === 'changed')
      return { ...before, runs, sinceMs, status, outcome, reason };
    return { ...before, runs, sinceMs };
  }
  const isDryRun = facts.run.noop || step.noop;
  const isRebooting = phase.kind === 'reboot' && state.status === 'working' && !isDryRun;
  if (!isRebooting) return { ...state, attempt, last };
  // Only the node knows whether a reboot is required.
  const reason = step.reboot?.ifRequired === true ? machineMayRestart : machineRestarts;
  return { ...state, attempt, last, reason };
};

/** Walks through the phase's orders to the latest one. */
const latestAttempt = (
  target: Target,
  phase: Phase,
  firstOrder: OrderFacts,
  earlierRuns: readonly string[] = noPuppetRuns,
): LatestAttempt => {
  let runs = earlierRuns;
  let latestOrder = firstOrder;
  let attempt = 0;
  let isUntouched = true;
  for (let orderNumber = 1; ; orderNumber += 1) {
    if (!wasWithdrawn(latestOrder)) attempt += 1;
    if (mayBegin(latestOrder)) isUntouched = false;
    // Most targets have one order, whose list is not copied.
    const ownRuns = latestOrder.result?.runs ?? noPuppetRuns;
    runs = runs.length === 0 ? ownRuns : runs.concat(ownRuns);
    const needsAnotherOrder =
      wasWithdrawn(latestOrder) || (hasRetryableFailure(latestOrder) && attempt < phase.tries);
    if (!needsAnotherOrder) return { attempt, latestOrder, isUntouched, runs };
    const nextKey = phaseOrderKey(target, phase, orderNumber + 1);
    const successor = target.facts.orders.get(nextKey);
    if (successor === undefined)
      return { attempt, latestOrder, isUntouched, runs, next: orderAfter(latestOrder, phase, nextKey) };
    latestOrder = successor;
  }
};

const wasWithdrawn = ({ kind }: OrderFacts): boolean => kind === 'withdrawn';

/** The key of the order for one attempt at a step's work. A withdrawn order uses up a number, but is no attempt. */
export const attemptOrderKey = (
  { id, orders }: Pick<StateFacts, 'id' | 'orders'>,
  step: string,
  { node, attempt }: Pick<TargetView, 'node' | 'attempt'>,
): string => {
  let attemptsSeen = 0;
  for (let orderNumber = 1; ; orderNumber += 1) {
    const key = orderKey(node, id, `${step}.${orderNumber}`);
    const order = orders.get(key);
    if (order === undefined || !wasWithdrawn(order)) attemptsSeen += 1;
    if (attemptsSeen >= attempt) return key;
  }
};

const hasRetryableFailure = ({ result }: OrderFacts): boolean =>
  result !== undefined && !isOk(result.outcome) && result.outcome !== 'cancelled';

/** The order to give next. A failed order is retried after a pause, and a withdrawn one is replaced at once. */
const orderAfter = (previous: OrderFacts, { work, trySleepMs }: Phase, key: string): NextOrder => {
  const { endedAtMs = 0 } = previous;
  if (!wasWithdrawn(previous)) return { key, work, atMs: endedAtMs + trySleepMs };
  if (needsOnlyExtension(previous)) return { key, work, atMs: 0, isExtension: true };
  return { key, work, atMs: 0 };
};

/**
 * An order that misses its start deadline because of an election is withdrawn by the new leader. If that happened soon after the
 * deadline, the node only needs time to reconnect. After a long outage, the node gets its full time again.
 */
const needsOnlyExtension = ({ order, endedAtMs = 0 }: OrderFacts): boolean => {
  if (order === undefined) return false;
  const afterDeadlineMs = endedAtMs - order.beginByMs;
  return afterDeadlineMs > 0 && afterDeadlineMs <= reconnectMs;
};

/** A deadline comes from the orchestrator's estimate of cluster time, which can be slightly ahead of the time of the order's write. */
const clockSlackMs = 5000;

/** Whether the order's deadline allows for a wait behind other orders of its run (`node-queues.ts`). */
export const wasQueued = ({ order, orderedAtMs }: OrderFacts, { beginWithinMs }: Step): boolean =>
  order !== undefined && order.beginByMs > orderedAtMs + beginWithinMs + clockSlackMs;

/** The state that the target would have if this were its only phase. */
const stateOfAttempt = (
  step: Step,
  phase: Phase,
  { attempt, latestOrder, runs, next }: LatestAttempt,
): TargetState => {
  const { activeStatus, failureReason } = phaseDisplay[phase.kind];
  const { result } = latestOrder;
  if (result === undefined) {
    const { kind, order, orderedAtMs, begunAtMs } = latestOrder;
    if (kind !== 'offered') return { status: activeStatus, attempt, runs, sinceMs: begunAtMs };
    const startWithinMs = order === undefined ? 0 : order.beginByMs - orderedAtMs;
    const reason = wasQueued(latestOrder, step)
      ? queuedOnNode(step.beginWithinMs)
      : notStartedYet(startWithinMs);
    return { status: 'ordered', reason, attempt, runs, sinceMs: orderedAtMs };
  }
  const sinceMs = latestOrder.endedAtMs;
  // All orders so far were withdrawn. Before its work, the target is queued again. After it, the target is half-way, and keeps its slot.
  if (attempt === 0 && next !== undefined)
    return phase.kind === 'work'
      ? { status: 'waiting', reason: othersGoFirst, attempt, runs, sinceMs, next }
      : { status: activeStatus, attempt, runs, sinceMs, next };
  const { outcome } = result;
  // The common case: a success with nothing to explain. In a dry run, `cause` describes what would change.
  if (isOk(outcome) && result.cause === undefined)
    return { status: outcome, outcome, attempt, runs, sinceMs, last: result };
  const cause = causeSentence(result.cause, outcome);
  if (next !== undefined)
    return { status: 'sleeping', reason: failureReason(cause), attempt, runs, sinceMs, last: result, next };
  const isFailedCheck = phase.kind === 'check' && !isOk(outcome);
  const reason = isFailedCheck ? failureReason(cause) : cause;
  const finalState: TargetState = { status: outcome, outcome, reason, attempt, runs, sinceMs, last: result };
  return wasNeverBegun(latestOrder) ? { ...finalState, neverBegun: true } : finalState;
};
