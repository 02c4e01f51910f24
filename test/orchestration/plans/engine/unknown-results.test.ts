/** A step that an option of the run keeps from running decides no comparison, and supplies no value. */
import { describe, expect, test } from 'vitest';
import { planView, unknownResultProblem } from '../../../../src/orchestration/plans/engine/index.ts';
import type { PlanRun, Step } from '../../../../src/orchestration/plans/model/index.ts';
import { finishedOrder } from '../../../support/order-facts.ts';
import { ModelRun } from './support/model.ts';
import { planOf, runOf, stepOf } from './support/plans.ts';

const step = (name: string, more: Partial<Step> = {}): Step => stepOf(name, { targets: ['a'], ...more });
const role = step('role', { work: { kind: 'command', command: 'role' } });
const task = { kind: 'task', name: 'db::role', parameters: {}, programs: [], sums: {} } as const;
const dryRole = step('role', { work: { ...task, supportsNoop: true } });
const comparing = (name: string, isEqual: boolean, source = 'role'): Step =>
  step(name, { require: [source], only: [{ step: source, path: ['role'], isEqual, text: 'leader' }] });
const users = [
  comparing('replicas', false),
  comparing('primary', true),
  step('report', { require: ['role'], values: [{ step: 'role', path: ['role'], parameter: 'role' }] }),
];

/** Every order succeeds. Only a program that really runs returns data. */
const play = (run: PlanRun): ModelRun => {
  const model = new ModelRun(run);
  while (model.go().length > 0)
    for (const [key, facts] of model.orders) {
      const { work, noop } = facts.order ?? {};
      const runs = noop === false || (work?.kind === 'task' && work.supportsNoop === true);
      const result = { outcome: 'changed', runs: [], ...(runs && { data: { role: 'leader' } }) } as const;
      if (facts.result === undefined) model.orders.set(key, finishedOrder(facts, result));
    }
  return model;
};

const outcomesOf = (model: ModelRun): readonly string[] => planView(model).steps.map(({ status }) => status);

// Promise: unknown-results-decide-nothing
describe('a skipped step', () => {
  const first = step('first');
  const ifChanged = { ...role, when: [{ steps: ['first'], is: 'changed' }] } as const;

  test.each([
    ['itself', runOf(planOf(first, role, ...users), { skip: ['role'] })],
    ['through its condition', runOf(planOf(first, ifChanged, ...users), { skip: ['first'] })],
    ['in a dry run', runOf(planOf(first, role, ...users), { skip: ['role'], noop: true })],
  ])(
    '%s: the run is refused, and if an older client starts it, the steps that use the result fail',
    (_name, run) => {
      expect(unknownResultProblem(run)).toMatch(/^step replicas uses the result of step role, /);
      const model = play(run);
      expect(outcomesOf(model).slice(2)).toEqual(['failed', 'failed', 'failed']);
      expect(model.result?.cause).toContain('the result of step role is unknown');
      expect([...model.orders.keys()].filter((key) => !key.endsWith('/first.1'))).toEqual([]);
    },
  );

  test('is accepted if no step that can run uses its result', () => {
    const guarded = { ...comparing('primary', true), when: [{ steps: ['role'], is: 'ok' }] } as const;
    const run = runOf(planOf(first, role, comparing('replicas', false), guarded), {
      skip: ['role', 'replicas'],
    });
    expect(unknownResultProblem(run)).toBeUndefined();
    expect(play(run).result?.outcome).toBe('ok');
  });

  test('differs from a step whose condition is false by itself: that result is missing', () => {
    const never = { ...role, when: [{ steps: ['first'], is: 'failed' }] } as const;
    const model = play(runOf(planOf(first, never, ...users.slice(0, 2))));
    expect(outcomesOf(model).slice(2)).toEqual(['changed', 'unchanged']);
  });
});

describe('a dry run', () => {
  test.each([role, step('role', { work: task })])(
    'succeeds, and reports that the steps may run',
    (source) => {
      const run = runOf(planOf(source, ...users), { noop: true });
      expect(unknownResultProblem(run)).toBeUndefined();
      const model = play(run);
      expect(model.result?.outcome).toBe('ok');
      expect(model.orders.size).toBe(1);
      for (const { targets } of planView(model).steps.slice(1))
        expect(targets).toMatchObject([
          { status: 'changed', reason: expect.stringMatching(/^may run, /) as string },
        ]);
    },
  );

  test('uses the result of a task that supports noop', () => {
    const model = play(runOf(planOf(dryRole, ...users), { noop: true }));
    expect(outcomesOf(model).slice(1)).toEqual(['unchanged', 'changed', 'changed']);
    expect(model.orders.size).toBe(3);
  });

  test('does not know the result of such a task if it depends on an unknown result itself', () => {
    const second = { ...comparing('second', true), work: dryRole.work };
    const model = play(runOf(planOf(role, second, comparing('third', true, 'second')), { noop: true }));
    expect(outcomesOf(model)).toEqual(['changed', 'changed', 'changed']);
  });

  test('of the compared step alone lets no real work start', () => {
    const run = runOf(planOf({ ...role, noop: true }, ...users));
    expect(unknownResultProblem(run)).toContain('remove noop from role');
    expect(outcomesOf(play(run)).slice(1)).toEqual(['failed', 'failed', 'failed']);
  });
});

test.each([
  ['itself', { after: ['first'] }],
  ['through its condition', { when: [{ steps: ['second'], is: 'ok' }] }],
] as const)('a step that the window keeps from running (%s) leaves no node unchanged', (_name, more) => {
  const primary = { ...comparing('primary', true), require: [], after: ['role'] };
  const steps = [step('first'), step('second', { require: ['first'] }), { ...role, ...more }, primary];
  const model = new ModelRun(runOf(planOf(...steps), { untilMs: 1_005_000 }));
  model.go();
  model.begin('a/first.1');
  model.nowMs += 10_000;
  model.end('a/first.1');
  model.go();
  expect(model.result?.steps.at(-1)).toMatchObject({ outcome: 'skipped', done: [] });
});
