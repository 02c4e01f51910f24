/**
 * Converts the `when` conditions of a plan's steps to their stored form, and back.
 *
 * A condition such as `{ steps: [a, b], is: 'failed', caught: [b] }` tests the outcome of a sub-plan with the steps a and b. The sub-plan
 * catches the errors of b, so only a failure of a makes the condition true.
 *
 * The stored condition has no field `caught`. `encode` expresses it with the other fields, and `decode` restores it.
 */
import type { Condition, Plan } from '../model/index.ts';

export interface StoredCondition extends Pick<Condition, 'steps' | 'is'> {
  /** The condition also sees the failures of steps with `catchErrors`. In other words, its `caught` is empty. */
  readonly withCaught?: boolean;
}

/** The names of the plan's steps that have `catchErrors` set. */
type StepsWithCatchErrors = ReadonlySet<string>;

/** The default for `caught`: a condition on the success or failure of a sub-plan catches the steps that have `catchErrors`. */
const defaultCaughtSteps = (
  { steps, is }: StoredCondition,
  withCatchErrors: StepsWithCatchErrors,
): readonly string[] => {
  const isAboutSubPlan = steps.length > 1;
  const testsSuccessOrFailure = is === 'ok' || is === 'failed';
  return isAboutSubPlan && testsSuccessOrFailure ? steps.filter((name) => withCatchErrors.has(name)) : [];
};

const encode = (
  { steps, is, caught = [] }: Condition,
  withCatchErrors: StepsWithCatchErrors,
): readonly StoredCondition[] => {
  const isDefault = defaultCaughtSteps({ steps, is }, withCatchErrors).join() === caught.join();
  if (isDefault) return [{ steps, is }];
  if (caught.length === 0) return [{ steps, is, withCaught: true }];

  // Any other list needs two conditions. `{ steps: [a, b], is: 'ok', caught: [b] }` becomes:
  //
  //   { steps: [a], is: 'ok' }          the test, on the uncaught steps
  //   { steps: [a, b, b], is: 'ok' }    a marker, which lists all steps and then repeats the caught ones
  //
  // The marker is also valid as an ordinary condition, which holds whenever the test does.
  const marker: StoredCondition = { steps: [...steps, ...caught], is: 'ok' };
  const uncaughtSteps = steps.filter((name) => !caught.includes(name));
  if (uncaughtSteps.length === 0) return [{ steps, is }, marker];
  return [...encode({ steps: uncaughtSteps, is, caught: [] }, withCatchErrors), marker];
};

const decode = (
  stored: readonly StoredCondition[],
  withCatchErrors: StepsWithCatchErrors,
): readonly Condition[] => {
  const conditions: Condition[] = [];
  for (const condition of stored) {
    const { is, withCaught } = condition;
    const steps = [...new Set(condition.steps)];
    const repeatedSteps = condition.steps.slice(steps.length);
    const isMarker = repeatedSteps.length > 0 && is === 'ok';
    const previous = conditions.at(-1);
    if (isMarker && previous !== undefined) {
      // The previous condition is the test that belongs to this marker. Merge the two.
      conditions[conditions.length - 1] = { steps, is: previous.is, caught: repeatedSteps };
      continue;
    }
    const caught = withCaught === true ? [] : defaultCaughtSteps(condition, withCatchErrors);
    conditions.push(caught.length === 0 ? { steps, is } : { steps, is, caught });
  }
  return conditions;
};

const withConditions = (
  plan: Plan,
  convert: (when: readonly Condition[], withCatchErrors: StepsWithCatchErrors) => readonly Condition[],
): Plan => {
  const withCatchErrors = new Set(
    plan.steps.filter(({ catchErrors }) => catchErrors).map(({ name }) => name),
  );
  const steps = plan.steps.map((step) =>
    step.when.length === 0 ? step : { ...step, when: convert(step.when, withCatchErrors) },
  );
  return { ...plan, steps };
};

/** The result is only for storing. It has the type `Plan`, but must go through `fromStoredPlan` before the engine reads it. */
export const toStoredPlan = (plan: Plan): Plan =>
  withConditions(plan, (when, withCatchErrors) =>
    when.flatMap((condition) => encode(condition, withCatchErrors)),
  );

export const fromStoredPlan = (plan: Plan): Plan => withConditions(plan, decode);
