/** The rules of a run: what starts when, and what is reported for the rest. */
import { describe, expect, test } from 'vitest';
import { cancelledResult, resumedRun } from '../../../../src/orchestration/plans/engine/index.ts';
import type { PlanRun } from '../../../../src/orchestration/plans/model/index.ts';
import { ModelRun } from './support/model.ts';
import { approvalOf, minuteMs, planOf, runOf, stepOf, work } from './support/plans.ts';
import { start, stepIn, targetOf } from './support/views.ts';
import { finishedOrder } from '../../../support/order-facts.ts';

test.each([
  [
    [
      'it ended with exit code 1: disk full',
      'it ended with exit code 1: disk full',
      'it ended with exit code 1: disk full',
    ],
    '3 of 3 nodes (exit 1): disk full',
  ],
  [['exited with code 2: disk full', 'no memory'], '2 of 3 nodes, for example web1 (exit 2): disk full'],
  [['no memory', 'no memory'], '2 of 3 nodes: no memory'],
  [['it ended with exit code 3'], 'web1 (exit 3)'],
])('a step whose nodes fail with %j failed on %s', (causes, summary) => {
  const model = start(stepOf('check-disk'));
  for (const [index, order] of model.go().entries())
    model.end(order, index < causes.length ? 'failed' : 'changed', causes[index]);
  model.go();
  expect(model.result?.cause).toBe(`step check-disk failed on ${summary}`);
});

describe('steps in order', () => {
  test('a target proceeds as soon as it has passed the previous step', () => {
    const model = start(stepOf('db'), stepOf('web', { require: ['db'] }));
    expect(model.go()).toEqual(['web1/db.1', 'web2/db.1', 'web3/db.1']);
    model.end('web2/db.1');
    expect(model.go()).toEqual(['web2/web.1']);
    expect(targetOf(model, 'web', 'web1')).toMatchObject({
      status: 'waiting',
      reason: 'waiting for step db on this node',
    });
  });

  test('a failed target stops, and the others proceed', () => {
    const model = start(stepOf('db'), stepOf('web', { require: ['db'] }));
    model.go();
    model.end('web1/db.1');
    model.end('web2/db.1', 'failed', 'Exec[initdb] returned 1');
    model.end('web3/db.1', 'unchanged');
    expect(model.go()).toEqual(['web1/web.1', 'web3/web.1']);
    const reason = 'web2 failed in step db: Exec[initdb] returned 1';
    expect(targetOf(model, 'web', 'web2')).toMatchObject({ status: 'skipped', reason });
    model.end('web1/web.1');
    model.end('web3/web.1');
    model.go();
    expect(model.result).toMatchObject({
      outcome: 'failed',
      cause: 'step db failed on web2: Exec[initdb] returned 1',
      steps: [
        { name: 'db', outcome: 'failed', done: ['web1', 'web3'], unchanged: ['web3'] },
        { name: 'web', outcome: 'skipped', done: ['web1', 'web3'], leftOut: { web2: { cause: reason } } },
      ],
    });
  });

  test('without a common target the whole step has to be ok', () => {
    const model = start(stepOf('web'), stepOf('smoke', { targets: ['mon1'], require: ['web'] }));
    model.go();
    model.end('web1/web.1');
    model.end('web2/web.1');
    expect(model.go()).toEqual([]);
    expect(targetOf(model, 'smoke', 'mon1')).toMatchObject({ reason: 'waiting for step web' });
    model.end('web3/web.1', 'lost', 'the relay of web3 was lost');
    expect(model.go()).toEqual([]);
    expect(targetOf(model, 'smoke', 'mon1')).toMatchObject({
      status: 'skipped',
      reason: 'step web was lost on web3: the relay of web3 was lost',
    });
    expect(model.result?.outcome).toBe('failed');
  });

  test('a step that waits for all does not start until the earlier step is ok on every node', () => {
    const model = start(
      stepOf('stop'),
      stepOf('migrate', { targets: ['web1'], require: ['stop'], waitForAll: true }),
    );
    model.go();
    model.end('web1/stop.1');
    model.end('web2/stop.1');
    expect(model.go()).toEqual([]);
    expect(targetOf(model, 'migrate', 'web1')).toMatchObject({ reason: 'waiting for step stop' });
    model.end('web3/stop.1');
    expect(model.go()).toEqual(['web1/migrate.1']);
  });

  test('after an earlier step that only has to end, its failures do not matter', () => {
    const model = start(
      stepOf('web', { catchErrors: true }),
      stepOf('smoke', { targets: ['web1'], after: ['web'] }),
    );
    model.go();
    model.end('web1/web.1', 'failed', 'no');
    expect(model.go()).toEqual(['web1/smoke.1']);
    model.end('web1/smoke.1');
    model.end('web2/web.1');
    model.end('web3/web.1');
    model.go();
    expect(model.result).toMatchObject({ outcome: 'ok' });
  });
});

describe('many targets', () => {
  test('never more at once than allowed, and a check keeps the place', () => {
    const check = { work: work('healthy'), tries: 2, trySleepMs: 5000 };
    const model = start(stepOf('web', { concurrency: 1, check }));
    expect(model.go()).toEqual(['web1/web.1']);
    expect(targetOf(model, 'web', 'web2')).toMatchObject({ reason: 'queued: one at a time' });
    model.end('web1/web.1');
    expect(model.go()).toEqual(['web1/web.check.1']);
    model.begin('web1/web.check.1');
    expect(targetOf(model, 'web', 'web1')).toMatchObject({ status: 'checking' });
    model.end('web1/web.check.1', 'failed', 'no answer yet');
    expect(model.go()).toEqual([]);
    expect(targetOf(model, 'web', 'web1')).toMatchObject({ status: 'sleeping' });
    model.nowMs += 5000;
    expect(model.go()).toEqual(['web1/web.check.2']);
    model.end('web1/web.check.2', 'unchanged');
    expect(model.go()).toEqual(['web2/web.1']);
    expect(targetOf(model, 'web', 'web1')).toMatchObject({ status: 'changed' });
  });

  test('a machine that reboots only if required is not said to be rebooting', () => {
    const model = start(
      stepOf('web', { reboot: { kind: 'reboot', backWithinMs: minuteMs, ifRequired: true } }),
    );
    model.go();
    model.end('web1/web.1');
    model.go();
    model.begin('web1/web.reboot.1');
    expect(targetOf(model, 'web', 'web1')).toMatchObject({
      reason: 'the machine reboots if that is required',
    });
  });

  test('a machine restarts between the work and the check, and keeps the place', () => {
    const reboot = { kind: 'reboot', backWithinMs: minuteMs } as const;
    const check = { work: work('healthy'), tries: 1, trySleepMs: 0 };
    const model = start(stepOf('web', { concurrency: 1, maxFailures: 0, reboot, check }));
    model.go();
    model.end('web1/web.1', 'unchanged');
    expect(model.go()).toEqual(['web1/web.reboot.1']);
    model.begin('web1/web.reboot.1');
    expect(targetOf(model, 'web', 'web1')).toMatchObject({
      status: 'working',
      reason: 'the machine is rebooting',
    });
    model.end('web1/web.reboot.1', 'changed', 'rebooted, and back online after 43s');
    expect(model.go()).toEqual(['web1/web.check.1']);
    model.end('web1/web.check.1');
    expect(model.go()).toEqual(['web1/web.probe2.1']);
    model.end('web1/web.probe2.1');
    expect(model.go()).toEqual(['web2/web.1']);
    expect(targetOf(model, 'web', 'web1')).toMatchObject({
      status: 'changed',
      reason: 'rebooted, and back online after 43s',
    });
    model.end('web2/web.1', 'unchanged');
    model.go();
    model.end('web2/web.reboot.1', 'unchanged', 'no update requires a reboot');
    model.go();
    model.end('web2/web.check.1');
    for (const probe of model.go()) model.end(probe);
    model.go();
    expect(targetOf(model, 'web', 'web2')).toMatchObject({ status: 'unchanged' });
    model.end('web3/web.1');
    model.go();
    model.begin('web3/web.reboot.1');
    model.nowMs += minuteMs - 1;
    model.go();
    expect(model.result).toBeUndefined();
    model.nowMs += 1;
    model.go();
    expect(model.result).toMatchObject({
      cause: 'step web timed out on web3: the relay did not reconnect within 1m after the reboot was ordered',
    });
  });

  test('a node that does not start frees its slot, and gets a new order after the others', () => {
    const model = start(stepOf('web', { concurrency: 1 }));
    expect(model.go()).toEqual(['web1/web.1']);
    model.nowMs += minuteMs - 1;
    expect(model.go()).toEqual([]);
    model.nowMs += 1;
    expect(model.go()).toEqual(['web2/web.1']);
    expect(targetOf(model, 'web', 'web1')).toMatchObject({ status: 'waiting', attempt: 0 });
    model.end('web2/web.1');
    expect(model.go()).toEqual(['web3/web.1']);
    // Nobody waits any more, so the last one may take its time.
    model.nowMs += 2 * minuteMs;
    expect(model.go()).toEqual([]);
    model.end('web3/web.1');
    expect(model.go()).toEqual(['web1/web.2']);
    model.nowMs += 5 * minuteMs + 1;
    model.go();
    expect(model.result).toMatchObject({
      cause: 'step web timed out on web1: the node did not start within 5m',
    });
  });

  test('a node that has started keeps its slot', () => {
    const model = start(stepOf('web', { concurrency: 1 }));
    model.go();
    model.begin('web1/web.1');
    model.nowMs += 5 * minuteMs;
    expect(model.go()).toEqual([]);
  });

  test('after too many failures no further target starts', () => {
    const model = start(stepOf('web', { concurrency: 1, maxFailures: 1 }));
    model.go();
    model.end('web1/web.1', 'failed', 'no');
    expect(model.go()).toEqual(['web2/web.1']);
    model.end('web2/web.1', 'timed_out', 'too slow');
    expect(model.go()).toEqual([]);
    expect(targetOf(model, 'web', 'web3')).toMatchObject({
      status: 'skipped',
      reason: 'not started, because more than 1 node failed',
    });
    expect(model.result).toMatchObject({ outcome: 'failed', steps: [{ outcome: 'failed', done: [] }] });
  });

  test('where no failure is allowed, the first one keeps the others from beginning', () => {
    const model = start(stepOf('web', { concurrency: 1, maxFailures: 0 }));
    model.go();
    model.end('web1/web.1', 'failed', 'no');
    expect(model.go()).toEqual([]);
    expect(targetOf(model, 'web', 'web2')).toMatchObject({
      status: 'skipped',
      reason: 'not started, because another node failed',
    });
  });

  test('as many failures as allowed are no failure of the step', () => {
    const model = start(stepOf('web', { maxFailures: 1 }));
    model.go();
    model.end('web1/web.1', 'failed', 'no');
    model.end('web2/web.1');
    model.end('web3/web.1');
    model.go();
    expect(model.result).toMatchObject({ outcome: 'ok', steps: [{ outcome: 'changed' }] });
  });

  test('a failed order is retried, and a cancelled one is not', () => {
    const model = start(stepOf('web', { tries: 2, trySleepMs: 1000 }));
    model.go();
    model.end('web1/web.1', 'failed', 'no');
    model.end('web2/web.1', 'cancelled', 'by ann');
    model.end('web3/web.1');
    model.go();
    expect(targetOf(model, 'web', 'web1')).toMatchObject({
      status: 'sleeping',
      reason: 'retrying after: no',
    });
    model.nowMs += 1000;
    expect(model.go()).toEqual(['web1/web.2']);
  });
});

describe('conditions', () => {
  const steps = [
    stepOf('smoke', { targets: ['mon1'] }),
    stepOf('undo', { when: [{ steps: ['smoke'], is: 'failed' }] }),
    stepOf('tell', { targets: ['mon1'], require: ['undo'] }),
  ];

  test('a step whose condition is false is skipped, and blocks nothing', () => {
    const model = start(...steps);
    expect(model.go()).toEqual(['mon1/smoke.1']);
    expect(targetOf(model, 'undo', 'web1')).toMatchObject({ reason: 'waiting for step smoke' });
    model.end('mon1/smoke.1');
    expect(model.go()).toEqual(['mon1/tell.1']);
    expect(stepIn(model, 'undo')).toMatchObject({
      status: 'skipped',
      reason: 'not needed: it runs only if smoke is failed',
    });
    model.end('mon1/tell.1');
    model.go();
    expect(model.result?.outcome).toBe('ok');
  });

  test('a step for the case of a failure runs after the failure, and the plan has failed', () => {
    const model = start(...steps);
    model.go();
    model.end('mon1/smoke.1', 'failed', 'HTTP 500');
    expect(model.go()).toEqual(['web1/undo.1', 'web2/undo.1', 'web3/undo.1']);
    for (const order of model.open) model.end(order);
    model.go();
    model.end('mon1/tell.1');
    model.go();
    expect(model.result).toMatchObject({ outcome: 'failed', cause: 'step smoke failed on mon1: HTTP 500' });
  });

  test('a skipped step leaves no gap', () => {
    const plan = planOf(
      stepOf('db', { targets: ['db1'] }),
      stepOf('web', { require: ['db'] }),
      stepOf('smoke', { targets: ['mon1'], require: ['web'] }),
    );
    const model = new ModelRun(runOf(plan, { skip: ['web'] }));
    expect(model.go()).toEqual(['db1/db.1']);
    expect(targetOf(model, 'smoke', 'mon1')).toMatchObject({ reason: 'waiting for step db' });
    model.end('db1/db.1');
    expect(model.go()).toEqual(['mon1/smoke.1']);
  });
});

describe('approvals', () => {
  const steps = [approvalOf('sure'), stepOf('web', { require: ['sure'] })];

  test('the next step waits for the approval', () => {
    const model = start(...steps);
    expect(model.go()).toEqual([]);
    expect(stepIn(model, 'sure')).toMatchObject({
      status: 'waiting',
      reason: 'waiting for approval: Is sure right?',
      asks: 'Is sure right?',
    });
    model.approvals.set('sure', 'approved');
    expect(model.go()).toHaveLength(3);
    expect(stepIn(model, 'sure')).not.toHaveProperty('asks');
  });

  test('a refusal ends the plan with its reason', () => {
    const model = start(...steps);
    model.approvals.set('sure', { refused: 'not on a Friday' });
    model.go();
    expect(model.result).toMatchObject({
      outcome: 'failed',
      cause: 'step sure was refused: not on a Friday',
    });
  });

  test('a refusal counts also where failures are allowed', () => {
    const model = start(approvalOf('sure', { maxFailures: 1 }), stepOf('web', { require: ['sure'] }));
    model.approvals.set('sure', { refused: 'no' });
    expect(model.go()).toEqual([]);
    expect(model.result).toMatchObject({ outcome: 'failed', cause: 'step sure was refused: no' });
  });

  test('no approval is requested if nothing is changed', () => {
    const model = new ModelRun(runOf(planOf(...steps), { noop: true }));
    expect(model.go()).toHaveLength(3);
    expect([...model.orders.values()].every(({ order }) => order?.noop)).toBe(true);
  });

  test('a person can refuse without a reason', () => {
    const model = start(...steps);
    model.approvals.set('sure', { refused: '' });
    model.go();
    expect(model.result?.cause).toBe('step sure was refused without a reason');
  });
});

test('a node that only reports what it would change is ok, and its message is kept, even after a check', () => {
  const check = { work: work('healthy'), tries: 1, trySleepMs: 0 };
  const model = new ModelRun(runOf(planOf(stepOf('web', { targets: ['web1'], check })), { noop: true }));
  model.go();
  model.end('web1/web.1', 'changed', 'would change: File[/a]');
  model.go();
  model.end('web1/web.check.1', 'changed', 'would change: File[/b]');
  const told = { status: 'changed', reason: 'would change: File[/a]' };
  expect(targetOf(model, 'web', 'web1')).toMatchObject(told);
  model.go();
  expect(model.result?.outcome).toBe('ok');
  expect(targetOf(model, 'web', 'web1')).toMatchObject(told);
});

describe('the end', () => {
  test('cancelling a run ends its orders, and the remaining ones never start', () => {
    const model = start(stepOf('db'), stepOf('web', { require: ['db'] }));
    model.go();
    model.end('web1/db.1');
    model.result = cancelledResult(model, 'by ann: wrong version');
    expect(model.go()).toEqual([]);
    expect(model.open).toEqual([]);
    expect(targetOf(model, 'db', 'web1')).toMatchObject({ status: 'changed' });
    expect(targetOf(model, 'web', 'web1')).toMatchObject({
      status: 'cancelled',
      reason: 'by ann: wrong version',
    });
  });

  test('a result without step outcomes is enough to cancel a run', () => {
    const model = start(stepOf('db'), stepOf('web', { require: ['db'] }));
    model.go();
    model.end('web1/db.1');
    model.result = { outcome: 'cancelled', cause: 'by ann', steps: [] };
    model.go();
    expect(targetOf(model, 'db', 'web1')).toMatchObject({ status: 'changed' });
    expect(targetOf(model, 'web', 'web1')).toMatchObject({ status: 'cancelled', reason: 'by ann' });
  });

  test('what was ok in an earlier run is not done again', () => {
    const plan = planOf(stepOf('db'), stepOf('web', { require: ['db'] }));
    const resumes = { run: 'r0', done: { db: ['web1', 'web2'], web: ['web1'] } };
    const model = new ModelRun(runOf(plan, { resumes }));
    expect(model.go()).toEqual(['web2/web.1', 'web3/db.1']);
  });

  test('nodes that have done a step get their next order before others get their first one', () => {
    const model = start(stepOf('db', { concurrency: 1 }), stepOf('web', { require: ['db'] }));
    model.go();
    model.end('web1/db.1');
    expect(model.go()).toEqual(['web1/web.1', 'web2/db.1']);
  });

  test('after a rollback, a run that is resumed does everything again on the nodes that were put back', () => {
    const plan = planOf(
      stepOf('db', { targets: ['db1'] }),
      stepOf('new', { require: ['db'] }),
      stepOf('undo', { targets: ['web1', 'web2'], when: [{ steps: ['new'], is: 'failed' }] }),
    );
    const first = new ModelRun(runOf(plan));
    const play = (model: ModelRun, isBroken: boolean): readonly string[] => {
      const all: string[] = [];
      for (let orders = model.go(); orders.length > 0; orders = model.go()) {
        all.push(...orders);
        for (const order of orders)
          model.end(order, isBroken && order === 'web2/new.1' ? 'failed' : 'changed');
      }
      return all;
    };
    play(first, true);
    if (first.result === undefined) throw new Error('the run has not ended');
    const resumed = resumedRun(first.run, first.id, first.result);
    expect(play(new ModelRun(resumed), false)).toEqual(['web1/new.1', 'web2/new.1']);
    // What fails again is taken back again, on both.
    expect(play(new ModelRun(resumed), true)).toEqual([
      'web1/new.1',
      'web2/new.1',
      'web1/undo.1',
      'web2/undo.1',
    ]);
  });
});

describe('a plan that can not run', () => {
  const problems: readonly (readonly [string, PlanRun])[] = [
    ['the plan has no steps', runOf(planOf())],
    [
      'step web: no earlier step is called db',
      runOf(planOf(stepOf('web', { require: ['db'] }), stepOf('db'))),
    ],
    ['step web: another step has the same name', runOf(planOf(stepOf('web'), stepOf('web')))],
    ['step web: it has no targets', runOf(planOf(stepOf('web', { targets: [] })))],
    ['step web: a target is named twice', runOf(planOf(stepOf('web', { targets: ['a', 'a'] })))],
    ['step web: a/b is not a valid node name', runOf(planOf(stepOf('web', { targets: ['a/b'] })))],
    ['step a/b: its name cannot be part of a key', runOf(planOf(stepOf('a/b')))],
    [
      'step web: it has a check, so no other step can be called web.check',
      runOf(
        planOf(stepOf('web', { check: { work: work('x'), tries: 1, trySleepMs: 0 } }), stepOf('web.check')),
      ),
    ],
  ];

  test.each(problems)('gives the reason: %s', (problem, run) => {
    const model = new ModelRun(run);
    expect(model.go()).toEqual([]);
    expect(model.result).toMatchObject({ outcome: 'failed', cause: `the plan cannot run: ${problem}` });
  });

  test('steps and nodes can have the names that objects have by themselves', () => {
    const model = start(stepOf('constructor', { targets: ['__proto__', 'toString'] }));
    expect(model.go()).toEqual(['__proto__/constructor.1', 'toString/constructor.1']);
    for (const order of model.open) model.end(order, 'failed', 'no');
    model.go();
    expect(targetOf(model, 'constructor', '__proto__')).toMatchObject({ status: 'failed', reason: 'no' });
  });
});

test('output that one node produced for many targets is measured only once', () => {
  const targets = Array.from({ length: 100 }, (_, index) => `web${index}`);
  const values = [{ parameter: 'members', step: 'ask', path: ['members'] }];
  const model = start(
    stepOf('ask', { targets: ['db'] }),
    stepOf('use', { require: ['ask'], targets, values }),
  );
  let reads = 0;
  const members = {
    get first() {
      reads += 1;
      return 'db1';
    },
  };
  model.go();
  for (const [key, order] of model.orders)
    model.orders.set(key, finishedOrder(order, { outcome: 'changed', runs: [], data: { members } }));
  expect(model.go()).toHaveLength(targets.length);
  expect(reads).toBeLessThan(10);
});
