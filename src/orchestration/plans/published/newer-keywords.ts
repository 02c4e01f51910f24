/**
 * Servers compile schedules and published plans from their text, and so do the relays that check a signed plan. An earlier release refuses
 * a plan with one of these keywords, even if it could run the compiled steps.
 */
import { referencesIn } from '../language/interpolation.ts';
import type { YamlPart } from '../language/parts.ts';
import { parsePlanFile } from '../language/plan-reader.ts';
import type { Parameters } from '../parameters/parameter-values.ts';
import type { StoredPlan } from './publication.ts';

/** A relay lists them in `NodeRecord.knows`, and a schedule those that it uses in `Schedule.requires`. */
export const newerKeywords = ['lockstep', 'for_each', 'always', 'concurrency in percent'] as const;
export type NewerKeyword = (typeof newerKeywords)[number];

/** Whether the value is a percentage, or refers to a parameter that can be one. `valuesOf` has what a parameter can be. */
const isPercentage = (
  value: unknown,
  valuesOf: (parameter: string) => readonly unknown[],
  visited = new Set<string>(),
): boolean =>
  typeof value === 'string' &&
  (value.includes('%') ||
    referencesIn(value).some(
      ({ name }) =>
        !visited.has(name) && valuesOf(name).some((one) => isPercentage(one, valuesOf, visited.add(name))),
    ));

const stepsOf = (root: YamlPart): readonly YamlPart[] => root.field('steps')?.items() ?? [];

/** `parameters` has the values that the plan is started with. */
export const newerKeywordsIn = (
  { plan, files }: Pick<StoredPlan, 'plan' | 'files'>,
  parameters: Parameters,
): readonly NewerKeyword[] => {
  const roots = Object.entries(files).flatMap(([name, { file, text }]) => {
    const root = parsePlanFile({ file, content: new TextEncoder().encode(text) }, []);
    return root === undefined ? [] : { name, root };
  });
  const steps = roots.flatMap(({ root }) => stepsOf(root));
  const maps = [...roots.map(({ root }) => root), ...steps];
  const used = new Set(maps.flatMap((map) => map.fields().map(([keyword]) => keyword)));
  const valuesOf = (parameter: string): readonly unknown[] => [
    ...roots.map(
      ({ name, root }) =>
        (name === plan ? parameters[parameter] : undefined) ??
        root.field('parameters')?.field(parameter)?.field('default')?.value,
    ),
    ...steps.map((step) => step.field('plan') && step.field('parameters')?.field(parameter)?.value),
  ];
  if (steps.some((step) => isPercentage(step.field('concurrency')?.value, valuesOf)))
    used.add('concurrency in percent');
  return newerKeywords.filter((keyword) => used.has(keyword));
};

/** The keyword for whose lack an earlier release has reported these problems. */
export const keywordMissedIn = (problems: readonly string[]): NewerKeyword | undefined =>
  newerKeywords.find((keyword) => {
    const complaint =
      keyword === 'concurrency in percent'
        ? 'concurrency: must be an integer of at least 1, not a string'
        : `unknown keyword ${keyword}:`;
    return problems.some((problem) => problem.includes(complaint));
  });
