/**
 * Stores `Step.listsOrder`. The stored step has no field for it, so it is a parameter of the run's content type: `; listed=5` is a
 * hexadecimal mask over the run's loops and limited steps, with the first as the lowest bit. Without it, each of them may list an order.
 */
import { isLimited, type Plan, type PlanRun, type Step } from '../model/index.ts';

/** A content type has room for no more. */
const digitsMax = 16;

const limitedSteps = ({ steps }: Plan): readonly Step[] =>
  steps.filter((step) => step.iteration === undefined && isLimited(step));

export const listedOrderParameter = (plan: Plan): string => {
  const steps = limitedSteps(plan);
  const mask = steps.reduce((sum, { listsOrder }, at) => (listsOrder ? sum | (1n << BigInt(at)) : sum), 0n);
  const digits = mask.toString(16);
  return steps.length === 0 || digits.length > digitsMax ? '' : `; listed=${digits}`;
};

export const withoutListedOrder = (plan: Plan): Plan => {
  const withoutFlag = (step: Step): Step => {
    const { listsOrder: _, ...fields } = step;
    return fields;
  };
  return { ...plan, steps: plan.steps.map((step) => ('listsOrder' in step ? withoutFlag(step) : step)) };
};

export const withListedOrder = (run: PlanRun, contentType: string): PlanRun => {
  const digits = /; listed=([\da-f]+)/.exec(contentType)?.[1];
  const mask = digits === undefined ? -1n : BigInt(`0x${digits}`);
  const listed = new Set(limitedSteps(run.plan).filter((_, at) => ((mask >> BigInt(at)) & 1n) === 1n));
  if (listed.size === 0) return run;
  const steps = run.plan.steps.map((step): Step => (listed.has(step) ? { ...step, listsOrder: true } : step));
  return { ...run, plan: { ...run.plan, steps } };
};
