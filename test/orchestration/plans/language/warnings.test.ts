/** A plan that probably does not do what its author expects gets a warning with a remedy that works. A safe plan gets none. */
import { describe, expect, test } from 'vitest';
import {
  compilePlan,
  nodesWithoutCluster,
  planProblemText,
  provePlan,
} from '../../../../src/orchestration/plans/index.ts';
import { accepted, approval, planText, step } from './support/written-plans.ts';

type Steps = readonly string[];

const warningsOf = (lockstep: boolean | undefined, steps: Steps): readonly string[] =>
  accepted(planText(lockstep, ...steps)).warnings.map(planProblemText);

const one = 'concurrency: 1';
const check = 'check: { command: healthy }';
const stops = 'max_failures: 0';
const failed = 'when: update.failed';

/** The remedy is added to the last step. */
const dangerous: readonly (readonly [what: string, steps: Steps, warning: string, remedy: string])[] = [
  [
    'a condition passes an approval',
    [step('config', 'a'), approval('gate'), step('restart', 'a', 'when: config.changed')],
    'main.yaml:5: step restart, when: replaces the dependency on the steps above, so this step can run although gate has not been approved',
    'require: gate',
  ],
  [
    'a condition passes other steps',
    [
      step('config', 'a'),
      step('backup', 'b'),
      step('migrate', 'b'),
      step('restart', 'a', 'when: config.changed'),
    ],
    'can run before step migrate has succeeded',
    'require: migrate',
  ],
  [
    'a refusal starts a rollback',
    [approval('gate'), step('update', 'a'), step('undo', 'a', failed)],
    'can run although gate has not been approved',
    'require: gate',
  ],
  [
    'a rollback passes its own approval',
    [step('update', 'a'), approval('ask', failed), step('undo', 'a', failed)],
    'can run although ask has not been approved',
    'require: ask',
  ],
  [
    'the steps of a rollback race',
    [step('update', 'a'), step('restore', 'a', failed), step('start', 'a', failed)],
    'can run before step restore has succeeded',
    'require: restore',
  ],
  [
    'a failed check rolls on',
    [step('roll', "'*'", one, check)],
    'main.yaml:3: step roll, check: a failure does not stop the next nodes',
    stops,
  ],
  [
    'the listed order is not kept',
    [step('fetch', "'*'"), step('restart', 'b, a', one, stops)],
    'step restart, targets: the nodes start in the order in which they finish step fetch',
    'wait_for_all: true',
  ],
  [
    'one member overtakes a limited step',
    [step('roll', "'*'", one), step('finish', 'a')],
    'step finish: can start while step roll is still working on other nodes',
    'wait_for_all: true',
  ],
  [
    'one member overtakes a limited step further up',
    [step('roll', "'*'", 'turn: db'), step('tidy', "'*'"), step('finish', 'a')],
    'step finish: can start while step roll is still working on other nodes',
    'wait_for_all: true',
  ],
  [
    'the leader overtakes the replicas',
    [
      step('role', "'*'"),
      step('replicas', "'*'", one, 'when: role.output == replica'),
      step('leader', "'*'", 'when: role.output == leader'),
    ],
    'step leader: can start while step replicas is still working on other nodes',
    'wait_for_all: true',
  ],
];

describe.each(dangerous)('if %s', (_, steps, warning, remedy) => {
  test('the plan gets one warning, which names the remedies', () => {
    const [text, ...others] = warningsOf(undefined, steps);
    expect(others).toEqual([]);
    for (const part of [warning, 'set lockstep: true', `add ${remedy}`]) expect(text).toContain(part);
  });

  test('each remedy, and lockstep: false, removes the warning', () => {
    expect(warningsOf(undefined, steps.with(-1, `${steps.at(-1)}, ${remedy}`))).toEqual([]);
    expect(warningsOf(true, steps)).toEqual([]);
    expect(warningsOf(false, steps)).toEqual([]);
  });

  test('a sub-plan follows the plan that includes it', () => {
    const warningsIn = (lockstep: boolean | undefined): readonly string[] =>
      accepted(planText(lockstep, 'name: sub, plan: sub'), {
        sub: planText(undefined, ...steps),
      }).warnings.map(planProblemText);
    expect(warningsIn(undefined)).toEqual([expect.stringContaining(warning.replace('main.', 'sub.'))]);
    expect([warningsIn(true), warningsIn(false)]).toEqual([[], []]);
  });
});

test.each<[string, Steps]>([
  [
    'a restart after a change',
    [step('fetch', 'b'), step('config', 'a'), step('restart', 'a', 'when: config.changed')],
  ],
  ['a rollback', [step('update', 'a'), step('smoke', 'b'), step('undo', 'a', failed)]],
  ['a rollback before a promotion', [step('update', 'a'), approval('promote'), step('undo', 'a', failed)]],
  ['a rollback and a message', [step('update', 'a'), step('undo', 'a', failed), step('tell', 'b', failed)]],
  [
    'a rollback that asks first',
    [approval('gate'), step('update', 'a'), approval('ask', failed), step('undo', 'a', 'when: ask.ok')],
  ],
  ['a step for a refusal', [approval('gate'), step('tell', 'a', 'when: gate.failed')]],
  [
    'alternatives',
    [
      step('update', 'a'),
      step('undo', "'*'", one, failed),
      step('restart', "'*'", one, 'when: update.changed'),
      step('reload', "'*'", one, 'when: update.unchanged'),
    ],
  ],
  ['a branch', [step('one', 'a'), step('two', 'b', 'require: []'), step('last', 'b', 'when: two.changed')]],
  ['a check on all nodes at once', [step('roll', 'a, b', 'concurrency: 2', check)]],
  ['a check in a turn', [step('roll', "'*'", 'turn: db', check)]],
  ['a check after a reboot', [step('roll', "'*'", one, 'reboot: true', check)]],
  ['a pattern, which lists no order', [step('fetch', "'*'"), step('restart', "'*', not d", one)]],
  ['an order after an approval', [step('fetch', "'*'"), approval('gate'), step('restart', 'b, a', one)]],
  ['an order after a step on one node', [step('fetch', 'a'), step('restart', 'b, a', one)]],
  ['a canary before the rest', [step('canary', 'a'), step('rest', "'*'", one)]],
  ['a step on another node', [step('roll', 'a, b, c', one), step('smoke', 'd'), step('finish', 'a')]],
  ['a step on all members', [step('roll', "'*'", one), step('tidy', "'*'")]],
  ['a throttled download', [step('fetch', "'*'", 'concurrency: 3'), step('restart', "'*'", one)]],
  ['a limited rollback', [step('update', "'*'", one), step('undo', "'*'", one, failed)]],
  ['two clusters', [step('first', 'a, b', one), step('second', 'c, d', one)]],
])('no warning for %s', (_, steps) => {
  expect(warningsOf(undefined, steps)).toEqual([]);
});

describe('consecutive limited steps', () => {
  const roll = (...more: Steps): Steps => [
    step('drain', "'*'", one),
    step('update', "'*'", one, stops, check, ...more),
    step('enable', "'*'", one, ...more),
  ];

  test.each([undefined, true])('get a warning with lockstep %s', (lockstep) => {
    expect(warningsOf(lockstep, roll())).toEqual([
      'main.yaml:3: step drain: its limit of 1 at a time covers only this step, so all nodes can be past it before the first has finished step enable: move these steps into a sub-plan with for_each, or confirm this with wait_for_all: true on the later ones',
    ]);
    expect(warningsOf(lockstep, roll('wait_for_all: true'))).toEqual([]);
  });

  test('get none with lockstep: false', () => {
    expect(warningsOf(false, roll())).toEqual([]);
  });

  test('get none if they are two complete rollouts that cannot overlap', () => {
    const steps = [
      step('update', "'*'", one, stops, check),
      `name: reboot, reboot: true, targets: '*', ${one}`,
    ];
    expect(warningsOf(true, steps)).toEqual([]);
    expect(warningsOf(undefined, steps)).toHaveLength(1);
  });
});

test('lockstep warns that a node whose failure was tolerated continues', () => {
  const steps = (...more: Steps): Steps => [
    step('update', 'a, b', 'max_failures: 1'),
    step('smoke', 'c'),
    step('enable', 'a, b', ...more),
  ];
  expect(warningsOf(true, steps())).toEqual([
    expect.stringContaining('step enable: also runs on the nodes whose failure step update tolerates'),
  ]);
  for (const choice of [true, false]) expect(warningsOf(true, steps(`wait_for_all: ${choice}`))).toEqual([]);
  expect(warningsOf(undefined, steps())).toEqual([]);
});

describe('without the real nodes in the steps', () => {
  const sourcesOf = (...steps: Steps): Parameters<typeof compilePlan>[0] => ({
    read: () => ({ file: 'main.yaml', content: Buffer.from(planText(undefined, ...steps)) }),
  });

  test('a selector is taken for several nodes offline', () => {
    const warningCount = (targets: string): number | false => {
      const sources = sourcesOf(step('roll', targets, one, check));
      const result = compilePlan(sources, 'main', { parameters: {}, nodes: nodesWithoutCluster });
      return result.ok && result.warnings.length;
    };
    expect(['web*', 'role=web', 'web1.example.com'].map(warningCount)).toEqual([1, 1, 0]);
  });

  test.each(dangerous.filter(([, steps]) => !steps.join().includes('approve')))(
    'publishing warns if %s',
    (_, steps) => {
      const nodes = ['a', 'b', 'c', 'd'].map((name) => ({ name }));
      const proved = provePlan(sourcesOf(...steps), 'main', { fixed: {}, nodes });
      expect((proved.ok ? proved.warnings : proved.problems).map(planProblemText)).toEqual(
        warningsOf(undefined, steps),
      );
    },
  );
});
