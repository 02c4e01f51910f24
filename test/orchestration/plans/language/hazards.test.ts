/** A plan that probably does not do what its author expects is refused, with a remedy that works. A safe plan is accepted. */
import { describe, expect, test } from 'vitest';
import { proved } from '../proof/support/proved.ts';
import { hazardsOf } from './support/hazards.ts';
import { planText, step } from './support/written-plans.ts';

type Steps = readonly string[];

const errorsOf = (lockstep: boolean | undefined, steps: Steps): readonly string[] =>
  hazardsOf({ main: planText(lockstep, ...steps) });

const one = 'concurrency: 1';
const check = 'check: { command: healthy }';
const failed = 'when: update.failed';

describe('consecutive limited steps', () => {
  const roll = (limit: string, ...more: Steps): Steps => [
    step('drain', "'*'", limit),
    step('update', "'*'", limit, check, ...more),
    step('enable', "'*'", limit, ...more),
  ];

  test.each([one, 'concurrency: 50%', 'turn: web'])(
    'are refused with %s, unless they are confirmed',
    (limit) => {
      for (const lockstep of [undefined, true]) {
        expect(errorsOf(lockstep, roll(limit))).toEqual([
          'main.yaml:3: step drain: its limit of 1 at a time covers only this step, so all nodes can be past it before the first has finished step enable: move these steps into a sub-plan with for_each, or confirm this with wait_for_all: true on the later ones',
        ]);
        expect(errorsOf(lockstep, roll(limit, 'wait_for_all: true'))).toEqual([]);
      }
    },
  );

  test('are accepted with lockstep: false, which a sub-plan follows', () => {
    expect(errorsOf(false, roll(one))).toEqual([]);
    const errorsIn = (lockstep: boolean | undefined): readonly string[] =>
      hazardsOf({ main: planText(lockstep, 'name: sub, plan: sub'), sub: planText(undefined, ...roll(one)) });
    expect(errorsIn(undefined)).toEqual([expect.stringContaining('sub.yaml:3: step drain')]);
    expect(errorsIn(false)).toEqual([]);
  });

  test('are accepted if they are two complete rollouts', () => {
    const reboot = `name: reboot, reboot: true, targets: '*', ${one}`;
    expect(errorsOf(true, [step('update', "'*'", one, check), reboot])).toEqual([]);
  });

  test.each<[string, Steps]>([
    [
      'they are alternatives',
      [
        step('update', 'a'),
        step('undo', "'*'", one, failed),
        step('restart', "'*'", one, 'when: update.changed'),
        step('reload', "'*'", one, 'when: update.unchanged'),
      ],
    ],
    ['their limits differ', [step('fetch', "'*'", 'concurrency: 70%'), step('restart', "'*'", one)]],
    ['their limit is all nodes', roll('concurrency: 100%')],
    ['the second is a rollback', [step('update', "'*'", one), step('undo', "'*'", one, failed)]],
    ['their nodes differ', [step('first', 'a, b', one), step('second', 'b, c', one)]],
  ])('are accepted if %s', (_, steps) => {
    expect(errorsOf(undefined, steps)).toEqual([]);
  });

  test.each([
    ['Integer[1, 5]', 'concurrency: $n', true],
    ['Integer[1, 500]', 'concurrency: $n', true],
    ['Integer[1, 5]', 'turn: { name: web, at_most: $n }', true],
    ['Integer[4, 5]', 'concurrency: $n', false],
  ])("cannot be published if a requester's %s in %s can limit them: %s", (type, limit, isRefused) => {
    const { problems } = proved(
      `parameters: { n: { type: '${type}' } }${planText(undefined, ...roll(limit))}`,
    );
    expect(problems).toEqual(isRefused ? expect.stringContaining('covers only this step') : '');
  });
});

describe('a keyword without a value', () => {
  const empty = 'has no value, so it would have no effect: give it one, or remove the keyword';
  const main = (head: string, line: string): string =>
    `${head}\nsteps:\n  - name: a\n    command: work\n    targets: a\n    ${line}`;

  test.each([
    ['', 'concurrency: # 1', 'main.yaml:6: step a, concurrency'],
    ['', 'when:', 'main.yaml:6: step a, when'],
    ['', 'check: { command: }', 'main.yaml:6: step a, check, command'],
    ['', 'env_vars: { A: }', 'main.yaml:6: step a, env_vars, A'],
    ['timeout:', '', 'main.yaml:1: timeout'],
    ['lockstep:', '', 'main.yaml:1: lockstep'],
  ])('is refused: %s%s', (head, line, place) => {
    expect(hazardsOf({ main: main(head, line) })).toEqual([`${place}: ${empty}`]);
  });

  test('is accepted if an optional parameter leaves it empty', () => {
    const head = "parameters: { most: { type: 'Optional[Integer]' } }";
    const context = { nodes: [{ name: 'a' }], parameters: { most: null } };
    expect(hazardsOf({ main: main(head, 'concurrency: $most') }, context)).toEqual([]);
  });
});
