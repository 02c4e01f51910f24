/** What releases up to 0.5 have dropped from a large result is unknown, and nothing acts on a guess. */
import { expect, test } from 'vitest';
import { writeSummary } from '../../../../src/cli/runs/summary.ts';
import {
  newRun,
  shownDetails,
  shownEntry,
  withResult,
  withRun,
} from '../../../../src/console/history/records.ts';
import { halfWayAfter } from '../../../../src/orchestration/plans/engine/half-way.ts';
import { lastStepOf, planView, resumableRun } from '../../../../src/orchestration/plans/engine/index.ts';
import { orchestratorName } from '../../../../src/protocol/events/index.ts';
import { readResultOfRun, writePlanRun } from '../../../../src/orchestration/plans/records/index.ts';
import {
  toleratedText,
  type Outcome,
  type PlanResult,
  type Step,
} from '../../../../src/orchestration/plans/model/index.ts';
import { future } from '../../../cli/support/command.ts';
import type { ModelRun } from '../engine/support/model.ts';
import { stepOf } from '../engine/support/plans.ts';
import { start } from '../engine/support/views.ts';
import { cutResult } from '../support/cut-result.ts';

interface CutRun {
  readonly model: ModelRun;
  readonly whole: PlanResult;
  readonly value: Uint8Array;
  readonly result: PlanResult;
}

/** Orders that `outcomes` does not name are unchanged. */
const cutRun = (steps: readonly Step[], outcomes: Readonly<Record<string, Outcome>>): CutRun => {
  const model = start(...steps);
  for (model.go(); model.result === undefined; model.go())
    for (const order of model.open) model.end(order, outcomes[order] ?? 'unchanged');
  const value = cutResult(model.result);
  const read = readResultOfRun(model.run, value);
  if (!read.ok) throw new Error(read.problem);
  return { model, whole: model.result, value, result: read.value };
};

const limited = { concurrency: 1, maxFailures: 0 };
const rollout = [
  stepOf('probe'),
  stepOf('drain', { require: ['probe'], ...limited }),
  stepOf('enable', { require: ['drain'], waitForAll: true, ...limited }),
];
const failedRollout = (): CutRun => cutRun(rollout, { 'web2/drain.1': 'failed' });
const unknown = ['unknown', 'unknown', 'unknown'];
const shown = [['unchanged', 'unchanged', 'unchanged'], unknown, unknown];

test('the view calls a dropped outcome unknown', () => {
  const { model, result } = failedRollout();
  model.orders.clear();
  model.result = result;
  const view = planView(model);
  expect(view.steps.map(({ targets }) => targets.map(({ status }) => status))).toEqual(shown);
  expect(view.steps[1]?.targets[0]?.reason).toMatch(/^it succeeded/);
  expect(toleratedText('changed', view.steps[1]?.targets ?? [])).toBeUndefined();
  let text = '';
  writeSummary({ write: (part) => (text += String(part)) }, result, view);
  expect(text).toMatch(/drain +failed +1 of 3 [^]*outcomes of single nodes are unknown/);
});

test('the history does too, also for an entry that 0.5 has archived', () => {
  const { model, result } = failedRollout();
  const entry = withRun(newRun('release', 'r1', 0), model.run, 1);
  const { isCut: _, ...asOldConsoleReadsIt } = result;
  for (const { summary, details } of [result, asOldConsoleReadsIt].map((one) => withResult(entry, one, 1))) {
    const { steps } = shownDetails(shownEntry(summary), details);
    expect(steps.map(({ nodes }) => nodes.map(({ status }) => status))).toEqual(shown);
  }
  expect(withResult(entry, result, 1).summary).not.toHaveProperty('failedCount');
});

test('the run is not resumed, and its last step is not repeated', () => {
  const { model, result, value } = failedRollout();
  const run = future('run', { revision: 1, value: writePlanRun(model.run) });
  const stored = future('result', { revision: 2, value, producer: orchestratorName });
  expect(resumableRun('r1', run, stored)).toEqual({
    reason: 'unreadable',
    problem: expect.stringMatching(/too large for a release before 0.6.*start a new run/) as string,
  });
  const ended = { facts: { id: 'r1', run: model.run, result }, run, result: stored, orders: new Map() };
  expect(['web2', 'db1'].map((node) => lastStepOf(ended, node))).toEqual(['unknown', undefined]);
});

test('the nodes that it names are half-way, and no others', () => {
  const { model, whole, result } = failedRollout();
  expect(halfWayAfter(model.run, whole)).toEqual({ drain: ['web2'], enable: ['web1'] });
  expect(halfWayAfter(model.run, result)).toEqual({ drain: ['web2'], enable: ['web1'] });
  const steps = whole.steps.map((step) => {
    const { failed: _, ...rest } = step;
    return rest;
  });
  const withoutLists = readResultOfRun(model.run, cutResult({ ...whole, steps }));
  expect(withoutLists.ok && halfWayAfter(model.run, withoutLists.value)).toEqual({ enable: ['web1'] });
});

test('a cut shows in the targets that comparisons have left out, which are not half-way', () => {
  const only = [{ step: 'probe', path: [], isEqual: true, text: 'old' }];
  const steps = [
    stepOf('probe', { repeatOnResume: true, ...limited }),
    stepOf('fix', { require: ['probe'], only, ...limited }),
  ];
  const { model, result } = cutRun(steps, {});
  expect(result.isCut).toBe(true);
  expect(halfWayAfter(model.run, result)).toEqual({});
});
