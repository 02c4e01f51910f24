/**
 * What a resumed run inherits from the earlier one: the work that succeeded, and what its conditions had found.
 *
 * A step has two kinds of conditions. `when` tests the outcomes of earlier steps. `only` has comparisons, which test an earlier step's
 * result to decide whether a target has work to do, such as "the installed version is not 2.4". Half-done work can make such a comparison
 * false. So the resumed run inherits a list of `due` targets, whose comparisons still count as true. For those that were false,
 * see `recompare.ts`.
 *
 * In a step's result, `done` lists the targets that succeeded, and `leftOut` those that failed or were skipped. A run's own `resumes` is
 * what it inherited, if it was itself resumed.
 */
import { hasApprovalRule } from '../approvals/rule.ts';
import { isOk, type Outcome } from '../orders/order.ts';
import type { PlanResult, PlanRun, Resumes, Step, StepResult } from '../plan.ts';
import { outdatedTargets, recompareAfter } from './recompare.ts';
import { doneInsideLoops, halfDoneAfter, undoneNodes } from './resume-loops.ts';
import { isRecoveryStep } from './rules.ts';
import type { StepState } from './step-state.ts';
import { failedComparison, omittedValueProblem, unknownResult } from './step-values.ts';
import type { TargetState } from './target-state.ts';

/**
 * The run that continues this one, without the work that succeeded. A node on which a step has handled a failure, such as a rollback,
 * repeats everything, because its earlier steps may have been undone. `startedBy` is the principal that started the earlier run: it remains
 * a requester for approval rules.
 */
export const resumedRun = (run: PlanRun, id: string, result: PlanResult, startedBy?: string): PlanRun => {
  const changed = changedSteps(run, result);
  const due = dueAfter(run, result);
  const halfDone = halfDoneAfter(run, result);
  const recompare = recompareAfter(run, result);
  const resumes: Resumes = {
    run: id,
    done: doneAfter(run, result, new Map(Object.entries(recompare))),
    ...(Object.keys(halfDone).length > 0 && { halfDone }),
    ...(changed.length > 0 && { changed }),
    ...(Object.keys(due).length > 0 && { due }),
    ...(Object.keys(recompare).length > 0 && { recompare }),
  };
  // The earlier run's window does not apply to the new run.
  const { untilMs: _, ...rest } = run;
  if (startedBy === undefined || !hasApprovalRule(run.plan)) return { ...rest, resumes };
  return { ...rest, resumes, requesters: [...new Set([...(run.requesters ?? []), startedBy])] };
};

/** The nodes on which a step has handled a failure, or has tried to. */
const nodesWithRecovery = ({ plan }: PlanRun, result: PlanResult): ReadonlySet<string> => {
  const recoverySteps = new Set(
    plan.steps.filter((step) => isRecoveryStep(step) && step.iteration === undefined).map(({ name }) => name),
  );
  return new Set(result.steps.filter(({ name }) => recoverySteps.has(name)).flatMap(undoneNodes));
};

/** The names of the steps that run again even where they succeeded. */
const stepsToRepeat = ({ plan }: PlanRun): ReadonlySet<string> => {
  const names = new Set<string>();
  for (const { name, repeatOnResume, only = [], values = [] } of plan.steps) {
    if (repeatOnResume) names.add(name);
    // A step whose result is compared or used as a parameter must run again, because results are deleted with their orders.
    for (const reference of [...only, ...values]) names.add(reference.step);
  }
  return names;
};

/** By step, the targets that the resumed run need not repeat. */
const doneAfter = (
  run: PlanRun,
  result: PlanResult,
  recompare: ReadonlyMap<string, readonly string[]>,
): Resumes['done'] => {
  const outdated = outdatedTargets(run, result);
  const recoveredNodes = nodesWithRecovery(run, result);
  const repeatedSteps = stepsToRepeat(run);
  const doneInEarlierRuns = new Map(Object.entries(run.resumes?.done ?? {}));
  const doneByStep = new Map<string, readonly string[]>();
  for (const step of result.steps) {
    if (repeatedSteps.has(step.name)) continue;
    // If this run skipped the step because of its condition, `step.done` lacks the targets that earlier runs have finished.
    const inherited = (doneInEarlierRuns.get(step.name) ?? []).filter(
      (node) => outdated.get(step.name)?.has(node) !== true,
    );
    const done = new Set([...step.done, ...inherited]);
    for (const node of recompare.get(step.name) ?? []) done.delete(node);
    doneByStep.set(
      step.name,
      [...done].filter((node) => !recoveredNodes.has(node)),
    );
  }
  return Object.fromEntries([...doneByStep, ...doneInsideLoops(run, result, doneByStep, recoveredNodes)]);
};

/** The steps that have made a change so far, among those that a `changed` or `unchanged` condition tests. */
const changedSteps = ({ plan, resumes }: PlanRun, { steps }: PlanResult): readonly string[] => {
  const changeConditions = plan.steps
    .flatMap(({ when }) => when)
    .filter(({ is }) => is === 'changed' || is === 'unchanged');
  const testedSteps = new Set(changeConditions.flatMap((condition) => condition.steps));
  const changed = new Set([...(resumes?.changed ?? []), ...steps.filter(hasChanged).map(({ name }) => name)]);
  return [...testedSteps].filter((name) => changed.has(name));
};

/** Whether the step changed any target. A successful step is judged by its outcome, because large results omit `unchanged`. */
const hasChanged = ({ outcome, done, unchanged = [] }: StepResult): boolean =>
  isOk(outcome) ? outcome === 'changed' : done.length > unchanged.length;

/** By step, the unfinished targets whose `only` comparisons stay true in the resumed run. See `dueTargets`. */
const dueAfter = ({ plan, resumes }: PlanRun, result: PlanResult): NonNullable<Resumes['due']> => {
  const stepsWithComparisons = new Set(
    plan.steps.filter(({ only }) => only !== undefined).map(({ name }) => name),
  );
  const dueInEarlierRuns = new Map(Object.entries(resumes?.due ?? {}));
  const dueByStep = new Map<string, readonly string[]>();
  for (const step of result.steps) {
    if (!stepsWithComparisons.has(step.name)) continue;
    // Older servers do not record `due` in a result.
    const dueInThisRun = step.due ?? unsuccessfulOrderedTargets(step, result);
    const due = new Set([...(dueInEarlierRuns.get(step.name) ?? []), ...dueInThisRun]);
    for (const node of step.done) due.delete(node);
    if (due.size > 0) dueByStep.set(step.name, [...due]);
  }
  return Object.fromEntries(dueByStep);
};

/** The unsuccessful targets that had an order. A target without an order was either skipped, or stopped together with the run. */
const unsuccessfulOrderedTargets = ({ leftOut }: StepResult, result: PlanResult): readonly string[] => {
  const stoppedWithRun: Outcome = result.outcome === 'timed_out' ? 'timed_out' : 'cancelled';
  return Object.entries(leftOut)
    .filter(([, { outcome }]) => outcome !== 'skipped' && outcome !== stoppedWithRun)
    .map(([node]) => node);
};

const isSuccess = (outcome: Outcome | undefined): boolean => outcome !== undefined && isOk(outcome);

/** Whether the node has started the step's work. `attempt` counts the orders for that work, including one that the node never started. */
const hasStarted = (target: TargetState): boolean => {
  const missedLatestOrder = target.neverBegun === true;
  // If the work has succeeded, the missed order was only for the reboot or health check that follows it.
  const workSucceeded = isSuccess(target.last?.outcome);
  const startedAttempts = missedLatestOrder && !workSucceeded ? target.attempt - 1 : target.attempt;
  return startedAttempts > 0;
};

const mayHaveChanged = (target: TargetState | undefined): boolean =>
  target !== undefined && hasStarted(target) && target.outcome !== 'unchanged';

/** The node whose result in `source` is compared for `node`. If a step has a single target, that target's result applies to all nodes. */
const sourceNodeFor = (node: string, source: Step): string =>
  source.targets.length === 1 ? (source.targets[0] ?? node) : node;

/** The steps whose results `step` compares, and whether the run itself may have changed a node's values since they ran. */
const comparedValuesOf = (
  step: Step,
  stepStates: readonly StepState[],
): { readonly sources: readonly StepState[]; readonly valuesMayHaveChanged: (node: string) => boolean } => {
  const sourceNames = new Set(step.only?.map((comparison) => comparison.step));
  const isSource = (state: StepState): boolean => sourceNames.has(state.step.name);
  const sources = stepStates.filter(isSource);
  const firstSourceIndex = stepStates.findIndex(isSource);
  const laterSteps = stepStates.slice(firstSourceIndex).filter((state) => !isSource(state));
  const changedNodes = new Set(
    laterSteps.flatMap((later) =>
      later.step.targets.filter((node) => mayHaveChanged(later.targets.get(node))),
    ),
  );
  const valuesMayHaveChanged = (node: string): boolean =>
    [node, ...sources.map((source) => sourceNodeFor(node, source.step))].some((one) => changedNodes.has(one));
  return { sources, valuesMayHaveChanged };
};

/**
 * Computes `recompare` for a step's result when a run ends. A false comparison is kept for exactly the nodes that keep their true ones
 * (`dueTargets`). Otherwise a node could mix old and new values, and so miss both of two alternative steps.
 */
export const targetsToRecompare = (
  { step, targets }: StepState,
  stepStates: readonly StepState[],
): readonly string[] => {
  const { sources, valuesMayHaveChanged } = comparedValuesOf(step, stepStates);
  const comparesAllAgain = sources.some((source) => source.step.repeatOnResume === true);
  return step.targets.filter(
    (node) => targets.get(node)?.isUnselected === true && (comparesAllAgain || !valuesMayHaveChanged(node)),
  );
};

/**
 * Computes `due` for a step's result when a run ends: the unfinished targets whose comparisons were true, and for which the run itself may
 * have changed the compared values since. A resumed run compares all other targets again, with fresh values.
 *
 * For example, `probe` reads the version, `install` upgrades it, and `restart` runs only where `probe` found an old version. If the run
 * stops after `install`, a new probe would find the new version, but `restart` is still due.
 */
export const dueTargets = (
  { step, targets }: StepState,
  stepStates: readonly StepState[],
): readonly string[] => {
  const byName = new Map(stepStates.map((state) => [state.step.name, state]));
  const stepByName = (name: string): StepState | undefined => byName.get(name);
  const { sources, valuesMayHaveChanged } = comparedValuesOf(step, stepStates);

  const comparisonsWereTrue = (node: string): boolean => {
    const sourcesSucceeded = sources.every((source) =>
      isSuccess(source.targets.get(sourceNodeFor(node, source.step))?.outcome),
    );
    const hasAllValues = sourcesSucceeded && omittedValueProblem(step, stepByName, node) === undefined;
    const areKnown = hasAllValues && unknownResult({ ...step, values: [] }, stepByName, node) === undefined;
    return areKnown && failedComparison(step, stepByName, node) === undefined;
  };
  return step.targets.filter((node) => {
    const target = targets.get(node);
    if (target === undefined || isSuccess(target.outcome)) return false;
    if (hasStarted(target)) return true;
    return comparisonsWereTrue(node) && valuesMayHaveChanged(node);
  });
};
