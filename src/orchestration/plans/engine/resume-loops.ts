/** What a resumed run inherits from the loops (`../loops.ts`) of the earlier one. `done` lists, by step, the targets that need no repeat. */
import { isLoop, withIterations } from '../loops.ts';
import type { PlanResult, PlanRun, Resumes, Step, StepResult } from '../plan.ts';
import { canTakeOver, isRecoveryStep } from './rules.ts';
import { leftHalfWayAt, planTimedOut } from './words.ts';

type NodesByStep = ReadonlyMap<string, readonly string[]>;

const resultsByName = ({ steps }: PlanResult): ReadonlyMap<string, StepResult> =>
  new Map(steps.map((step) => [step.name, step]));

const inheritedDone = ({ resumes }: PlanRun, step: string): readonly string[] =>
  resumes !== undefined && Object.hasOwn(resumes.done, step) ? (resumes.done[step] ?? []) : [];

/** The nodes on which a rollback or a cleanup has run, or has tried to. */
export const undoneNodes = (
  run: PlanRun,
  { name, done, leftOut, unordered = [] }: StepResult,
): readonly string[] => {
  const untouched = new Set([...unordered, ...inheritedDone(run, name)]);
  const tried = Object.entries(leftOut).filter(([, { outcome }]) => outcome !== 'skipped');
  return [...done, ...tried.map(([node]) => node)].filter((node) => !untouched.has(node));
};

/** Whether the step is a rollback or a cleanup that may have run, and so undone the steps above it. */
const mayHaveUndone = (run: PlanRun, step: Step, result: StepResult | undefined): boolean => {
  if (result === undefined || !(isRecoveryStep(step) || step.always === true)) return false;
  return undoneNodes(run, result).length > 0;
};

/** What a loop has done with its nodes in this run. */
interface LoopEnd {
  readonly loop: Step;
  /** Unlike the loop's `done`, this omits the nodes that it has not selected, and those that an earlier run has finished. */
  readonly finished: ReadonlySet<string>;
  readonly interrupted: readonly string[];
  readonly failed: ReadonlySet<string>;
}

const loopEnds = (run: PlanRun, result: PlanResult): readonly LoopEnd[] => {
  const results = resultsByName(result);
  const loops = withIterations(run.plan.steps).filter(({ step }) => isLoop(step));
  return loops.map(({ step: loop, iterations }) => {
    const { done = [], halfDone = [], leftOut = {} } = results.get(loop.name) ?? {};
    const [doneNow, doneBefore] = [new Set(done), new Set(inheritedDone(run, loop.name))];
    const finished = iterations
      .filter(({ node }) => doneNow.has(node) && !doneBefore.has(node))
      .filter(({ steps }) => steps.some(({ name }) => (results.get(name)?.done.length ?? 0) > 0));
    const isInterrupted = (node: string): boolean => {
      const { outcome, cause = '' } = leftOut[node] ?? {};
      const wasInside =
        cause.startsWith(leftHalfWayAt('')) || cause.includes(planTimedOut(run.plan.timeoutMs));
      return outcome === 'cancelled' || wasInside;
    };
    return {
      loop,
      finished: new Set(finished.map(({ node }) => node)),
      interrupted: halfDone.filter(isInterrupted),
      failed: new Set(halfDone.filter((node) => !isInterrupted(node))),
    };
  });
};

/**
 * Corrects `done` for the steps inside loops. A node that has finished repeats none of them, not even a check. A node that was rolled back
 * or cleaned up, by its own iteration or as one of `recoveredNodes`, repeats them all. So does one that another loop has taken over,
 * or that an earlier loop may take first and put back in service. Any other node continues where it stopped.
 */
export const doneInsideLoops = (
  run: PlanRun,
  result: PlanResult,
  done: NodesByStep,
  recoveredNodes: ReadonlySet<string>,
): NodesByStep => {
  const results = resultsByName(result);
  const corrected = new Map<string, readonly string[]>();
  const ends = loopEnds(run, result);
  const nodesOfEarlierLoops = new Set<string>();
  for (const { step: loop, iterations } of withIterations(run.plan.steps)) {
    const finishedNodes = new Set(done.get(loop.name));
    const { done: succeeded = [], halfDone = [] } = results.get(loop.name) ?? {};
    const others = ends.filter((end) => end.loop !== loop && canTakeOver(end.loop, loop, false));
    const wasTakenOver = (node: string): boolean =>
      others.some(
        ({ finished, interrupted, failed }) =>
          finished.has(node) || failed.has(node) || interrupted.includes(node),
      );
    const [succeededNodes, halfDoneNodes] = [new Set(succeeded), new Set(halfDone)];
    for (const { node, steps } of iterations) {
      const wasUndone =
        halfDoneNodes.has(node) && steps.some((step) => mayHaveUndone(run, step, results.get(step.name)));
      if (finishedNodes.has(node)) for (const { name, targets } of steps) corrected.set(name, targets);
      else if (
        wasUndone ||
        succeededNodes.has(node) ||
        recoveredNodes.has(node) ||
        nodesOfEarlierLoops.has(node) ||
        wasTakenOver(node)
      )
        for (const { name } of steps) corrected.set(name, []);
      if (!finishedNodes.has(node)) nodesOfEarlierLoops.add(node);
    }
  }
  return corrected;
};

/**
 * By loop, the nodes that this or an earlier run has left half-way, in the order in which they continue. An interrupted node still has its
 * slot, whereas a failed one has given it up. So the failed nodes come last.
 */
export const halfDoneAfter = (run: PlanRun, result: PlanResult): NonNullable<Resumes['halfDone']> => {
  const inherited = new Map(Object.entries(run.resumes?.halfDone ?? {}));
  const ends = loopEnds(run, result);
  const entries = ends.map(({ loop, interrupted, failed }, position) => {
    // A loop that selects all its nodes will take the node in any case, and should still take it first.
    const selectsAll = loop.only === undefined && loop.when.length === 0;
    const takers = ends.filter((other, at) =>
      selectsAll ? at === position : canTakeOver(other.loop, loop, at < position),
    );
    const isSettled = (node: string): boolean =>
      takers.some((end) => end.finished.has(node) || end.failed.has(node));
    const earlier = (inherited.get(loop.name) ?? []).filter((node) => !isSettled(node));
    return [loop.name, [...new Set([...interrupted, ...earlier, ...failed])]] as const;
  });
  return Object.fromEntries(entries.filter(([, nodes]) => nodes.length > 0));
};
