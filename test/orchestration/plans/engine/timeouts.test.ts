/** Timeouts and retry delays of a run. */
import { describe, expect, test } from 'vitest';
import { ModelRun } from './support/model.ts';
import { minuteMs, planOf, runOf, stepOf } from './support/plans.ts';
import { start, targetOf } from './support/views.ts';

describe('time', () => {
  test('a node that does not start in time times out', () => {
    const model = start(stepOf('web', { targets: ['web1'] }));
    model.go();
    model.nowMs += 5 * minuteMs + 1;
    model.go();
    expect(model.result).toMatchObject({
      cause: 'step web timed out on web1: the node did not start within 5m',
    });
  });

  test('a node that has started gets the full timeout of one try', () => {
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

  test('time without a leader does not count against a node', () => {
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
    ['reboot', { reboot: { kind: 'reboot', backWithinMs: minuteMs } }],
    ['check', { check: { work: { kind: 'command', command: 'healthy' }, tries: 1, trySleepMs: 0 } }],
  ] as const)('a node keeps its slot if an election delays the start of its %s', (phase, keywords) => {
    const model = start(stepOf('web', { ...keywords, concurrency: 1, maxFailures: 0 }));
    expect(model.go()).toEqual(['web1/web.1']);
    model.begin('web1/web.1');
    model.end('web1/web.1');
    expect(model.go()).toEqual([`web1/web.${phase}.1`]);
    model.nowMs += 60 * minuteMs;
    model.heardSinceMs = model.nowMs;
    expect(model.go()).toEqual([`web1/web.${phase}.2`]);
    expect(targetOf(model, 'web', 'web2')).toMatchObject({ status: 'waiting' });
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

  test('a machine that stays offline keeps others from restarting, but not while there is no leader', () => {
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
