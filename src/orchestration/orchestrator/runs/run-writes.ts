/**
 * Translates the engine's decision about a run into writes.
 *
 * `run` is the future that holds the run's compiled plan, and `facts` are all the run's futures, parsed. Functions such as `writeOrder`
 * only encode a value; `RunWriter` sends the writes.
 *
 * A turn is a permit that only a limited number of nodes can hold at once. A step can require one for each of its targets.
 */
import assert from 'node:assert/strict';
import {
  limits,
  resolveTo,
  type Future,
  type Operation,
  type Preconditions,
} from '../../../protocol/index.ts';
import {
  orderContentType,
  recordContentType,
  writeOrder,
  writeOrderResult,
  writePlanResult,
} from '../../plans/records/index.ts';
import { orderResultKey, resultKeyOfRun } from '../../../protocol/keys/index.ts';
import {
  resultStateOf,
  type Decision,
  type NewOrder,
  type RunFacts,
  type RunRecords,
} from '../../plans/engine/index.ts';
import type { Order, Plan, PlanResult } from '../../plans/model/index.ts';
import { inBatches } from '../runtime/batches.ts';
import { actorOf, type Actor } from '../runtime/rights.ts';
import { turnMoveOperations, turnStartOperations } from './turn-writes.ts';

export interface RunWrite {
  readonly kind:
    /** Orders, turn requests and approval tallies. Written only if the run's result is unchanged, so never after a cancellation. */
    | 'orders'
    /** Cancels orders or times them out. Their nodes may report results at the same time. */
    | 'order_results'
    /** Ends the run's use of a turn: releases it, or lets the node keep it, as after a failure. */
    | 'turn'
    /** Finishes the run. */
    | 'result'
    /** Replaces the result of a cancelled run with the record of where it stood. */
    | 'record'
    /** Fails another plan's run with the same id. */
    | 'duplicate'
    /** Stores the run's place in the queue (`run-queue.ts`), on the same condition as `orders`. */
    | 'place'
    /** Announces an approval without a rule about who approves. The run works even if this is refused. */
    | 'notice';
  readonly operations: readonly Operation[];
  /** Whose permissions the write has. By default, those of the user who started the run. */
  readonly actor?: Actor;
}

const resolve = (key: string, value: Uint8Array, preconditions: Preconditions = {}): Operation =>
  resolveTo(key, value, { contentType: recordContentType, preconditions });

const batched = (kind: RunWrite['kind'], all: readonly Operation[]): readonly RunWrite[] =>
  inBatches(all).map((operations) => ({ kind, operations }));

/** The run's pending result gets a deadline this long after the run's timeout, in case no orchestrator ever finishes the run. */
const abandonedAfterMs = 24 * 3600 * 1000;

/** Requires a key to have this revision, or to be absent. */
export const unchangedSince = (revision: number | undefined): Preconditions =>
  revision === undefined ? { ifAbsent: true } : { ifRevision: revision };

/** Redeclares a run's result, on condition that it is unchanged. That gives it a new revision. */
export const resultGuard = (key: string, revision: number | undefined, timeoutMs: number): Operation => ({
  kind: 'declare',
  key,
  preconditions: unchangedSince(revision),
  renew: false,
  deadlineMs: Math.min(timeoutMs + abandonedAfterMs, limits.durationMsMax),
  tied: false,
});

export const decisionWrites = (run: Future, facts: RunFacts, decision: Decision): readonly RunWrite[] => {
  // The orchestrator cancels an order, or times it out, by writing its result.
  const orderResults = decision.ordersToEnd.map(({ key, result, unlessBegun }) => {
    assert(facts.orders.has(key), `${key} would be closed, but is not an order of this run`);
    // A node claims an order by declaring its result, so `ifAbsent` fails once the order has begun.
    const preconditions: Preconditions = unlessBegun ? { ifAbsent: true } : {};
    return resolve(orderResultKey(key), writeOrderResult(result), preconditions);
  });
  const turnWrites = decision.turns.map((move): RunWrite => ({
    // Asking for a turn leads to new work, so it has the same condition as an order. The other moves end the use of a turn.
    kind: move.kind === 'ask' ? 'orders' : 'turn',
    operations: turnMoveOperations({ plan: facts.run.plan, id: facts.id }, move),
  }));
  const writes = [
    ...batched('order_results', orderResults),
    ...turnWrites,
    ...orderWrites(facts, decision.orders),
  ];
  if (decision.result !== undefined) writes.push(resultWrite(run, decision.result, facts.run.plan));
  return writes;
};

const orderWrites = (
  { run: { plan }, id, callerKey }: RunFacts,
  orders: readonly NewOrder[],
): readonly RunWrite[] => {
  // The targets of a step share one order, which is encoded once.
  const encoded = new Map<Order, Uint8Array>();
  const withTurn: RunWrite[] = [];
  const withoutTurn: Operation[] = [];
  for (const { key, order, windowEndMs, turn, hasCheck } of orders) {
    const value = encoded.get(order) ?? writeOrder(order);
    encoded.set(order, value);
    // These values go into the content type, because the stored order has no fields for them.
    const contentType = orderContentType(windowEndMs, callerKey, hasCheck);
    const operation = resolveTo(key, value, { contentType, preconditions: { ifAbsent: true } });
    if (turn === undefined) {
      withoutTurn.push(operation);
    } else {
      // A node gets its order and its turn atomically.
      withTurn.push({ kind: 'orders', operations: [...turnStartOperations({ plan, id }, turn), operation] });
    }
  }
  return [...withTurn, ...batched('orders', withoutTurn)];
};

/** `plan` is undefined for a result without steps. */
export const resultWrite = (run: Future, result: PlanResult, plan: Plan | undefined): RunWrite => ({
  kind: 'result',
  operations: [resolve(resultKeyOfRun(run.key), writePlanResult(result, plan))],
});

export const recordWrite = (
  { key, revision, sensitive }: Future,
  record: PlanResult,
  plan: Plan,
): RunWrite => ({
  kind: 'record',
  operations: [
    resolveTo(key, writePlanResult(record, plan), {
      contentType: recordContentType,
      preconditions: { ifRevision: revision },
      supersede: true,
      sensitive,
    }),
  ],
});

/** Run ids must be unique across plans, because an order's key contains the id but not the plan. */
export const failDuplicateRun = (duplicate: Future): RunWrite => {
  const cause =
    'the plan cannot run: another plan has a run with the same id. Start it again with a unique id';
  const { operations } = resultWrite(duplicate, { outcome: 'failed', cause, steps: [] }, undefined);
  return { kind: 'duplicate', operations, actor: actorOf(duplicate) };
};

/** Cancels all orders without a result, for a run that the engine cannot finish in the usual way. */
export const cancelOpenOrders = (orders: RunRecords['orders'], cause: string): readonly RunWrite[] => {
  const cancelled = writeOrderResult({ outcome: 'cancelled', cause, runs: [] });
  const operations: Operation[] = [];
  for (const [key, order] of orders)
    if (resultStateOf(order).result === undefined) operations.push(resolve(orderResultKey(key), cancelled));
  return batched('order_results', operations);
};
