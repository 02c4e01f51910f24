import { describe, expect, test } from 'vitest';
import { compilePlan } from '../../../../src/orchestration/plans/language/index.ts';
import { planOfWork } from '../../../../src/orchestration/plans/engine/index.ts';
import {
  planProblemText,
  type KnownNode,
  type NodeRecord,
  type ParameterValue,
  type Plan,
} from '../../../../src/orchestration/plans/model/index.ts';
import { ModelRun } from '../engine/support/model.ts';

const nodeRecord = (variables: Record<string, string>): NodeRecord => ({
  version: '1',
  takes: ['apply', 'agent', 'restart', 'command', 'reboot'],
  variables,
  start: 's',
});
const nodes: readonly KnownNode[] = [
  ...['web1', 'web2', 'web3', 'web10'].map((name) => ({ name, nodeRecord: nodeRecord({ role: 'web' }) })),
  ...['db1', 'db2'].map((name) => ({ name, nodeRecord: nodeRecord({ role: 'db' }) })),
  { name: 'mon1' },
];

type Files = Readonly<Record<string, string>>;

const compiled = (files: Files, parameters: Record<string, ParameterValue> = {}) =>
  compilePlan(
    {
      read: (name) =>
        files[name] === undefined ? undefined : { file: `${name}.yaml`, content: Buffer.from(files[name]) },
    },
    'release',
    { parameters, nodes },
  );

const planOf = (files: Files, parameters?: Record<string, ParameterValue>): Plan => {
  const result = compiled(files, parameters);
  if (!result.ok) throw new Error(result.problems.map(planProblemText).join('\n'));
  return result.plan;
};

const release = `lockstep: false
description: Release the shop, the database first, then one web server at a time
parameters:
  version: { type: String }
  web: { type: TargetSpec, default: [web1, web2, web3] }
timeout: 1h
steps:
  - name: primary
    apply: profile::postgresql::primary
    targets: db1
  - name: replica
    apply: profile::postgresql::replica
    targets: db2
    require: []
    catch_errors: true
  - name: web
    apply: profile::shop
    parameters: { version: $version }
    targets: $web
    require: primary
    concurrency: 1
    check: profile::shop::healthy
    max_failures: 0
  - name: smoke
    apply: profile::shop::smoke_test
    targets: mon1
    tries: 3
    try_sleep: 10s
  - name: undo
    plan: rollback
    when: smoke.failed
`;
const rollback = `
steps:
  - name: stop
    restart: haproxy
    targets: role=web
  - name: ask
    approve: Go back?
  - name: start
    agent: { tags: [shop], environment: production }
    targets: role=web
`;

describe('a plan', () => {
  test('is flat when it is ready: with its sub-plans, parameters and targets', () => {
    const plan = planOf({ release, rollback }, { version: '2.4' });
    expect(plan).toMatchObject({ name: 'release', timeoutMs: 3_600_000 });
    expect(plan.steps.map(({ name }) => name)).toEqual([
      'primary',
      'replica',
      'web',
      'smoke',
      'undo.stop',
      'undo.ask',
      'undo.start',
    ]);
    expect(plan.steps[2]).toEqual({
      name: 'web',
      line: 16,
      listsOrder: true,
      work: {
        kind: 'apply',
        sections: [{ kind: 'class', name: 'profile::shop', parameters: { version: '2.4' } }],
      },
      targets: ['web1', 'web2', 'web3'],
      require: ['primary'],
      after: [],
      when: [],
      concurrency: 1,
      check: {
        work: {
          kind: 'apply',
          sections: [{ kind: 'class', name: 'profile::shop::healthy', parameters: {} }],
        },
        tries: 1,
        trySleepMs: 0,
      },
      maxFailures: 0,
      tries: 1,
      trySleepMs: 0,
      timeoutMs: 3_600_000,
      beginWithinMs: 600_000,
      noop: false,
      catchErrors: false,
    });
  });

  test('can have warnings, with which it runs nevertheless', () => {
    const steps = 'steps: [{ name: a, apply: a, parameters: { x: pa$$word }, targets: web1 }]';
    expect(compiled({ release: steps })).toMatchObject({
      ok: true,
      warnings: [
        {
          line: 1,
          message: 'step a, parameters, x: $$ stands for a single dollar sign: write ${$} to make that clear',
        },
      ],
    });
  });

  test('has steps that take a turn, unless the name has no value', () => {
    const turnsOf = (...turns: readonly string[]): readonly unknown[] =>
      turns.map((turn) => {
        const parameters = 'parameters: { name: { type: "Optional[String]" } }';
        const step = `{ name: a, agent: true, targets: web1, turn: ${turn} }`;
        const result = compiled({ release: `${parameters}\nsteps: [${step}]` });
        return result.ok ? result.plan.steps[0]?.turn : result.problems.map(({ message }) => message);
      });
    expect(turnsOf('galera', '{ name: galera, at_most: 2 }', '$name', '{ name: $name, at_most: 2 }')).toEqual(
      [{ name: 'galera', atMost: 1 }, { name: 'galera', atMost: 2 }, undefined, undefined],
    );
    expect(turnsOf('{ at_most: 2 }', 'a/b', '{ name: galera, at_most: 0 }')).toEqual([
      ["step a, turn: has no name: use the cluster's name, such as turn: galera"],
      ['step a, turn: a/b is not a valid turn name: use A-Z a-z 0-9 . _ ~ @ : = -'],
      ['step a, turn, at_most: must be an integer of at least 1'],
    ]);
  });

  test('can be one that is repeated on resume', () => {
    const { steps } = planOf({
      release: 'steps: [{ name: healthy, apply: shop::check, targets: web1, repeat_on_resume: true }]',
    });
    expect(steps[0]?.repeatOnResume).toBe(true);
  });

  test('needs all that a step must wait for on all nodes', () => {
    const steps = planOf({
      release: `lockstep: false
steps:
  - { name: stop, restart: shop, targets: [web1, web2, web3] }
  - { name: backup, apply: shop::backup, targets: web1 }
  - { name: migrate, apply: shop::migrate, targets: web1, wait_for_all: true }
  - { name: alone, apply: shop::check, targets: web1 }`,
    }).steps;
    expect(steps.map(({ require, waitForAll }) => [require, waitForAll])).toEqual([
      [[], undefined],
      [['stop'], undefined],
      // The backup is made on web1 alone, so it says nothing about the other nodes.
      [['stop', 'backup'], true],
      [['migrate'], undefined],
    ]);
  });

  test.each([
    ['restart: relay', { kind: 'restart' }, 120_000],
    ['restart: nginx', { kind: 'restart', service: 'nginx' }, 3_600_000],
  ] as const)('has the same time for %s as the command', (text, work, timeoutMs) => {
    const plan = planOf({ release: `steps: [{ name: restart, ${text}, targets: web1 }]` });
    const limits = { timeoutMs, beginWithinMs: 600_000 };
    expect(plan.steps).toMatchObject([limits]);
    expect(planOfWork('restart', work, ['web1'], {}).steps).toMatchObject([limits]);
  });

  test.each([
    ['2', 2],
    ['50%', 1],
    ['10 %', 0],
    ['100%', 3],
  ])('allows max_failures: %s of 3 nodes, which are %i', (text, maxFailures) => {
    const steps = `steps: [{ name: a, apply: a, targets: [web1, web2, web3], max_failures: ${text} }]`;
    expect(planOf({ release: steps }).steps).toMatchObject([{ maxFailures }]);
  });
});

test.each([
  ['is repeated on resume', ', repeat_on_resume: true', ''],
  ['says something that it asks for', ', repeat_on_resume: false', ', when: first.output != primary'],
])('in a resumed run, a step waits for an earlier one that %s', (_, first, last) => {
  const plan = planOf({
    release: `
steps:
  - { name: first, command: a, targets: web1${first} }
  - { name: between, command: b, targets: web1 }
  - { name: last, command: c, targets: web1${last} }`,
  });
  const resumes = { run: 'r0', done: { between: ['web1'] } };
  const model = new ModelRun({ plan, noop: false, skip: [], resumes });
  expect(model.go()).toEqual(['web1/first.1']);
  model.end('web1/first.1');
  expect(model.go()).toEqual(['web1/last.1']);
});

describe('a step whose command has no value', () => {
  const parameters = 'parameters: { hook: { type: "Optional[String]" } }';
  const hook = `${parameters}\nsteps: [{ name: hook, command: $hook, targets: web1 }]`;
  const around = (middle: string, last: string): Files => ({
    hook,
    release: `${parameters}
lockstep: false
steps:
  - { name: backup, command: a, targets: db1 }
  - { name: hook, ${middle} }
  - { name: wipe, command: b, targets: web1, ${last} }`,
  });

  test.each(['command: $hook, targets: web1', 'plan: hook'])('leaves no gap in the order: %s', (middle) => {
    expect(planOf(around(middle, 'require: hook')).steps).toMatchObject([
      { name: 'backup' },
      { name: 'wipe', require: ['backup'] },
    ]);
  });

  test('passes on that it waits for the step that it asks about', () => {
    const files = around('command: $hook, targets: web1, when: backup.changed', 'require: hook');
    expect(planOf(files).steps[1]).toMatchObject({ require: [], after: ['backup'] });
    const both = around('command: $hook, targets: web1, when: backup.changed', 'require: [backup, hook]');
    expect(planOf(both).steps[1]).toMatchObject({ require: ['backup'], after: [] });
  });
});

describe.each([
  ['on it', 'steps: [{ name: web, plan: three, catch_errors: true }, ASKS]', ''],
  ['around it', 'steps: [{ name: all, plan: inner, catch_errors: true }]', 'all.'],
])('a sub-plan with catch_errors %s', (_, outer, prefix) => {
  const asks = ['ok', 'failed'].map((is) => `{ name: if_${is}, command: c, targets: web1, when: web.${is} }`);
  const plan = planOf({
    release: outer.replace('ASKS', asks.join(', ')),
    inner: `steps: [{ name: web, plan: three }, ${asks.join(', ')}]`,
    three: `
steps:
  - { name: a, command: a, targets: web1, catch_errors: true }
  - { name: b, command: b, targets: web1 }
  - { name: c, command: c, targets: web1 }`,
  });

  test.each([
    ['a', 'ok'],
    ['c', 'failed'],
  ])('whose step %s fails is %s', (failing, is) => {
    const model = new ModelRun({ plan, noop: false, skip: [] });
    for (const step of ['a', 'b', 'c']) {
      const order = `web1/${prefix}web.${step}.1`;
      expect(model.go()).toEqual([order]);
      model.end(order, step === failing ? 'failed' : 'changed');
    }
    expect(model.go()).toEqual([`web1/${prefix}if_${is}.1`]);
  });
});

describe('a comparison', () => {
  const asking = (step: string): Files => ({
    release: `steps:\n  - { name: role, command: a, targets: db1, repeat_on_resume: true }\n  - { name: next, ${step} }`,
  });
  const comparing = (when: string): Files => asking(`command: b, targets: db1, when: "${when}"`);

  test.each([
    ['up and running', 'up and running'],
    ["'a.ok or b.ok'", 'a.ok or b.ok'],
    ["'=a'", '=a'],
  ])('can have the text %s', (written, text) => {
    expect(planOf(comparing(`role.output == ${written}`)).steps[1]?.only).toMatchObject([{ text }]);
  });
});

test.each([
  [
    'reboot: { back_within: 2h }\n    timeout: 1h',
    "step a, reboot, back_within: is longer than the step's timeout of 1h: increase the timeout",
  ],
  ['parameters: { x: }', undefined],
  ['concurrency: $most', undefined],
  ['reboot: { back_within: 2h }', undefined],
])('a keyword without effect causes a warning: %s', (line, message) => {
  const result = compiled({
    release: `parameters: { most: { type: "Optional[Integer]" } }
steps:
  - name: a
    apply: a
    targets: web1
    ${line}`,
  });
  expect(result).toMatchObject({ ok: true, warnings: message === undefined ? [] : [{ line: 6, message }] });
});

test('a reboot may take as long as its machine may be offline', () => {
  const backWithinMs = 2 * 3600 * 1000;
  const { steps } = planOfWork('reboot', { kind: 'reboot', backWithinMs }, ['web1'], {});
  expect(steps).toMatchObject([{ timeoutMs: backWithinMs }]);
});

test('the argument null is JSON unless the type accepts the string', () => {
  const text = `parameters: { most: { type: "Optional[Integer]", default: 1 }, word: { type: "Optional[String]" } }
steps: [{ name: a, apply: a, targets: [web1, web2], concurrency: $most, parameters: { word: $word } }]`;
  const [step] = planOf({ release: text }, { most: 'null', word: 'null' }).steps;
  expect(step?.concurrency).toBeUndefined();
  expect(JSON.stringify(step?.work)).toContain('"word":"null"');
});
