/**
 * The results of earlier steps, which decide whether a target takes part and supply parameters.
 *
 * `Step.only` lists comparisons that must all be true for a target to do the work, and `Step.values` the parameters to fill in.
 */
import { isObject } from '../../../lib/values/index.ts';
import {
  jsonText,
  isStdoutCut,
  reportedBytesMax,
  streamsOf,
  type ParameterValue,
  type OrderResult,
  type Comparison,
  type Step,
  type ValuePath,
  type Work,
} from '../model/index.ts';
import type { StepTargets, TargetState } from './target-state.ts';
import { resultSourcesOf, type WithheldBy } from './unknown-results.ts';
import { windowClosed } from './words.ts';

/** Looks up an earlier step and its targets' states by step name. */
export type EarlierTargets = (step: string) => StepTargets | undefined;

/** The node's own state in the earlier step. If that step has a single target, its result applies to every node. */
const sourceTarget = (earlier: EarlierTargets, step: string, node: string): TargetState | undefined => {
  const source = earlier(step);
  if (source === undefined) return undefined;
  const onlyTarget = source.step.targets.length === 1 ? source.targets.list[0] : undefined;
  return source.targets.get(node) ?? onlyTarget;
};

/** The result of the target's latest attempt at the work. */
const resultOf = (earlier: EarlierTargets, step: string, node: string): OrderResult | undefined =>
  sourceTarget(earlier, step, node)?.last;

/** The option of the run that has kept the earlier step from running for this node, if any. */
const withheldBy = (earlier: EarlierTargets, step: string, node: string): WithheldBy | undefined =>
  earlier(step)?.withheldBy ??
  (sourceTarget(earlier, step, node)?.reason === windowClosed ? 'window' : undefined);

/** The first unknown result among those that the step uses. */
export const unknownResult = (
  step: Step,
  earlier: EarlierTargets,
  node: string,
): { readonly source: string; readonly by: WithheldBy } | undefined => {
  for (const source of resultSourcesOf(step)) {
    const by = withheldBy(earlier, source, node);
    if (by !== undefined) return { source, by };
  }
  return undefined;
};

const isMap = (value: ParameterValue | undefined): value is Readonly<Record<string, ParameterValue>> =>
  isObject(value);

/** The value at a path in a task's data, or the trimmed stdout if the path is empty. Undefined if there is no such value. */
const valueAt = (
  earlier: EarlierTargets,
  { step, path }: ValuePath,
  node: string,
): ParameterValue | undefined => {
  const result = resultOf(earlier, step, node);
  if (path.length === 0) return result?.output && streamsOf(result.output).stdout.trim();
  let value: ParameterValue | undefined = result?.data;
  for (const name of path) value = isMap(value) && Object.hasOwn(value, name) ? value[name] : undefined;
  return value;
};

const textOf = (value: ParameterValue | undefined): string | undefined =>
  value === undefined || typeof value === 'string' ? value : jsonText(value);

/** A comparison can do without the beginning of an output, if the end already shows that the two differ. */
const needsLostOutput = (use: Comparison | ValuePath, { output }: OrderResult): boolean => {
  if (use.path.length > 0 || output === undefined || output.bytes <= reportedBytesMax) return false;
  return (!('text' in use) || use.text.endsWith(streamsOf(output).stdout.trim())) && isStdoutCut(output);
};

/** Returns an error message if one of these values was dropped from an oversized result, or cut. It must not pass for the real one. */
export const omittedValueProblem = (
  uses: readonly (Comparison | ValuePath)[],
  earlier: EarlierTargets,
  node: string,
): string | undefined => {
  for (const use of uses) {
    const { step, path } = use;
    const [name] = path;
    const result = resultOf(earlier, step, node);
    if (name !== undefined && result?.isDataPartial === true && !Object.hasOwn(result.data ?? {}, name))
      return `the result of step ${step} is too large, and ${name} is not in the part that later steps can use`;
    if (result !== undefined && needsLostOutput(use, result))
      return `the output of step ${step} is longer than the ${reportedBytesMax / 1024} KiB that later steps can use: return the value as a field of a task's result, which holds 16 KiB, or publish it as a future`;
  }
  return undefined;
};

/** The first of the step's `only` comparisons that is false, with the actual value. One with an unknown result is not false. */
export const failedComparison = (
  { only = [] }: Step,
  earlier: EarlierTargets,
  node: string,
): { readonly comparison: Comparison; readonly actual: string | undefined } | undefined => {
  for (const comparison of only) {
    if (withheldBy(earlier, comparison.step, node) !== undefined) continue;
    const actual = textOf(valueAt(earlier, comparison, node));
    const holds = comparison.isEqual ? actual === comparison.text : actual !== comparison.text;
    if (!holds) return { comparison, actual };
  }
  return undefined;
};

/**
 * For a resumed run, and a target that already passed the step's comparisons in the earlier run. Keeps only the comparisons that must be
 * checked again, because the step whose result they test has `repeat_on_resume`.
 */
export const withComparisonsToRecheck = (step: Step, earlier: EarlierTargets): Step => ({
  ...step,
  only: (step.only ?? []).filter((comparison) => earlier(comparison.step)?.step.repeatOnResume === true),
});

/** Limits for a value that becomes a parameter. Results are untrusted, and an order that is too large to store would fail the run. */
const depthMax = 56;
const lengthMax = 32 * 1024;

const isTooDeep = (value: ParameterValue, levelsLeft: number): boolean => {
  if (typeof value !== 'object' || value === null) return false;
  if (levelsLeft === 0) return true;
  return Object.values(value).some((part: ParameterValue) => isTooDeep(part, levelsLeft - 1));
};

const fits = (value: ParameterValue): boolean =>
  !isTooDeep(value, depthMax) && jsonText(value).length <= lengthMax;

/** Cached, because every decision checks every target, and thousands of targets can share one value. */
const fitsCache = new WeakMap<object, boolean>();

const fitsCached = (value: ParameterValue): boolean => {
  if (typeof value !== 'object' || value === null) return fits(value);
  const result = fitsCache.get(value) ?? fits(value);
  fitsCache.set(value, result);
  return result;
};

/** Fills values from earlier steps into the work's parameters. Returns an error message if one is missing or too large. */
export const withValues = (
  work: Work,
  { values = [] }: Step,
  earlier: EarlierTargets,
  node: string,
): Work | string => {
  if (values.length === 0) return work;
  const parameters: Record<string, ParameterValue> = {};
  for (const binding of values) {
    const { step, parameter } = binding;
    const value = valueAt(earlier, binding, node);
    if (value === undefined) return `step ${step} returned no value for the parameter ${parameter}`;
    if (!fitsCached(value))
      return `the result of step ${step} is too large or too deeply nested for the parameter ${parameter}`;
    parameters[parameter] = value;
  }
  if (work.kind === 'task') return { ...work, parameters: { ...work.parameters, ...parameters } };
  if (work.kind !== 'apply') return work;
  const sections = work.sections.map((section) =>
    section.kind === 'class' ? { ...section, parameters: { ...section.parameters, ...parameters } } : section,
  );
  return { ...work, sections };
};
