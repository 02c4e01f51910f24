/** Small plans by chance, with a loop and cleanups. */
import * as fc from 'fast-check';
import type { Plan, Step } from '../../../../src/orchestration/plans/model/index.ts';
import { withStepNames } from '../../../../src/orchestration/plans/model/listed-steps.ts';

/** In the sub-plan, the target `a` stands for the loop's node, and any other for a balancer. */
const iterationOf = (loop: string, node: string, { steps }: Plan): readonly Step[] =>
  steps.map((step) => ({
    ...withStepNames(step, (name) => `${loop}.${name}@${node}`),
    iteration: { loop, node },
    targets: step.targets.map((target) => (target === 'a' ? node : `lb-${target}`)),
  }));

const withCleanups = (plan: Plan, isCleanup: readonly boolean[]): Plan => ({
  ...plan,
  steps: plan.steps.map((step, index) =>
    isCleanup[index] === true && step.targets.length > 0
      ? {
          ...step,
          always: true,
          after: plan.steps
            .slice(0, index)
            .map(({ name }) => name)
            .filter((name) => !step.require.includes(name)),
        }
      : step,
  ),
});

const withSomeCleanups = (plans: fc.Arbitrary<Plan>): fc.Arbitrary<Plan> =>
  fc
    .tuple(plans, fc.array(fc.constantFrom(false, false, true), { minLength: 4, maxLength: 4 }))
    .map(([plan, isCleanup]) => withCleanups(plan, isCleanup));

/** Turns one step of each plan into a loop over its targets. */
export const withLoop = (plans: fc.Arbitrary<Plan>, subPlans: fc.Arbitrary<Plan>): fc.Arbitrary<Plan> =>
  fc.tuple(withSomeCleanups(plans), withSomeCleanups(subPlans), fc.nat(3)).map(([plan, subPlan, choice]) => {
    const candidates = plan.steps.filter(({ targets }) => targets.length > 0);
    const chosen = candidates[choice % candidates.length];
    const steps = plan.steps.flatMap((step): readonly Step[] => {
      if (step !== chosen) return [step];
      const { name, targets, concurrency = 1, maxFailures = 0 } = step;
      return [
        { ...step, work: { kind: 'for_each', plan: 'one' }, waitForAll: true, concurrency, maxFailures },
        ...targets.flatMap((node) => iterationOf(name, node, subPlan)),
      ];
    });
    return { ...plan, steps };
  });
