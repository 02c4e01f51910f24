/** The work that a run still has for each node. */
import { isOutcome, type PlanView } from '../model/index.ts';
import type { RunFacts } from './facts.ts';
import { planView } from './view.ts';

/** `left`: the node has unfinished steps. `done`: it has finished all of them. `nothing`: it is not a target of the run. */
export type WorkLeft = 'left' | 'done' | 'nothing';

/** By node. Only targets are listed, so callers use `nothing` for a missing node. Pass the run's view if it has already been computed. */
export const workLeftOf = (
  facts: RunFacts,
  view: PlanView = planView(facts),
): ReadonlyMap<string, WorkLeft> => {
  const work = new Map<string, WorkLeft>();
  // The view lists steps and targets in the same order as the plan.
  for (const [stepIndex, step] of facts.run.plan.steps.entries()) {
    const targetViews = view.steps[stepIndex]?.targets ?? [];
    for (const [targetIndex, node] of step.targets.entries()) {
      // A step that is excluded from the run has no target views, and counts as finished.
      const status = targetViews[targetIndex]?.status;
      const isFinished = status === undefined || isOutcome(status);
      if (!isFinished) work.set(node, 'left');
      else if (!work.has(node)) work.set(node, 'done');
    }
  }
  return work;
};
