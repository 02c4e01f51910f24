/** The facts of an order, for tests that play the store. */
import { orchestratorName } from '../../src/protocol/events/index.ts';
import { finishedOrderState, type OrderFacts } from '../../src/orchestration/plans/engine/index.ts';
import type { Order, OrderResult } from '../../src/orchestration/plans/model/index.ts';

type Given = Pick<OrderFacts, 'order' | 'orderedAtMs'>;

const givenOf = ({ order, orderedAtMs }: Given): Given => ({ orderedAtMs, ...(order && { order }) });

export const offeredOrder = (order: Order, orderedAtMs: number): OrderFacts => ({
  kind: 'offered',
  order,
  orderedAtMs,
});

export const startedOrder = (given: Given, begunAtMs: number): OrderFacts => ({
  ...givenOf(given),
  kind: 'started',
  begunAtMs,
});

export const finishedOrder = (given: Given, result: OrderResult, atMs = 0): OrderFacts => ({
  ...givenOf(given),
  ...finishedOrderState(result, atMs),
});

/** The orchestrator has ended it, and no node had claimed it. */
export const unclaimedOrder = (given: Given, result: OrderResult, atMs = 0): OrderFacts => ({
  ...givenOf(given),
  ...finishedOrderState(result, atMs, orchestratorName),
});
