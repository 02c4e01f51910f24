/** Every stored form of the envelope opens, and one with an unknown feature makes its run wait. */
import { expect, test } from 'vitest';
import { decide } from '../../../../src/orchestration/plans/engine/index.ts';
import { readPlanRun, writePlanRun } from '../../../../src/orchestration/plans/records/index.ts';
import type { PlanRun, Step } from '../../../../src/orchestration/plans/model/index.ts';
import { LongNumber } from '../../../../src/orchestration/plans/model/parameters/parameter-values.ts';
import { inEnvelope } from '../../../../src/orchestration/plans/records/envelope.ts';
import { planOf, runOf, stepOf } from '../engine/support/plans.ts';

const withStep = (fields: Partial<Step>): PlanRun => runOf(planOf(stepOf('first'), stepOf('web', fields)));
const withWork = (work: Step['work']): PlanRun =>
  withStep({ work, ...(work.kind === 'approve' && { targets: [] }) });
const storedText = (run: PlanRun): string => Buffer.from(writePlanRun(run)).toString();

const digest = 'a'.repeat(64);
const plain = withStep({});
const command = { kind: 'command', command: 'id' } as const;
const script = { kind: 'script', name: 'a.sh', arguments: [], sum: digest } as const;
const programs = [{ file: 'a/tasks/init.sh', needs: [], input: 'stdin', files: [] }] as const;
const task = { kind: 'task', name: 'a', parameters: {}, programs, sums: {} } as const;
const sections = [{ kind: 'class', name: 'a', parameters: {} }] as const;
const rule = { users: [], roles: [], count: 2, requesterMayAnswer: false };
const signedPlan = { place: { digest, parts: 1, secret: 's' }, step: 'web', parameters: {} };

/** As releases up to 0.5 have stored a run. */
const enveloped = (run: PlanRun, requires: string, prefix: string): string => {
  const envelope = inEnvelope(run.plan, '', [requires]);
  return JSON.stringify({ ...envelope, plan: { ...envelope.plan, description: prefix + storedText(run) } });
};

const cases: readonly (readonly [requires: string, prefix: string, run: PlanRun])[] = [
  ['only_compile', '', withWork({ kind: 'agent', tags: [], onlyCompile: true })],
  ['programs', '', withWork(command)],
  ['programs', '', withWork(script)],
  ['programs', '', withWork(task)],
  ['reboots', '', withStep({ reboot: { kind: 'reboot', backWithinMs: 1 } })],
  ['repeat_on_resume', '', withStep({ repeatOnResume: true })],
  ['step_values', '', withStep({ values: [{ step: 'first', path: [], parameter: 'a' }] })],
  ['turns', '', withStep({ turn: { name: 'db', atMost: 1 } })],
  ['wait_for_all', '', withStep({ waitForAll: true })],
  ['windows', '', { ...plain, untilMs: 1 }],
  [
    'apply_environment',
    ' ',
    withStep({ check: { work: { kind: 'apply', sections, environment: 'test' }, tries: 1, trySleepMs: 0 } }),
  ],
  ['env_vars, programs', ' ', withWork({ ...command, envVars: { A: 'b' } })],
  ['programs, run_as', ' ', withWork({ ...command, runAs: 'app' })],
  ['approval_rules', '  ', withWork({ kind: 'approve', text: 'Go?', rule })],
  ['approval_rules', '  ', { ...plain, requesters: ['sso:ann'] }],
  ['file_transfers', '  ', withWork({ kind: 'file', action: 'download', source: '/a', destination: 'b' })],
  [
    'long_numbers, programs',
    '  ',
    withWork({ ...task, parameters: { ids: [new LongNumber('9007199254740993')] } }),
  ],
  ['parallel, programs, run_as', '  ', withWork({ ...command, runAs: 'app', parallel: true })],
  ['programs, script_labels', '  ', withWork({ ...script, label: 'a' })],
  ['programs, streams', '  ', withWork({ ...command, attached: { caller: 'key', input: true } })],
  ['published_plans', '  ', { ...plain, publication: { version: 1, parameters: {} } }],
  ['signed_plans', '  ', withStep({ signedPlan })],
];

test.each(cases)(
  'a run that requires %s has the prefix %j, and is read with or without the list',
  (requires, prefix, run) => {
    const stored = enveloped(run, requires, prefix);
    for (const text of [stored, stored.replace(` It requires: ${requires}`, '')])
      expect(readPlanRun(Buffer.from(text))).toEqual({ ok: true, value: run });
  },
);

/** As a later release would write it. */
const laterEnvelope = (requires: string): Uint8Array =>
  Buffer.from(enveloped(withWork(command), requires, 'run:'));

test('the newest form is opened if all its features are known', () => {
  expect(readPlanRun(laterEnvelope('programs, turns'))).toEqual({ ok: true, value: withWork(command) });
});

test.each(['programs, teleport', 'constructor'])(
  'a run that requires %s waits without an order',
  (requires) => {
    const read = readPlanRun(laterEnvelope(requires));
    if (!read.ok) throw new Error(read.problem);
    const facts = {
      run: read.value,
      plan: 'release',
      id: 'r1',
      startedAtMs: 0,
      orders: new Map(),
      approvals: new Map(),
    };
    const { orders, result, asking } = decide(facts, 1000);
    expect([orders, result, asking?.map(({ name }) => name)]).toEqual([[], undefined, ['newer_servers']]);
  },
);

test('a run that an older command has resumed without opening it does not start over', () => {
  const envelope = JSON.parse(enveloped(withWork(command), 'programs', '')) as PlanRun;
  const resumed = { ...envelope, resumes: { run: 'r0', done: { web: ['web1'] } } };
  expect(readPlanRun(Buffer.from(JSON.stringify(resumed)))).toEqual({
    ok: false,
    problem:
      'the command that resumed run r0 is too old for its plan: upgrade the command, then run futurestore plan resume r0',
  });
});
