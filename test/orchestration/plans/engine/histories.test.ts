/** `plan check` shows the engine many histories of one run. What the engine has cached from one must not change another. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type { PlanResult, PlanRun } from '../../../../src/orchestration/plans/model/index.ts';
import { seedOr, shortOrLong } from '../../../support/length.ts';
import { detailedLoops } from '../check/support/detailed-plans.ts';
import { someJobs } from '../check/support/failure-claims.ts';
import { play, randomFrom } from '../check/support/played-run.ts';
import { plan, step } from '../support/small-plans.ts';
import { ModelRun } from './support/model.ts';

test('a loop leaves out a balancer only in the history in which it has failed', () => {
  const lockstep = { waitForAll: true, leavesOutFailed: true };
  const steps = [
    step('prepare', ['lb'], { maxFailures: 1 }),
    step('roll', ['web1'], {
      ...lockstep,
      work: { kind: 'for_each', plan: 'one' },
      require: ['prepare'],
      concurrency: 1,
      maxFailures: 0,
    }),
    step('roll.drain@web1', ['lb'], { ...lockstep, iteration: { loop: 'roll', node: 'web1' } }),
  ];
  const run = { plan: plan(...steps), noop: false, skip: [] };
  const ordersAfter = (outcome: 'changed' | 'failed'): readonly string[] => {
    const model = new ModelRun(run);
    model.go();
    model.end('lb/prepare.1', outcome);
    return model.go();
  };
  expect(ordersAfter('failed')).toEqual([]);
  expect(ordersAfter('changed')).toEqual(['lb/roll.drain@web1.1']);
  expect(ordersAfter('failed')).toEqual([]);
});

const resultOf = (run: PlanRun, seed: number): PlanResult | undefined => {
  const random = randomFrom(seed);
  const failing = run.plan.steps.filter(({ iteration }) => iteration === undefined && random(3) === 0);
  return play(run, new Set(someJobs(run, failing, random)), random).result;
};

test(
  'a run ends the same way whichever histories the engine has seen before',
  { timeout: 300_000 },
  async () => {
    const seeds = fc.noShrink(fc.array(fc.nat(), { minLength: 4, maxLength: 4 }));
    await fc.assert(
      fc.property(detailedLoops(4), seeds, (loopPlan, histories) => {
        const run = { plan: loopPlan, noop: false, skip: [] };
        // The engine's caches belong to the run's object, so a copy starts without any.
        for (const seed of histories) expect(resultOf(run, seed)).toEqual(resultOf({ ...run }, seed));
      }),
      { numRuns: shortOrLong(100, 3000), seed: seedOr(20_270_109) },
    );
  },
);
