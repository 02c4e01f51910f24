/** The rules of a run, one by one: what begins when, and what is said about the rest. */
import { describe, expect, test } from 'vitest';
import {
  cancelledResult,
  planView,
  resumedRun,
  type PlanRun,
  type Step,
  type TargetView,
} from '../../../../src/orchestration/plans/index.ts';
import { ModelRun } from './support/model.ts';
import { approvalOf, minuteMs, planOf, runOf, stepOf, work } from './support/plans.ts';

const start = (...steps: readonly Step[]): ModelRun => new ModelRun(runOf(planOf(...steps)));

const targetOf = (model: ModelRun, step: string, node: string): TargetView | undefined =>
  planView(model)
    .steps.find(({ name }) => name === step)
    ?.targets.find((target) => target.node === node);

const stepIn = (model: ModelRun, name: string): object | undefined =>
  planView(model).steps.find((step) => step.name === name);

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
  test('a target goes on as soon as it is itself ok in the step before', () => {
    const model = start(stepOf('db'), stepOf('web', { require: ['db'] }));
    expect(model.go()).toEqual(['web1/db.1', 'web2/db.1', 'web3/db.1']);
    model.end('web2/db.1');
    expect(model.go()).toEqual(['web2/web.1']);
    expect(targetOf(model, 'web', 'web1')).toMatchObject({
      status: 'waiting',
      reason: 'waiting for step db on this node',
    });
  });

  test('a target that failed does not go on, and the others do', () => {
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

  test('a step that waits for all begins nowhere before the earlier one is ok on all nodes', () => {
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

  test('a node that does not begin makes room for the others, and gets another order after them', () => {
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

  test('a node that has begun keeps its place', () => {
    const model = start(stepOf('web', { concurrency: 1 }));
    model.go();
    model.begin('web1/web.1');
    model.nowMs += 5 * minuteMs;
    expect(model.go()).toEqual([]);
  });

  test('after too many failures no other target begins', () => {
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

  test('a failure is tried again, and what somebody has cancelled is not', () => {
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

  test('a step whose condition does not hold is left out, and nobody waits for it', () => {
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

  test('a step that is left out leaves no gap', () => {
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

  test('the next step waits until somebody approves', () => {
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

  test('nobody is asked if nothing is changed', () => {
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

test('a node that only says what it would change is ok, and its words are kept, also after a check', () => {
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

describe('time', () => {
  test('a node that does not begin in time has timed out', () => {
    const model = start(stepOf('web', { targets: ['web1'] }));
    model.go();
    model.nowMs += 5 * minuteMs + 1;
    model.go();
    expect(model.result).toMatchObject({
      cause: 'step web timed out on web1: the node did not start within 5m',
    });
  });

  test('a node that has begun may take as long as one try may take', () => {
    const model = start(stepOf('web', { targets: ['web1'] }));
    model.go();
    model.nowMs += 4 * minuteMs;
    model.begin('web1/web.1');
    model.nowMs += 10 * minuteMs;
    model.go();
    expect(model.result).toBeUndefined();
    model.nowMs += 1 * minuteMs;
    model.go();
    expect(model.result).toMatchObject({
      cause: 'step web timed out on web1: the node reported no result within 1m after the timeout',
    });
  });

  test('time in which no server led is no fault of a node', () => {
    const model = start(stepOf('web', { targets: ['web1', 'web2'], tries: 2 }));
    model.go();
    model.begin('web1/web.1');
    model.nowMs += 60 * minuteMs;
    model.heardSinceMs = model.nowMs;
    // What web1 has done is still on its way. web2 could not begin, so it gets another order.
    expect(model.go()).toEqual(['web2/web.2']);
    expect(targetOf(model, 'web', 'web1')).toMatchObject({ status: 'working' });
    model.nowMs += minuteMs;
    expect(model.go()).toEqual(['web1/web.2']);
  });

  test.each([
    ['machine', { kind: 'reboot', backWithinMs: 10_000 }],
    ['relay', { kind: 'restart' }],
  ] as const)('a noop restart of the %s gets the usual time to report its result', (_, work) => {
    const model = start(stepOf('web', { work, timeoutMs: 10_000, noop: true, targets: ['web1'] }));
    model.go();
    model.begin('web1/web.1');
    model.nowMs += 10_000 + minuteMs - 1;
    model.go();
    expect(model.result).toBeUndefined();
    model.nowMs += 1;
    model.go();
    expect(model.result?.steps).toMatchObject([{ outcome: 'timed_out' }]);
  });

  test('a machine that stays away keeps others from restarting, but not while no server leads', () => {
    const reboot = { work: { kind: 'reboot', backWithinMs: 10 * minuteMs } } as const;
    const model = start(
      stepOf('web', { ...reboot, timeoutMs: 60 * minuteMs, concurrency: 1, maxFailures: 0 }),
    );
    model.go();
    model.begin('web1/web.1');
    model.nowMs += 30 * minuteMs;
    model.heardSinceMs = model.nowMs;
    expect(model.go()).toEqual([]);
    expect(targetOf(model, 'web', 'web1')).toMatchObject({ status: 'working' });
    model.nowMs += 10 * minuteMs;
    model.go();
    expect(model.result?.steps).toMatchObject([
      {
        outcome: 'timed_out',
        leftOut: {
          web1: { cause: 'the relay did not reconnect within 10m after the reboot was ordered' },
          web2: { outcome: 'skipped', cause: 'not started, because another node failed' },
        },
      },
    ]);
  });

  // Promise: elections-do-not-restart-timeouts
  test.each([
    [
      'back_within',
      { work: { kind: 'reboot', backWithinMs: 10 * minuteMs }, timeoutMs: 60 * minuteMs },
      true,
    ],
    ['the restart of a relay', { work: { kind: 'restart' }, timeoutMs: 10 * minuteMs }, true],
    ['timeout', { timeoutMs: 9 * minuteMs }, true],
    ['begin_within', { beginWithinMs: 10 * minuteMs }, false],
  ] as const)('elections add at most a minute to %s', (_limit, step, begins) => {
    const endedAfterMs = (electionsMs: readonly number[]): number => {
      const model = start(stepOf('web', { targets: ['web1'], ...step }));
      const startMs = model.nowMs;
      model.go();
      if (begins) model.begin('web1/web.1');
      while (model.result === undefined) {
        model.nowMs += 1000;
        if (electionsMs.includes(model.nowMs - startMs)) model.heardSinceMs = model.nowMs;
        model.go();
      }
      return model.nowMs - startMs;
    };
    const usualMs = endedAfterMs([]);
    expect(usualMs).toBeLessThanOrEqual(10 * minuteMs + 1000);
    expect(endedAfterMs([minuteMs, 5 * minuteMs, 8 * minuteMs])).toBe(usualMs);
    const lateMs = endedAfterMs([10 * minuteMs - 5000]);
    expect(lateMs).toBeGreaterThanOrEqual(11 * minuteMs - 5000);
    expect(lateMs).toBeLessThanOrEqual(usualMs + minuteMs + 1000);
  });

  test('a relay that does not come back from its restart needs a supervisor', () => {
    const restart = { work: { kind: 'restart' }, timeoutMs: 2 * minuteMs } as const;
    const model = start(stepOf('web', { targets: ['web1'], ...restart }));
    model.go();
    model.begin('web1/web.1');
    model.nowMs += 2 * minuteMs;
    model.go();
    expect(model.result).toMatchObject({
      outcome: 'failed',
      cause: expect.stringContaining('run it under a supervisor') as string,
    });
  });

  test('the timeout of the plan ends its orders', () => {
    const plan = { ...planOf(stepOf('web', { targets: ['web1'] })), timeoutMs: minuteMs };
    const model = new ModelRun(runOf(plan));
    model.go();
    model.nowMs += minuteMs;
    model.go();
    expect(model.result).toMatchObject({ outcome: 'timed_out', cause: 'the plan did not finish within 1m' });
    expect(model.open).toEqual([]);
  });
});

describe('the end', () => {
  test('whoever cancels a run ends its orders, and the rest never begins', () => {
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

  test('a result that says nothing about the steps is enough to cancel a run', () => {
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

  test('ten thousand failures with long causes fit into one value', () => {
    const targets = Array.from({ length: 10_000 }, (_, index) => `node-${index}.example.org`);
    const model = start(stepOf('web', { targets }));
    model.go();
    for (const [index, order] of model.open.entries())
      model.end(order, index === 0 ? 'changed' : 'failed', 'x'.repeat(400));
    model.go();
    expect(JSON.stringify(model.result).length).toBeLessThan(1024 * 1024);
    expect(model.result?.steps[0]?.done).toEqual(['node-0.example.org']);
  });

  test('so do a thousand failed steps', () => {
    const steps = Array.from({ length: 1000 }, (_, at) => stepOf(`s${at}`, { targets: ['web1'] }));
    const model = start(...steps);
    model.go();
    for (const order of model.open) model.end(order, 'failed', '€'.repeat(400));
    model.go();
    expect(Buffer.byteLength(JSON.stringify(model.result))).toBeLessThan(1024 * 1024);
    expect(model.result?.steps).toHaveLength(1000);
  });
});

describe('a window', () => {
  const hourMs = 60 * minuteMs;
  const within = (ms: number, ...steps: readonly Step[]): ModelRun => {
    const model = new ModelRun(runOf(planOf(...steps)));
    return new ModelRun({ ...model.run, untilMs: model.startedAtMs + ms });
  };

  test('that closes lets nobody else begin, and whoever is at work ends with all tries and the check', () => {
    const check = { work: work('healthy'), tries: 2, trySleepMs: 5000 };
    const model = within(
      hourMs,
      stepOf('web', { concurrency: 1, check, tries: 2 }),
      stepOf('mon', { require: ['web'] }),
    );
    model.go();
    model.end('web1/web.1');
    model.go();
    model.end('web1/web.check.1');
    expect(model.go()).toEqual(['web1/mon.1', 'web2/web.1']);
    model.end('web1/mon.1');
    model.nowMs += hourMs - 1000;
    model.begin('web2/web.1');
    model.nowMs += 1000;
    expect(model.go()).toEqual([]);
    expect(planView(model, model.nowMs).steps[0]?.targets[2]).toMatchObject({
      status: 'waiting',
      reason: "not started, because the run's window closed",
    });
    model.end('web2/web.1', 'failed', 'no');
    expect(model.go()).toEqual(['web2/web.2']);
    model.end('web2/web.2');
    expect(model.go()).toEqual(['web2/web.check.1']);
    model.end('web2/web.check.1', 'failed', 'not yet');
    expect(model.go()).toEqual([]);
    expect(model.result).toBeUndefined();
    model.nowMs += 5000;
    expect(model.go()).toEqual(['web2/web.check.2']);
    model.end('web2/web.check.2');
    expect(model.go()).toEqual([]);
    const leftOut = {
      outcome: 'skipped',
      cause: "not started, because the run's window closed",
    };
    expect(model.result).toEqual({
      outcome: 'timed_out',
      cause: "the run's window closed before all nodes had started",
      isUnfinished: true,
      steps: [
        { name: 'web', ...leftOut, done: ['web1', 'web2'], leftOut: { web3: leftOut } },
        {
          name: 'mon',
          outcome: 'skipped',
          cause: leftOut.cause,
          done: ['web1'],
          leftOut: { web2: leftOut, web3: leftOut },
        },
      ],
    });
  });

  test('is not closed by what a node says', () => {
    const model = within(hourMs, stepOf('web'));
    for (const order of model.go())
      model.end(order, 'changed', "not started, because the run's window closed");
    model.go();
    expect(model.result).toMatchObject({ outcome: 'ok' });
  });

  test('does not matter to a run that has ended before', () => {
    const model = within(hourMs, stepOf('web'));
    model.go();
    for (const order of model.open) model.end(order);
    model.nowMs += hourMs;
    model.go();
    expect(model.result).toMatchObject({ outcome: 'ok' });
    expect(model.result).not.toHaveProperty('isUnfinished');
  });

  test('an order that its node has not begun by then is taken back', () => {
    const model = within(
      minuteMs,
      stepOf('web', { targets: ['web1', 'web2'], maxFailures: 0 }),
      approvalOf('undo', { when: [{ steps: ['web'], is: 'failed' }] }),
    );
    model.go();
    for (const { order } of model.orders.values())
      expect(order?.beginByMs).toBe(model.startedAtMs + minuteMs - 1);
    model.end('web1/web.1');
    model.nowMs += minuteMs;
    model.go();
    // Nothing has failed, so nothing is taken back.
    expect(model.result).toMatchObject({
      outcome: 'timed_out',
      steps: [{ done: ['web1'], leftOut: { web2: { outcome: 'skipped' } } }, { outcome: 'skipped' }],
    });
  });

  test('that closes does not keep a bad version from being taken back', () => {
    const model = within(
      hourMs,
      stepOf('web', { concurrency: 1, maxFailures: 0 }),
      approvalOf('ask', { when: [{ steps: ['web'], is: 'failed' }] }),
      stepOf('undo', { when: [{ steps: ['web'], is: 'failed' }], require: ['ask'] }),
    );
    model.go();
    model.nowMs += hourMs - 1000;
    model.begin('web1/web.1');
    model.nowMs += 1000;
    model.go();
    model.end('web1/web.1', 'failed', 'no');
    model.go();
    expect(stepIn(model, 'ask')).toMatchObject({ asks: 'Is ask right?' });
    model.approvals.set('ask', 'approved');
    expect(model.go()).toEqual(['web1/undo.1', 'web2/undo.1', 'web3/undo.1']);
    for (const order of model.open) model.end(order);
    model.go();
    expect(model.result).toMatchObject({
      outcome: 'failed',
      cause: 'step web failed on web1 (2 nodes skipped): no',
    });
  });

  test('that closes while a person is asked ends the run', () => {
    const model = within(
      hourMs,
      stepOf('db'),
      approvalOf('sure', { require: ['db'] }),
      stepOf('web', { require: ['sure'] }),
    );
    model.go();
    for (const order of model.open) model.end(order);
    model.go();
    expect(stepIn(model, 'sure')).toHaveProperty('asks');
    model.nowMs += hourMs;
    model.go();
    expect(model.result).toMatchObject({
      outcome: 'timed_out',
      steps: [{ outcome: 'changed' }, { outcome: 'skipped' }, {}],
    });
  });

  test('does not keep a step from making up for a failure while other nodes are shut out', () => {
    const undo = stepOf('undo', { targets: ['web1'], when: [{ steps: ['web'], is: 'failed' }] });
    const model = within(hourMs, stepOf('web', { concurrency: 1 }), undo);
    model.go();
    model.nowMs += hourMs - 1000;
    model.begin('web1/web.1');
    model.nowMs += 1000;
    model.end('web1/web.1', 'failed', 'no');
    expect(model.go()).toEqual(['web1/undo.1']);
    model.end('web1/undo.1');
    model.go();
    expect(model.result).toMatchObject({ outcome: 'failed', isUnfinished: true });
  });

  test('that has closed is followed by a run that repeats the steps that say so', () => {
    const model = within(
      hourMs,
      stepOf('healthy', { repeatOnResume: true }),
      stepOf('web', { require: ['healthy'], waitForAll: true, concurrency: 1 }),
    );
    for (const order of model.go()) model.end(order);
    for (const order of model.go()) model.end(order);
    model.nowMs += hourMs;
    model.go();
    if (model.result === undefined) throw new Error('the run has not ended');
    const again = new ModelRun(resumedRun(model.run, model.id, model.result));
    const checks = again.go();
    expect(checks).toEqual(['web1/healthy.1', 'web2/healthy.1', 'web3/healthy.1']);
    for (const order of checks) again.end(order);
    expect(again.go()).toEqual(['web2/web.1']);
  });

  test('what has failed before is said first', () => {
    const model = within(hourMs, stepOf('web', { concurrency: 1 }));
    model.go();
    model.end('web1/web.1', 'failed', 'no');
    model.go();
    model.end('web2/web.1');
    model.nowMs += hourMs;
    model.go();
    expect(model.result).toMatchObject({
      outcome: 'failed',
      isUnfinished: true,
      cause: 'step web failed on web1 (1 node skipped): no',
    });
  });

  test('belongs to its run, and not to the one that resumes it', () => {
    const model = within(hourMs, stepOf('web'));
    model.nowMs += hourMs;
    expect(model.go()).toEqual([]);
    if (model.result === undefined) throw new Error('the run has not ended');
    const again = resumedRun(model.run, model.id, model.result);
    expect(again).not.toHaveProperty('untilMs');
    expect(new ModelRun(again).go()).toHaveLength(3);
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

  test.each(problems)('says why: %s', (problem, run) => {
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

test('what one node has said for many targets is not measured again for each of them', () => {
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
    model.orders.set(key, { ...order, result: { outcome: 'changed', runs: [], data: { members } } });
  expect(model.go()).toHaveLength(targets.length);
  expect(reads).toBeLessThan(10);
});
