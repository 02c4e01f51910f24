/**
 * Tells which nodes a step has left half-way, for a result without `StepResult.failed`. Earlier releases say that only in their causes, so
 * these sentences are theirs, and must not follow `words.ts`.
 */
import { isLoop, type OuterStep } from '../loops.ts';
import type { Outcome } from '../orders/order.ts';
import type { PlanResult, Step, StepResult } from '../plan.ts';

const insideLoop = 'left half-way at step ';
const planTimeout = 'the plan did not finish within ';
const missedOrder = 'the node did not start within ';

interface HalfWayTargets {
  readonly interrupted: readonly string[];
  readonly failed: readonly string[];
}

/** Whether a target that did not succeed had an order. One without an order was either skipped, or stopped together with the run. */
export const impliesOrder = (outcome: Outcome, result: PlanResult): boolean =>
  outcome !== 'skipped' && outcome !== (result.outcome === 'timed_out' ? 'timed_out' : 'cancelled');

/** After a retry or before a reboot, the order that the node has missed need not be its first. */
const hasMissedItsOnlyOrder = (
  { tries, reboot }: Step,
  { outcome, cause }: StepResult['leftOut'][string],
): boolean =>
  tries === 1 && reboot === undefined && outcome === 'timed_out' && cause?.startsWith(missedOrder) === true;

const isUntouched = (step: Step, own: StepResult | undefined): boolean => {
  if (own === undefined || own.done.length > 0) return false;
  const targets = Object.values(own.leftOut);
  if (targets.length === 0) return own.outcome === 'skipped';
  return targets.every((target) => target.outcome === 'skipped' || hasMissedItsOnlyOrder(step, target));
};

const inLoop = (
  { iterations }: OuterStep,
  { halfDone = [], leftOut }: StepResult,
  results: ReadonlyMap<string, StepResult>,
): HalfWayTargets => {
  const passes = new Map(iterations.map(({ node, steps }) => [node, steps]));
  const nodes = halfDone.filter(
    (node) => !passes.get(node)?.every((step) => isUntouched(step, results.get(step.name))),
  );
  const isInterrupted = (node: string): boolean => {
    const { outcome, cause = '' } = leftOut[node] ?? {};
    return outcome === 'cancelled' || cause.startsWith(insideLoop) || cause.includes(planTimeout);
  };
  return { interrupted: nodes.filter(isInterrupted), failed: nodes.filter((node) => !isInterrupted(node)) };
};

const inLimitedStep = (step: Step, own: StepResult, result: PlanResult): HalfWayTargets => {
  const ends = new Map(Object.entries(own.leftOut));
  const [done, interrupted] = [new Set(own.done), new Set(own.interrupted)];
  const nodes = step.targets.filter((node) => {
    const end = ends.get(node) ?? { outcome: own.outcome };
    const hadOrder = interrupted.has(node) || impliesOrder(end.outcome, result);
    return !done.has(node) && hadOrder && !hasMissedItsOnlyOrder(step, end);
  });
  return {
    interrupted: nodes.filter((node) => interrupted.has(node)),
    failed: nodes.filter((node) => !interrupted.has(node)),
  };
};

/** For a loop or a step with a limit, whose result is `own`. `results` has those of all steps, by name. */
export const halfWayTargetsIn = (
  outline: OuterStep,
  own: StepResult,
  result: PlanResult,
  results: ReadonlyMap<string, StepResult>,
): HalfWayTargets => {
  const { interrupted = [], failed } = own;
  if (failed !== undefined) return { interrupted, failed };
  return isLoop(outline.step) ? inLoop(outline, own, results) : inLimitedStep(outline.step, own, result);
};
