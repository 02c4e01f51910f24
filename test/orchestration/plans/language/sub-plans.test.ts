/** The compiler, the stored form and the engine together must do what a naive interpreter of nested plans does. */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { writePlan } from '../../../../src/cli/runs/plan-outline.ts';
import { planNet } from '../../../../src/orchestration/plans/analysis/index.ts';
import { planProblemText, type PlanRun } from '../../../../src/orchestration/plans/model/index.ts';
import { planView, resumedRun, withUsualNeeds } from '../../../../src/orchestration/plans/engine/index.ts';
import { readPlanRun, writePlanRun } from '../../../../src/orchestration/plans/records/index.ts';
import type { CompiledPlan } from '../../../../src/orchestration/plans/language/index.ts';
import { shortOrLong } from '../../../support/length.ts';
import { ModelRun } from '../engine/support/model.ts';
import { compiledDespiteHazards } from '../support/despite-hazards.ts';
import {
  changedIn,
  doneAfter,
  interpret,
  type End,
  type History,
  type Item,
} from './support/nested-interpreter.ts';
import { filesOf, nodeNames, plansWithImpliedNeeds, runnablePlans } from './support/nested-plans.ts';

const numRuns = shortOrLong(150, 1500);

const compiled = (files: Readonly<Record<string, string>>): CompiledPlan =>
  compiledDespiteHazards(files, 'main', { parameters: {}, nodes: nodeNames.map((name) => ({ name })) });

const runOf = (files: Readonly<Record<string, string>>): PlanRun => {
  const result = compiled(files);
  if (!result.ok) throw new Error(result.problems.map(planProblemText).join('\n'));
  return { plan: result.plan, noop: false, skip: [] };
};

/** The engine with a stored run. Tasks are named as in the interpreter. */
class Engine {
  readonly model: ModelRun;
  readonly tasks = new Map<string, End | 'running'>();

  constructor(run: PlanRun) {
    const stored = readPlanRun(writePlanRun(run));
    if (!stored.ok) throw new Error(stored.problem);
    expect(stored.value).toEqual(run);
    this.model = new ModelRun(stored.value);
  }

  /** Starts the tasks that are due, and returns them. */
  start(): readonly string[] {
    const orders = this.model.go().map((order) => order.replace(/^(.*)\/(.*)\.1$/, '$2@$1'));
    const questions = planView(this.model).steps.flatMap(({ name, asks }) => (asks ? `${name}@` : []));
    const started = [...orders, ...questions.filter((task) => !this.tasks.has(task))];
    for (const task of started) this.tasks.set(task, 'running');
    return started.toSorted();
  }

  get running(): readonly string[] {
    return [...this.tasks.keys()].filter((task) => this.tasks.get(task) === 'running');
  }

  finish(task: string, end: End): void {
    const [step = '', node = ''] = task.split('@');
    if (node === '') this.model.approvals.set(step, end === 'failed' ? { refused: 'no' } : 'approved');
    else this.model.end(`${node}/${step}.1`, end);
    this.tasks.set(task, node === '' && end === 'changed' ? 'unchanged' : end);
  }
}

/** Which running task finishes next, and how. When the list is used up, the rest succeed. */
type Events = readonly (readonly [which: number, end: End])[];
const events: fc.Arbitrary<Events> = fc.array(
  fc.tuple(fc.nat(5), fc.constantFrom('changed', 'unchanged', 'failed')),
  { maxLength: 30, size: 'max' },
);

const play = (engine: Engine, list: Events, start: () => void): void => {
  for (let index = 0; ; index += 1) {
    start();
    const [which, end] = list[index] ?? [0, 'changed'];
    const task = engine.running[which % engine.running.length];
    if (task === undefined) return;
    engine.finish(task, end);
  }
};

/** Starts what the engine starts, all of which the interpreter must allow. Returns what the engine should have started, too. */
const missedBy = (
  engine: Engine,
  items: readonly Item[],
  before: Pick<History, 'done' | 'changed'>,
): readonly string[] => {
  const history = { tasks: new Map(engine.tasks), ...before, skip: engine.model.run.skip };
  const early = interpret(items, history, 'early').due;
  const late = interpret(items, history, 'late').due;
  const started = engine.start();
  const tooEarly = started.filter((task) => !early.includes(task) && !late.includes(task));
  expect(tooEarly, `started after ${JSON.stringify([...before.done, ...history.tasks])}`).toEqual([]);
  return early.filter((task) => late.includes(task) && !started.includes(task));
};

/** After each event both start the same tasks, and at the end they have the same results. */
const compare = (items: readonly Item[], run: PlanRun, list: Events) => {
  const engine = new Engine(run);
  const done = new Set<string>();
  play(engine, list, () =>
    expect(missedBy(engine, items, { done }), `due after ${JSON.stringify([...engine.tasks])}`).toEqual([]),
  );
  const interpreted = interpret(items, { tasks: engine.tasks, done, skip: run.skip }, 'early');
  const { result } = engine.model;
  const { steps, outcome } = interpreted;
  expect(Object.fromEntries(result?.steps.map((step) => [step.name, step.outcome]) ?? [])).toEqual(
    Object.fromEntries([...steps].map(([name, { end }]) => [name, end === 'omitted' ? 'skipped' : end])),
  );
  expect(result?.outcome).toBe(outcome);
  return { result: result ?? { outcome: 'failed', steps: [] }, interpreted };
};

/** A counterexample is shown as its files. */
const plans = runnablePlans.map((items) => {
  const files = filesOf(items, 'main', false);
  const text = Object.entries(files).map(([name, file]) => `\n# ${name}\n${file}`);
  return { items, files, [fc.toStringMethod]: () => text.join('') };
});

describe('random nested plans', { timeout: 100_000 + 200 * numRuns }, () => {
  test('run like the reference interpreter', async () => {
    await fc.assert(
      fc.property(plans, events, ({ items, files }, list) => void compare(items, runOf(files), list)),
      { numRuns },
    );
  });

  test('run like the reference interpreter when steps are skipped', async () => {
    await fc.assert(
      fc.property(plans, events, fc.array(fc.nat(20), { maxLength: 3 }), ({ items, files }, list, places) => {
        const run = runOf(files);
        const skip = places.flatMap((place) => run.plan.steps[place % run.plan.steps.length]?.name ?? []);
        compare(items, { ...run, skip }, list);
      }),
      { numRuns },
    );
  });

  test('pass on the needs that the compiler has omitted from a skipped step', async () => {
    const skips = fc.subarray(['s1', 's2', 's3'], { maxLength: 2 });
    await fc.assert(
      fc.property(plansWithImpliedNeeds, events, skips, (items, list, names) => {
        const skip = [...new Set([...names, `s${items.length - 2}`])];
        compare(items, { ...runOf(filesOf(items, 'main', false)), skip }, list);
      }),
      { numRuns: 2 * numRuns },
    );
  });

  test('run the same with the needs that reports show, unless a step is skipped', async () => {
    await fc.assert(
      fc.property(plansWithImpliedNeeds, events, (items, list) => {
        const run = runOf(filesOf(items, 'main', false));
        compare(items, { ...run, plan: { ...run.plan, steps: withUsualNeeds(run.plan) } }, list);
      }),
      { numRuns },
    );
  });

  test('resume with what is left, and start nothing before what it requires', async () => {
    await fc.assert(
      fc.property(plans, events, events, ({ items, files }, first, second) => {
        const run = runOf(files);
        const { result, interpreted } = compare(items, run, first);
        const done = doneAfter(interpreted);
        const resumed = resumedRun(run, 'r0', result);
        const kept = Object.entries(resumed.resumes?.done ?? {});
        expect(new Set(kept.flatMap(([step, nodes]) => nodes.map((node) => `${step}@${node}`)))).toEqual(
          done,
        );
        // The engine may also wait for what a finished step had required, so it can be later than the interpreter.
        const engine = new Engine(resumed);
        const before = { done, changed: changedIn(interpreted) };
        play(engine, second, () => missedBy(engine, items, before));
        expect(engine.model.result).toBeDefined();
        if (engine.model.result?.steps.every(({ leftOut }) => Object.keys(leftOut).length === 0))
          expect(missedBy(engine, items, before)).toEqual([]);
      }),
      { numRuns },
    );
  });
});

/** What the random plans have found, and what is too rare for a short search. */
describe('a plan', () => {
  const filesWith = (plans: Readonly<Record<string, readonly string[]>>): Record<string, string> =>
    Object.fromEntries(
      Object.entries(plans).map(([name, steps]) => [
        name,
        `parameters: { hook: { type: "Optional[String]" } }\nsteps: [{ ${steps.join(' }, { ')} }]\nlockstep: false`,
      ]),
    );
  const step = (name: string, targets: string, ...more: readonly string[]): string =>
    [`name: ${name}`, 'command: work', `targets: [${targets}]`, ...more].join(', ');
  const caught = 'catch_errors: true';

  /** Finishes one task after the other. Returns what has started at the beginning, and after each of them. */
  const trace = (run: PlanRun, ...ends: readonly `${string} ${End}`[]): readonly string[] => {
    const engine = new Engine(run);
    const started = [engine.start().join()];
    for (const [task = '', end] of ends.map((text) => text.split(' '))) {
      engine.finish(task, end as End);
      started.push(engine.start().join());
    }
    return started;
  };

  describe.each(['', `, ${caught}`])('that asks about a sub-plan%s', (flag) => {
    const asking = (...sub: readonly string[]): PlanRun =>
      runOf(
        filesWith({
          main: [
            `name: sub, plan: sub${flag}`,
            ...['ok', 'failed'].map((is) => step(is, 'c', `when: sub.${is}`)),
          ],
          sub,
        }),
      );

    test('waits for its caught steps, too', () => {
      const run = asking(step('work', 'a'), step('tidy', 'b', 'require: []', caught));
      expect(trace(run, 'sub.work@a failed', 'sub.tidy@b changed').slice(1)).toEqual(['', 'failed@c']);
      expect(trace(run, 'sub.work@a changed', 'sub.tidy@b failed').slice(1)).toEqual(['', 'ok@c']);
    });

    test('finds it ok if its fallback was not needed', () => {
      const run = asking(step('try', 'a', caught), step('fallback', 'a', 'when: try.failed'));
      expect(trace(run, 'sub.try@a changed')).toEqual(['sub.try@a', 'ok@c']);
    });

    test('finds it ok if its only step fails and is caught', () => {
      expect(trace(asking(step('try', 'a', caught)), 'sub.try@a failed')).toEqual(['sub.try@a', 'ok@c']);
    });
  });

  test.each(['require: sub', 'when: sub.ok'])(
    'does not continue with %s after a sub-plan that never started, even if that catches all errors',
    (keyword) => {
      const main = [step('backup', 'a'), 'name: sub, plan: sub', step('wipe', 'c', keyword)];
      const run = runOf(filesWith({ main, sub: [step('one', 'b', caught), step('two', 'b', caught)] }));
      expect(trace(run, 'backup@a failed')).toEqual(['backup@a', '']);
    },
  );

  test('does not treat a step as failed while it may still be skipped', () => {
    const main = [
      step('one', 'a'),
      step('two', 'b', 'require: []'),
      step('maybe', 'a', 'require: one', 'when: two.changed'),
      step('undo', 'c', 'when: maybe.failed'),
    ];
    const run = runOf(filesWith({ main }));
    expect(trace(run, 'one@a failed', 'two@b unchanged').slice(1)).toEqual(['', '']);
    expect(trace(run, 'one@a failed', 'two@b changed').slice(1)).toEqual(['', 'undo@c']);
  });

  test('keeps the order on a node when a step in between is skipped', () => {
    const main = [step('stop', 'b, c'), step('skipped', 'c'), step('other', 'b'), step('start', 'c')];
    const run = { ...runOf(filesWith({ main })), skip: ['skipped'] };
    expect(trace(run, 'stop@b changed', 'other@b changed', 'stop@c changed').slice(1)).toEqual([
      'other@b',
      '',
      'start@c',
    ]);
  });

  describe.each([
    ['skipped', [], ['gone']],
    ['ruled out by its condition', ['when: probe.changed'], []],
  ])('whose step requires one that is %s', (_how, condition, skip) => {
    const main = [
      step('probe', 'a'),
      step('stop', 'b, c', 'require: []'),
      step('gone', 'a', 'require: stop', ...condition),
      step('next', 'c', 'require: gone'),
      step('last', 'c', 'require: [gone, next]', 'wait_for_all: true'),
    ];

    test.each([
      ['changed', 'last@c'],
      ['failed', ''],
    ] as const)('waits for all that this one required, until it has %s', (end, started) => {
      const run = { ...runOf(filesWith({ main })), skip };
      const ends = ['probe@a unchanged', 'stop@c changed', 'next@c changed', `stop@b ${end}`] as const;
      expect(trace(run, ...ends).slice(2)).toEqual(['next@c', '', started]);
    });
  });

  test.each([
    [[], ['next']],
    [['when: probe.changed'], ['gone', 'next']],
  ])('shows the need for a step in between only if that has a condition: %j', (condition, shown) => {
    const main = [
      step('probe', 'a'),
      step('stop', 'b, c', 'require: []'),
      step('gone', 'a', 'require: stop', ...condition),
      step('next', 'c', 'require: gone'),
      step('last', 'c', 'require: [gone, next]', 'wait_for_all: true'),
    ];
    expect(withUsualNeeds(runOf(filesWith({ main })).plan).at(-1)?.require).toEqual(shown);
  });

  test('shows a need that a condition passes on', () => {
    const main = [
      step('first', 'a, b'),
      step('next', 'a'),
      step('gone', 'a', 'require: [first, next]', 'when: next.changed'),
      step('last', 'c', 'require: gone'),
    ];
    expect(withUsualNeeds(runOf(filesWith({ main })).plan)[2]?.require).toEqual(['first', 'next']);
  });

  test('in lockstep lists a need once, even if the needed step follows one that tolerates failures', () => {
    const main = [
      step('backup', 'a, b', 'max_failures: 1'),
      step('build', 'c'),
      'name: sub, plan: sub, require: build',
    ];
    const files = Object.entries(filesWith({ main, sub: [step('one', 'c'), step('two', 'c')] }));
    const inLockstep = files.map(([name, text]) => [name, text.replace('lockstep: false', '')] as const);
    const { plan } = runOf(Object.fromEntries(inLockstep));
    expect(plan.steps.map(({ require }) => require)).toEqual([[], ['backup'], ['build'], ['sub.one']]);
  });

  test.each([
    ['nothing', []],
    ['a step on another node', [step('last', 'c')]],
    ['a cleanup on another node', [step('last', 'c', 'always: true')]],
    ['a step on the same nodes that requires only the last', [step('last', 'a, b', 'require: s3')]],
  ])('keeps one need for each step of a tolerant chain that is followed by %s', (_what, rest) => {
    const chain = [0, 1, 2, 3].map((index) => step(`s${index}`, 'a, b', 'max_failures: 1'));
    const { plan } = runOf(filesWith({ main: [...chain, ...rest] }));
    expect(plan.steps.slice(0, 4).map(({ require }) => require)).toEqual([[], ['s0'], ['s1'], ['s2']]);
  });

  describe('whose skipped step requires one directly and through another', () => {
    const runWith = (next: string, skipped: string): PlanRun => {
      const main = [
        step('first', 'a, b'),
        next,
        step('gone', skipped, 'require: [first, next]'),
        step('last', 'c', 'require: gone'),
      ];
      return { ...runOf(filesWith({ main })), skip: ['gone'] };
    };

    test('stops after a failure that the step in between tolerates', () => {
      const run = runWith(step('next', 'a, b', 'max_failures: 1'), 'a, b');
      const started = trace(run, 'first@a failed', 'first@b changed', 'next@b changed');
      expect(started.slice(1)).toEqual(['', 'next@b', '']);
    });

    test('does not show in its outline or its net the need that only a skip uses', () => {
      const { plan } = runWith(step('next', 'a'), 'a');
      let text = '';
      writePlan({ write: (more: string) => (text += more) }, plan);
      expect(text).toMatch(/^gone +run work +next +a$/m);
      const readByGone = planNet(plan).net.places.filter(({ id }) => /yes for gone/.test(id));
      expect(readByGone.map(({ id }) => id.split('/')[0])).toEqual(['next']);
    });

    test('waits for all nodes if its heir does', () => {
      const main = [
        step('first', 'a, b'),
        step('next', 'a'),
        step('gone', 'a'),
        step('last', 'a', 'require: gone', 'wait_for_all: true'),
      ];
      const run = { ...runOf(filesWith({ main })), skip: ['gone'] };
      const started = trace(run, 'first@a changed', 'next@a changed', 'first@b changed');
      expect(started.slice(1)).toEqual(['next@a', '', 'last@a']);
    });

    test.each(['gone', 'also'])(
      'asks for success, although a cleanup that requires %s waits for the same steps',
      (required) => {
        const main = [
          step('first', 'a, b'),
          step('next', 'a'),
          step('gone', 'a'),
          step('also', 'a', 'require: gone'),
          step('last', 'c', `require: ${required}`, 'always: true'),
        ];
        const run = { ...runOf(filesWith({ main })), skip: ['gone', 'also'] };
        const started = trace(run, 'first@a changed', 'next@a changed', 'first@b failed');
        expect(started.slice(1)).toEqual(['next@a', '', '']);
      },
    );

    test('passes the need on through a second skipped step', () => {
      const main = [
        step('first', 'a, b'),
        step('next', 'a'),
        step('gone', 'a'),
        step('also', 'a', 'require: gone'),
        step('last', 'c', 'require: also'),
      ];
      const run = { ...runOf(filesWith({ main })), skip: ['gone', 'also'] };
      const started = trace(run, 'first@a changed', 'next@a changed', 'first@b changed');
      expect(started.slice(1)).toEqual(['next@a', '', 'last@c']);
    });

    test('waits for the nodes that the step in between lacks', () => {
      const run = runWith(step('next', 'a'), 'a');
      const started = trace(run, 'first@a changed', 'next@a changed', 'first@b changed');
      expect(started.slice(1)).toEqual(['next@a', '', 'last@c']);
    });
  });

  test.each([[[]], [['tidy']]])(
    'passes a caught step once a failure has ruled it out (skipped: %j)',
    (skip) => {
      const main = [
        step('slow', 'c'),
        step('broken', 'b', 'require: []'),
        step('join', 'c'),
        step('tidy', 'b', caught),
        step('last', 'c', 'require: tidy'),
      ];
      const run = { ...runOf(filesWith({ main })), skip };
      expect(trace(run, 'broken@b failed')).toEqual(['broken@b,slow@c', 'last@c']);
    },
  );

  test('keeps the order when it is resumed and a step in between is done', () => {
    const run = runOf(filesWith({ main: [step('install', 'a'), step('other', 'b'), step('smoke', 'a')] }));
    const resumed = { ...run, resumes: { run: 'r0', done: { other: ['b'] } } };
    expect(trace(resumed, 'install@a changed')).toEqual(['install@a', 'smoke@a']);
    expect(trace(resumed, 'install@a failed')).toEqual(['install@a', '']);
  });

  test('does not pass a step that is done while its condition is open again', () => {
    const main = [step('one', 'a'), step('two', 'b', 'when: one.ok'), step('three', 'b', 'require: two')];
    const resumed = { ...runOf(filesWith({ main })), resumes: { run: 'r0', done: { two: ['b'] } } };
    expect(trace(resumed, 'one@a changed')).toEqual(['one@a', 'three@b']);
  });

  test('does not pass such a step either when the next one is done, too', () => {
    const main = [step('one', 'a'), step('two', 'b', 'when: one.ok'), step('three', 'c', 'require: two')];
    const run = runOf(filesWith({ main: [...main, step('four', 'b', 'require: [two, three]')] }));
    const resumed = { ...run, resumes: { run: 'r0', done: { two: ['b'], three: ['c'] } } };
    expect(trace(resumed, 'one@a changed')).toEqual(['one@a', 'four@b']);
  });

  test('does not forget the failure of a node after a step with wait_for_all', () => {
    const main = [
      step('one', 'a, b', 'max_failures: 1'),
      step('two', 'a, b', 'wait_for_all: true'),
      step('three', 'a, b'),
    ];
    const ends = ['one@a failed', 'one@b changed', 'two@a changed', 'two@b changed'] as const;
    expect(trace(runOf(filesWith({ main })), ...ends).slice(3)).toEqual(['', 'three@b']);
  });

  test('cannot ask about a sub-plan that has nothing to do', () => {
    const main = ['name: sub, plan: sub', step('next', 'a', 'when: sub.ok')];
    const result = compiled(filesWith({ main, sub: ['name: hook, command: $hook, targets: a'] }));
    expect(result.ok || result.problems.map(planProblemText)).toEqual([
      expect.stringMatching(/^main.yaml:2: step next, when: step sub .* its command has no value/),
    ]);
  });

  test('applies the timeout and noop of a sub-plan at every depth', () => {
    const files = filesWith({
      main: ['name: outer, plan: outer, noop: true'],
      outer: ['name: inner, plan: inner'],
      inner: [step('work', 'a')],
    });
    const { plan } = runOf({ ...files, outer: `timeout: 5m\n${files['outer']}` });
    expect(plan.steps).toMatchObject([{ name: 'outer.inner.work', timeoutMs: 300_000, noop: true }]);
  });
});
