/** What lockstep, the default, promises, with the real compiler, stored form and engine. */
import { describe, expect, test } from 'vitest';
import { planProblemText } from '../../../../src/orchestration/plans/model/index.ts';
import { planView, resumedRun } from '../../../../src/orchestration/plans/engine/index.ts';
import { readPlanRun, writePlanRun } from '../../../../src/orchestration/plans/records/index.ts';
import { ModelRun } from '../engine/support/model.ts';
import { accepted, approval, compiled, planText, step } from './support/written-plans.ts';

const lockstep = (...steps: readonly string[]): string => planText(undefined, ...steps);

const modelOf = (...files: Parameters<typeof accepted>): ModelRun => {
  const stored = readPlanRun(writePlanRun({ plan: accepted(...files).plan, noop: false, skip: [] }));
  if (!stored.ok) throw new Error(stored.problem);
  return new ModelRun(stored.value);
};

/**
 * Plays events such as `update@a`, `update@a failed`, `gate` and `gate failed`, which end a step on a node or answer an approval. Returns
 * what has started at the beginning, and after each event.
 */
const trace = (model: ModelRun, ...events: readonly string[]): readonly string[] => {
  const asked = new Set<string>();
  const start = (): string => {
    const orders = model.go().map((order) => order.replace(/^(.*)\/(.*)\.1$/, '$2@$1'));
    const questions = planView(model).steps.flatMap(({ name, asks }) => (asks ? name : []));
    const newQuestions = questions.filter((name) => !asked.has(name));
    for (const name of questions) asked.add(name);
    return [...orders, ...newQuestions].join(' ');
  };
  const started = [start()];
  for (const event of events) {
    const [task = '', end = 'changed'] = event.split(' ');
    const [name = '', node] = task.split('@');
    if (node === undefined) model.approvals.set(name, end === 'failed' ? { refused: 'no' } : 'approved');
    else model.end(`${node}/${name}.1`, end as 'changed' | 'unchanged' | 'failed');
    started.push(start());
  }
  return started;
};

describe('a step', () => {
  const twoSteps = (...more: readonly string[]): ModelRun =>
    modelOf(lockstep(step('stop', 'a, b'), step('start', 'a, b', ...more)));

  test('starts when the steps above have succeeded on all their nodes', () => {
    expect(trace(twoSteps(), 'stop@a', 'stop@b')).toEqual(['stop@a stop@b', '', 'start@a start@b']);
    expect(trace(twoSteps(), 'stop@a', 'stop@b failed')).toEqual(['stop@a stop@b', '', '']);
  });

  test('lets its nodes start at their own pace with wait_for_all: false', () => {
    expect(trace(twoSteps('wait_for_all: false'), 'stop@a')).toEqual(['stop@a stop@b', 'start@a']);
  });

  test('waits only for what it requires', () => {
    const plan = lockstep(
      step('one', 'a, b'),
      step('two', 'c', 'require: []'),
      step('last', 'a', 'require: one'),
    );
    expect(trace(modelOf(plan), 'one@a', 'one@b')).toEqual(['two@c one@a one@b', '', 'last@a']);
  });
});

describe('a step with concurrency', () => {
  test('starts its nodes in the listed order, whichever finishes the step above first', () => {
    const plan = lockstep(step('fetch', 'a, b'), step('restart', 'b, a', 'concurrency: 1'));
    expect(trace(modelOf(plan), 'fetch@a', 'fetch@b', 'restart@b').slice(1)).toEqual([
      '',
      'restart@b',
      'restart@a',
    ]);
  });

  test('stops at the first failure, unless max_failures says otherwise', () => {
    const roll = (...more: readonly string[]): ModelRun =>
      modelOf(lockstep(step('roll', 'a, b, c', 'concurrency: 1', ...more)));
    expect(trace(roll(), 'roll@a failed')).toEqual(['roll@a', '']);
    expect(trace(roll('max_failures: 1'), 'roll@a failed', 'roll@b failed')).toEqual([
      'roll@a',
      'roll@b',
      '',
    ]);
  });

  test('continues after a failure in a cleanup, and with lockstep: false', () => {
    const roll = step('roll', 'a, b', 'concurrency: 1');
    for (const plan of [lockstep(`${roll}, always: true`), planText(false, roll)])
      expect(trace(modelOf(plan), 'roll@a failed')).toEqual(['roll@a', 'roll@b']);
  });

  test('also stops if a turn is what limits it', () => {
    const { plan } = accepted(lockstep(step('roll', 'a, b, c', 'turn: { name: db, at_most: 2 }')));
    expect(plan.steps).toMatchObject([{ maxFailures: 0 }]);
  });
});

describe('a node whose failure was tolerated', () => {
  const backup = step('backup', 'a, b, c', 'max_failures: 1');
  const backedUp = ['backup@a', 'backup@b failed', 'backup@c'];
  const after = (model: ModelRun, ...events: readonly string[]): readonly string[] =>
    trace(model, ...backedUp, ...events).slice(backedUp.length);
  const upgrade = (...more: readonly string[]): string => step('upgrade', 'a, b, c', ...more);
  const one = `parameters: { node: { type: String } }\nsteps: [{ ${step('work', '$node')} }]`;

  test('takes no part in later steps, and does not count towards their max_failures', () => {
    const model = modelOf(lockstep(backup, upgrade('concurrency: 1'), step('start', 'a, b')));
    expect(after(model, 'upgrade@a', 'upgrade@c', 'start@a')).toEqual([
      'upgrade@a',
      'upgrade@c',
      'start@a',
      '',
    ]);
    expect(model.result?.outcome).toBe('ok');
    expect(planView(model).steps[2]?.targets[1]).toMatchObject({
      node: 'b',
      status: 'skipped',
      reason: expect.stringMatching(/^b failed in step backup/),
    });
  });

  test('leaves the whole tolerance of a later step to the other nodes', () => {
    const model = modelOf(lockstep(backup, upgrade('concurrency: 1', 'max_failures: 1')));
    expect(after(model, 'upgrade@a failed', 'upgrade@c')).toEqual(['upgrade@a', 'upgrade@c', '']);
    expect(model.result?.outcome).toBe('ok');
  });

  test.each(['max_failures: 0', 'max_failures: 100%'])(
    'fails a step that has no other node, with %s',
    (limit) => {
      const model = modelOf(lockstep(backup, step('upgrade', 'b', limit), step('announce', 'd')));
      expect(after(model)).toEqual(['']);
      expect(model.result).toMatchObject({
        outcome: 'failed',
        cause: expect.stringContaining('b failed in step backup'),
      });
    },
  );

  test('is also left out where the step is required only through another one', () => {
    const model = modelOf(lockstep(backup, step('mute', 'd'), upgrade('require: mute')));
    expect(after(model, 'mute@d')).toEqual(['mute@d', 'upgrade@a upgrade@c']);
  });

  test('is left out of a sub-plan, and of a loop', () => {
    const sub = lockstep(step('stop', 'a, b'), step('start', 'a, b'));
    expect(after(modelOf(lockstep(backup, 'name: sub, plan: sub'), { sub }), 'sub.stop@a')).toEqual([
      'sub.stop@a',
      'sub.start@a',
    ]);
    const model = modelOf(lockstep(backup, 'name: roll, plan: one, for_each: { node: [a, b, c] }'), { one });
    after(model);
    model.end('a/roll.work@a.1', 'changed');
    expect(model.go()).toEqual(['c/roll.work@c.1']);
    model.end('c/roll.work@c.1', 'changed');
    model.go();
    expect(model.result?.outcome).toBe('ok');
  });

  test.each([
    [[], 'a/roll.drain@d.1'],
    [['wait_for_all: true'], 'a/roll.drain@d.1 b/roll.drain@d.1'],
    [['always: true'], 'a/roll.drain@d.1 b/roll.drain@d.1'],
  ])('is left out of the sub-plan for another node, unless its step opts in: %j', (keywords, orders) => {
    const drained = `parameters: { node: { type: String } }\n${lockstep(step('drain', 'a, b', ...keywords))}`;
    const loop = 'name: roll, plan: drained, for_each: { node: [d] }';
    const model = modelOf(lockstep(backup, step('mute', 'd'), `${loop}, require: mute`), { drained });
    after(model);
    model.end('d/mute.1');
    const given = model.go();
    expect(given.join(' ')).toBe(orders);
    for (const order of given) model.end(order);
    model.go();
    expect(model.result?.outcome).toBe('ok');
  });

  test('does not stop a loop when it is left out of a step inside', () => {
    const drained = `parameters: { node: { type: String } }\n${lockstep(step('drain', 'c, d', 'max_failures: 1'), step('enable', 'c, d'))}`;
    const model = modelOf(lockstep('name: roll, plan: drained, for_each: { node: [a, b] }'), { drained });
    model.go();
    model.end('c/roll.drain@a.1', 'changed');
    model.end('d/roll.drain@a.1', 'failed');
    expect(model.go()).toEqual(['c/roll.enable@a.1']);
    expect(planView(model).steps[0]?.targets.map(({ status }) => status)).toEqual(['working', 'waiting']);
  });

  test.each(['always: true', 'always: true, require: backup', 'wait_for_all: true'])(
    'takes part in a step with %s',
    (keywords) => {
      expect(after(modelOf(lockstep(backup, upgrade(keywords))))).toEqual(['upgrade@a upgrade@b upgrade@c']);
    },
  );

  test('takes part after a step that catches its errors', () => {
    const model = modelOf(lockstep(`${backup}, catch_errors: true`, upgrade()));
    expect(after(model)).toEqual(['upgrade@a upgrade@b upgrade@c']);
  });

  test.each([
    ['smoke.failed', 'undo@a undo@b undo@c'],
    ['[backup.ok, smoke.failed]', 'undo@a undo@c'],
  ])('is rolled back with when: %s only if that is for its failure', (when, orders) => {
    const plan = lockstep(
      backup,
      approval('gate'),
      step('smoke', 'd'),
      step('undo', 'a, b, c', `when: ${when}`),
    );
    expect(after(modelOf(plan), 'gate', 'smoke@d failed').at(-1)).toBe(orders);
  });

  test('counts as failed in a step whose nodes move at their own pace', () => {
    for (const plan of [
      planText(false, backup, upgrade()),
      lockstep(backup, upgrade('wait_for_all: false')),
    ]) {
      const model = modelOf(plan);
      after(model, 'upgrade@a', 'upgrade@c');
      expect(model.result?.outcome).toBe('failed');
    }
  });

  test('does not stop a rolling step, unless it is down', () => {
    const rolling = (): ModelRun =>
      modelOf(lockstep(backup, 'name: boot, reboot: true, targets: [a, b, c], concurrency: 1'));
    expect(after(rolling(), 'boot@a')).toEqual(['boot@a', 'boot@c']);
    const model = Object.assign(rolling(), { offline: new Set(['b']) });
    expect(after(model)).toEqual(['boot.probe0@b']);
  });

  test('does all steps if it succeeds in a resumed run', () => {
    const first = modelOf(lockstep(backup, upgrade()));
    after(first, 'upgrade@a', 'upgrade@c failed');
    const resumed = (): ModelRun =>
      new ModelRun(resumedRun(first.run, 'r0', first.result ?? { outcome: 'ok', steps: [] }));
    expect(trace(resumed(), 'backup@b')).toEqual(['backup@b', 'upgrade@b upgrade@c']);
    expect(trace(resumed(), 'backup@b failed')).toEqual(['backup@b', 'upgrade@c']);
  });

  test('makes the last release wait only if a step can lose a node', () => {
    const stored = (...steps: readonly string[]): string =>
      new TextDecoder().decode(
        writePlanRun({ plan: accepted(lockstep(...steps)).plan, noop: false, skip: [] }),
      );
    expect(stored(backup, upgrade())).toContain('It requires: left_out_nodes');
    expect(
      stored(`${backup}, repeat_on_resume: false`, step('announce', 'd'), upgrade('always: true')),
    ).not.toContain('It requires');
  });
});

describe('a node that does not start its order', () => {
  const roll = (...more: readonly string[]): ModelRun =>
    modelOf(lockstep(step('roll', 'a, b, c', 'concurrency: 1', ...more)));
  const after = (model: ModelRun, minutes: number): readonly string[] => {
    model.nowMs += minutes * 60_000;
    return model.go();
  };

  test('is not overtaken, and fails the step after begin_within', () => {
    const model = roll();
    expect([model.go(), after(model, 2), after(model, 9)]).toEqual([['a/roll.1'], [], []]);
    expect(model.result?.outcome).toBe('failed');
  });

  test('keeps its place if a new leader withdraws the order', () => {
    const model = roll();
    model.go();
    model.heardSinceMs = model.nowMs + 11 * 60_000;
    expect(after(model, 11)).toEqual(['a/roll.2']);
  });

  test('is overtaken only as far as max_failures allows', () => {
    const model = roll('max_failures: 1');
    expect([model.go(), after(model, 2), after(model, 2)]).toEqual([['a/roll.1'], ['b/roll.1'], []]);
  });

  test('is overtaken in a plan with lockstep: false', () => {
    const model = modelOf(
      planText(false, step('roll', 'a, b', 'concurrency: 1', 'wait_for_all: true', 'max_failures: 0')),
    );
    expect([model.go(), after(model, 2)]).toEqual([['a/roll.1'], ['b/roll.1']]);
  });

  test('is overtaken in a step whose nodes start at their own pace', () => {
    const model = roll('wait_for_all: false');
    expect([model.go(), after(model, 2), after(model, 2)]).toEqual([
      ['a/roll.1'],
      ['b/roll.1'],
      ['c/roll.1'],
    ]);
  });
});

describe('a condition', () => {
  const change = lockstep(
    step('config', 'a'),
    approval('gate'),
    step('restart', 'a', 'when: config.changed'),
  );

  test('removes no dependency', () => {
    expect(trace(modelOf(change), 'config@a', 'gate')).toEqual(['config@a', 'gate', 'restart@a']);
    expect(trace(modelOf(change), 'config@a', 'gate failed')).toEqual(['config@a', 'gate', '']);
    expect(trace(modelOf(change), 'config@a unchanged', 'gate')).toEqual(['config@a', 'gate', '']);
  });

  test('that chooses an alternative does not run it after a failure', () => {
    const plan = lockstep(
      step('config', 'a'),
      step('restart', 'a', 'when: config.changed'),
      step('reload', 'a', 'when: restart.skipped'),
    );
    expect(trace(modelOf(plan), 'config@a unchanged')).toEqual(['config@a', 'reload@a']);
    expect(trace(modelOf(plan), 'config@a failed')).toEqual(['config@a', '']);
  });

  test('can close a cycle, which is refused', () => {
    const steps = [step('one', 'a'), step('two', 'a', 'require: last'), step('last', 'a', 'when: one.ok')];
    expect(compiled(planText(false, ...steps)).ok).toBe(true);
    const result = compiled(lockstep(...steps));
    expect(result.ok || result.problems.map(planProblemText)).toEqual([
      expect.stringContaining('these steps wait for each other: two requires last, last comes after two'),
    ]);
  });
});

describe('a step for a failure', () => {
  const undo = step('undo', 'a', 'when: update.failed');

  test.each(['update.failed', 'smoke.failed', 'smoke.skipped'])(
    'with when: %s runs once all steps above have ended',
    (condition) => {
      const plan = lockstep(
        step('update', 'a'),
        step('smoke', 'b'),
        step('backup', 'c', 'require: []'),
        step('undo', 'a', `when: ${condition}`),
      );
      expect(trace(modelOf(plan), 'update@a failed', 'backup@c failed').slice(1)).toEqual(['', 'undo@a']);
    },
  );

  test('can be followed by a step that tests it', () => {
    const plan = lockstep(step('update', 'a'), undo, step('enable', 'b', 'when: undo.ok'));
    expect(trace(modelOf(plan), 'update@a failed', 'undo@a').slice(1)).toEqual(['undo@a', 'enable@b']);
    expect(trace(modelOf(plan), 'update@a failed', 'undo@a failed').slice(1)).toEqual(['undo@a', '']);
  });

  test('does not run because an approval above was refused', () => {
    const plan = lockstep(approval('gate'), step('update', 'a'), undo);
    expect(trace(modelOf(plan), 'gate failed')).toEqual(['gate', '']);
    expect(trace(modelOf(plan), 'gate', 'update@a failed')).toEqual(['gate', 'update@a', 'undo@a']);
  });

  test('does not run because the sub-plan that it tests was refused', () => {
    const update = planText(undefined, approval('gate'), step('work', 'a'));
    const model = (): ModelRun => modelOf(lockstep('name: update, plan: update', undo), { update });
    expect(trace(model(), 'update.gate failed').at(-1)).toBe('');
    expect(trace(model(), 'update.gate', 'update.work@a failed').at(-1)).toBe('undo@a');
  });

  test('runs although the failure keeps a later approval from being asked', () => {
    const plan = lockstep(step('update', 'a'), approval('promote'), step('rest', 'b'), undo);
    expect(trace(modelOf(plan), 'update@a failed')).toEqual(['update@a', 'undo@a']);
  });

  test('waits for an approval that is asked after the failure', () => {
    const plan = lockstep(step('update', 'a'), approval('ask', 'when: update.failed'), undo);
    expect(trace(modelOf(plan), 'update@a failed', 'ask')).toEqual(['update@a', 'ask', 'undo@a']);
    expect(trace(modelOf(plan), 'update@a failed', 'ask failed')).toEqual(['update@a', 'ask', '']);
  });

  test.each([
    ['when: canary.failed', [true, false, false]],
    ['when: gate.failed', [true, true, false]],
    ['when: rest.failed', [false, false, true]],
    ['when: rest.failed, require: []', [true, true, true]],
  ])('with %s, after a canary and an approval', (keywords, runs) => {
    const plan = lockstep(
      step('canary', 'a'),
      approval('gate'),
      step('rest', 'b'),
      step('undo', 'a', keywords),
    );
    const histories = [
      ['canary@a failed'],
      ['canary@a', 'gate failed'],
      ['canary@a', 'gate', 'rest@b failed'],
    ];
    expect(histories.map((events) => trace(modelOf(plan), ...events).includes('undo@a'))).toEqual(runs);
  });
});

describe('a sub-plan', () => {
  const including = (outer: boolean | undefined, inner: boolean | undefined): ModelRun =>
    modelOf(planText(outer, step('fetch', 'a, b'), 'name: sub, plan: sub'), {
      sub: planText(inner, step('stop', 'a, b'), step('start', 'a, b')),
    });
  const events = ['fetch@a', 'fetch@b', 'sub.stop@a'];
  const together = ['', 'sub.stop@a sub.stop@b'];

  test.each([
    [true, undefined, [...together, '']],
    [undefined, true, [...together, '']],
    [false, true, [...together, '']],
    [true, false, [...together, 'sub.start@a']],
    [undefined, undefined, [...together, '']],
    [false, undefined, ['sub.stop@a', 'sub.stop@b', 'sub.start@a']],
  ])('in a plan with lockstep %s, and its own %s', (outer, inner, started) => {
    expect(trace(including(outer, inner), ...events).slice(1)).toEqual(started);
  });
});

test('lockstep must be written in the plan', () => {
  const result = compiled(
    `parameters: { safe: { default: true } }\nlockstep: $safe\nsteps: [{ ${step('one', 'a')} }]`,
  );
  expect(result.ok || result.problems.map(planProblemText)).toEqual([
    'main.yaml:2: lockstep: must be true or false, not a string',
  ]);
});
