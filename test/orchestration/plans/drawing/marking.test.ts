import { expect, test } from 'vitest';
import {
  decide,
  planView,
  type OrderFacts,
  type RunFacts,
} from '../../../../src/orchestration/plans/engine/index.ts';
import { netOfRun } from '../../../../src/orchestration/plans/analysis/index.ts';
import { plan, step } from '../support/small-plans.ts';
import { finishedOrder, offeredOrder } from '../../../support/order-facts.ts';

const release = plan(
  step('primary', ['db1']),
  step('sure', [], { require: ['primary'] }),
  step('web', ['web1', 'web2', 'web3'], { require: ['sure'], concurrency: 1, maxFailures: 0 }),
  step('undo', ['web1', 'web2'], { when: [{ steps: ['web'], is: 'failed' }] }),
);

/** Places with tokens after so many decisions. Each node finishes the order it received in the decision before; web2 fails. */
const markingsOf = (decisions: number): readonly (readonly string[])[] => {
  let orders: ReadonlyMap<string, OrderFacts> = new Map();
  return Array.from({ length: decisions }, () => {
    const facts: RunFacts = {
      run: { plan: release, noop: false, skip: [] },
      plan: release.name,
      id: 'run',
      startedAtMs: 0,
      orders,
      approvals: new Map([['sure', 'approved']]),
    };
    const net = netOfRun(release, planView(facts));
    orders = new Map<string, OrderFacts>([
      ...[...orders].map(([key, order]): [string, OrderFacts] => {
        const outcome = key.includes('web2') && key.includes('/web.') ? 'failed' : 'changed';
        return [key, finishedOrder(order, { outcome, runs: [] }, 1)];
      }),
      ...decide(facts, 1).orders.map(({ key, order }): [string, OrderFacts] => [key, offeredOrder(order, 1)]),
    ]);
    return net.places.filter(({ tokens }) => tokens > 0).map(({ name }) => name);
  });
};

test("a run is shown as its net's marking", () => {
  expect(markingsOf(12).filter((names, index, all) => names.join() !== all[index - 1]?.join())).toEqual([
    ['primary: at work'],
    ['sure: ok'],
    ['web on web1: at work'],
    ['web on web2: at work'],
    ['web: not ok'],
    ['undo on web2: at work', 'undo on web1: at work'],
    ['end'],
  ]);
});
