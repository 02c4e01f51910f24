/** A node that was left half-way goes first in any loop that selects it. If none does, the run fails and names it. */
import { describe, expect, test } from 'vitest';
import { rolledSteps } from '../../../../src/orchestration/plans/engine/half-way.ts';
import { loop, planText, Rollout, started, step, storedRunOf, subPlan } from './support.ts';

const nodes = ['a', 'b', 'c'];
const lockstep = (...steps: readonly string[]): string => planText('lockstep: true', ...steps);
const otherLoop = (name: string, ...more: readonly string[]): string =>
  loop(...more).replace('name: web', `name: ${name}`);
const pass = (name: string, node: string): readonly string[] => [
  `${name}.drain@${node} lb`,
  `${name}.update@${node} ${node}`,
];
const namesNode = (node: string): RegExp =>
  new RegExp(`left ${node} half-way.*put it back in service, and start a new run`);

const role = step('role', 'a, b, c', 'repeat_on_resume: true');
const withLeaders = (run: Rollout, ...leaders: readonly string[]): Rollout => {
  for (const node of nodes) run.print(`role ${node}`, leaders.includes(node) ? 'leader' : 'replica');
  return run;
};
const replicas = (...more: readonly string[]): string => loop('when: role.output == replica', ...more);
const leader = otherLoop('last', 'when: role.output == leader');

describe.each(['', 'max_failures: 100%', 'catch_errors: true'])(
  'the run fails and names the node, with "%s",',
  (limit) => {
    const more = limit === '' ? [] : [limit];
    const cancelledAtB = (run: Rollout): Rollout => {
      for (const order of [...pass('web', 'a'), 'web.drain@b lb']) run.end(order);
      run.cancel();
      return run.resumed();
    };
    const expectStop = (run: Rollout): void => {
      expect(run.open).toEqual([]);
      expect(run.result).toMatchObject({
        outcome: 'failed',
        cause: expect.stringMatching(namesNode('b')) as string,
      });
    };

    test.each([
      ['failed', 'failed', 'changed'],
      ['ok', 'changed', 'failed'],
    ] as const)('if the condition probe.%s has become false', (is, before, after) => {
      const probe = step('probe', 'lb', 'catch_errors: true', 'repeat_on_resume: true');
      const first = new Rollout(storedRunOf(lockstep(probe, loop(`when: probe.${is}`, ...more))));
      first.end('probe lb', before);
      const second = cancelledAtB(first);
      second.end('probe lb', after);
      expectStop(second);
      // The node is not forgotten.
      const third = second.resumed();
      expect(third.end('probe lb', before)).toEqual([expect.stringContaining('@b')]);
    });

    test('if its comparison has become false', () => {
      expectStop(withLeaders(cancelledAtB(withLeaders(started(lockstep(role, replicas(...more))))), 'b'));
    });

    test('if a repeated step has failed on it, and tolerates that', () => {
      const first = started(lockstep(`${role}, max_failures: 1`, loop(...more)));
      const second = cancelledAtB(withLeaders(first));
      second.finish('role b');
      expectStop(second);
    });
  },
);

test('the other half-way nodes are finished before the run fails', () => {
  const first = withLeaders(started(lockstep(role, replicas('concurrency: 2'))));
  first.end('web.drain@a lb');
  first.end('web.drain@b lb');
  first.cancel();
  const second = withLeaders(first.resumed(), 'a');
  expect(second.finish()).toEqual(['web.update@b b']);
  expect(second.result?.cause).toMatch(namesNode('a'));
});

test('a run that fails above the loop reports that failure, and starts no rollback of the loop', () => {
  const config = step('config', 'lb', 'repeat_on_resume: true');
  const first = started(
    planText('', config, loop('when: config.changed'), step('undo', 'a', 'when: web.failed')),
  );
  for (const order of ['config lb', 'web.drain@a lb']) first.end(order);
  first.cancel();
  const second = first.resumed();
  expect(second.finish('config lb')).toEqual(['config lb']);
  expect(second.result?.cause).toMatch(/^step config failed/);
});

test('a dry run leaves no node half-way', () => {
  const probe = step('probe', 'lb', 'catch_errors: true', 'repeat_on_resume: true');
  const first = new Rollout({ ...storedRunOf(lockstep(probe, loop('when: probe.failed'))), noop: true });
  first.finish('probe lb', 'web.update@a a');
  const second = first.resumed();
  second.finish();
  expect(second.result?.outcome).toBe('ok');
});

describe('an earlier loop', () => {
  test('takes the node before its own ones', () => {
    const first = withLeaders(started(lockstep(role, replicas(), leader)), 'a', 'b');
    first.finish('last.update@b b');
    const second = withLeaders(first.resumed(), 'c');
    expect(second.finish()).toEqual([...pass('web', 'b'), ...pass('web', 'a'), ...pass('last', 'c')]);
    expect(second.result?.outcome).toBe('ok');
  });

  test('has taken the node for good, even if the run stops before the loop that had left it', () => {
    const first = withLeaders(
      started(lockstep(role, replicas(), step('between', 'lb', 'repeat_on_resume: true'), leader)),
      'a',
    );
    first.finish('last.update@a a');
    const second = withLeaders(first.resumed(), 'b');
    expect(second.finish('between lb')).toEqual([...pass('web', 'a'), 'between lb']);
    const third = withLeaders(second.resumed(), 'b');
    expect(third.finish()).toEqual(['between lb', ...pass('last', 'b')]);
    expect(third.result?.outcome).toBe('ok');
  });

  test('takes a node that a rollback has left drained, although its version is new by now', () => {
    const version = step('version', 'a, b, c', 'repeat_on_resume: false');
    const first = started(
      lockstep(
        version,
        loop('when: version.output == 1'),
        otherLoop('undo', 'when: [version.ok, web.failed]').replace('[a, b, c]', '[b, a]'),
      ),
    );
    for (const node of nodes) first.print(`version ${node}`, '1');
    for (const order of [...pass('web', 'a'), ...pass('web', 'b')]) first.end(order);
    first.end('web.drain@c lb', 'failed');
    first.end('undo.drain@b lb');
    first.cancel();
    const second = first.resumed();
    for (const node of nodes) second.print(`version ${node}`, node === 'c' ? '1' : '2');
    expect(second.finish()).toEqual([...pass('web', 'b'), ...pass('web', 'c')]);
    expect(second.result?.outcome).toBe('ok');
  });
});

describe('a later loop', () => {
  const failedOnB = (...more: readonly string[]): Rollout => {
    const first = withLeaders(started(lockstep(role, replicas(...more), leader)), 'c');
    first.finish('web.update@b b');
    return first.resumed();
  };

  test('takes the node first, if no other node needs its slot', () => {
    const second = withLeaders(failedOnB(), 'a', 'b', 'c');
    expect(second.finish()).toEqual(['b', 'a', 'c'].flatMap((node) => pass('last', node)));
    expect(second.result?.outcome).toBe('ok');
  });

  test('comes too late if another node would have to be taken out before', () => {
    const second = withLeaders(failedOnB(), 'b');
    expect(second.open).toEqual([]);
    expect(second.result?.cause).toMatch(namesNode('b'));
  });

  test('leaves the other nodes the remaining slots', () => {
    const first = withLeaders(started(lockstep(role, replicas('concurrency: 2'), leader)), 'a', 'c');
    first.finish('web.update@b b');
    const second = withLeaders(first.resumed(), 'b');
    expect(second.open).toEqual(['web.drain@a lb']);
    expect(second.finish()).toEqual([...pass('web', 'a'), ...pass('web', 'c'), ...pass('last', 'b')]);
  });

  test('fails if it does not select the node either, also after one more interruption', () => {
    const between = step('between', 'lb', 'repeat_on_resume: true');
    const first = withLeaders(started(lockstep(role, replicas(), between, leader)), 'a', 'c');
    first.finish('web.update@b b');
    const second = withLeaders(first.resumed(), 'a', 'b', 'c');
    expect(second.finish('between lb')).toEqual(['between lb']);
    const third = second.resumed();
    for (const node of nodes) third.print(`role ${node}`, node === 'b' ? 'unknown' : 'leader');
    expect(third.finish()).toEqual(['between lb']);
    expect(third.result?.cause).toMatch(namesNode('b'));
  });

  test('does not count if it has another sub-plan', () => {
    const verify = otherLoop('verify').replace('plan: one', 'plan: two');
    const first = withLeaders(started(lockstep(role, replicas(), verify)));
    first.finish('web.update@c c');
    const second = withLeaders(first.resumed(), 'c');
    expect(second.open).toEqual([]);
    expect(second.result?.cause).toMatch(namesNode('c'));
  });
});

test('a node that starts over after its cleanup is stopped again before it is upgraded', () => {
  const old = 'when: version.output != 2';
  const one = subPlan(
    step('version', '$node', 'repeat_on_resume: false'),
    step('stop', '$node', old),
    step('upgrade', '$node', old),
    step('start', '$node', 'always: true'),
  );
  const first = started(lockstep(loop().replace('[a, b, c]', 'a')), one);
  first.print('web.version@a a', '1');
  first.finish('web.upgrade@a a');
  const second = first.resumed();
  second.print('web.version@a a', '2');
  expect(second.finish()).toEqual(['web.stop@a a', 'web.upgrade@a a', 'web.start@a a']);
});

describe('other runs learn from the result alone that a node is half-way', () => {
  const limited = (name: string, ...more: readonly string[]): string =>
    step(name, 'a, b, c', 'concurrency: 1', ...more);
  const halfWayIn = ({ model, result }: Rollout): readonly string[] => {
    if (result === undefined) throw new Error('the run has not finished');
    return [...new Set(rolledSteps(model.run, result).flatMap(({ halfWay }) => halfWay))].toSorted();
  };
  const health = step('health', 'lb', 'repeat_on_resume: true');

  test.each([
    ['a loop', loop(), pass('web', 'a')],
    ['a step with a limit', limited('update'), ['update a']],
  ])('in %s, also after a resume that did not reach it, until one finishes it', (_, rollout, orders) => {
    const first = started(lockstep(health, rollout));
    for (const order of ['health lb', ...orders]) first.end(order);
    first.cancel();
    expect(halfWayIn(first)).toEqual(['b']);
    const second = first.resumed();
    second.finish('health lb');
    expect(halfWayIn(second)).toEqual(['b']);
    const third = second.resumed();
    third.finish();
    expect(halfWayIn(third)).toEqual([]);
  });

  test.each([
    ['loop', otherLoop('undo', 'when: smoke.failed'), 'undo.update@a a'],
    ['step', limited('undo', 'when: smoke.failed'), 'undo a'],
  ])('in a rollback %s, unlike the nodes that it has not reached', (_, undo, failing) => {
    const run = started(lockstep(limited('update'), step('smoke', 'lb'), undo));
    run.finish('smoke lb', failing);
    expect(halfWayIn(run)).toEqual(['a']);
  });

  test('but not for the nodes that have finished their alternative, or have not begun it', () => {
    const steps = ['replica', 'leader'].map((name) => limited(name, `when: role.output == ${name}`));
    const run = withLeaders(started(lockstep(role, ...steps)), 'c');
    run.finish('replica b');
    expect(halfWayIn(run)).toEqual(['b']);
  });
});
