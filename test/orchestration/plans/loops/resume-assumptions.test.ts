/** A resume says what it assumes of the nodes that were left half-way, and what work is left. */
import { describe, expect, test } from 'vitest';
import { remainingStepLine, remainingWork } from '../../../../src/orchestration/operations/index.ts';
import { halfWayWarnings } from '../../../../src/orchestration/plans/engine/index.ts';
import { loop, planText, Rollout, runOf, started, step, subPlan } from './support.ts';

const lockstep = (...steps: readonly string[]): string => planText('lockstep: true', ...steps);
const repeat = 'repeat_on_resume: true';
const own = (name: string, ...more: readonly string[]): string => step(name, '$node', ...more);
const member = subPlan(own('stop'), own('install'), own('start'));
const limited = (name: string): string => step(name, 'a, b', 'concurrency: 1', 'wait_for_all: true');

const resumedAfter = (run: Rollout, ...orders: readonly string[]): Rollout => {
  for (const order of orders) run.end(order);
  run.cancel();
  return run.resumed();
};
const warningsOf = (run: Rollout): readonly string[] => halfWayWarnings(run.model.run);
const starting = (text: string): unknown => expect.stringMatching(`^${text}`);

describe('a resume names', () => {
  test('the node, where it continues, what it omits, and what to do if it is back in service', () => {
    const second = resumedAfter(started(lockstep(loop()), member), 'web.stop@a a');
    expect(warningsOf(second)).toEqual([
      'a was left half-way, and continues at step web.install without repeating web.stop: if it is back in service, start a new run instead, or take it out of service again before you resume',
    ]);
    expect(second.open).toEqual(['web.install@a a']);
  });

  test('each node, with those that continue alike in one warning', () => {
    const nodes = ['a', 'b', 'c', 'd', 'e', 'f', 'g'];
    const main = lockstep(loop('concurrency: 7').replace('a, b, c', nodes.join(', ')));
    const stops = nodes.map((node) => `web.stop@${node} ${node}`);
    expect(warningsOf(resumedAfter(started(main, member, nodes), ...stops, 'web.install@g g'))).toEqual([
      starting(
        'a, b, c, d, e, f were left half-way, and continue at step web.install without repeating web.stop:',
      ),
      starting(
        'g was left half-way, and continues at step web.start without repeating web.stop, web.install:',
      ),
    ]);
  });

  test('the step after the omitted ones, and not a probe that is repeated above them', () => {
    const one = subPlan(own('probe', repeat), own('stop'), own('install'));
    expect(warningsOf(resumedAfter(started(lockstep(loop()), one), 'web.probe@a a', 'web.stop@a a'))).toEqual(
      [starting('a was left half-way, and continues at step web.install without repeating web.stop:')],
    );
  });

  test('the balancers on which a drain is not repeated', () => {
    const one = subPlan(step('drain', 'c, lb'), own('update'));
    expect(warningsOf(resumedAfter(started(lockstep(loop()), one), 'web.drain@a lb'))).toEqual([
      expect.stringContaining('at step web.drain without repeating web.drain (on lb):'),
    ]);
  });

  test('the nodes between steps with a limit', () => {
    const first = started(lockstep(limited('drain'), limited('enable')));
    expect(warningsOf(resumedAfter(first, 'drain a', 'drain b', 'enable a'))).toEqual([
      starting('b was left half-way, and continues at step enable without repeating drain:'),
    ]);
  });

  test('a node that starts over after its cleanup', () => {
    const first = started(
      lockstep(loop()),
      subPlan(own('stop'), own('install'), own('start', 'always: true')),
    );
    first.finish('web.install@a a');
    expect(warningsOf(first.resumed())).toEqual([
      starting('a was left half-way, and starts over at step web.stop,'),
    ]);
  });

  test('the normal course for a node that a rollback has left half-way', () => {
    const undo = loop('when: smoke.failed').replace('name: web', 'name: undo');
    const first = started(lockstep(loop(), step('smoke', 'lb'), undo), member);
    first.finish('smoke lb', 'undo.install@a a');
    const second = first.resumed();
    expect(warningsOf(second)).toEqual([starting('a was left half-way, and starts over at step web.stop,')]);
    expect(second.open).toEqual(['web.stop@a a']);
  });

  test('no node of a dry run', () => {
    const first = new Rollout({ ...runOf(lockstep(loop()), member), noop: true });
    expect(warningsOf(resumedAfter(first, 'web.stop@a a'))).toEqual([]);
  });
});

describe('a repeated check that fails says how to continue', () => {
  const health = step('health', 'a', repeat);
  const advice = 'an earlier run left a half-way: if that is the cause, put it back in service, then';

  test.each([
    ['above the loop', [health, loop()], member, ['health a', 'web.stop@a a'], 'start a new run'],
    [
      'inside the loop',
      [loop()],
      subPlan(own('health', repeat), own('stop'), own('install')),
      ['web.health@a a', 'web.stop@a a'],
      'start a new run',
    ],
    ['above a step that the node repeats', [health, limited('patch')], member, ['health a'], 'resume again'],
  ])('%s', (_, main, one, orders, then) => {
    const second = resumedAfter(started(lockstep(...main), one), ...orders);
    second.finish(...orders.slice(0, 1));
    expect(second.result?.cause).toContain(`${advice} ${then}`);
    const [failed] = second.result?.steps ?? [];
    expect(failed?.leftOut['a']?.cause).toContain(`${advice} ${then}`);
  });

  test('but not below the loop, which has finished the node', () => {
    const second = resumedAfter(started(lockstep(loop(), health), member), 'web.stop@a a');
    second.finish('health a');
    expect(second.result?.cause).toMatch(/^step health failed on a(?!.*half-way)/);
  });
});

describe('the remaining work', () => {
  const linesOf = (run: Rollout): readonly string[] => remainingWork(run.model.run).map(remainingStepLine);

  test('names the nodes for which a step on a controller is left', () => {
    const second = resumedAfter(started(lockstep(loop())), 'web.drain@a lb');
    expect(linesOf(second).slice(1)).toEqual([
      'web.drain, lb (for b, and likewise for c): run drain b',
      'web.update, a, b, c: run work',
    ]);
  });

  test("has a loop's comparison on each step of its sub-plan", () => {
    const main = lockstep(
      step('role', 'a, b, c', 'repeat_on_resume: false'),
      loop('when: role.output == leader'),
    );
    expect(linesOf(resumedAfter(started(main, subPlan(own('switch'))))).at(-1)).toBe(
      'web.switch, a, b, c (where role.output == leader): run work',
    );
  });
});
