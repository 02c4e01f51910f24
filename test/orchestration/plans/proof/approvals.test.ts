/** No value or failure leads around an approval of a published plan. */
import { expect, test } from 'vitest';
import { proofLines } from '../../../../src/orchestration/plans/analysis/index.ts';
import { proved } from './support/proved.ts';

const work = 'apply: shop, targets: web1';
const subPlans = {
  ask: 'steps: [{ name: gate, approve: Ready? }]',
  guarded: `steps: [{ name: gate, approve: Ready? }, { name: do, ${work} }]`,
};

const provedSteps = (steps: readonly string[]): ReturnType<typeof proved> =>
  proved(
    `lockstep: false
parameters: { flag: { type: Boolean }, line: { type: 'Optional[Enum[id]]' }, some: { type: 'Integer[0, 100]' } }
steps:\n${steps.map((step) => `  - { name: ${step} }\n`).join('')}`,
    { subPlans },
  );

const gate = 'gate, approve: Ready?';

test.each([
  ['does not require it', [gate, `last, ${work}, require: []`]],
  ['runs after a refusal', [gate, `last, ${work}, when: gate.failed`]],
  ['undoes a step that a refusal has skipped', [gate, `web, ${work}`, `last, ${work}, when: web.failed`]],
  [
    'only asks whether it is ok further up',
    [gate, `web, ${work}, when: gate.ok`, `last, ${work}, require: web`],
  ],
  [
    'follows one that tolerates skipped nodes',
    [gate, `web, ${work}, max_failures: 1`, `last, ${work}, require: web`],
  ],
  [
    'follows one with a percentage',
    [gate, `web, ${work}, max_failures: 100%`, `last, ${work}, require: web`],
  ],
  [
    "follows one with the requester's tolerance",
    [gate, `web, ${work}, max_failures: $some`, `last, ${work}, require: web`],
  ],
  [
    'follows one that catches errors',
    [gate, `web, ${work}, catch_errors: $flag`, `last, ${work}, require: web`],
  ],
  ['follows an approval with a condition', [`look, ${work}`, `${gate}, when: look.changed`, `last, ${work}`]],
  ['only reports what would change', [gate, `last, ${work}, noop: true, require: []`]],
  ['requires only the first of two', [gate, 'second, approve: Really?', `last, ${work}, require: gate`]],
])('a step below an approval is refused if it %s', (_, steps) => {
  expect(provedSteps(steps).problems).toMatch(
    /^p.yaml:\d: step last: can run although \S+ was not approved: [^\n]+$/,
  );
});

test.each([
  ['follows it', [gate, `last, ${work}`]],
  ['asks whether it is ok', [gate, `last, ${work}, when: gate.ok`]],
  [
    'undoes a step only after an approval',
    [gate, `web, ${work}`, `last, ${work}, when: web.failed, require: gate`],
  ],
  ['follows all steps above', [gate, `web, ${work}, max_failures: 1`, `last, ${work}`]],
  [
    'follows a step that may have no command',
    [gate, 'web, command: $line, targets: web1', `last, ${work}, require: web`],
  ],
  [
    'follows a step that may be left out',
    [gate, `a, ${work}`, `b, ${work}, when: a.changed, require: a`, `last, ${work}, require: b`],
  ],
])('a step is guarded if it %s', (_, steps) => {
  expect(provedSteps(steps).proof?.steps.find(({ name }) => name === 'last')?.approvals).toEqual(['gate']);
});

test('in lockstep, an approval guards the steps with conditions below it', () => {
  const { proof } = proved(`
steps:
  - { name: ${gate} }
  - { name: web, ${work} }
  - { name: restart, ${work}, when: web.changed }
  - { name: undo, ${work}, when: web.failed }`);
  expect(proof?.steps.map(({ approvals }) => approvals.join())).toEqual(['', 'gate', 'gate', 'gate']);
});

test('an approval in a sub-plan with a condition guards the steps that share the condition', () => {
  const { proof } = provedSteps([`web, ${work}`, 'undo, plan: guarded, when: web.failed']);
  expect(proof && proofLines(proof)).toEqual(
    expect.arrayContaining([
      'No value or failure leads around the approval undo.gate to: undo.do.',
      'These steps run without an approval: web.',
    ]),
  );
});

test('an approval is asked also in a sub-plan with noop, and its refusal cannot be caught', () => {
  expect(provedSteps(['ask, plan: ask, noop: $flag', `last, ${work}`]).proof?.steps[1]?.approvals).toEqual([
    'ask.gate',
  ]);
  expect(provedSteps(['ask, plan: ask, catch_errors: $flag']).problems).toContain('catch_errors');
});

test.each(['roles: [$line]', 'users: $line', 'count: $some', 'requester: $flag'])(
  'the requester cannot influence %s',
  (rule) => {
    expect(provedSteps([`gate, approve: { question: Ready?, ${rule} }`]).problems).toContain(
      'must not decide this',
    );
  },
);

test('the report says plainly that the requester may answer', () => {
  const { proof } = provedSteps(['gate, approve: { question: Ready?, requester: true }', `web, ${work}`]);
  expect(proof && proofLines(proof)).toContain('The requester may answer the approval gate.');
});

test('the report says plainly that a plan has no approval', () => {
  const { proof } = provedSteps([`web, ${work}`]);
  expect(proof && proofLines(proof)).toContain('There is no approval: every request runs at once.');
});
