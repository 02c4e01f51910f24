import { describe, expect, test } from 'vitest';
import { planOfSteps, planOfWork, type WorkLimits } from '../../../src/orchestration/plans/engine/index.ts';
import type { Plan, PlanResult } from '../../../src/orchestration/plans/model/index.ts';
import { ModelRun } from './engine/support/model.ts';
import { runOf, stepOf } from './engine/support/plans.ts';

const nodes = ['a', 'b', 'c', 'd'];

const play = (plan: Plan, failing: readonly string[]): { tried: string; result: PlanResult | undefined } => {
  const model = new ModelRun(runOf(plan));
  let tried = '';
  for (let orders = model.go(); orders.length > 0; orders = model.go())
    for (const order of orders) {
      tried += order.charAt(0);
      model.end(order, failing.includes(order.charAt(0)) ? 'failed' : 'changed');
    }
  return { tried, result: model.result };
};

const command = (limits: WorkLimits): Plan =>
  planOfWork('command', { kind: 'command', command: 'install' }, nodes, limits);

describe.each([
  ['a command', command],
  [
    'a rerun',
    (limits: WorkLimits): Plan =>
      planOfSteps('rerun', [stepOf('web', { targets: nodes, maxFailures: 3 })], limits),
  ],
])('%s', (_, planWith) => {
  test('with a concurrency stops at the first failure, and names the option', () => {
    const { tried, result } = play(planWith({ concurrency: 1 }), ['a']);
    expect(tried).toBe('a');
    expect(result?.steps[0]?.leftOut['b']?.cause).toBe(
      'not started, because another node failed: raise --max-failures to continue after failures',
    );
  });

  test.each([
    [1, 'ab'],
    [{ percent: 50 }, 'abc'],
    [{ percent: 100 }, 'abcd'],
  ])('with at most %j failures tries the nodes %s', (maxFailures, tried) => {
    expect(play(planWith({ concurrency: 1, maxFailures }), nodes).tried).toBe(tried);
  });

  test('fails if a node fails, although it continues', () => {
    expect(play(planWith({ concurrency: 1, maxFailures: 1 }), ['a'])).toMatchObject({
      tried: 'abcd',
      result: { outcome: 'failed' },
    });
  });
});

test('a command that tries all nodes has no limit that the last release would take for a tolerance', () => {
  expect(command({ concurrency: 1, maxFailures: { percent: 100 } }).steps[0]).not.toHaveProperty(
    'maxFailures',
  );
});

test('a reboot continues after as many failures as it may', () => {
  const plan = planOfWork('reboot', { kind: 'reboot', backWithinMs: 1000 }, nodes, {
    concurrency: 1,
    maxFailures: { percent: 100 },
  });
  expect(play(plan, nodes).tried).toBe('abcd');
});
