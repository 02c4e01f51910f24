/** Checks that a run's plan can run at all, and precomputes the data about its steps that stays constant throughout the run. */
import { orderKey, questionKey } from '../../../protocol/keys/index.ts';
import { isSegment, keyProblem } from '../../../protocol/scopes/index.ts';
import {
  bypassProblem,
  isLoop,
  loopProblem,
  stepsWithLoopsMax,
  withIterations,
  isNodeWork,
  type Plan,
  type PlanRun,
  type Step,
} from '../model/index.ts';
import { halfWayNodesFor, type HalfWay } from './half-way.ts';
import { impliedNeedsOf } from './needs.ts';
import { recomparedBefore } from './recompare.ts';
import { adviceOnRepeatedSteps } from './resume-assumptions.ts';
import { needsOf, type Need } from './rules.ts';
import { withheldSteps, type WithheldBy } from './unknown-results.ts';

export interface PreparedRun {
  /** In the order of the plan. So each step comes after those that it needs. */
  readonly steps: readonly PreparedStep[];
  /** The steps that are not inside a loop. */
  readonly outerSteps: readonly PreparedStep[];
  readonly hasCleanups: boolean;
  readonly hasTurns: boolean;
  /** Why the plan can't run. Then `steps` is empty. */
  readonly problem?: string;
}

export interface PreparedStep {
  readonly step: Step;
  /** The step's dependencies on earlier steps. */
  readonly needs: readonly Need[];
  /** Each target's index in `step.targets`. */
  readonly indexByNode: ReadonlyMap<string, number>;
  /** The key of each target's first order. Cached, because building the keys takes longer than a decision. */
  readonly firstOrders: readonly string[];
  /** The targets that succeeded in the run being resumed. */
  readonly done: ReadonlySet<string>;
  /** The step has made a change in the run that is resumed, so it cannot end as `unchanged`. */
  readonly hasChanged: boolean;
  /**
   * The targets for which the step's `only` conditions were true in the run being resumed. The conditions are not tested again, because
   * half-finished work could have made them false.
   */
  readonly passedBeforeResume: ReadonlySet<string>;
  /** The operator asked to skip this step. */
  readonly isSkipped: boolean;
  readonly isDryRun: boolean;
  /** The option of the run that keeps the step from running, if that is known from the start. */
  readonly withheldBy: WithheldBy | undefined;
  /** By node: the earlier steps that compare it again. If it then has work in one of them, it is no longer `done` in this step. */
  readonly recomparedIn: ReadonlyMap<string, readonly string[]> | undefined;
  /** How to continue if the step fails, perhaps because of a node that was left half-way. */
  readonly advice: string | undefined;
  /** Only for a loop, in the order in which its nodes start. */
  readonly iterations?: readonly PreparedIteration[];
}

export interface PreparedIteration {
  readonly node: string;
  /** The node's index in the loop's targets. */
  readonly index: number;
  readonly steps: readonly PreparedStep[];
  readonly halfWay: HalfWay | undefined;
}

/** Limits the cost of a decision, which visits every step. It is checked here, because a stored plan need not come from the compiler. */
const stepsMax = 1000;
/** The longest order name that the step can produce: an attempt number has at most 16 digits. */
const longestOrderName = (step: Step): string => `${step.name}.reboot.${'9'.repeat(16)}`;

/** Whether the step's orders have valid keys. */
export const hasUsableName = (step: Step): boolean => isSegment(longestOrderName(step));

const firstOrderOf = ({ name }: Step): string => `${name}.1`;

const cache = new WeakMap<PlanRun, PreparedRun>();

/** Computed once for each run, since a plan can have many thousand targets. */
export const preparedRun = (run: PlanRun, id: string): PreparedRun => {
  const cached = cache.get(run);
  if (cached !== undefined) return cached;
  // `bypassProblem` refuses a run that could get past a required approval.
  const problem = planProblem(run.plan, id) ?? bypassProblem(run);
  const result =
    problem === undefined
      ? stepsOf(run, id)
      : { steps: [], outerSteps: [], hasCleanups: false, hasTurns: false, problem };
  cache.set(run, result);
  return result;
};

/** Frees what the engine has cached for the run, which is several times the size of its plan. It is computed again if needed. */
export const forgetPreparedRun = (run: PlanRun): void => void cache.delete(run);

/** Any client may write a run. So this checks all that the engine relies on, not only what `compilePlan` can get wrong. */
const planProblem = ({ name, steps }: Plan, id: string): string | undefined => {
  if (steps.length === 0) return 'the plan has no steps';
  const outerCount = steps.filter(({ iteration }) => iteration === undefined).length;
  if (outerCount > stepsMax) return `the plan has ${outerCount} steps: the limit is ${stepsMax}`;
  if (steps.length > stepsWithLoopsMax)
    return `the plan has ${steps.length} steps with those of its loops: the limit is ${stepsWithLoopsMax}`;
  const names = new Set(steps.map((step) => step.name));
  const earlier = new Set<string>();
  for (const step of steps) {
    // The names must also fit into the key under which the step would ask for approval.
    const problem = stepProblem(step, names, earlier) ?? keyProblem(questionKey(name, id, step.name));
    if (problem !== undefined) return `step ${step.name}: ${problem}`;
    earlier.add(step.name);
  }
  return loopProblem(steps, stepsMax);
};

const stepProblem = (
  step: Step,
  names: ReadonlySet<string>,
  earlier: ReadonlySet<string>,
): string | undefined => {
  if (earlier.has(step.name)) return 'another step has the same name';
  // `only` conditions and `values` both read the results of other steps.
  const valueSources = [...(step.only ?? []), ...(step.values ?? [])].map((value) => value.step);
  const needed = [
    ...step.require,
    ...step.after,
    ...valueSources,
    ...step.when.flatMap(({ steps }) => steps),
  ];
  const missing = needed.find((other) => !earlier.has(other));
  if (missing !== undefined) return `no earlier step is called ${missing}`;
  if (!hasUsableName(step)) return 'its name cannot be part of a key';
  // A step called `NAME.reboot` or `NAME.check` would have the same order keys as this step's reboot or check.
  for (const part of ['reboot', 'check'] as const)
    if (step[part] !== undefined && names.has(`${step.name}.${part}`))
      return `it has a ${part}, so no other step can be called ${step.name}.${part}`;
  if (step.work.kind === 'approve' && step.targets.length > 0) return 'an approval has no targets';
  if (!isNodeWork(step.work) && !isLoop(step))
    return step.targets.length > 0 ? 'a wait has no targets' : undefined;
  if (step.targets.length === 0) return 'it has no targets';
  if (new Set(step.targets).size < step.targets.length) return 'a target is named twice';
  const invalid = step.targets.find((node) => !isSegment(node));
  return invalid === undefined ? undefined : `${invalid} is not a valid node name`;
};

const strictestNeeds = (needs: readonly Need[]): readonly Need[] => {
  const mustSucceed = new Map<string, boolean>();
  for (const { step, ok } of needs) mustSucceed.set(step, ok || mustSucceed.get(step) === true);
  return [...mustSucceed].map(([step, ok]) => ({ step, ok }));
};

/**
 * The dependencies that a resumed run needs in addition to the compiled ones, by step.
 *
 * Example: C needs B, and B needs A, so the compiler omits the implied "C needs A". Now the run is resumed with A unfinished, and with a
 * target that is already done with B. That target no longer waits at B, and could bypass A and start C. So "C needs A" is restored.
 *
 * If B has a comparison, a target can be done with B without ever having reached it. Then C gets B's needs even if they were not implied.
 */
const restoredNeeds = (
  steps: readonly Step[],
  doneTargets: ReadonlyMap<string, readonly string[]>,
  mayRepeat: (step: string) => boolean,
): ReadonlyMap<string, readonly Need[]> => {
  const needsByStep = new Map<string, readonly Need[]>();
  const earlierSteps = new Map<string, Step>();
  const unfinishedSteps: string[] = [];
  let bypassableSteps = new Set<string>();
  const unreachedNeeds = new Map<string, readonly Need[]>();
  for (const step of steps) {
    // Like C, this step must wait directly for the steps that could be bypassed.
    if (bypassableSteps.size > 0) {
      const needs = impliedNeedsOf(step, earlierSteps).filter((need) => bypassableSteps.has(need.step));
      const tested = step.when.flatMap(({ is, steps: names }) =>
        is === 'ok' || is === 'unchanged' ? names : [],
      );
      const forwarded = [...needsOf(step), ...tested.map((name) => ({ step: name, ok: true }))].flatMap(
        (need) => (unreachedNeeds.get(need.step) ?? []).map((one) => ({ ...one, ok: one.ok && need.ok })),
      );
      needsByStep.set(step.name, strictestNeeds([...needs, ...forwarded]));
    }
    // Like B, a step with done targets lets them bypass all unfinished steps before it.
    const doneCount = doneTargets.get(step.name)?.length ?? 0;
    if (doneCount > 0) bypassableSteps = new Set(unfinishedSteps);
    if (doneCount > 0 && step.only !== undefined) {
      const needs = [...needsOf(step), ...(needsByStep.get(step.name) ?? [])];
      unreachedNeeds.set(
        step.name,
        needs.filter((need) => bypassableSteps.has(need.step)),
      );
    }
    // An approval has no targets that could be done, so it counts as unfinished.
    const isFinished = doneCount > 0 && doneCount >= step.targets.length && !mayRepeat(step.name);
    // The condition of a finished step is evaluated again, and later steps wait for that.
    if (!isFinished || step.when.length > 0) unfinishedSteps.push(step.name);
    earlierSteps.set(step.name, step);
  }
  return needsByStep;
};

const noNodes: ReadonlySet<string> = new Set();

/** The thousands of steps of a loop share the empty set. */
const setOf = (nodes: readonly string[] | undefined): ReadonlySet<string> =>
  nodes === undefined ? noNodes : new Set(nodes);

const stepsOf = (run: PlanRun, id: string): PreparedRun => {
  const skipped = new Set(run.skip);
  const done = new Map(Object.entries(run.resumes?.done ?? {}));
  const due = new Map(Object.entries(run.resumes?.due ?? {}));
  const changed = new Set(run.resumes?.changed);
  const advice = adviceOnRepeatedSteps(run);
  const recompared = recomparedBefore(run);
  const withheld = withheldSteps(run);
  // In a stored run, steps with the same targets share one list (`records/shared-lists.ts`), and therefore one index.
  const indexes = new Map<Step['targets'], PreparedStep['indexByNode']>();
  const indexOf = ({ targets }: Step): PreparedStep['indexByNode'] =>
    indexes.getOrInsertComputed(targets, () => new Map(targets.map((node, index) => [node, index])));
  const prepare = (steps: readonly Step[]): readonly PreparedStep[] => {
    const restored = restoredNeeds(steps, done, (step) => recompared.has(step));
    return steps.map((step) => ({
      step,
      needs: [...needsOf(step), ...(restored.get(step.name) ?? [])],
      indexByNode: indexOf(step),
      firstOrders: isLoop(step) ? [] : step.targets.map((node) => orderKey(node, id, firstOrderOf(step))),
      done: setOf(done.get(step.name)),
      hasChanged: changed.has(step.name),
      passedBeforeResume: setOf(due.get(step.name)),
      isSkipped: skipped.has(step.name),
      isDryRun: run.noop || step.noop,
      withheldBy: withheld.get(step.name),
      recomparedIn: recompared.get(step.name),
      advice: advice.get(step.name),
    }));
  };

  const outline = withIterations(run.plan.steps);
  const loops = outline.map(({ step }) => step).filter(isLoop);
  const steps: PreparedStep[] = [];
  const outerSteps = prepare(outline.map(({ step }) => step)).map((prepared, position): PreparedStep => {
    steps.push(prepared);
    if (!isLoop(prepared.step)) return prepared;
    const { first, byNode } = halfWayNodesFor(prepared.step, loops, run.resumes);
    const firstNodes = new Map(first.map((node, rank) => [node, rank]));
    const rankOf = ({ node }: PreparedIteration): number => firstNodes.get(node) ?? firstNodes.size;
    const iterations = (outline[position]?.iterations ?? []).map((iteration, index) => ({
      node: iteration.node,
      index,
      steps: prepare(iteration.steps),
      // A dry run has taken no node out of service.
      halfWay: prepared.isDryRun ? undefined : byNode.get(iteration.node),
    }));
    for (const iteration of iterations) steps.push(...iteration.steps);
    return {
      ...prepared,
      iterations: iterations.toSorted((a, b) => rankOf(a) - rankOf(b)),
    };
  });
  return {
    steps,
    outerSteps,
    hasCleanups: steps.some(({ step }) => step.always),
    hasTurns: steps.some(({ step }) => step.turn),
  };
};
