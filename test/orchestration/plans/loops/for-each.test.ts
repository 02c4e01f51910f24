/** What `for_each` promises. */
import { deflateRawSync } from 'node:zlib';
import { describe, expect, test } from 'vitest';
import { limits } from '../../../../src/protocol/index.ts';
import { decide, planView, resumableRun } from '../../../../src/orchestration/plans/engine/index.ts';
import {
  readPlanRun,
  writePlanResult,
  writePlanRun,
} from '../../../../src/orchestration/plans/records/index.ts';
import { future } from '../../../cli/support/command.ts';
import { ModelRun } from '../engine/support/model.ts';
import {
  drainAndUpdate,
  loop,
  planText,
  problemsOf,
  Rollout,
  runOf,
  started,
  step,
  subPlan,
  warningsOf,
} from './support.ts';

const only = (...more: readonly string[]): string => planText('', loop(...more));
const stepsFor = (...nodes: readonly string[]): readonly string[] =>
  nodes.flatMap((node) => [`web.drain@${node} lb`, `web.update@${node} ${node}`]);
const progressOf = ({ model }: Rollout): readonly string[] | undefined =>
  planView(model)
    .steps.find(({ name }) => name === 'web')
    ?.targets.map(({ node, status, reason }) => `${node} ${status}: ${reason}`);

describe('the nodes', () => {
  test('go through the whole sub-plan one at a time, in the listed order', () => {
    const run = started(planText('', 'name: web, plan: one, for_each: { node: [c, a, b] }'));
    expect(run.open).toEqual(['web.drain@c lb']);
    expect([...run.model.orders.values()][0]?.order?.work).toMatchObject({ command: 'drain c' });
    expect(progressOf(run)).toEqual([
      'c working: at step web.drain',
      'a waiting: queued: one at a time',
      'b waiting: queued: one at a time',
    ]);
    expect(run.finish()).toEqual(stepsFor('c', 'a', 'b'));
    expect(run.result?.outcome).toBe('ok');
  });

  test('take a slot as soon as any node has left', () => {
    const run = started(only('concurrency: 2'));
    expect(run.end('web.drain@b lb')).toEqual(['web.drain@a lb', 'web.update@b b']);
    expect(run.end('web.update@b b')).toEqual(['web.drain@a lb', 'web.drain@c lb']);
  });

  test('start only when the steps above have ended everywhere, and the steps below wait for all of them', () => {
    const run = started(planText('', step('before', 'a, b'), loop(), step('after', 'a')));
    expect(run.end('before a')).toEqual(['before b']);
    expect(run.finish()).toEqual(['before b', ...stepsFor('a', 'b', 'c'), 'after a']);
  });

  test('are selected by a comparison, which a dry run cannot decide', () => {
    const main = planText(
      '',
      step('role', 'a, b, c', 'repeat_on_resume: false'),
      loop('when: role.output == replica'),
    );
    const run = started(main);
    for (const [node, role] of Object.entries({ a: 'replica', b: 'leader', c: 'replica' }))
      run.print(`role ${node}`, role);
    expect(run.finish()).toEqual(stepsFor('a', 'c'));
    const dryRun = new Rollout({ ...runOf(main), noop: true });
    dryRun.finish();
    expect(progressOf(dryRun)?.[1]).toMatch(/^b changed: may run, depending on the result of step role/);
  });

  test('only report in a dry run', () => {
    const run = new Rollout({ ...runOf(only()), noop: true });
    expect(run.finish()).toEqual(stepsFor('a', 'b', 'c'));
    expect([...run.model.orders.values()].map(({ order }) => order?.noop)).toEqual(Array(6).fill(true));
  });

  test('do not overtake with an approval that is given in advance', () => {
    const run = started(only(), subPlan('name: ask, approve: Update $node?', step('update', '$node')));
    run.model.approvals.set('web.ask@b', 'approved');
    expect(run.wait(0)).toEqual([]);
    run.model.approvals.set('web.ask@a', 'approved');
    expect(run.wait(0)).toEqual(['web.update@a a']);
  });

  test('can be named in a selector', () => {
    const run = started(only(), subPlan(step('peers', '* and not $node and not lb')));
    expect(run.open).toEqual(['web.peers@a b', 'web.peers@a c']);
  });
});

describe('a failure', () => {
  test('stops further nodes and later steps, and names the node and its step', () => {
    const run = started(planText('', loop(), step('after', 'a'), step('undo', 'lb', 'when: web.failed')));
    expect(run.finish('web.update@b b')).toEqual([...stepsFor('a', 'b'), 'undo lb']);
    expect(run.result?.cause).toMatch(
      /^step web failed on b \(1 node skipped\): step web.update failed on b/,
    );
  });

  test('stops further nodes while its rollback is still running, and lets the others finish', () => {
    const run = started(
      only('concurrency: 2'),
      subPlan(step('update', '$node'), step('undo', '$node', 'when: update.failed')),
    );
    expect(run.end('web.update@a a', 'failed')).toEqual(['web.undo@a a', 'web.update@b b']);
    expect(run.end('web.update@b b')).toEqual(['web.undo@a a']);
    expect(run.end('web.undo@a a')).toEqual([]);
    expect(run.result?.outcome).toBe('failed');
  });

  test('is tolerated up to max_failures, and later steps skip that node', () => {
    const run = started(planText('', loop('max_failures: 34%'), step('after', 'a, b, c', 'max_failures: 1')));
    expect(run.finish('web.update@a a')).toEqual([...stepsFor('a', 'b', 'c'), 'after b', 'after c']);
    expect(run.result?.outcome).toBe('ok');
    expect(started(only('max_failures: 1')).finish('web.update@a a', 'web.update@b b')).toEqual(
      stepsFor('a', 'b'),
    );
  });

  test('that the sub-plan catches stops nothing, while catch_errors on the loop still stops its nodes', () => {
    const caughtInside = started(only(), subPlan(step('update', '$node', 'catch_errors: true')));
    expect(caughtInside.finish('web.update@a a')).toHaveLength(3);
    const caught = started(only('catch_errors: true'));
    expect(caught.finish('web.update@a a')).toEqual(stepsFor('a'));
    expect([caughtInside.result?.outcome, caught.result?.outcome]).toEqual(['ok', 'ok']);
  });

  test('by a refusal counts, although it has no order', () => {
    const run = started(only('max_failures: 1'), subPlan('name: ask, approve: Go?', step('update', '$node')));
    run.model.approvals
      .set('web.ask@a', { refused: 'no' })
      .set('web.ask@b', 'approved')
      .set('web.ask@c', 'approved');
    run.wait(0);
    expect(progressOf(run)?.[0]).toMatch(/^a failed: step web.ask was refused/);
    expect(run.end('web.update@b b', 'failed')).toEqual([]);
  });
});

describe('a resumed run', () => {
  test('repeats no node that has finished, and continues the failed one where it stopped', () => {
    const one = subPlan(
      step('drain', 'lb'),
      step('update', '$node'),
      step('probe', '$node', 'repeat_on_resume: true'),
    );
    const first = started(only(), one);
    first.finish('web.update@b b');
    const second = first.resumed();
    expect(second.finish('web.probe@c c')).toEqual([
      'web.update@b b',
      'web.probe@b b',
      ...stepsFor('c'),
      'web.probe@c c',
    ]);
    expect(second.resumed().finish()).toEqual(['web.probe@c c']);
  });

  test.each(['when: update.failed', 'always: true'])(
    'starts a node over after its step with %s',
    (keyword) => {
      const run = started(
        only(),
        subPlan(step('drain', 'lb'), step('update', '$node'), step('enable', 'lb', keyword)),
      );
      run.finish('web.update@b b');
      expect(run.resumed().open).toEqual(['web.drain@b lb']);
    },
  );

  test('repeats a node that a later step has rolled back', () => {
    const run = started(planText('', loop(), step('undo', 'a', 'when: web.failed')));
    run.finish('web.update@c c');
    // c is still drained.
    expect(run.resumed().finish()).toEqual(['web.update@c c', ...stepsFor('a')]);
  });

  test('repeats nothing because of a rollback or a cleanup that a cancellation kept from starting', () => {
    const run = started(
      planText('', loop(), step('undo', 'a, b, c', 'when: web.failed')),
      subPlan(step('drain', 'lb'), step('update', '$node'), step('enable', 'lb', 'always: true')),
    );
    for (const order of [...stepsFor('a'), 'web.enable@a lb', 'web.drain@b lb']) run.end(order);
    run.cancel();
    expect(run.resumed().finish()).toEqual([
      'web.update@b b',
      'web.enable@b lb',
      ...stepsFor('c'),
      'web.enable@c lb',
    ]);
  });

  test('finishes an interrupted node, which is still drained, before it retries a failed one', () => {
    const run = started(only('max_failures: 1'));
    run.end('web.drain@a lb', 'failed');
    run.end('web.drain@b lb');
    run.cancel();
    expect(run.resumed().finish()).toEqual(['web.update@b b', ...stepsFor('a', 'c')]);
  });

  describe('after a failover', () => {
    const role = step('role', 'a, b, c', 'repeat_on_resume: true');
    const replicas = loop('when: role.output == replica');
    const withLeader = (run: Rollout, leader: string): Rollout => {
      for (const node of ['a', 'b', 'c']) run.print(`role ${node}`, node === leader ? 'leader' : 'replica');
      return run;
    };
    const cancelledWhileBIsDrained = (): Rollout => {
      const first = withLeader(started(planText('', role, replicas)), 'a');
      first.end('web.drain@b lb');
      first.cancel();
      // A run that is cancelled before it reaches the loop must not forget the node.
      const second = first.resumed();
      second.cancel();
      return second.resumed();
    };

    test('first finishes the node that was left half-way', () => {
      expect(withLeader(cancelledWhileBIsDrained(), 'c').finish()).toEqual([
        'web.update@b b',
        ...stepsFor('a'),
      ]);
    });

    test('stops if that node has become the leader, instead of updating it or leaving it drained', () => {
      const run = withLeader(cancelledWhileBIsDrained(), 'b');
      expect(run.open).toEqual([]);
      expect(run.result?.cause).toMatch(
        /failed on b .*left b half-way.* is leader, not replica.*start a new run/,
      );
    });

    const failedOnLeader = (): Rollout => {
      const leader = 'name: last, plan: one, for_each: { node: [a, b, c] }, when: role.output == leader';
      const run = withLeader(started(planText('lockstep: true', role, replicas, leader)), 'a');
      run.finish('last.update@a a');
      return run.resumed();
    };

    test('updates a half-way leader as the replica that it has become, and only once', () => {
      const run = withLeader(failedOnLeader(), 'b');
      expect(run.finish().filter((order) => order.includes('@a'))).toEqual(stepsFor('a'));
      expect(run.result?.outcome).toBe('ok');
    });

    test('drains a half-way node again if another loop could have enabled it', () => {
      expect(withLeader(failedOnLeader(), 'a').finish()).toEqual(['last.drain@a lb', 'last.update@a a']);
    });
  });
});

describe('when the window closes', () => {
  const withWindow = (): Rollout => new Rollout({ ...runOf(only()), untilMs: 1_030_000 });

  test('a node finishes the sub-plan, and the next run continues with the others', () => {
    const run = withWindow();
    run.begin('web.drain@a lb');
    run.wait(31_000);
    expect(run.finish()).toEqual(stepsFor('a'));
    expect(run.result).toMatchObject({ outcome: 'timed_out', isUnfinished: true });
    expect(run.resumed().finish()).toEqual(stepsFor('b', 'c'));
  });

  test('a node whose first order has not started stays out', () => {
    const run = withWindow();
    expect(run.wait(31_000)).toEqual([]);
    expect(run.result).toMatchObject({ outcome: 'timed_out', isUnfinished: true });
  });
});

describe('the compiler refuses', () => {
  test.each([
    [
      planText('', 'name: web, plan: one, for_each: a'),
      /must name one parameter .* such as for_each: \{ node: web\* \}/,
    ],
    [planText('', 'name: web, plan: one, for_each: { host: a }'), /the plan has no parameter host/],
    [planText('', 'name: web, plan: one, for_each: { node: z* }'), /z\*/],
    [only('parameters: { node: a }'), /for_each already sets node/],
    [planText('', step('web', 'a', 'for_each: { node: a }')), /only a sub-plan can run once for each node/],
    [planText('', 'name: web, plan: one, parameters: { node: a }, concurrency: 1'), /add for_each/],
  ])('%s', (main, message) => {
    expect(problemsOf(main).join('\n')).toMatch(message);
  });

  test('an error in the sub-plan, once', () => {
    expect(problemsOf(only(), subPlan(step('update', 'no-$node')))).toHaveLength(1);
  });

  test('a name that no key can hold', () => {
    const node = 'n'.repeat(100);
    const main = planText('', 'name: web, plan: one, for_each: { node: n* }');
    expect(problemsOf(main, drainAndUpdate, [node, 'lb']).join()).toMatch(/too long for a key: shorten/);
  });

  test('more than 30,000 steps, without compiling them', () => {
    const nodes = Array.from({ length: 15_001 }, (_, index) => `w${index}`);
    const main = planText('', 'name: web, plan: one, for_each: { node: w* }');
    expect(problemsOf(main, drainAndUpdate, [...nodes, 'lb']).join()).toMatch(
      /15001 nodes with 2 steps each exceed the limit of 30000/,
    );
  });
});

describe('the stored run', () => {
  test('holds 1,000 nodes with five steps each, and so do its result and its resumed run', () => {
    const nodes = Array.from({ length: 1000 }, (_, index) => `web${index}.frankfurt.prod.example.com`);
    const one = subPlan(
      ...['mute', 'drain', 'update', 'check', 'enable'].map((name, index) =>
        step(name, index % 2 ? '$node' : 'lb*'),
      ),
    );
    const main = planText('', 'name: web, plan: one, for_each: { node: web* }');
    const run = started(main, one, [...nodes, 'lb1', 'lb2']);
    for (let count = 0; count < 3; count += 1) run.end(run.open[0] ?? '');
    run.cancel();
    expect(run.result?.steps).toHaveLength(5001);
    expect(writePlanResult(run.result ?? { outcome: 'ok', steps: [] }).length).toBeLessThan(
      limits.valueBytesMax / 2,
    );
    expect(run.resumed().open).toEqual([`web.update@${nodes[0]} lb1`, `web.update@${nodes[0]} lb2`]);
  });

  test('is refused if it would decompress to more than 16 MiB', () => {
    const envelope = JSON.parse(Buffer.from(writePlanRun(runOf(only()))).toString()) as {
      plan: { description: string };
    };
    const inner = JSON.stringify(runOf(only())) + ' '.repeat(17 * 1024 * 1024);
    envelope.plan.description = `deflated:${deflateRawSync(inner).toString('base64')}`;
    expect(readPlanRun(Buffer.from(JSON.stringify(envelope)))).toMatchObject({ ok: false });
  });

  test.each([
    ['lacks an iteration', (names: string) => !names.endsWith('@b')],
    ['lacks its loop', (names: string) => names !== 'web'],
  ])('fails without an order if it %s', (_, isKept) => {
    const run = runOf(only());
    const model = new ModelRun({
      ...run,
      plan: { ...run.plan, steps: run.plan.steps.filter(({ name }) => isKept(name)) },
    });
    expect(decide(model, model.nowMs)).toMatchObject({ orders: [], result: { outcome: 'failed' } });
  });
});

test('a loop, and a step on some of its nodes, are no hazard', () => {
  expect(warningsOf(planText('', step('fetch', 'a, b, c'), loop(), step('after', 'a')))).toEqual([]);
});

test('a loop that an older command has cancelled is not resumed, because nobody knows which nodes are half-way', () => {
  const run = future('plans/main/runs/r1', { revision: 1, value: writePlanRun(runOf(planText('', loop()))) });
  const cancelledAt = (name: string): ReturnType<typeof resumableRun> => {
    const steps = [{ name, outcome: 'cancelled', done: [], leftOut: {} }] as const;
    const value = writePlanResult({ outcome: 'cancelled', steps });
    return resumableRun('r1', run, future('plans/main/runs/r1/result', { revision: 2, value }));
  };
  expect(cancelledAt('web')).not.toHaveProperty('problem');
  expect(cancelledAt('newer_servers')).toHaveProperty('problem', expect.stringContaining('check the nodes'));
});
