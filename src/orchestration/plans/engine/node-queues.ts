/**
 * A node runs its orders one at a time, so an order can wait behind others of its own run, as the drains on a controller do. That wait must
 * not use up its `begin_within`, which starts again whenever the node finishes work for the run.
 *
 * A relay knows only `beginByMs`, which cannot be changed later. So that allows for the longest possible wait, and the run itself ends the
 * order if the node stays idle.
 */
import { nodeOfKey } from '../../../protocol/keys/index.ts';
import type { Order, Step } from '../model/index.ts';
import type { OrderFacts, RunFacts } from './facts.ts';
import { purposeOf, type NewOrder } from './order-builder.ts';
import { isInProgress, wasNeverBegun } from './order-state.ts';
import type { StepState } from './step-state.ts';
import { wasQueued } from './target-state.ts';

/** A node enforces an order's timeout itself. The orchestrator waits this much longer for the node's report. */
export const resultGraceMs = 60_000;

const queueOf = (key: string): string => nodeOfKey(key) ?? '';

/** Postpones the start deadline of each new order whose node has other orders of the run. Orders written together can start in any order. */
export const withTimeInQueue = (
  { orders }: RunFacts,
  newOrders: readonly NewOrder[],
  nowMs: number,
): readonly NewOrder[] => {
  if (newOrders.length === 0) return newOrders;
  const queues = new Map<string, { count: number; workMs: number }>();
  for (const { key } of newOrders) queues.set(queueOf(key), { count: 0, workMs: 0 });
  const add = (key: string, { timeoutMs }: Order): void => {
    const queue = queues.get(queueOf(key));
    if (queue === undefined) return;
    queue.count += 1;
    queue.workMs += timeoutMs + resultGraceMs;
  };
  for (const { key, order } of newOrders) add(key, order);
  for (const [key, { order, result }] of orders)
    if (order !== undefined && result === undefined) add(key, order);

  return newOrders.map((newOrder) => {
    const { key, order, windowEndMs = Infinity } = newOrder;
    const { count = 1, workMs = 0 } = queues.get(queueOf(key)) ?? {};
    if (count === 1) return newOrder;
    const waitMs = count * (order.beginByMs - nowMs) + workMs - order.timeoutMs - resultGraceMs;
    const beginByMs = Math.min(nowMs + waitMs, windowEndMs - 1, Number.MAX_SAFE_INTEGER);
    return { ...newOrder, order: { ...order, beginByMs } };
  });
};

export interface QueuedOrderDeadline {
  /** Infinity while the node works for the run. A time in the future may move further. */
  readonly atMs: number;
  readonly beginWithinMs: number;
}

/** By node's queue, when it has last worked for the run. */
const busyTimesOf = ({ orders }: RunFacts): ReadonlyMap<string, number> => {
  const busyUntilMs = new Map<string, number>();
  for (const [key, stored] of orders) {
    if (stored.kind === 'offered' || wasNeverBegun(stored)) continue;
    const [queue, untilMs] = [queueOf(key), isInProgress(stored) ? Infinity : (stored.endedAtMs ?? 0)];
    busyUntilMs.set(queue, Math.max(busyUntilMs.get(queue) ?? 0, untilMs));
  }
  return busyUntilMs;
};

/**
 * Returns a function that tells when an unclaimed order has used up its `begin_within`, or undefined if its `beginByMs` says so. `steps` are
 * those in progress.
 */
export const queuedOrderDeadlines = (
  facts: RunFacts,
  steps: readonly Pick<StepState, 'step'>[],
  nowMs: number,
): ((key: string, stored: OrderFacts) => QueuedOrderDeadline | undefined) => {
  let stepByPurpose: ReadonlyMap<string, Step> | undefined;
  let busyTimes: ReadonlyMap<string, number> | undefined;
  return (key, stored) => {
    stepByPurpose ??= new Map(steps.map(({ step }) => [purposeOf(facts.run.plan, step), step]));
    const step = stepByPurpose.get(stored.order?.purpose ?? '');
    if (step === undefined || !wasQueued(stored, step)) return undefined;
    const { beginWithinMs } = step;
    const earliestMs = stored.orderedAtMs + beginWithinMs + 1;
    // Most orders start before that, which saves a visit of all orders.
    if (nowMs < earliestMs) return { atMs: earliestMs, beginWithinMs };
    const busyUntilMs = (busyTimes ??= busyTimesOf(facts)).get(queueOf(key)) ?? 0;
    return { atMs: Math.max(earliestMs, busyUntilMs + beginWithinMs + 1), beginWithinMs };
  };
};
