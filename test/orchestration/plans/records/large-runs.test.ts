/** Runs and results at the real limits. */
import { createHash } from 'node:crypto';
import { expect, test } from 'vitest';
import {
  expandedText,
  readPlanResult,
  readPlanRun,
  resultSizeProblem,
  writePlanResult,
  writePlanRun,
} from '../../../../src/orchestration/plans/records/index.ts';
import { resumedRun } from '../../../../src/orchestration/plans/engine/index.ts';
import type { Plan, PlanResult, StepResult } from '../../../../src/orchestration/plans/model/index.ts';
import { compressed } from '../../../../src/orchestration/plans/records/compression.ts';
import { limits } from '../../../../src/protocol/index.ts';
import { planOf, runOf, stepOf } from '../engine/support/plans.ts';

const noise = (seed: string): string => createHash('sha512').update(seed).digest('hex');

/** As in a cloud, the names hardly compress. */
const nodes = Array.from({ length: 5000 }, (_, at) => `i-${noise(`${at}`).slice(0, 17)}`).toSorted();

const planWith = (steps: number, targets = nodes): Plan =>
  planOf(...Array.from({ length: steps }, (_, at) => stepOf(`s${at}`, { targets })));

/** A third each of the targets has changed, is unchanged, and has failed. */
const mixedResult = ({ steps }: Plan, causeOf: (seed: string) => string): PlanResult => ({
  outcome: 'failed',
  steps: steps.map(({ name, targets }, at): StepResult => {
    const kindOf = (node: string): number => parseInt(node.slice(2 + (at % 15), 4 + (at % 15)), 16) % 3;
    const failed = targets.filter((node) => kindOf(node) === 2);
    return {
      name,
      outcome: 'failed',
      cause: 'many have failed',
      done: targets.filter((node) => kindOf(node) < 2),
      unchanged: targets.filter((node) => kindOf(node) === 1),
      failed,
      leftOut: Object.fromEntries(
        failed.map((node) => [node, { outcome: 'failed', cause: causeOf(name + node) }]),
      ),
    };
  }),
});

const storedAndRead = (result: PlanResult, plan: Plan): { fields: readonly string[]; read: PlanResult } => {
  const value = writePlanResult(result, plan);
  expect(value.length).toBeLessThan(limits.valueBytesMax);
  const read = readPlanResult(value);
  if (!read.ok) throw new Error(read.problem);
  return { fields: Object.keys(JSON.parse(Buffer.from(value).toString()) as object), read: read.value };
};

test('a run of 20 steps on 5,000 nodes, its result and its resume are stored whole', () => {
  const run = runOf(planWith(20));
  const result = mixedResult(run.plan, () => 'the disk is full');
  expect(storedAndRead(result, run.plan).read).toEqual(result);
  const resumed = resumedRun(run, 'r1', result);
  const value = writePlanRun(resumed);
  expect(readPlanRun(value)).toEqual({ ok: true, value: resumed });
  // A leader of 0.5 waits, and the limit on finished runs counts it in full.
  expect(Buffer.from(value).toString()).toContain('It requires: large_runs');
  expect(expandedText(value).length).toBeGreaterThan(2 * limits.valueBytesMax);
});

test('the result of a run that 0.5 can open is compressed in the form that 0.5 reads', () => {
  const plan = planWith(6);
  const result = mixedResult(plan, () => 'the disk is full');
  expect(storedAndRead(result, plan)).toEqual({
    fields: ['outcome', 'steps', 'allSteps', 'isWhole'],
    read: result,
  });
});

test('causes that do not fit are shortened, and no outcome is lost', () => {
  const plan = planWith(6);
  const result = mixedResult(plan, (seed) => noise(seed) + noise(`${seed}.`));
  const steps = result.steps.map((step) => ({
    ...step,
    leftOut: Object.fromEntries(
      Object.entries(step.leftOut).map(([node, end]) => [
        node,
        { ...end, cause: `${end.cause?.slice(0, 99)}…` },
      ]),
    ),
  }));
  expect(storedAndRead(result, plan).read).toEqual({ ...result, steps });
});

test('a large result in which every node has changed does not look cut', () => {
  const plan = planWith(6);
  const steps = plan.steps.map(
    ({ name }) => ({ name, outcome: 'changed', done: nodes, leftOut: {} }) as const,
  );
  expect(storedAndRead({ outcome: 'ok', steps }, plan).read).toEqual({ outcome: 'ok', steps });
  expect(readPlanResult(Buffer.from(JSON.stringify({ outcome: 'ok', steps })))).toMatchObject({
    value: { isCut: true },
  });
});

test('a run is refused if its result might not fit', () => {
  expect(resultSizeProblem(planWith(70))).toBeUndefined();
  expect(() => writePlanRun(runOf(planWith(75)))).toThrow(
    /^The run is too large: its 75 steps have 375000 targets together, so its result could need \d+ bytes, and the limit is 1024000: split it into several plans, or select fewer nodes$/,
  );
});

test.each([
  ['tableRows', 'not compressed'],
  ['tableOutcomes', compressed(Uint8Array.of(3, 1, 0), 'brotli')],
  ['tableOutcomes', compressed(Uint8Array.of(3, 99, 0, 0), 'brotli')],
  ['tableOutcomes', compressed(Uint8Array.of(0, 1, 0, 0), 'brotli')],
  ['tableCauses', compressed('{"texts":[],"rows":[0]}', 'brotli')],
])('a result with damaged %s is unreadable', (part, damaged) => {
  const plan = planWith(1, ['web1']);
  const steps = [{ name: 's0', outcome: 'changed', done: ['web1'], leftOut: {} }] as const;
  const stored = JSON.parse(Buffer.from(writePlanResult({ outcome: 'ok', steps }, plan, 0)).toString()) as {
    table: object;
  };
  const isReadable = (table: object): boolean =>
    readPlanResult(Buffer.from(JSON.stringify({ ...stored, table }))).ok;
  expect([isReadable(stored.table), isReadable({ ...stored.table, [part]: damaged })]).toEqual([true, false]);
});
