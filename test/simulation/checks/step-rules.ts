/** What the manual says about a step. The checks do not ask the engine's rules, or a bug there would change both sides. */
import type { Plan, Step } from '../../../src/orchestration/plans/model/index.ts';

/** Only the schedule begins this plan. */
export const scheduledPlanName = 'scheduled';

/** A compiled plan does not show `lockstep`, nor which sub-plan has `always`. So the drawn plans have this description, and this name. */
export const lockstepDescription = 'in lockstep';
export const cleanupName = 'cleanup';

export const isRollback = ({ when }: Step): boolean =>
  when.some(({ is }) => is === 'failed' || is === 'skipped');

export const loopOf = ({ steps }: Plan, { iteration }: Step): Step | undefined =>
  iteration && steps.find(({ name }) => name === iteration.loop);

/** The steps of one node's pass through a loop. */
export const iterationOf = ({ steps }: Plan, loop: string, node: string): readonly Step[] =>
  steps.filter(({ iteration }) => iteration?.loop === loop && iteration.node === node);

/** Rollbacks and cleanups start also after the window. Inside a loop, the window applies only to a node's first order. */
export const keepsToWindow = (plan: Plan, step: Step, hasOtherOrder: (step: Step) => boolean): boolean => {
  const { iteration } = step;
  if (iteration !== undefined && iterationOf(plan, iteration.loop, iteration.node).some(hasOtherOrder))
    return false;
  const outer = loopOf(plan, step) ?? step;
  return !isRollback(outer) && outer.always !== true;
};

export const nodesAtOnce = ({ concurrency = Infinity, turn }: Step): number =>
  Math.min(concurrency, turn?.atMost ?? Infinity);
