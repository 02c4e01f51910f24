/**
 * What a resumed run inherits from the earlier one: the work that succeeded, and what its conditions had found.
 *
 * A step has two kinds of conditions. `when` tests the outcomes of earlier steps. `only` has comparisons, which test an earlier step's
 * result to decide whether a target has work to do, such as "the installed version is not 2.4". Unfinished work can change that result, so
 * some targets keep their answers (`kept-answers.ts`), and the others are compared again (`recompare.ts`).
 *
 * In a step's result, `done` lists the targets that succeeded, and `leftOut` those that failed or were skipped. A run's own `resumes` is
 * what it inherited, if it was itself resumed.
 */
import {
  hasApprovalRule,
  isLoop,
  isOk,
  type PlanResult,
  type PlanRun,
  type Resumes,
  type Step,
  type StepResult,
} from '../model/index.ts';
import { halfWayAfter } from './half-way.ts';
import { keptAnswers, type Progress } from './kept-answers.ts';
import { outdatedTargets, recompareAfter } from './recompare.ts';
import { doneInsideLoops, undoneNodes } from './resume-loops.ts';
import { isRecoveryStep, stepsToRepeat } from './rules.ts';

/**
 * The run that continues this one, without the work that succeeded. A node on which a step has handled a failure, such as a rollback,
 * repeats everything, because its earlier steps may have been undone. `startedBy` is the principal that started the earlier run: it remains
 * a requester for approval rules.
 */
export const resumedRun = (run: PlanRun, id: string, result: PlanResult, startedBy?: string): PlanRun => {
  if (result.isCut === true) throw new Error(`run ${id} cannot be resumed, because its result is cut`);
  const changed = changedSteps(run, result);
  const halfWay = halfWayAfter(run, result);
  // After a restore, neither finished work nor the answers of comparisons need still apply.
  const { done, due, recompare } =
    result.isRestored === true ? { done: {}, due: {}, recompare: {} } : progressAfter(run, result, halfWay);
  const resumes: Resumes = {
    run: id,
    done,
    ...(Object.keys(halfWay).length > 0 && { halfWay }),
    ...(changed.length > 0 && { changed }),
    ...(Object.keys(due).length > 0 && { due }),
    ...(Object.keys(recompare).length > 0 && { recompare }),
  };
  // The earlier run's window does not apply to the new run.
  const { untilMs: _, ...rest } = run;
  if (startedBy === undefined || !hasApprovalRule(run.plan)) return { ...rest, resumes };
  return { ...rest, resumes, requesters: [...new Set([...(run.requesters ?? []), startedBy])] };
};

const progressAfter = (
  run: PlanRun,
  result: PlanResult,
  halfWay: NonNullable<Resumes['halfWay']>,
): Required<Pick<Resumes, 'done' | 'due' | 'recompare'>> => {
  const halfWayByStep = new Map(Object.entries(halfWay));
  const recompare = recompareAfter(run, result);
  const kept = keptAnswers(run, result, {
    ...doneAfter(run, result, new Map(Object.entries(recompare))),
    halfWayInLoops: new Set(
      run.plan.steps.filter(isLoop).flatMap(({ name }) => halfWayByStep.get(name) ?? []),
    ),
  });
  return { ...kept, recompare };
};

/** The nodes on which a step has handled a failure, or has tried to. */
const nodesWithRecovery = (run: PlanRun, result: PlanResult): ReadonlySet<string> => {
  const recoverySteps = new Set(
    run.plan.steps
      .filter((step) => isRecoveryStep(step) && step.iteration === undefined)
      .map(({ name }) => name),
  );
  return new Set(
    result.steps.filter(({ name }) => recoverySteps.has(name)).flatMap((step) => undoneNodes(run, step)),
  );
};

/** By step, the targets that the resumed run need not repeat. */
const doneAfter = (
  run: PlanRun,
  result: PlanResult,
  recompare: ReadonlyMap<string, readonly string[]>,
): Pick<Progress, 'done' | 'startsOver'> => {
  const outdated = outdatedTargets(run, result);
  const recoveredNodes = nodesWithRecovery(run, result);
  const repeatedSteps = stepsToRepeat(run.plan.steps);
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
  const inLoops = doneInsideLoops(run, result, doneByStep, recoveredNodes);
  return {
    done: Object.fromEntries([...doneByStep, ...inLoops]),
    startsOver: ({ name }: Step, node) => recoveredNodes.has(node) || inLoops.get(name)?.length === 0,
  };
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

/** Whether the step changed any target. The outcome of a successful step also covers the runs that this one resumes. */
const hasChanged = ({ outcome, done, unchanged = [] }: StepResult): boolean =>
  isOk(outcome) ? outcome === 'changed' : done.length > unchanged.length;
