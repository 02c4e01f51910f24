/** Finds out what a plan and its sub-plans use their parameters for, without compiling the plan. */
import { referencesIn } from './interpolation.ts';
import { isMap, type YamlPart } from './parts.ts';
import { parsePlanFile, type PlanFile } from './plan-reader.ts';
import { isSensitiveType } from './sensitive-parameters.ts';

type ReadPlan = (plan: string) => PlanFile | undefined;

interface Use {
  readonly name: string;
  /** `file:line`, as at the start of a problem's text. */
  readonly location: string;
}

/** What makes a parameter count: its declared type, or a reference to it in one of a step's `keywords`. */
interface Purpose {
  readonly isType: (type: unknown) => boolean;
  readonly keywords: readonly string[];
  /** A map of a sub-plan's arguments counts as a whole if one of them does. */
  readonly includesMaps?: true;
}

const fieldsOf = (part: YamlPart | undefined): readonly (readonly [string, YamlPart])[] =>
  isMap(part?.value) ? part.fields() : [];

const namesIn = ({ value }: YamlPart): readonly string[] =>
  referencesIn(JSON.stringify(value ?? null)).map(({ name }) => name);

/** The uses in a sub-plan are listed under the names of the outer parameters that supply their values. */
const usesOf = (
  read: ReadPlan,
  plan: string,
  purpose: Purpose,
  outerPlans: readonly string[] = [],
): readonly Use[] => {
  // The compiler reports a missing or invalid file, and a plan that includes itself.
  const file = outerPlans.includes(plan) ? undefined : read(plan);
  const root = file && parsePlanFile(file, /* problems */ []);
  if (file === undefined || root === undefined || !isMap(root.value)) return [];
  const useAt = ({ line }: YamlPart, name: string): Use => ({ name, location: `${file.file}:${line}` });
  const uses = fieldsOf(root.field('parameters'))
    .filter(([, { value }]) => isMap(value) && purpose.isType(value['type']))
    .map(([name, declaration]) => useAt(declaration, name));
  for (const step of root.field('steps')?.items() ?? []) {
    const fields = new Map(fieldsOf(step));
    for (const [keyword, field] of fields)
      if (purpose.keywords.includes(keyword)) uses.push(...namesIn(field).map((name) => useAt(field, name)));
    const subPlan = fields.get('plan')?.value;
    const passed = fields.get('parameters');
    if (typeof subPlan !== 'string' || passed === undefined) continue;
    const argumentsByName = new Map(fieldsOf(passed));
    for (const { name: inner, location } of usesOf(read, subPlan, purpose, [...outerPlans, plan])) {
      // With `parameters: $all`, one reference supplies every argument.
      const argument = isMap(passed.value) || !purpose.includesMaps ? argumentsByName.get(inner) : passed;
      if (argument !== undefined) uses.push(...namesIn(argument).map((name) => ({ name, location })));
    }
  }
  return uses;
};

const selecting: Purpose = {
  isType: (type) => /\bTargetSpec\b/.test(JSON.stringify(type ?? '')),
  keywords: ['targets', 'wait_for_reruns', 'for_each'],
};

const keepingSecret: Purpose = { isType: isSensitiveType, keywords: [], includesMaps: true };

/** Where parameters are declared as a `TargetSpec`, or used in a selector. */
export const selectorUses = (read: ReadPlan, plan: string): readonly Use[] => usesOf(read, plan, selecting);

/** The names of the parameters that select nodes. In a selector, `@FILE` names a list of nodes. */
export const selectorParameters = (read: ReadPlan, plan: string): ReadonlySet<string> =>
  new Set(selectorUses(read, plan).map(({ name }) => name));

/** The names of the parameters that are `Sensitive`, or that supply such a parameter of a sub-plan. */
export const sensitiveParameters = (read: ReadPlan, plan: string): ReadonlySet<string> =>
  new Set(usesOf(read, plan, keepingSecret).map(({ name }) => name));
