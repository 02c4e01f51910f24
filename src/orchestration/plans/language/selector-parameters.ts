/** Finds the parameters that select nodes, without compiling the plan. In a selector, `@FILE` names a list of nodes. */
import { isList } from '../../../lib/values/index.ts';
import { referencesIn } from './interpolation.ts';
import { isMap } from './parts.ts';
import { parsePlanFile, type PlanFile } from './plan-reader.ts';

const selectorKeywords = ['targets', 'wait_for_reruns', 'for_each'];

const entriesOf = (value: unknown): readonly (readonly [string, unknown])[] =>
  isMap(value) ? Object.entries(value) : [];

const namesIn = (value: unknown): readonly string[] =>
  referencesIn(JSON.stringify(value ?? null)).map(({ name }) => name);

/** The names of the parameters that are a `TargetSpec`, or that the plan or one of its sub-plans uses as a selector. */
export const selectorParameters = (
  read: (plan: string) => PlanFile | undefined,
  plan: string,
  outerPlans: readonly string[] = [],
): ReadonlySet<string> => {
  // The compiler reports a missing or invalid file, and a plan that includes itself.
  const file = outerPlans.includes(plan) ? undefined : read(plan);
  const root = file && parsePlanFile(file, /* problems */ [])?.value;
  if (!isMap(root)) return new Set();
  const names = entriesOf(root['parameters'])
    .filter(
      ([, declaration]) =>
        isMap(declaration) && /\bTargetSpec\b/.test(JSON.stringify(declaration['type'] ?? '')),
    )
    .map(([name]) => name);
  for (const step of isList(root['steps']) ? root['steps'].filter(isMap) : []) {
    names.push(...selectorKeywords.flatMap((keyword) => namesIn(step[keyword])));
    if (typeof step['plan'] !== 'string') continue;
    const inner = selectorParameters(read, step['plan'], [...outerPlans, plan]);
    for (const [name, value] of entriesOf(step['parameters']))
      if (inner.has(name)) names.push(...namesIn(value));
  }
  return new Set(names);
};
