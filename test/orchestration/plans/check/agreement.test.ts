/** The check plays folded plans, and not in every order. It must find the same as the engine in all runs of the whole plan. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { isLoop, sharedNameOf, type Plan } from '../../../../src/orchestration/plans/model/index.ts';
import { soundnessOfPlan } from '../../../../src/orchestration/plans/analysis/index.ts';
import { withLoop } from '../support/small-loops.ts';
import { smallPlans } from '../support/small-plans.ts';
import { everyRun } from './support/every-run.ts';
import { knownValues } from './support/known-values.ts';
import { seedOr, shortOrLong } from '../../../support/length.ts';

const count = shortOrLong(200, 2000);
const options = { memoryBytes: 2 ** 30, timeUsed: () => 0 };

interface Work {
  readonly waits: readonly string[];
  readonly publishes: boolean;
  readonly late: boolean;
}

/** What the catalogs of the plan wait for and publish: each target at most one key of its own. */
const catalogs = (plan: Plan): fc.Arbitrary<ReturnType<typeof knownValues>> => {
  const targets = plan.steps
    .filter((step) => !isLoop(step))
    .flatMap(({ name, targets: nodes }) => nodes.map((node) => [name, node] as const));
  const keys = targets.map(([step, node]) => `${step}/${node}`);
  const work: fc.Arbitrary<Work> = fc.record({
    waits: fc.subarray(keys, { maxLength: Math.min(2, keys.length) }),
    publishes: fc.boolean(),
    late: fc.boolean(),
  });
  return fc.tuple(...targets.map(() => fc.option(work, { nil: undefined }))).map((works) => {
    const known: Record<string, Record<string, Parameters<typeof knownValues>[0][string][string]>> = {};
    for (const [index, one] of works.entries()) {
      const [step = '', node = ''] = targets[index] ?? [];
      if (one === undefined) continue;
      const { waits, publishes, late } = one;
      (known[step] ??= {})[node] = { waits, late, publishes: publishes ? [`${step}/${node}`] : [] };
    }
    return knownValues(known);
  });
};

const jobCount = ({ steps }: Plan): number =>
  steps.reduce((sum, step) => sum + (isLoop(step) ? 0 : Math.max(step.targets.length, 1)), 0);

const plansWithLoops = withLoop(
  smallPlans(3, { nodesMax: 4, ordersMax: 5 }),
  smallPlans(2, { nodesMax: 2 }),
).filter((plan) => plan.steps.some(isLoop) && jobCount(plan) <= 6);

test.each([
  ['a plan', smallPlans(3, { nodesMax: 4, ordersMax: 5 }), count],
  ['a plan with a loop and cleanups', plansWithLoops, count / 2],
])(
  'the check finds what can happen in %s, and nothing else',
  { timeout: 100_000 + 200 * count },
  async (_, plans, numRuns) => {
    const planWithCatalogs = plans.chain((plan) =>
      fc.tuple(fc.constant(plan), fc.oneof(fc.constant(knownValues({})), catalogs(plan))),
    );
    const found = { stuck: 0, neverRun: 0, sound: 0 };
    await fc.assert(
      fc.property(planWithCatalogs, ([plan, known]) => {
        const { canGetStuck, carriedOut } = everyRun(plan, known);
        const { isSound, trouble, neverRun, ifFails } = soundnessOfPlan(plan, known, options);
        expect(trouble !== undefined).toBe(canGetStuck);
        if (canGetStuck) found.stuck += 1;
        else {
          const ran = plan.steps.filter(({ name }) => carriedOut.has(name));
          const names = new Set(ran.flatMap(({ name, iteration }) => [sharedNameOf(name), iteration?.loop]));
          const never = [...new Set(plan.steps.map(({ name }) => sharedNameOf(name)))].filter(
            (name) => !names.has(name),
          );
          expect(neverRun).toEqual(never);
          // Every step that can run is described, except a loop that cannot fail.
          const described = new Set(ifFails.map(({ step }) => step));
          expect(ran.filter(({ name }) => !described.has(sharedNameOf(name)))).toEqual([]);
          expect(isSound).toBe(never.length === 0);
          found[never.length > 0 ? 'neverRun' : 'sound'] += 1;
        }
      }),
      { numRuns, seed: seedOr(20_261_220) },
    );
    for (const kind of Object.values(found)) expect(kind).toBeGreaterThan(numRuns / 50);
  },
);
