/**
 * A node is *half-way* if a run has started its pass through a loop, or through consecutive steps with a limit, and no run has finished that
 * pass. It may be out of service. A pass in which certainly no order has begun, as on a node that is switched off, has not started.
 *
 * This follows from a run and its result alone. A resumed run inherits such nodes. They go first in any loop that selects them, and the run
 * fails if none does (`passed-over.ts`).
 */
import {
  isLoop,
  withIterations,
  type PlanResult,
  type PlanRun,
  type Resumes,
  type Step,
  type StepResult,
} from '../model/index.ts';
import { rolloutsOf } from './rollouts.ts';
import { canTakeOver, impliedAnswer, isRecoveryStep } from './rules.ts';

type NodesOfStep = readonly [step: string, nodes: readonly string[]];

export const resultsByName = ({ steps }: PlanResult): ReadonlyMap<string, StepResult> =>
  new Map(steps.map((step) => [step.name, step]));

export const inheritedDone = ({ resumes }: PlanRun, step: string): readonly string[] =>
  resumes !== undefined && Object.hasOwn(resumes.done, step) ? (resumes.done[step] ?? []) : [];

/** What a loop has done with its nodes in this run. */
interface LoopEnd {
  readonly loop: Step;
  /** Unlike the loop's `done`, this omits the nodes that it has not selected, and those that an earlier run has finished. */
  readonly finished: ReadonlySet<string>;
  readonly interrupted: readonly string[];
  readonly failed: ReadonlySet<string>;
}

export const loopEnds = (run: PlanRun, result: PlanResult): readonly LoopEnd[] => {
  const results = resultsByName(result);
  const loops = withIterations(run.plan.steps).filter(({ step }) => isLoop(step));
  return loops.map(({ step: loop, iterations }) => {
    const own = results.get(loop.name);
    const [doneNow, doneBefore] = [new Set(own?.done), new Set(inheritedDone(run, loop.name))];
    const finished = iterations
      .filter(({ node }) => doneNow.has(node) && !doneBefore.has(node))
      .filter(({ steps }) => steps.some(({ name }) => (results.get(name)?.done.length ?? 0) > 0));
    const { interrupted = [], failed = [] } = own ?? {};
    return {
      loop,
      finished: new Set(finished.map(({ node }) => node)),
      interrupted,
      failed: new Set(failed),
    };
  });
};

/** An interrupted node still has its slot, whereas a failed one has given it up. So the failed nodes come last. */
const halfWayInLoops = (run: PlanRun, result: PlanResult): readonly NodesOfStep[] => {
  const inherited = new Map(Object.entries(run.resumes?.halfWay ?? {}));
  const ends = loopEnds(run, result);
  return ends.map(({ loop, interrupted, failed }, position) => {
    // A loop that selects all its nodes will take the node in any case, and should still take it first.
    const selectsAll = loop.only === undefined && loop.when.length === 0;
    const takers = ends.filter((other, at) =>
      selectsAll ? at === position : canTakeOver(other.loop, loop, at < position),
    );
    const isSettled = (node: string): boolean =>
      takers.some((end) => end.finished.has(node) || end.failed.has(node));
    const earlier = (inherited.get(loop.name) ?? []).filter((node) => !isSettled(node));
    return [loop.name, [...new Set([...interrupted, ...earlier, ...failed])]];
  });
};

/** What a step with a limit has done with its nodes in this run. */
interface LimitedStepEnd {
  readonly step: Step;
  readonly begun: readonly string[];
  readonly unfinished: readonly string[];
}

/** A step that the run has excluded lists no target. Of a cut result, only the targets that certainly did not succeed. */
const unfinishedTargets = ({ targets, only }: Step, own: StepResult): readonly string[] => {
  const { done, leftOut, unlisted, due = [], interrupted = [], failed = [] } = own;
  if (unlisted === undefined) return targets.filter((node) => Object.hasOwn(leftOut, node));
  const [succeeded, named] = [new Set(done), new Set([...due, ...interrupted, ...failed])];
  // Where comparisons were false, `done` lacks successful targets too.
  const areAllKnown = only === undefined || done.length + unlisted === targets.length;
  return targets.filter((node) => !succeeded.has(node) && (areAllKnown || named.has(node)));
};

/** A step that catches its errors is a probe: its failure is an answer, and takes no node out of service. */
const limitedStepEnds = (run: PlanRun, result: PlanResult): readonly LimitedStepEnd[] => {
  const results = resultsByName(result);
  const steps = rolloutsOf(run).steps.filter((step) => !isLoop(step) && !step.catchErrors);
  return steps.map((step) => {
    const own = results.get(step.name);
    if (own === undefined) return { step, begun: [], unfinished: step.targets };
    const { done, recompare = [], ruledOut = [], interrupted = [], failed = [] } = own;
    const unfinished = unfinishedTargets(step, own);
    const withoutOrder = new Set([...inheritedDone(run, step.name), ...recompare, ...ruledOut]);
    const begun = [...done.filter((node) => !withoutOrder.has(node)), ...failed, ...interrupted];
    return { step, begun, unfinished };
  });
};

/** Whether no node passes the comparisons of both, as with a step for the replicas and one for the leader. */
const areAlternatives = ({ only: passed = [] }: Step, { only: next = [] }: Step): boolean =>
  passed.some((known) => next.some((comparison) => impliedAnswer(comparison, known) === false));

/** One step may drain a node, and a later one enable it. The node is listed under the first step that it has yet to finish. */
const halfWayInLimitedSteps = (run: PlanRun, result: PlanResult): readonly NodesOfStep[] => {
  const inherited = new Map(Object.entries(run.resumes?.halfWay ?? {}));
  const { rolloutByStep } = rolloutsOf(run);
  /** By pass and node: the step in which the node has last worked, until the node is listed. */
  const passes = new Map<string, Map<string, Step | 'listed'>>();
  return limitedStepEnds(run, result).map(({ step, begun, unfinished }) => {
    // A rollback is a pass of its own: a node that it has not reached is still in service.
    const name = `${isRecoveryStep(step)} ${rolloutByStep.get(step.name) ?? ''}`;
    const pass = passes.get(name) ?? new Map<string, Step | 'listed'>();
    passes.set(name, pass);
    for (const node of [...begun, ...(inherited.get(step.name) ?? [])])
      if (pass.get(node) !== 'listed') pass.set(node, step);
    const nodes = unfinished.filter((node) => {
      const last = pass.get(node);
      return last !== undefined && last !== 'listed' && !areAlternatives(last, step);
    });
    for (const node of nodes) pass.set(node, 'listed');
    return [step.name, nodes];
  });
};

/** By loop or step, the nodes that this run or one that it resumes has left half-way, in the order in which they continue. */
export const halfWayAfter = (run: PlanRun, result: PlanResult): NonNullable<Resumes['halfWay']> =>
  Object.fromEntries(
    [...halfWayInLoops(run, result), ...halfWayInLimitedSteps(run, result)].filter(
      ([, nodes]) => nodes.length > 0,
    ),
  );

/** What a run has done in a loop or a limited step, for other runs. */
export interface RolledStep {
  readonly step: Step;
  /** The nodes on which this very run may have begun work. */
  readonly begun: readonly string[];
  readonly halfWay: readonly string[];
}

/** A dry run has none. */
export const rolledSteps = (run: PlanRun, result: PlanResult): readonly RolledStep[] => {
  const halfWay = new Map(Object.entries(halfWayAfter(run, result)));
  const begun = new Map([
    ...loopEnds(run, result).map(
      ({ loop, finished, interrupted, failed }) => [loop, [...finished, ...interrupted, ...failed]] as const,
    ),
    ...limitedStepEnds(run, result).map((end) => [end.step, end.begun] as const),
  ]);
  return rolloutsOf(run).steps.flatMap((step) => {
    const nodes = begun.get(step);
    return nodes === undefined ? [] : { step, begun: nodes, halfWay: halfWay.get(step.name) ?? [] };
  });
};

/** A node that a loop has to answer for, because it was left half-way there, or in an earlier loop with the same sub-plan. */
export interface HalfWay {
  /** The loop in which it was left. */
  readonly leftIn: string;
  /** The loops above this one that may take it over. */
  readonly earlierLoops: readonly string[];
  /** The first loop below this one that may take it over. */
  readonly laterLoop: string | undefined;
}

interface NodesForLoop {
  /** The nodes that start before all others, in this order. */
  readonly first: readonly string[];
  readonly byNode: ReadonlyMap<string, HalfWay>;
}

/** `loops` are all loops of the plan, in its order. */
export const halfWayNodesFor = (
  loop: Step,
  loops: readonly Step[],
  resumes: Resumes | undefined,
): NodesForLoop => {
  const lists = new Map(Object.entries(resumes?.halfWay ?? {}));
  const done = new Map(Object.entries(resumes?.done ?? {}));
  const position = loops.indexOf(loop);
  const byNode = new Map<string, HalfWay>();
  for (const [ownerAt, owner] of loops.slice(0, position + 1).entries()) {
    const nodes = lists.get(owner.name) ?? [];
    if (nodes.length === 0 || !canTakeOver(loop, owner, false)) continue;
    const takers = [...loops.entries()]
      .filter(([at, other]) => canTakeOver(other, owner, at < ownerAt))
      .map(([at, { name, targets }]) => ({
        at,
        name,
        targets: new Set(targets),
        done: new Set(done.get(name)),
      }));
    for (const node of nodes) {
      const own = takers.filter((taker) => taker.targets.has(node) && !taker.done.has(node));
      byNode.set(node, {
        leftIn: owner.name,
        earlierLoops: own.filter(({ at }) => at < position).map(({ name }) => name),
        laterLoop: own.find(({ at }) => at > position)?.name,
      });
    }
  }
  // The nodes of later loops come first, because they were left more recently.
  const first = loops.toReversed().flatMap(({ name }) => lists.get(name) ?? []);
  return { first: [...new Set(first)], byNode };
};
