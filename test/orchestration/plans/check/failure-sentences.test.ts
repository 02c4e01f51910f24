/** What "If a step fails" says about plans that need one particular rule. Each sentence is also compared with runs of the engine. */
import { expect, test } from 'vitest';
import { failureEffects } from '../../../../src/orchestration/plans/analysis/index.ts';
import { resumedRun } from '../../../../src/orchestration/plans/engine/index.ts';
import type { PlanRun } from '../../../../src/orchestration/plans/model/index.ts';
import { loop, planText, step, subPlan } from '../loops/support.ts';
import { compiledDespiteHazards } from '../support/despite-hazards.ts';
import { compareAll } from './support/failure-claims.ts';
import { knownValues } from './support/known-values.ts';
import { play, randomFrom } from './support/played-run.ts';

const planWith = (lockstep: boolean, steps: readonly string[], inner?: readonly string[]): PlanRun => {
  const texts = {
    main: planText(`lockstep: ${lockstep}`, ...steps),
    ...(inner && { one: subPlan(...inner) }),
  };
  const nodes = ['a', 'b', 'c', 'lb'].map((name) => ({ name }));
  const compiled = compiledDespiteHazards(texts, 'main', { parameters: {}, nodes });
  if (!compiled.ok) throw new Error(compiled.problems[0]?.message);
  return { plan: compiled.plan, noop: false, skip: [] };
};

const sentenceOf = (run: PlanRun, failing: string): string | undefined => {
  const sentences = new Map(failureEffects(run).map((one) => [one.step, one.effect]));
  compareAll(run, sentences, randomFrom(1));
  return sentences.get(failing);
};

const all = 'a, b, c';
const turn = 'turn: db';

test.each<{ rule: string; lockstep: boolean; steps: string[]; sentence: string }>([
  {
    rule: 'a step can start on a node before its limit stops it',
    lockstep: false,
    steps: [
      step('first', all, 'max_failures: 1'),
      step('warm', 'a', 'max_failures: 1'),
      step('purge', 'b, c', 'max_failures: 0'),
    ],
    sentence: 'warm and purge can still run on other nodes; the plan fails',
  },
  {
    rule: 'a missing result can make a comparison true',
    lockstep: true,
    steps: [step('first', all, 'catch_errors: true'), step('replicas', all, 'when: first.output != leader')],
    sentence: 'replicas may run; the plan succeeds',
  },
  {
    rule: 'a comparison of another result is not affected',
    lockstep: true,
    steps: [
      step('role', all),
      step('first', all, 'catch_errors: true'),
      step('replicas', all, 'when: role.output != leader'),
    ],
    sentence: 'the plan succeeds',
  },
  {
    rule: 'a rollback with a comparison need not run on every node',
    lockstep: true,
    steps: [
      step('role', all),
      step('first', all),
      step('undo', all, 'when: [first.failed, role.output == leader]'),
    ],
    sentence: 'undo may run; the plan fails',
  },
  {
    rule: 'the other steps need not change anything',
    lockstep: true,
    steps: [
      step('config', all),
      step('first', all),
      step('report', 'lb', 'when: [config.unchanged, first.failed]'),
    ],
    sentence: 'report may run; the plan fails',
  },
  {
    rule: 'a failure that is tolerated can decide whether its step has changed something',
    lockstep: true,
    steps: [step('first', all, 'max_failures: 100%'), step('reload', 'lb', 'when: first.changed')],
    sentence: 'reload may run; the plan succeeds',
  },
  {
    rule: 'lockstep leaves out a failed node, and a step without any node is skipped',
    lockstep: true,
    steps: [step('first', 'a', 'max_failures: 1'), step('restart', all), step('smoke', 'a')],
    sentence: 'restart can still run on other nodes; smoke is skipped; the plan fails',
  },
  {
    rule: 'a step may lose all its nodes that way',
    lockstep: true,
    steps: [step('first', all, 'max_failures: 3'), step('smoke', 'a')],
    sentence: 'smoke can still run on other nodes; the plan may fail',
  },
  {
    rule: 'a node that is left out is no failure',
    lockstep: true,
    steps: [step('first', 'a, b', 'max_failures: 2'), step('restart', all), step('smoke', 'lb')],
    sentence: 'restart can still run on other nodes; the plan succeeds',
  },
  {
    rule: 'a rolling step may find such a node down',
    lockstep: true,
    steps: [step('first', 'a', 'max_failures: 1'), step('restart', all, 'concurrency: 1', 'reboot: true')],
    sentence: 'restart can still run on other nodes; the plan may fail',
  },
  {
    rule: 'a step inherits the needs of one that is not needed',
    lockstep: true,
    steps: [step('first', all), step('restart', all, 'when: first.changed'), step('smoke', 'lb')],
    sentence: 'restart is not needed; smoke is skipped; the plan fails',
  },
  {
    rule: 'enough failures to fail a step also exceed a lower limit',
    lockstep: false,
    steps: [
      step('first', all, 'max_failures: 1'),
      step('restart', all, 'max_failures: 1'),
      step('undo', 'lb', 'when: restart.failed'),
    ],
    sentence: 'restart can still run on other nodes; undo runs; the plan fails',
  },
  {
    rule: 'a failed node that keeps its turn can hold its step up until the plan times out',
    lockstep: false,
    steps: [step('first', all, turn), step('undo', all, 'when: first.failed')],
    sentence: 'undo may run; the plan fails',
  },
  {
    rule: 'so it can a later step, although the failure is caught',
    lockstep: true,
    steps: [step('first', 'a', turn, 'catch_errors: true'), step('restart', 'b', turn, 'catch_errors: true')],
    sentence: 'restart may run; the plan may fail',
  },
  {
    rule: 'or tolerated by a step in between',
    lockstep: true,
    steps: [
      step('first', 'a', turn),
      step('report', 'lb', 'max_failures: 1'),
      step('restart', 'b', turn, 'require: report'),
    ],
    sentence: 'report is skipped; restart may run; the plan fails',
  },
  {
    rule: 'but not a rollback that takes the failed nodes, nor a step above',
    lockstep: true,
    steps: [
      step('above', 'lb', turn),
      step('first', all, turn),
      step('undo', all, turn, 'when: first.failed'),
    ],
    sentence: 'undo runs; the plan fails',
  },
  {
    rule: 'a step that only a failure starts has passed its approval',
    lockstep: true,
    steps: [
      'name: gate, approve: Go?',
      step('probe', all, 'catch_errors: true'),
      step('first', all, 'when: probe.failed'),
      step('undo', all, 'when: first.failed'),
    ],
    sentence: 'undo runs; the plan fails',
  },
])('$rule', ({ lockstep, steps, sentence }) => {
  expect(sentenceOf(planWith(lockstep, steps), 'first')).toBe(sentence);
});

test.each([
  ['catch_errors: true', 'use may also fail; the plan may fail'],
  ['catch_errors: false', 'use can still run on other nodes; the plan fails'],
])('a step can lack a parameter only if it starts after a failure: %s', (keyword, sentence) => {
  const run = planWith(false, [step('first', all, keyword), step('use', all)]);
  const values = [{ step: 'first', path: [], parameter: 'url' }];
  const steps = run.plan.steps.map((one) => (one.name === 'use' ? { ...one, values } : one));
  expect(sentenceOf({ ...run, plan: { ...run.plan, steps } }, 'first')).toBe(sentence);
});

test('a loop can fail because its steps leave out a balancer', () => {
  const run = planWith(
    true,
    [step('first', 'lb', 'max_failures: 1'), loop()],
    [step('drain', 'lb'), step('update', '$node')],
  );
  expect(sentenceOf(run, 'first')).toBe('web may also fail; the plan may fail');
});

test('a loop that catches all its errors can fail only for a kept turn', () => {
  const runWith = (...more: readonly string[]): PlanRun =>
    planWith(true, [loop('concurrency: 2')], [step('update', '$node', 'catch_errors: true', ...more)]);
  expect(sentenceOf(runWith(), 'web')).toBeUndefined();
  expect(sentenceOf(runWith(turn), 'web')).toBe('no further node starts; the plan fails');
});

test('a resumed run can fail for a half-way node that its loop no longer takes', () => {
  const first = step('first', 'lb', 'catch_errors: true', 'repeat_on_resume: true');
  const run = planWith(true, [first, loop('when: first.ok')], [step('update', '$node')]);
  const { result } = play(run, new Set(['a/web.update@a']), randomFrom(1));
  if (result === undefined) throw new Error('the run has not finished');
  expect(sentenceOf(run, 'first')).toBe('web is not needed; the plan succeeds');
  expect(sentenceOf(resumedRun(run, 'r0', result), 'first')).toBe('web does not run; the plan may fail');
});

test('a failure passes through a step that the run skips', () => {
  const run = planWith(true, [step('first', all), step('restart', all), step('smoke', all)]);
  expect(sentenceOf({ ...run, skip: ['restart'] }, 'first')).toBe('smoke is skipped; the plan fails');
});

test('a resumed run may repeat a finished step for a node that it compares again', () => {
  const run = planWith(true, [
    step('role', 'a'),
    step('first', 'a', 'when: role.output == yes', 'catch_errors: true'),
    step('enable', 'a'),
  ]);
  const resumes = { run: 'r0', done: { enable: ['a'] }, recompare: { first: ['a'] } };
  expect(sentenceOf({ ...run, resumes }, 'first')).toBe('enable may run; the plan succeeds');
});

test('a dry run gives no order for a step whose parameter it does not know', () => {
  const run = planWith(true, [
    step('version', all),
    step('first', all),
    step('undo', all, 'when: first.failed'),
  ]);
  const values = [{ step: 'version', path: [], parameter: 'version' }];
  const steps = run.plan.steps.map((one) => (one.name === 'undo' ? { ...one, values } : one));
  expect(sentenceOf({ ...run, plan: { ...run.plan, steps }, noop: true }, 'first')).toBe(
    'undo may run; the plan fails',
  );
});

test('a failure reaches the steps above whose catalogs await its values, and those that follow them', () => {
  const run = planWith(false, [
    step('balancer', 'lb', 'require: []'),
    step('smoke', 'c', 'require: balancer'),
    step('web', 'b', 'require: []'),
    step('first', 'a', 'require: []', 'catch_errors: true'),
  ]);
  const catalogs = knownValues({
    balancer: { lb: { waits: ['address'] } },
    web: { b: { waits: ['url'], publishes: ['address'], late: true } },
    first: { a: { publishes: ['url'] } },
  });
  expect(failureEffects(run, catalogs).at(-1)?.effect).toBe(
    'balancer and web may also fail; smoke may run; the plan may fail',
  );
});
