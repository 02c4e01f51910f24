/** What a run has yet to do, for those who confirm or approve it. */
import { listedSteps, settledTargets } from '../../plans/index.ts';
import type { ListedStep, PlanRun } from '../../plans/index.ts';

/** The steps that are not skipped, each without the targets that earlier runs have completed. A loop's steps are listed once. */
export const remainingSteps = (run: PlanRun): readonly ListedStep[] => {
  const completed = settledTargets(run);
  const skipped = new Set(run.skip);
  return listedSteps(run.plan.steps, (step) => {
    const { name, iteration } = step;
    if (skipped.has(name)) return undefined;
    if (
      iteration &&
      (skipped.has(iteration.loop) || completed.get(iteration.loop)?.has(iteration.node) === true)
    )
      return undefined;
    const targets = step.targets.filter((node) => completed.get(name)?.has(node) !== true);
    // A step that never had targets, such as an approval, remains.
    const isComplete = step.targets.length > 0 && targets.length === 0;
    return isComplete ? undefined : { ...step, targets };
  });
};
