/** How the check names the steps inside loops (`model/loops.ts`). */
import { hasUsableName } from '../../engine/index.ts';
import {
  sharedNameOf,
  withStepNames,
  nameInIteration,
  parseStepName,
  type Plan,
  type Step,
} from '../../model/index.ts';
import type { KnownValues } from './values.ts';

/** The steps of the report that have run if this one has: the step under its shared name, and its loop. */
export const reportedNamesOf = ({ name, iteration }: Step): readonly string[] =>
  iteration === undefined ? [name] : [sharedNameOf(name), iteration.loop];

/** Without a cluster, a loop's node is a selector such as `web*`. The engine would refuse that in the name of a step. */
export const withUsableNames = (
  plan: Plan,
  catalogs: KnownValues,
): { readonly plan: Plan; readonly catalogs: KnownValues } => {
  const selectors = plan.steps.flatMap((step) =>
    step.iteration && !hasUsableName(step) ? [step.iteration.node] : [],
  );
  if (selectors.length === 0) return { plan, catalogs };
  const rename = (name: string): string => {
    const { shared, node = '' } = parseStepName(name);
    return selectors.includes(node) ? nameInIteration(shared, `selector-${selectors.indexOf(node)}`) : name;
  };
  return {
    plan: { ...plan, steps: plan.steps.map((step) => withStepNames(step, rename)) },
    catalogs: new Map([...catalogs].map(([step, byNode]) => [rename(step), byNode])),
  };
};
