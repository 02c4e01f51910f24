/**
 * Recognises the results that releases up to 0.5 have *cut*, because they were too large. Such a result keeps each step's outcome and
 * `done`, but no step has `unchanged`, `leftOut`, `unordered` or `recompare`, and `done` lacks the targets whose comparisons were false.
 *
 * A step's cause counts its dropped `leftOut`. If every target succeeded, nothing marks the cut, and a result in which all nodes have
 * changed looks the same. So that counts as cut too, if it could have been.
 */
import { isOk, type PlanResult, type PlanRun, type StepResult } from '../model/index.ts';

const countInCause =
  /\((\d+) targets (?:did not succeed: too many to list|were not ok: too many to list them here)\)$/;

/** How many unsuccessful targets a step's cause says were dropped. */
export const unlistedCountIn = (cause: string | undefined): number | undefined => {
  const count = countInCause.exec(cause ?? '')?.[1];
  return count === undefined ? undefined : Number(count);
};

const listsOnlyChangedTargets = ({ steps }: PlanResult): boolean =>
  steps.every(({ unchanged, leftOut }) => unchanged === undefined && Object.keys(leftOut).length === 0);

const withCount = (step: StepResult): StepResult => {
  const unlisted = unlistedCountIn(step.cause);
  return unlisted === undefined ? step : { ...step, unlisted };
};

/** `isLarge`: with a list of unchanged nodes, the result might not have fitted. */
export const markedIfCut = (result: PlanResult, isLarge: boolean): PlanResult => {
  if (!listsOnlyChangedTargets(result)) return result;
  const steps = result.steps.map(withCount);
  const isCut = isLarge || steps.some(({ unlisted }) => unlisted !== undefined);
  return isCut ? { ...result, isCut, steps } : result;
};

/** The cut can leave a small result, if most targets had false comparisons. Only the plan shows that they are missing. */
export const lacksComparedTargets = ({ plan }: PlanRun, result: PlanResult): boolean => {
  const counts = new Map(
    plan.steps.flatMap(({ name, only, targets }) => (only ? [[name, targets.length]] : [])),
  );
  return (
    result.steps.some(({ name, outcome, done }) => isOk(outcome) && done.length < (counts.get(name) ?? 0)) &&
    listsOnlyChangedTargets(result)
  );
};
