/** Which nodes are half-way follows from the fields of a result. Only a result that was stored without them is read by its causes. */
import { describe, expect, test } from 'vitest';
import { halfWayAfter, loopEnds } from '../../../../src/orchestration/plans/engine/half-way.ts';
import type { PlanResult, StepResult } from '../../../../src/orchestration/plans/model/index.ts';
import { unclaimedOrder } from '../../../support/order-facts.ts';
import { loop, planText, started, step, subPlan, type Rollout } from './support.ts';

const withSteps = (result: PlanResult, change: (step: StepResult) => StepResult): PlanResult => ({
  ...result,
  steps: result.steps.map(change),
});

const reworded = (result: PlanResult): PlanResult =>
  withSteps(result, (one) => ({
    ...one,
    leftOut: Object.fromEntries(
      Object.entries(one.leftOut).map(([node, { outcome }]) => [node, { outcome, cause: 'other words' }]),
    ),
  }));

const withoutFields = (result: PlanResult): PlanResult =>
  withSteps(result, ({ failed: _failed, interrupted: _interrupted, ...rest }) => rest);

const cleanup = step('clear', 'lb', 'always: true');

describe.each([
  ['whose causes are reworded', reworded],
  ['of an earlier release', withoutFields],
])('a result %s', (_, change) => {
  test.each([
    ['a cancellation', [], (run: Rollout) => run.cancel()],
    ['the timeout', [], (run: Rollout) => run.wait(60_000)],
    [
      'the timeout, with a cleanup',
      [cleanup],
      (run: Rollout) => run.wait(60_000).forEach((order) => run.end(order)),
    ],
  ])('tells a failed node from one that %s has interrupted', (_how, below, end) => {
    const run = started(planText('timeout: 1m', loop('max_failures: 1'), ...below));
    run.end('web.drain@a lb', 'failed');
    run.end('web.drain@b lb');
    run.begin('web.update@b b');
    end(run);
    const result = run.stored(change(run.result ?? expect.unreachable()));
    expect(loopEnds(run.model.run, result)).toMatchObject([{ interrupted: ['b'], failed: new Set(['a']) }]);
    expect(halfWayAfter(run.model.run, result)).toEqual({ web: ['b', 'a'] });
  });

  test.each([
    ['a step with a limit', step('web', 'a, b', 'concurrency: 1', 'begin_within: 5s'), 'web b'],
    ['a loop', loop('max_failures: 1'), 'web.update@b b'],
  ])('does not count a node that has missed its first order in %s', (_where, web, next) => {
    const run = started(
      planText('lockstep: false', web),
      subPlan(step('update', '$node', 'begin_within: 5s'), step('check', '$node')),
    );
    const [key, offered] = [...run.model.orders][0] ?? expect.unreachable();
    const cause = 'the node did not start within 5s';
    run.model.orders.set(key, unclaimedOrder(offered, { outcome: 'timed_out', cause, runs: [] }));
    run.wait(0);
    run.end(next, 'failed');
    const result = run.stored(change(run.result ?? expect.unreachable()));
    expect(halfWayAfter(run.model.run, result)).toEqual({ web: ['b'] });
  });
});

test('a node is half-way if its order was open at the end, because it may still claim it', () => {
  const run = started(planText('', step('web', 'a, b', 'concurrency: 1')));
  run.cancel();
  expect(halfWayAfter(run.model.run, run.result ?? expect.unreachable())).toEqual({ web: ['a'] });
});
