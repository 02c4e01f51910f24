/**
 * How a plan lists a loop (`for_each`). The loop is a step whose targets are its nodes, and which has their limits and conditions. It is
 * followed by one iteration per node: a copy of the sub-plan's steps, with the node filled in. Those are ordinary steps with ordinary orders.
 *
 *     web                 targets web1, web2
 *     web.drain@web1      web.update@web1
 *     web.drain@web2      web.update@web2
 *
 * The steps of an iteration refer only to each other, and all other steps refer only to the loop.
 */
import type { Plan, Step, StepResult } from './plan.ts';

/** The most steps of a plan, counting each iteration. */
export const stepsWithLoopsMax = 30_000;

export const isLoop = ({ work }: Pick<Step, 'work'>): boolean => work.kind === 'for_each';

export const isResultOfLoop = ({ halfDone }: StepResult): boolean => halfDone !== undefined;

const stepsCache = new WeakMap<Plan, ReadonlyMap<string, Step>>();

/** Cached, because searching the thousands of steps of a loop for each of them would be quadratic. */
export const stepsByName = (plan: Plan): ReadonlyMap<string, Step> => {
  const steps = stepsCache.get(plan) ?? new Map(plan.steps.map((step) => [step.name, step]));
  stepsCache.set(plan, steps);
  return steps;
};

export const nameInIteration = (name: string, node: string): string => `${name}@${node}`;

/** Splits `web.drain@web1` into the name that all iterations share, and the node. No name in a plan file has an `@`. */
export const parseStepName = (name: string): { readonly shared: string; readonly node?: string } => {
  const at = name.indexOf('@');
  return at < 0 ? { shared: name } : { shared: name.slice(0, at), node: name.slice(at + 1) };
};

/** Adds `iteration` to records that have only the names of a plan's steps, in the plan's order. */
export const withIterationFields = <Named extends { readonly name: string }>(
  steps: readonly Named[],
): readonly (Named & Pick<Step, 'iteration'>)[] => {
  let loop = '';
  return steps.map((step) => {
    const { node } = parseStepName(step.name);
    if (node !== undefined) return { ...step, iteration: { loop, node } };
    loop = step.name;
    return step;
  });
};

interface IterationSteps {
  readonly node: string;
  readonly steps: Step[];
}

export interface OuterStep {
  readonly step: Step;
  /** Empty unless the step is a loop. */
  readonly iterations: readonly IterationSteps[];
}

/** The steps that are not inside a loop, each with the iterations that follow it. */
export const withIterations = (steps: readonly Step[]): readonly OuterStep[] => {
  const outline: { readonly step: Step; readonly iterations: IterationSteps[] }[] = [];
  for (const step of steps) {
    const iterations = outline.at(-1)?.iterations;
    const current = iterations?.at(-1);
    if (step.iteration === undefined) outline.push({ step, iterations: [] });
    else if (current?.node === step.iteration.node) current.steps.push(step);
    else iterations?.push({ node: step.iteration.node, steps: [step] });
  }
  return outline;
};

export const stepsReferredToBy = ({
  require,
  after,
  when,
  only = [],
  values = [],
}: Step): readonly string[] => [
  ...require,
  ...after,
  ...only.map((comparison) => comparison.step),
  ...values.map((value) => value.step),
  ...when.flatMap(({ steps }) => steps),
];

const refersToOthers = (steps: readonly Step[]): boolean => {
  const names = new Set(steps.map(({ name }) => name));
  return steps.some((step) => stepsReferredToBy(step).some((name) => !names.has(name)));
};

/** Why a stored plan's loops do not have the form above. An iteration may have `stepsMax` steps. */
export const loopProblem = (steps: readonly Step[], stepsMax: number): string | undefined => {
  if (steps[0]?.iteration !== undefined) return `step ${steps[0].name} is not inside its loop`;
  const outline = withIterations(steps);
  if (refersToOthers(outline.map(({ step }) => step))) return 'a step refers to a step inside a loop';
  for (const { step, iterations } of outline) {
    const nodes = isLoop(step) ? step.targets : [];
    const isValid = ({ node, steps: own }: IterationSteps, index: number): boolean =>
      node === nodes[index] &&
      own.length <= stepsMax &&
      own.every((one) => one.iteration?.loop === step.name && !isLoop(one)) &&
      !refersToOthers(own);
    if (iterations.length !== nodes.length || !iterations.every(isValid))
      return `step ${step.name}: the steps after it are not one iteration for each of its nodes`;
  }
  return undefined;
};
