/** What a resumed run inherits from the loops (`model/loops.ts`) of the earlier one. `done` lists, by step, the targets that need no repeat. */
import { withIterations, type PlanResult, type PlanRun, type Step, type StepResult } from '../model/index.ts';
import { inheritedDone, loopEnds, resultsByName } from './half-way.ts';
import { canTakeOver, isRecoveryStep } from './rules.ts';

type NodesByStep = ReadonlyMap<string, readonly string[]>;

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
    const [succeededNodes, halfWayNodes] = [new Set(succeeded), new Set(halfDone)];
    for (const { node, steps } of iterations) {
      const wasUndone =
        halfWayNodes.has(node) && steps.some((step) => mayHaveUndone(run, step, results.get(step.name)));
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
