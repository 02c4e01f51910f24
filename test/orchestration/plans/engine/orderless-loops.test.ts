/** A node that passes through a loop without an order leaves no trace in the store. */
import { expect, test } from 'vitest';
import { plan, step } from '../support/small-plans.ts';
import { ModelRun } from './support/model.ts';

const longMs = 10 * 3_600_000;

const steps = [
  step('roll', ['web1'], { work: { kind: 'for_each', plan: 'one' }, concurrency: 1, maxFailures: 0 }),
  step('roll.ask@web1', [], {
    work: { kind: 'approve', text: 'Go on?' },
    iteration: { loop: 'roll', node: 'web1' },
  }),
  step('undo', ['lb'], { after: ['roll'], when: [{ steps: ['roll'], is: 'failed' }], always: true }),
  step('slow', ['db'], { require: ['roll'], timeoutMs: longMs, beginWithinMs: longMs }),
];

test.each([
  ['the plan times out', { timeoutMs: 60_000 }, {}],
  ['the window closes', { timeoutMs: longMs }, { untilMs: 1_060_000 }],
])('a loop that has finished is not rolled back when %s', (_, limits, window) => {
  const model = new ModelRun({ plan: { ...plan(...steps), ...limits }, noop: false, skip: [], ...window });
  model.approvals.set('roll.ask@web1', 'approved');
  expect(model.go()).toEqual(['db/slow.1']);
  model.begin('db/slow.1');
  model.nowMs += 61_000;
  expect(model.go()).toEqual([]);
  model.end('db/slow.1');
  expect(model.go()).toEqual([]);
  expect(model.result?.steps.find(({ name }) => name === 'roll')).toMatchObject({ outcome: 'unchanged' });
});
