import { describe, expect, test } from 'vitest';
import {
  readPlanResult,
  readPlanRun,
  writePlanResult,
  writePlanRun,
} from '../../../../src/orchestration/plans/records/index.ts';
import type { PlanResult, PlanRun, Step } from '../../../../src/orchestration/plans/model/index.ts';

const web: Step = {
  name: 'web',
  line: 7,
  work: {
    kind: 'apply',
    sections: [
      {
        kind: 'class',
        name: 'profile::shop',
        parameters: { version: '2.4', ports: [80, { tls: true }], proxy: null },
      },
      { kind: 'catalog', signed: { text: '{}', key: 'ops', signature: 'c2ln' } },
    ],
  },
  targets: ['web1', 'web2'],
  require: [],
  after: [],
  when: [],
  turn: { name: 'galera', atMost: 2 },
  concurrency: 1,
  reboot: { kind: 'reboot', backWithinMs: 600_000, ifRequired: true },
  check: { work: { kind: 'agent', tags: ['shop'], environment: 'production' }, tries: 3, trySleepMs: 10_000 },
  maxFailures: 0,
  tries: 1,
  trySleepMs: 0,
  timeoutMs: 60_000,
  beginWithinMs: 60_000,
  noop: false,
  catchErrors: false,
};

const ask: Step = {
  name: 'undo.ask',
  line: 9,
  work: { kind: 'approve', text: 'Go back?' },
  targets: [],
  require: [],
  after: ['web'],
  when: [{ steps: ['web'], is: 'failed' }],
  tries: 1,
  trySleepMs: 0,
  timeoutMs: 60_000,
  beginWithinMs: 60_000,
  noop: false,
  catchErrors: true,
};

const run: PlanRun = {
  plan: { name: 'release', description: 'Release the shop', steps: [web, ask], timeoutMs: 3_600_000 },
  noop: true,
  skip: ['web'],
  resumes: { run: '20261220-0731-k3f9x2', done: { web: ['web1'] } },
};

const result: PlanResult = {
  outcome: 'failed',
  cause: 'step web failed on web2',
  steps: [
    {
      name: 'web',
      outcome: 'failed',
      cause: 'failed on web2',
      done: ['web1'],
      unchanged: ['web1'],
      leftOut: { web2: { outcome: 'failed', cause: 'Exec[deploy] failed' } },
    },
  ],
};

/** A run whose first step has these fields. */
const runWith = (fields: object): unknown => ({
  ...run,
  plan: { ...run.plan, steps: [{ ...web, ...fields }, ask] },
});
const problemOf = (json: unknown): string | undefined => {
  const read = readPlanRun(Buffer.from(typeof json === 'string' ? json : JSON.stringify(json)));
  return read.ok ? undefined : read.problem;
};

describe('the record of a run', () => {
  test('is read as it was written', () => {
    expect(readPlanRun(writePlanRun(run))).toEqual({ ok: true, value: run });
    expect(readPlanResult(writePlanResult(result))).toEqual({ ok: true, value: result });
  });

  test('may have fields of later versions only in a result', () => {
    expect(problemOf({ ...run, mood: 1 })).toBe(
      'the run has an unknown field "mood"; valid fields are plan, noop, skip, beside, resumes, requesters, untilMs, publication',
    );
    expect(readPlanResult(Buffer.from(JSON.stringify({ ...result, mood: 1, cause: null })))).toEqual({
      ok: true,
      value: { outcome: 'failed', steps: result.steps },
    });
  });

  test.each([
    ['[]', 'the run must be an object'],
    ['{', 'the run is not JSON: expected the name of a member at offset 1'],
    [{ ...run, noop: 'no' }, 'noop must be true or false'],
    [runWith({ targets: [] }), 'plan.steps[0].targets must not be empty'],
    [runWith({ targets: ['a/b'] }), 'plan.steps[0].targets[0] must be one segment of a key'],
    [runWith({ targets: ['web1', 'web1'] }), 'plan.steps[0].targets lists a node twice'],
    [runWith({ tries: 0 }), 'plan.steps[0].tries must be a whole number of at least 1'],
    [runWith({ require: ['undo.ask'] }), 'plan.steps[0] refers to a step that does not come before it'],
    [
      runWith({ when: [{ steps: ['web'], is: 'ok' }] }),
      'plan.steps[0] refers to a step that does not come before it',
    ],
    [runWith({ name: 'undo.ask' }), 'plan.steps[1] refers to a step that does not come before it'],
    [
      runWith({ work: { kind: 'shell' } }),
      'plan.steps[0].work.kind must be one of apply, agent, restart, reboot, update, command, script, task, file',
    ],
    [
      runWith({
        work: { kind: 'apply', sections: [{ kind: 'class', name: '--modulepath', parameters: {} }] },
      }),
      'plan.steps[0].work.sections[0].name must be a class name, such as profile::shop',
    ],
    [
      runWith({
        work: { kind: 'apply', sections: [{ kind: 'class', name: 'a', parameters: { 'b\u001b': 1 } }] },
      }),
      'plan.steps[0].work.sections[0].parameters must have valid Puppet parameter names, not "b\\u001b"',
    ],
  ])('%j is refused', (json, problem) => {
    expect(problemOf(json)).toBe(problem);
  });

  test('is not written if no reader would accept it', () => {
    expect(() => writePlanRun({ ...run, skip: ['a/b'] })).toThrow(
      'The run is invalid: skip[0] must be one segment of a key',
    );
    const work = { kind: 'approve', text: 'x'.repeat(1024 * 1024) } as const;
    const steps = run.plan.steps.slice(0, 1).map((step) => ({ ...step, work, targets: [] }));
    expect(() => writePlanRun({ ...run, plan: { ...run.plan, steps } })).toThrow(
      'bytes, and an order may have 1048576: shorten its parameters',
    );
  });
});
