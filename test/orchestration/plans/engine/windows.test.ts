/** Runs with a maintenance window. */
import { describe, expect, test } from 'vitest';
import { planView, resumedRun } from '../../../../src/orchestration/plans/engine/index.ts';
import type { Step } from '../../../../src/orchestration/plans/model/index.ts';
import { ModelRun } from './support/model.ts';
import { approvalOf, minuteMs, planOf, runOf, stepOf, work } from './support/plans.ts';
import { stepIn } from './support/views.ts';

describe('a window', () => {
  const hourMs = 60 * minuteMs;
  const within = (ms: number, ...steps: readonly Step[]): ModelRun => {
    const model = new ModelRun(runOf(planOf(...steps)));
    return new ModelRun({ ...model.run, untilMs: model.startedAtMs + ms });
  };

  test('that closes starts no further target, and running targets finish their retries and their check', () => {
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
        { name: 'web', ...leftOut, done: ['web1', 'web2'], failed: [], leftOut: { web3: leftOut } },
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

  test('cannot be closed by the output of a node', () => {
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

  test('an order that has not started by then is withdrawn', () => {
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

  test('that closes does not prevent the rollback of a bad version', () => {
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

  test('that has closed is followed by a run that repeats the steps marked for it', () => {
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

  test('an earlier failure is reported first', () => {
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
