/** Plans for which only an unusual choice of failing nodes or steps shows what a failure does. */
import { expect, test } from 'vitest';
import { runPreview } from '../../../../src/orchestration/operations/index.ts';
import type { PlanRun, Step } from '../../../../src/orchestration/plans/model/index.ts';
import { loop, planText, Rollout, runOf, step, subPlan } from '../loops/support.ts';

const effectOf = (run: PlanRun, failed: string): string | undefined =>
  runPreview(run).steps.find(({ name }) => name === failed)?.ifFails;

test('a step is not called skipped if the node that fails has already finished it in an earlier run', () => {
  const run = {
    ...runOf(planText('lockstep: false', step('first', 'a, b, c'), step('second', 'a, b'))),
    resumes: { run: 'r0', done: { first: ['c'], second: ['b'] } },
  };
  expect(new Rollout(run).finish('first b')).toContain('second a');
  expect(effectOf(run, 'first')).toBe('second can still run on other nodes; the plan fails');
});

test('the failure of a loop is described even if it needs one probe to fail, and another to succeed', () => {
  const run = runOf(
    planText('lockstep: true', loop()),
    subPlan(
      step('current', '$node', 'catch_errors: true'),
      step('serving', '$node', 'catch_errors: true'),
      step('update', '$node', 'when: [serving.ok, current.failed]'),
    ),
  );
  const rollout = new Rollout(run);
  rollout.finish('web.current@a a', 'web.update@a a');
  expect(rollout.result?.outcome).toBe('failed');
  expect(effectOf(run, 'web')).toBe('no further node starts; the plan fails');
});

type Needs = (first: string, second: string) => Partial<Step>;

test.each<{ cause: string; needs: Needs; failing: string[] }>([
  {
    cause: 'a caught failure skips a step',
    needs: (first) => ({ require: [first], when: [{ steps: [first], is: 'failed' }] }),
    failing: ['web.first@a a'],
  },
  {
    cause: 'a sub-plan is ok although its only step has failed',
    needs: (first, second) => ({
      when: [
        { steps: [first], is: 'ok' },
        { steps: [second], is: 'ok', caught: [second] },
        { steps: [first, second], is: 'failed' },
      ],
    }),
    failing: ['web.second@a a', 'web.update@a a'],
  },
])('the failure of a loop is described if it needs that $cause', ({ needs, failing }) => {
  const { plan, ...rest } = runOf(
    planText('lockstep: true', loop()),
    subPlan(
      step('first', '$node', 'catch_errors: true'),
      step('second', '$node', 'catch_errors: true'),
      step('update', '$node'),
    ),
  );
  const steps = plan.steps.map((one) =>
    one.name.startsWith('web.update@')
      ? { ...one, ...needs(one.name.replace('update', 'first'), one.name.replace('update', 'second')) }
      : one,
  );
  const run = { ...rest, plan: { ...plan, steps } };
  const rollout = new Rollout(run);
  rollout.finish(...failing);
  expect(rollout.result?.outcome).toBe('failed');
  expect(effectOf(run, 'web')).toBe('no further node starts; the plan fails');
});

const probes = Array.from({ length: 8 }, (_, index) => `p${index}`);
const allOk = probes.map((name) => `${name}.ok`).join(', ');
const stops = 'no further node starts; the plan fails';

test.each([
  { needs: 'one more to fail', when: `${allOk}, last.failed`, ofLast: [], effect: stops },
  {
    needs: 'them through another probe',
    when: 'last.ok',
    ofLast: [`when: [${allOk}, other.failed]`],
    effect: stops,
  },
  {
    needs: 'another probe to be skipped',
    when: 'other.ok, last.skipped',
    ofLast: [`when: [${allOk}]`],
    effect: stops,
  },
  {
    needs: 'what cannot be',
    when: `${allOk}, other.ok, last.ok`,
    ofLast: ['when: other.failed'],
    effect: undefined,
  },
])('a loop with ten probes is described, if its last step needs $needs', ({ when, ofLast, effect }) => {
  const run = runOf(
    planText('lockstep: true', loop(), step('smoke', 'lb')),
    subPlan(
      ...[...probes, 'other'].map((name) => step(name, '$node', 'catch_errors: true')),
      step('last', '$node', 'catch_errors: true', ...ofLast),
      step('update', '$node', `when: [${when}]`),
    ),
  );
  const { steps } = runPreview(run);
  const effects = new Map(steps.map(({ name, ifFails }) => [name, ifFails]));
  expect(effects.get('web')?.replace('smoke is skipped; ', '')).toBe(effect);
  expect(effects.get('smoke')).toBe('the plan fails');
});
