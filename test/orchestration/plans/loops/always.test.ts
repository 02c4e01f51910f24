/** What `always` promises. */
import { describe, expect, test } from 'vitest';
import { loop, planText, problemsOf, Rollout, runOf, started, step, subPlan } from './support.ts';

const mute = step('mute', 'lb', 'repeat_on_resume: true');
const unmute = step('unmute', 'lb', 'always: true');
const muted = (head: string, ...steps: readonly string[]): string => planText(head, mute, ...steps, unmute);

describe.each(['lockstep: true', 'lockstep: false'])('with %s, a cleanup', (pace) => {
  test('runs after a success, and after a failure, which it does not hide', () => {
    const main = planText(pace, mute, step('update', 'a'), step('start', 'a'), unmute, step('report', 'lb'));
    expect(started(main).finish()).toEqual(['mute lb', 'update a', 'start a', 'unmute lb', 'report lb']);
    const run = started(main);
    expect(run.finish('update a')).toEqual(['mute lb', 'update a', 'unmute lb']);
    expect(run.result?.cause).toMatch(/^step update failed on a/);
  });

  test('waits for every node of the steps above, also for those that were skipped over', () => {
    const run = started(
      planText(
        pace,
        step('update', 'a, b', 'repeat_on_resume: false'),
        step('start', 'a'),
        step('clean', 'a', 'always: true'),
      ),
    );
    expect(run.end('update a', 'failed')).toEqual(['update b']);
    expect(run.end('update b')).toEqual(['clean a']);
  });

  test('fails the run if it fails itself', () => {
    const run = started(muted(pace, step('update', 'a')));
    run.finish('unmute lb');
    expect(run.result?.cause).toMatch(/^step unmute failed/);
  });

  test('is skipped if a step that it requires has failed', () => {
    const main = planText(pace, mute, step('update', 'a'), `${unmute}, require: mute`);
    expect(started(main).finish('update a')).toEqual(['mute lb', 'update a', 'unmute lb']);
    expect(started(main).finish('mute lb')).toEqual(['mute lb']);
  });

  test('inside a sub-plan does not run if the sub-plan never starts', () => {
    const main = planText(pace, step('probe', 'a'), 'name: web, plan: one, parameters: { node: a }');
    expect(started(main, subPlan(mute, unmute)).finish('probe a')).toEqual(['probe a']);
  });

  test('can be a sub-plan, whose steps keep their order', () => {
    const main = planText(
      pace,
      step('update', 'a'),
      'name: end, plan: one, parameters: { node: a }, always: true',
    );
    const one = subPlan(step('first', 'b'), step('second', 'c'));
    expect(started(main, one).finish('update a')).toEqual(['update a', 'end.first b', 'end.second c']);
    expect(started(main, one).finish('end.first b')).toEqual(['update a', 'end.first b']);
  });

  test.each([
    ['a step', step('start', 'a, b, c', 'concurrency: 1', 'always: true'), 'start %'],
    ['a sub-plan', 'name: end, plan: one, parameters: { node: "a, b, c" }, always: true', 'end.start %'],
  ])('that is %s with a limit is tried on all its nodes, and still fails the run', (_, cleanup, order) => {
    const orders = ['a', 'b', 'c'].map((node) => order.replaceAll('%', node));
    const run = started(planText(pace, cleanup), subPlan(step('start', '$node', 'concurrency: 1')));
    expect(run.finish(...orders.slice(0, 1))).toEqual(orders);
    expect(run.result?.outcome).toBe('failed');
  });

  test('keeps its own max_failures', () => {
    const cleanup = step('start', 'a, b, c', 'concurrency: 1', 'always: true', 'max_failures: 0');
    expect(started(planText(pace, cleanup)).finish('start a')).toEqual(['start a']);
  });

  test('that is a loop stops at the first failure, which may leave a node drained', () => {
    const orders = ['web.drain@a lb', 'web.update@a a'];
    expect(started(planText(pace, loop('always: true'))).finish('web.update@a a')).toEqual(orders);
    const tolerant = started(planText(pace, loop('always: true', 'max_failures: 100%')));
    expect(tolerant.finish('web.update@a a')).toHaveLength(6);
  });

  describe('inside a sub-plan that is about to start', () => {
    const main = (head: string, ...steps: readonly string[]): string =>
      planText(`${pace}\n${head}`, step('probe', 'a'), ...steps, step('report', 'c', 'always: true'));
    const included = 'name: web, plan: one, parameters: { node: a }';

    test('does not run if the window closes', () => {
      const run = new Rollout({ ...runOf(main('', included), subPlan(mute, unmute)), untilMs: 1_030_000 });
      run.begin('probe a');
      run.wait(31_000);
      expect(run.finish()).toEqual(['probe a', 'report c']);
      expect(run.result).toMatchObject({ outcome: 'timed_out', isUnfinished: true });
    });

    test('runs if the window closes after its first step has started', () => {
      const one = subPlan(mute, step('update', 'a'), unmute);
      const run = new Rollout({ ...runOf(main('', included), one), untilMs: 1_030_000 });
      run.end('probe a');
      run.begin('web.mute lb');
      run.wait(31_000);
      expect(run.finish()).toEqual(['web.mute lb', 'web.unmute lb', 'report c']);
    });

    test("does not run at the plan's timeout", () => {
      const run = started(main('timeout: 5m', included), subPlan('name: ask, approve: Go?', mute, unmute));
      run.end('probe a');
      run.wait(300_000);
      expect(run.finish()).toEqual(['report c']);
      expect(run.result?.outcome).toBe('timed_out');
    });
  });

  test('runs again in a resumed run', () => {
    const run = started(muted(pace, step('fetch', 'b'), step('update', 'a')));
    run.finish('update a');
    expect(run.resumed().finish()).toEqual(['mute lb', 'update a', 'unmute lb']);
  });
});

describe("at the plan's timeout", () => {
  const timedOut = (...steps: readonly string[]): Rollout => {
    const run = started(muted('timeout: 5m', ...steps));
    run.end('mute lb');
    for (const order of run.open) run.begin(order);
    run.wait(300_000);
    return run;
  };

  test('work is stopped, nothing else starts, and the cleanup runs before the run times out', () => {
    const run = timedOut(
      step('update', 'a, b', 'concurrency: 1', 'tries: 3'),
      step('undo', 'c', 'when: update.failed'),
    );
    expect([run.open, run.result]).toEqual([['unmute lb'], undefined]);
    expect(run.finish()).toEqual(['unmute lb']);
    expect(run.result).toMatchObject({ outcome: 'timed_out', cause: 'the plan did not finish within 5m' });
    expect(run.result?.steps.map(({ outcome }) => outcome)).toEqual([
      'changed',
      'timed_out',
      'timed_out',
      'changed',
    ]);
  });

  test('an unanswered approval does not hold the cleanup back', () => {
    expect(timedOut('name: ask, approve: Go?', step('update', 'a')).finish()).toEqual(['unmute lb']);
  });

  test('an unanswered approval is said to have timed out', () => {
    const run = started(planText('timeout: 5m', loop()), subPlan(mute, 'name: gate, approve: Go?', unmute));
    run.end('web.mute@a lb');
    run.wait(300_000);
    run.finish();
    expect(run.result?.steps[0]?.leftOut['a']?.cause).toBe(
      'step web.gate timed out: the plan did not finish within 5m',
    );
  });

  test('tolerated failures do not turn it into a success', () => {
    const run = timedOut(step('update', 'a, b', 'max_failures: 100%'));
    run.finish();
    expect(run.result?.outcome).toBe('timed_out');
  });

  test('the node inside a loop is cleaned up, and no other starts', () => {
    const run = started(
      planText('timeout: 5m', loop('max_failures: 2')),
      subPlan(mute, step('update', '$node'), unmute),
    );
    run.end('web.mute@a lb');
    run.begin('web.update@a a');
    run.wait(300_000);
    expect(run.finish()).toEqual(['web.unmute@a lb']);
    expect(run.result?.outcome).toBe('timed_out');
  });

  test('a cleanup gets one more hour', () => {
    const run = started(planText('timeout: 5m', step('update', 'a'), `${unmute}, begin_within: 9h`));
    run.wait(300_000);
    expect(run.wait(3_599_000)).toEqual(['unmute lb']);
    expect(run.wait(1000)).toEqual([]);
    expect(run.result?.cause).toBe(
      'the plan did not finish within 5m; the cleanup unmute did not run to the end',
    );
  });
});

test('a cleanup runs when the window has closed, once the running nodes have finished', () => {
  const run = new Rollout({
    ...runOf(muted('', step('update', 'a, b', 'concurrency: 1'))),
    untilMs: 1_030_000,
  });
  run.end('mute lb');
  run.begin('update a');
  expect(run.wait(31_000)).toEqual(['update a']);
  expect(run.finish()).toEqual(['update a', 'unmute lb']);
  expect(run.result).toMatchObject({ outcome: 'timed_out', isUnfinished: true });
});

test('a cancellation is immediate, and names the cleanups that did not run', () => {
  const run = started(
    muted('', loop()),
    subPlan(step('drain', 'lb'), step('update', '$node'), step('enable', 'lb', 'always: true')),
  );
  for (const order of ['mute lb', 'web.drain@a lb', 'web.update@a a', 'web.enable@a lb', 'web.drain@b lb'])
    run.end(order);
  run.cancel();
  expect(run.open).toEqual([]);
  expect(run.result?.cause).toBe(
    'cancelled by alice; the cleanups web.enable@b, unmute did not run to the end',
  );
});

test('an approval cannot be a cleanup', () => {
  expect(problemsOf(planText('', 'name: ask, approve: Go?, always: true')).join()).toMatch(
    /only a step with targets, or a sub-plan/,
  );
});

test.each([
  ['has a check', step('start', 'a, b', 'concurrency: 1', 'check: { command: healthy }'), 'start a'],
  ['is a step inside a loop', loop(), 'web.drain@a a'],
])('in lockstep, a cleanup with a limit stops at the first failure if it %s', (_, cleanup, first) => {
  const one = subPlan(step('drain', 'a, b', 'concurrency: 1'));
  expect(started(planText('lockstep: true', `${cleanup}, always: true`), one).finish(first)).toEqual([first]);
});
