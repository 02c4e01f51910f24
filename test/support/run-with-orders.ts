import { orderKey } from '../../src/protocol/keys/index.ts';
import { planOfWork, type RunFacts } from '../../src/orchestration/plans/engine/index.ts';
import type { OrderResult } from '../../src/orchestration/plans/model/index.ts';
import { finishedOrder } from './order-facts.ts';

/** An ad hoc command with two tries on the node web1, whose orders have ended with these results. */
export const runWithOrders = (results: readonly OrderResult[]): RunFacts => {
  const plan = planOfWork('command', { kind: 'command', command: 'uptime' }, ['web1'], {});
  const steps = plan.steps.map((step) => ({ ...step, tries: 2 }));
  const orders = results.map(
    (result, index) =>
      [orderKey('web1', '7', `command.${index + 1}`), finishedOrder({ orderedAtMs: 0 }, result)] as const,
  );
  return {
    run: { plan: { ...plan, steps }, noop: false, skip: [] },
    plan: 'command',
    id: '7',
    startedAtMs: 0,
    orders: new Map(orders),
    approvals: new Map(),
  };
};
