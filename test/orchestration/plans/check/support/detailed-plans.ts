/** Random plans with comparisons, values, turns and reboots, whose steps often follow each other as in a plan file. */
import * as fc from 'fast-check';
import { isLoop, type Plan, type Step } from '../../../../../src/orchestration/plans/model/index.ts';
import { withLoop } from '../../support/small-loops.ts';
import { smallPlans } from '../../support/small-plans.ts';

const sometimes = <Value>(values: fc.Arbitrary<Value>, oneIn: number): fc.Arbitrary<Value | undefined> =>
  fc.oneof({ arbitrary: fc.constant(undefined), weight: oneIn - 1 }, { arbitrary: values, weight: 1 });

const details = fc.record({
  shape: fc.constantFrom('any', 'any', 'plain', 'plain', 'rollback'),
  comparison: sometimes(fc.record({ source: fc.nat(), isEqual: fc.boolean() }), 4),
  valueSource: sometimes(fc.nat(), 6),
  turn: sometimes(fc.record({ name: fc.constant('db'), atMost: fc.constantFrom(1, 1, 2) }), 4),
  reboots: sometimes(fc.constant(true), 8),
});
type Details = typeof details extends fc.Arbitrary<infer Value> ? Value : never;

/** Late starts must not make an order time out. */
const patience = { timeoutMs: 600_000, beginWithinMs: 600_000 };

/** A plain step follows the one above, and a rollback its failure. */
const shaped = (step: Step, shape: Details['shape'], above: Step | undefined): Step => {
  if (shape === 'any' || above === undefined) return step;
  const [steps, isRollback] = [[above.name], shape === 'rollback'];
  const mustSucceed = !isRollback && !above.catchErrors;
  return {
    ...step,
    when: isRollback ? [{ steps, is: 'failed' }] : [],
    require: mustSucceed ? steps : [],
    after: mustSucceed ? [] : steps,
  };
};

const withDetails = (original: Step, earlier: readonly Step[], details: Details): Step => {
  const { shape, comparison, valueSource, turn, reboots } = details;
  const step = { ...shaped(original, shape, earlier.at(-1)), ...patience };
  if (step.targets.length === 0) return step;
  const sources = earlier.filter(({ targets }) => targets.length > 0);
  const sourceOf = (choice: number | undefined): Step | undefined =>
    choice === undefined ? undefined : sources[choice % sources.length];
  const [compared, used] = [sourceOf(comparison?.source), sourceOf(valueSource)];
  const needed = (catchErrors: boolean): readonly string[] =>
    [compared, used].flatMap((source) => (source?.catchErrors === catchErrors ? source.name : []));
  return {
    ...step,
    require: [...new Set([...step.require, ...needed(false)])],
    after: [...new Set([...step.after, ...needed(true)])],
    ...(compared && {
      only: [{ step: compared.name, path: [], isEqual: comparison?.isEqual === true, text: 'yes' }],
    }),
    ...(used && { values: [{ step: used.name, path: [], parameter: 'value' }] }),
    ...(turn && { turn }),
    ...(reboots && { reboot: { kind: 'reboot', ifRequired: true, backWithinMs: 600_000 } }),
  };
};

export const detailedPlans = (stepsMax: number, nodesMax: number): fc.Arbitrary<Plan> =>
  fc
    .tuple(
      smallPlans(stepsMax, { nodesMax }),
      fc.array(details, { minLength: stepsMax, maxLength: stepsMax }),
    )
    .map(([plan, all]) => ({
      ...plan,
      steps: plan.steps.map((step, index) =>
        withDetails(step, plan.steps.slice(0, index), all[index] as Details),
      ),
    }));

/** A loop has no result and does no work itself. Its balancer is often `c`, which the steps around it have too. */
export const detailedLoops = (stepsMax: number): fc.Arbitrary<Plan> =>
  withLoop(detailedPlans(stepsMax, 3), detailedPlans(3, 2)).map((plan) => {
    const loop = plan.steps.find(isLoop)?.name;
    const steps = plan.steps.map(({ only = [], values = [], turn, reboot, ...step }): Step => {
      const [comparisons, bindings] = [
        only.filter((one) => one.step !== loop),
        values.filter((one) => one.step !== loop),
      ];
      return {
        ...step,
        targets: step.targets.map((node) => (node === 'lb-b' && step.iteration?.node !== 'c' ? 'c' : node)),
        ...(comparisons.length > 0 && { only: comparisons }),
        ...(!isLoop(step) && {
          ...(bindings.length > 0 && { values: bindings }),
          ...(turn && { turn }),
          ...(reboot && { reboot }),
        }),
      };
    });
    return { ...plan, steps };
  });

/** With `copies` nodes in place of the first one. */
export const enlarged = (plan: Plan, copies: number): Plan => ({
  ...plan,
  steps: plan.steps.map((step) => ({
    ...step,
    targets: step.targets.flatMap((node) =>
      node === 'a' ? Array.from({ length: copies }, (_, copy) => `a${copy}`) : node,
    ),
  })),
});
