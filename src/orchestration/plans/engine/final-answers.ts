/**
 * What a run's result records about a step's comparisons. A node has *begun* once the run may have changed the values that they compare.
 *
 * For example, `probe` reads the version, `install` upgrades it, and `restart` runs only where `probe` found an old version. If the run
 * stops after `install`, a new probe would find the new version, but `restart` is still due.
 *
 * A node that has begun keeps its false answers too. Otherwise it could mix old and new values, and do both of two alternative steps.
 */
import { isOk, type Outcome, type Step, type StepResult } from '../model/index.ts';
import type { StepState } from './step-state.ts';
import { failedComparison, omittedValueProblem, unknownResult } from './step-values.ts';
import type { TargetState } from './target-state.ts';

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

/** The steps whose results `step` compares, and whether a node has begun since they ran. */
const comparedValuesOf = (
  step: Step,
  stepStates: readonly StepState[],
): { readonly sources: readonly StepState[]; readonly hasBegun: (node: string) => boolean } => {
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
  const hasBegun = (node: string): boolean =>
    [node, ...sources.map((source) => sourceNodeFor(node, source.step))].some((one) => changedNodes.has(one));
  return { sources, hasBegun };
};

/** `stepStates` are the steps that the step can see, and `isRepeated` tells whether a resumed run repeats it even where it has succeeded. */
export const finalAnswers = (
  { step, targets }: StepState,
  stepStates: readonly StepState[],
  isRepeated: boolean,
): Pick<StepResult, 'due' | 'recompare' | 'ruledOut'> => {
  const byName = new Map(stepStates.map((state) => [state.step.name, state]));
  const stepByName = (name: string): StepState | undefined => byName.get(name);
  const { sources, hasBegun } = comparedValuesOf(step, stepStates);
  const comparesAllAgain = sources.some((source) => source.step.repeatOnResume === true);
  const lasting = {
    ...step,
    values: [],
    only: (step.only ?? []).filter((one) => stepByName(one.step)?.step.repeatOnResume !== true),
  };

  /** The answer of the comparisons that a resumed run keeps. Undefined if their values are missing. */
  const answerFor = (node: string): boolean | undefined => {
    const sourcesSucceeded = lasting.only.every(({ step: name }) => {
      const source = stepByName(name);
      return isSuccess(source?.targets.get(sourceNodeFor(node, source.step))?.outcome);
    });
    if (lasting.only.length === 0 || !sourcesSucceeded) return undefined;
    const problem =
      omittedValueProblem(lasting.only, stepByName, node) ?? unknownResult(lasting, stepByName, node);
    return problem === undefined ? failedComparison(lasting, stepByName, node) === undefined : undefined;
  };

  const due: string[] = [];
  const recompare: string[] = [];
  const ruledOut: string[] = [];
  for (const node of step.targets) {
    // A step whose condition is false has no targets, but the condition may be true in a resumed run.
    const target = targets.get(node);
    if (target?.isUnselected === true) {
      if (comparesAllAgain || !hasBegun(node)) recompare.push(node);
      else if (isRepeated) ruledOut.push(node);
    } else if (isSuccess(target?.outcome)) continue;
    else if (target !== undefined && hasStarted(target)) due.push(node);
    else if (hasBegun(node)) {
      const answer = answerFor(node);
      if (answer !== undefined) (answer ? due : ruledOut).push(node);
    }
  }
  return { due, recompare, ...(ruledOut.length > 0 && { ruledOut }) };
};
