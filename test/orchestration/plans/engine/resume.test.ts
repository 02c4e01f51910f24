/** A resumed run continues the earlier one, so its conditions see what has happened in both. */
import { describe, expect, test } from 'vitest';
import { cancelledResult, resumedRun } from '../../../../src/orchestration/plans/engine/index.ts';
import {
  readPlanResult,
  readPlanRun,
  readResultOfRun,
  writePlanResult,
  writePlanRun,
} from '../../../../src/orchestration/plans/records/index.ts';
import type {
  Condition,
  OrderResult,
  PlanResult,
  PlanRun,
  Step,
} from '../../../../src/orchestration/plans/model/index.ts';
import { ModelRun } from './support/model.ts';
import { planOf, runOf, stepOf, work } from './support/plans.ts';
import { finishedOrder, unclaimedOrder } from '../../../support/order-facts.ts';

/** By `NODE/STEP`: an outcome, or the version that the node reports. `running` leaves the order open, and the run is then cancelled. */
type Ends = Readonly<Record<string, 'changed' | 'unchanged' | 'failed' | 'running' | 'offline' | number>>;

interface Played {
  readonly run: PlanRun;
  readonly result: PlanResult;
  /** As `NODE/STEP`. */
  readonly ordered: readonly string[];
}

/** The run and its result pass through their stored form. Orders that `ends` omits end as `changed`. */
const play = (given: PlanRun, ends: Ends = {}): Played => {
  const run = readPlanRun(writePlanRun(given));
  if (!run.ok) throw new Error(run.problem);
  expect(run.value).toEqual(given);
  const model = new ModelRun(run.value);
  const ordered: string[] = [];
  while (model.go().length > 0)
    for (const [key, order] of model.orders) {
      const name = key.replace(/^nodes\/(.*)\/orders\/.*\/(.*)\.1$/, '$1/$2');
      if (ordered.includes(name)) continue;
      ordered.push(name);
      const end = ends[name] ?? 'changed';
      if (end === 'running') continue;
      if (end === 'offline') {
        model.orders.set(key, unclaimedOrder(order, { outcome: 'timed_out', runs: [] }));
        continue;
      }
      const result: OrderResult =
        typeof end === 'number'
          ? { outcome: 'changed', runs: [], data: { version: end } }
          : { outcome: end, runs: [] };
      model.orders.set(key, finishedOrder(order, result));
    }
  const result = readPlanResult(writePlanResult(model.result ?? cancelledResult(model, 'enough')));
  if (!result.ok) throw new Error(result.problem);
  return { run: run.value, result: result.value, ordered: ordered.toSorted() };
};

const start = (steps: readonly Step[], ends: Ends): Played => play(runOf(planOf(...steps)), ends);
const resume = ({ run, result }: Played, ends?: Ends): Played => {
  const stored = readResultOfRun(run, writePlanResult(result));
  if (!stored.ok) throw new Error(stored.problem);
  return play(resumedRun(run, 'r0', stored.value), ends);
};

const step = (name: string, more: Partial<Step> = {}): Step => stepOf(name, { targets: ['a', 'b'], ...more });
const when = (is: Condition['is'], ...steps: readonly string[]): Partial<Step> => ({ when: [{ steps, is }] });

describe('a step that has made a change', () => {
  const restart = step('restart', when('changed', 'config'));
  const unchanged = { 'a/config': 'unchanged', 'b/config': 'unchanged' } as const;

  test('remains changed, however often the run is resumed', () => {
    const fails = { 'b/restart': 'failed' } as const;
    const second = resume(start([step('config'), restart], fails), fails);
    expect(second).toMatchObject({ ordered: ['b/restart'], result: { outcome: 'failed' } });
    expect(resume(second)).toMatchObject({ ordered: ['b/restart'], result: { outcome: 'ok' } });
  });

  test('remains changed when it is repeated and changes nothing', () => {
    const first = start([step('config', { repeatOnResume: true }), restart], { 'b/restart': 'failed' });
    expect(resume(first, unchanged).ordered).toEqual(['a/config', 'b/config', 'b/restart']);
  });

  test('is changed when the node that had failed changes nothing', () => {
    const first = start([step('config'), restart], { 'b/config': 'failed' });
    expect(resume(first, unchanged).ordered).toEqual(['a/restart', 'b/config', 'b/restart']);
  });

  test('does not satisfy a condition if it fails when it is repeated, and the work that followed stays done', () => {
    const first = start([step('config', { repeatOnResume: true }), restart], { 'b/restart': 'failed' });
    const second = resume(first, { ...unchanged, 'a/config': 'failed' });
    expect(second).toMatchObject({ ordered: ['a/config', 'b/config'], result: { outcome: 'failed' } });
    expect(resume(second, unchanged).ordered).toEqual(['a/config', 'b/config', 'b/restart']);
  });

  test('keeps its sub-plan changed', () => {
    const steps = [step('config'), step('other'), step('restart', when('changed', 'config', 'other'))];
    expect(resume(start(steps, { ...unchanged, 'b/restart': 'failed' })).ordered).toEqual(['b/restart']);
  });

  test('does not start the steps that were skipped because of the change', () => {
    const steps = [step('config'), step('idle', when('unchanged', 'config')), step('last')];
    expect(resume(start(steps, { 'b/last': 'failed' })).ordered).toEqual(['b/last']);
  });

  test('is the only kind that counts as changed', () => {
    const steps = [step('config'), restart, step('idle', when('unchanged', 'config'))];
    expect(resume(start(steps, { ...unchanged, 'b/idle': 'failed' })).ordered).toEqual(['b/idle']);
  });
});

describe('a comparison that was true', () => {
  const only = [{ step: 'status', path: ['version'], isEqual: false, text: '2' }];
  const update = step('update', { require: ['status'], only });
  const old = { 'a/status': 1, 'b/status': 1 };
  const updated = { 'a/status': 2, 'b/status': 2 };
  const workIn = ({ ordered }: Played): readonly string[] =>
    ordered.filter((one) => !one.endsWith('/status'));

  test('remains true for a node that failed the step, however often the run is resumed', () => {
    const first = start([step('status'), update], { ...old, 'b/update': 'failed' });
    const second = resume(first, { ...updated, 'b/status': 'failed' });
    expect(workIn(second)).toEqual([]);
    expect(workIn(resume(second, updated))).toEqual(['b/update']);
  });

  test.each(['failed', 'running'] as const)(
    'remains true in the steps after one that was %s, only on the nodes where it was true',
    (end) => {
      const steps = [
        step('status'),
        update,
        step('migrate', { require: ['update'] }),
        step('restart', { require: ['status', 'migrate'], only }),
      ];
      const first = start(steps, { 'a/status': 1, 'b/status': 2, 'a/migrate': end, 'b/migrate': end });
      expect(workIn(resume(first, updated))).toEqual(['a/migrate', 'a/restart', 'b/migrate']);
    },
  );

  test('remains true for all nodes once work has started on the node that provided the value', () => {
    const steps = [
      step('status', { targets: ['db'] }),
      step('migrate', { targets: ['db'], require: ['status'] }),
      { ...update, require: ['status', 'migrate'] },
    ];
    const first = start(steps, { 'db/status': 1, 'db/migrate': 'failed' });
    expect(workIn(resume(first, { 'db/status': 2 }))).toEqual(['a/update', 'b/update', 'db/migrate']);
  });

  test('is made again for a node that has started no work', () => {
    const steps = [step('status'), { ...update, concurrency: 1, maxFailures: 0 }];
    expect(workIn(resume(start(steps, { ...old, 'a/update': 'failed' }), updated))).toEqual(['a/update']);
  });

  test('remains true for a node that missed only the check, but not for one that missed the work', () => {
    const check = { work: work('healthy'), tries: 1, trySleepMs: 0 };
    const ends = { ...old, 'a/update.check': 'offline', 'b/update': 'offline' } as const;
    const first = start([step('status'), { ...update, check }], ends);
    expect(workIn(resume(first, updated))).toEqual(['a/update', 'a/update.check']);
  });

  test('is made again if the compared step has repeat_on_resume', () => {
    const first = start([step('status', { repeatOnResume: true }), update], { ...old, 'b/update': 'failed' });
    expect(workIn(resume(first, updated))).toEqual([]);
    expect(workIn(resume(first, old))).toEqual(['b/update']);
  });

  test('is inferred from the failed nodes in the result of an older server', () => {
    const first = start([step('status'), update], { ...old, 'a/status': 'running', 'b/update': 'failed' });
    const steps = first.result.steps.map(({ due: _due, ...rest }) => rest);
    expect(workIn(resume({ ...first, result: { ...first.result, steps } }, updated))).toEqual(['b/update']);
  });
});

describe('a comparison that was false', () => {
  // The version stands for a role: 1 is the leader, and 2 a replica.
  const where = (role: number): Partial<Step> => ({
    only: [{ step: 'role', path: ['version'], isEqual: true, text: String(role) }],
  });
  const replicas = step('replicas', { require: ['role'], ...where(2) });
  const primary = step('primary', { require: ['role', 'replicas'], waitForAll: true, ...where(1) });
  const aLeads = { 'a/role': 1, 'b/role': 2 };
  const bLeads = { 'a/role': 2, 'b/role': 1 };
  const replicaFails = { ...aLeads, 'b/replicas': 'failed' } as const;
  const workIn = ({ ordered }: Played): readonly string[] => ordered.filter((one) => !one.endsWith('/role'));
  const fromOlderServer = (played: Played): Played => {
    const steps = played.result.steps.map(({ recompare: _recompare, ...rest }) => rest);
    return { ...played, result: { ...played.result, steps } };
  };

  describe.each([
    ['this release', (played: Played): Played => played],
    ['an older server', fromOlderServer],
  ])('in a result of %s', (_name, stored) => {
    test.each([true, false])('is made again, so the old leader is updated (repeat: %s)', (repeatOnResume) => {
      const first = stored(start([step('role', { repeatOnResume }), replicas, primary], replicaFails));
      // b has begun as a replica, so it is one in all steps, unless the plan asks again.
      expect(workIn(resume(first, bLeads))).toEqual([
        'a/replicas',
        repeatOnResume ? 'b/primary' : 'b/replicas',
      ]);
      expect(workIn(resume(first, aLeads))).toEqual(['a/primary', 'b/replicas']);
    });

    const switchover = step('switchover', { require: ['role', 'replicas'], waitForAll: true, ...where(1) });
    const afterSwitchover = { ...primary, require: ['role', 'switchover'] };

    test('remains false where the run has worked since, so its own switchover is not repeated', () => {
      const steps = [step('role'), replicas, switchover, afterSwitchover];
      const first = stored(start(steps, { ...aLeads, 'a/primary': 'failed' }));
      expect(workIn(resume(first, bLeads))).toEqual(['a/primary']);
    });

    test('is made again even there if the compared step has repeat_on_resume', () => {
      const steps = [step('role', { repeatOnResume: true }), replicas, switchover, afterSwitchover];
      const first = stored(start(steps, { ...aLeads, 'a/primary': 'failed' }));
      expect(workIn(resume(first, bLeads))).toContain('a/replicas');
    });
  });

  describe('and has become true', () => {
    const enable = step('enable', { require: ['replicas'] });
    const steps = [step('role', { repeatOnResume: true }), replicas, enable, step('other')];
    const allReplicas = { 'a/role': 2, 'b/role': 2 };

    test('repeats the dependent steps that the node had passed, which otherwise stay done', () => {
      const first = start(steps, replicaFails);
      expect(workIn(first)).toContain('a/enable');
      expect(workIn(resume(first, aLeads))).toEqual(['b/enable', 'b/replicas']);
      expect(workIn(resume(first, allReplicas))).toEqual([
        'a/enable',
        'a/replicas',
        'b/enable',
        'b/replicas',
      ]);
    });

    test.each([
      ['a/role', ['a/enable', 'a/replicas']],
      ['a/replicas', ['a/enable', 'a/replicas']],
      ['a/enable', ['a/enable']],
    ])('repeats them even if the resumed run stops at %s', (order, left) => {
      for (const end of ['failed', 'running'] as const) {
        const second = resume(start(steps, replicaFails), { ...allReplicas, [order]: end });
        expect(workIn(resume(second, allReplicas))).toEqual(left);
      }
    });
  });
});

describe('a node that has begun keeps its answers in all steps', () => {
  const where = (isEqual: boolean, version: number, ...require: readonly string[]): Partial<Step> => ({
    targets: ['a'],
    require: ['status', ...require],
    only: [{ step: 'status', path: ['version'], isEqual, text: String(version) }],
  });
  const onA = (name: string, more: Partial<Step> = {}): Step => step(name, { targets: ['a'], ...more });
  const status = onA('status');
  const work = onA('work', { require: ['status'] });
  const undo = onA('undo', when('failed', 'upgrade'));
  const upgrade = step('upgrade', where(false, 2, 'stop'));
  const upgradeFails = { 'a/status': 1, 'a/upgrade': 'failed' } as const;
  const updated = { 'a/status': 2 };
  const workIn = ({ ordered }: Played): readonly string[] => ordered.filter((one) => one !== 'a/status');

  test.each([
    ['the same comparison', where(false, 2)],
    ['another comparison', where(true, 1)],
  ])('a finished step with %s is repeated after a rollback', (_, comparison) => {
    const first = start([status, step('stop', comparison), upgrade, undo], upgradeFails);
    expect(workIn(resume(first, updated))).toEqual(['a/stop', 'a/upgrade']);
  });

  test('so is one that a run before the last has finished', () => {
    const steps = [status, step('stop', where(false, 2)), upgrade, undo];
    const first = start(steps, { 'a/status': 1, 'a/upgrade': 'running' });
    const second = resume(first, { ...updated, 'a/upgrade': 'failed' });
    expect(workIn(second)).toEqual(['a/undo', 'a/upgrade']);
    expect(workIn(resume(second, updated))).toEqual(['a/stop', 'a/upgrade']);
  });

  test('a step with repeat_on_resume gets the same answer', () => {
    const stop = step('stop', { ...where(false, 2), repeatOnResume: true });
    expect(workIn(resume(start([status, stop, upgrade], upgradeFails), updated))).toEqual([
      'a/stop',
      'a/upgrade',
    ]);
  });

  test('the alternative stays out, however often the node starts over', () => {
    const steps = [status, step('stop', where(true, 2)), upgrade, undo];
    const second = resume(start(steps, upgradeFails), { ...updated, 'a/upgrade': 'failed' });
    expect(workIn(second)).toEqual(['a/undo', 'a/upgrade']);
    expect(workIn(resume(second, updated))).toEqual(['a/upgrade']);
  });

  test.each([true, false])(
    'a false answer holds in a step that it has not reached (repeat: %s)',
    (repeatOnResume) => {
      const backup = step('backup', { ...where(true, 2), repeatOnResume });
      const steps = [
        status,
        backup,
        { ...work, require: ['backup'] },
        step('restore', where(true, 2, 'work')),
      ];
      const second = resume(start(steps, { 'a/status': 1, 'a/work': 'failed' }), {
        ...updated,
        'a/work': 'failed',
      });
      expect(workIn(second)).toEqual(['a/work']);
      expect(workIn(resume(second, updated))).toEqual(['a/work']);
    },
  );

  test.each([{ require: ['restore'] }, when('ok', 'restore')])(
    'a step with %j still waits for the work before that step',
    (need) => {
      const both = { ...work, targets: ['a', 'b'] };
      const steps = [
        status,
        both,
        step('restore', where(true, 2, 'work')),
        step('tell', { targets: ['c'], ...need }),
      ];
      const fails = { 'a/status': 1, 'a/work': 'failed' } as const;
      expect(workIn(resume(start(steps, fails), fails))).toEqual(['a/work']);
    },
  );

  test('a step whose condition was false keeps its answer too', () => {
    const restart = step('restart', { ...where(false, 2), ...when('changed', 'work') });
    const first = start([status, work, restart], { 'a/status': 1, 'a/work': 'failed' });
    expect(workIn(resume(first, updated))).toEqual(['a/restart', 'a/work']);
  });

  test('a leader that has switched over is not told to do so again after a rollback', () => {
    const steps = [
      status,
      step('switchover', where(true, 1)),
      onA('upgrade', { require: ['switchover'] }),
      undo,
    ];
    expect(workIn(resume(start(steps, upgradeFails), updated))).toEqual(['a/upgrade']);
  });

  test('unless the probe has repeat_on_resume', () => {
    const steps = [{ ...status, repeatOnResume: true }, step('stop', where(false, 2)), upgrade, undo];
    expect(workIn(resume(start(steps, upgradeFails), updated))).toEqual([]);
  });
});

test('a resumed run is stored with the fields that older servers know', () => {
  const resumes = {
    run: 'r0',
    done: { config: ['a'] },
    changed: ['config'],
    due: { update: ['b'] },
    recompare: { update: ['a'] },
  };
  const stored = writePlanRun(runOf(planOf(step('config'), step('update')), { resumes }));
  expect((JSON.parse(Buffer.from(stored).toString()) as PlanRun).resumes).toEqual({
    run: 'r0',
    done: { config: ['a'], '/changed': ['config'], '/due/update': ['b'], '/recompare/update': ['a'] },
  });
});
