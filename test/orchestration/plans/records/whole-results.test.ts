/** However little room there is, a run is either refused, or its stored result has every outcome. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import {
  cancelledResult,
  planView,
  restoredResult,
  resumedRun,
} from '../../../../src/orchestration/plans/engine/index.ts';
import {
  isOk,
  type Plan,
  type PlanResult,
  type PlanView,
} from '../../../../src/orchestration/plans/model/index.ts';
import {
  readResultOfRun,
  resultSizeProblem,
  writePlanResult,
} from '../../../../src/orchestration/plans/records/index.ts';
import { runs } from '../../waits/support/runs.ts';
import { events, happen } from '../engine/support/events.ts';
import { ModelRun } from '../engine/support/model.ts';
import { plans, runOf } from '../engine/support/plans.ts';
import { withLoop } from '../support/small-loops.ts';

/** Each step that requires one with targets compares its output, which is always missing. */
const withComparisons = ([plan, isEqual]: readonly [Plan, boolean]): Plan => ({
  ...plan,
  steps: plan.steps.map((step) => {
    const source = plan.steps.find(({ name, targets }) => step.require.includes(name) && targets.length > 0);
    const only = source && [{ step: source.name, path: [], isEqual, text: 'x' }];
    return only && step.targets.length > 0 ? { ...step, only } : step;
  }),
});

const anyPlan = fc.oneof(plans, fc.tuple(plans, fc.boolean()).map(withComparisons), withLoop(plans, plans));

const statusesIn = ({ steps }: PlanView): ReadonlyMap<string, string> =>
  new Map(
    steps.flatMap(({ name, targets }) => targets.map(({ node, status }) => [`${name} ${node}`, status])),
  );

const withoutCauses = (result: PlanResult): unknown =>
  JSON.parse(JSON.stringify(result, (name, value: unknown) => (name === 'cause' ? undefined : value)));

const causesIn = ({ steps }: PlanResult): readonly (string | undefined)[] =>
  steps.flatMap((step) =>
    [step, ...Object.values(step.leftOut)].flatMap((end) => (isOk(end.outcome) ? [] : end.cause)),
  );

const isFormOf = (stored: string | undefined, cause = ''): boolean =>
  (stored ?? '') === cause ||
  stored === 'the result had no room for the cause' ||
  (stored?.endsWith('…') === true && cause.startsWith(stored.slice(0, -1)));

/** The names of the fields, and what 0.5 gets in place of a table. */
const fieldBytesMax = 300;

test('the view of the stored result is the view of the orders, also with a tiny limit', async () => {
  const seen = new Set<string>();
  const limits = fc.oneof(fc.integer({ min: 50, max: 700 }), fc.constant(1_000_000));
  const holds = fc.property(anyPlan, events, limits, fc.boolean(), (plan, script, bytesMax, isRestored) => {
    if (resultSizeProblem(plan, bytesMax) !== undefined) {
      seen.add('refused');
      return;
    }
    const model = new ModelRun(runOf(plan));
    model.go();
    for (const event of script) {
      happen(model, event);
      model.go();
    }
    const { result: own, ...withOrders } = model;
    const result = own ?? (isRestored ? restoredResult(model, 1) : cancelledResult(model, 'enough'));
    const value = writePlanResult(result, plan, bytesMax);
    expect(value.length).toBeLessThan(
      bytesMax + JSON.stringify({ ...result, steps: [] }).length + fieldBytesMax,
    );
    const text = Buffer.from(value).toString();
    seen.add(['tableCauses', 'table', 'allSteps'].find((field) => text.includes(`"${field}"`)) ?? 'plain');

    const read = readResultOfRun(model.run, value);
    if (!read.ok) throw new Error(read.problem);
    expect(withoutCauses(read.value)).toEqual(withoutCauses(result));
    const causes = causesIn(result);
    expect(causesIn(read.value).filter((cause, at) => !isFormOf(cause, causes[at]))).toEqual([]);
    if (bytesMax > 700) expect(read.value).toEqual(result);
    expect(resumedRun(model.run, 'r1', read.value)).toEqual(resumedRun(model.run, 'r1', result));

    const shown = statusesIn(planView({ ...withOrders, orders: new Map(), result: read.value }));
    // The run's end cancels what is open. If it has ended by itself, its orders show that.
    const ofOrders = [...statusesIn(planView(withOrders, model.nowMs))];
    const finished = ofOrders.filter(
      ([, status]) => !/^(waiting|ordered|working|checking|sleeping)$/.test(status),
    );
    expect(finished.map(([target]) => [target, shown.get(target)])).toEqual(finished);
  });
  await fc.assert(holds, runs(300));
  expect([...seen].toSorted()).toEqual(['allSteps', 'plain', 'refused', 'table', 'tableCauses']);
});
