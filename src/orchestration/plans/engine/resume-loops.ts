/** What a resumed run inherits from the loops (`../loops.ts`) of the earlier one. `done` lists, by step, the targets that need no repeat. */
import { isLoop, withIterations } from '../loops.ts';
import type { PlanResult, PlanRun, Resumes, Step, StepResult } from '../plan.ts';
import { isRecoveryStep } from './rules.ts';
import { planTimedOut } from './words.ts';

type NodesByStep = ReadonlyMap<string, readonly string[]>;

const resultsByName = ({ steps }: PlanResult): ReadonlyMap<string, StepResult> =>
  new Map(steps.map((step) => [step.name, step]));

/** The nodes on which a rollback or a cleanup has run, or has tried to. */
export const undoneNodes = ({ done, leftOut, unordered }: StepResult): readonly string[] => {
  const untouched = new Set(unordered);
  const tried = Object.entries(leftOut).filter(
    ([node, { outcome }]) => outcome !== 'skipped' && !untouched.has(node),
  );
  return [...done, ...tried.map(([node]) => node)];
};

/** Whether the step is a rollback or a cleanup that may have run, and so undone the steps above it. */
const mayHaveUndone = (step: Step, result: StepResult | undefined): boolean => {
  if (result === undefined || !(isRecoveryStep(step) || step.always === true)) return false;
  return undoneNodes(result).length > 0;
};

/**
 * Corrects `done` for the steps inside loops. A node that has finished repeats none of them, not even a check. A node that was rolled back
 * or cleaned up, by its own iteration or as one of `recoveredNodes`, repeats them all. So does one that an earlier loop may
 * take first, and put back in service. Any other node continues where it stopped.
 */
export const doneInsideLoops = (
  { plan }: PlanRun,
  result: PlanResult,
  done: NodesByStep,
  recoveredNodes: ReadonlySet<string>,
): NodesByStep => {
  const results = resultsByName(result);
  const corrected = new Map<string, readonly string[]>();
  const nodesOfEarlierLoops = new Set<string>();
  for (const { step: loop, iterations } of withIterations(plan.steps)) {
    const finishedNodes = new Set(done.get(loop.name));
    const { done: succeeded = [], halfDone = [] } = results.get(loop.name) ?? {};
    const [succeededNodes, halfDoneNodes] = [new Set(succeeded), new Set(halfDone)];
    for (const { node, steps } of iterations) {
      const wasUndone =
        halfDoneNodes.has(node) && steps.some((step) => mayHaveUndone(step, results.get(step.name)));
      if (finishedNodes.has(node)) for (const { name, targets } of steps) corrected.set(name, targets);
      else if (
        wasUndone ||
        succeededNodes.has(node) ||
        recoveredNodes.has(node) ||
        nodesOfEarlierLoops.has(node)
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
export const halfDoneAfter = (
  { plan, resumes }: PlanRun,
  result: PlanResult,
): NonNullable<Resumes['halfDone']> => {
  const results = resultsByName(result);
  const inherited = new Map(Object.entries(resumes?.halfDone ?? {}));
  const entries = plan.steps.filter(isLoop).map(({ name }) => {
    const { done = [], halfDone = [], leftOut = {} } = results.get(name) ?? {};
    const isInterrupted = (node: string): boolean =>
      leftOut[node]?.outcome === 'cancelled' ||
      leftOut[node]?.cause?.includes(planTimedOut(plan.timeoutMs)) === true;
    const nodes = new Set([...halfDone.filter(isInterrupted), ...(inherited.get(name) ?? [])]);
    const failed = halfDone.filter((node) => !isInterrupted(node));
    for (const node of [...done, ...failed]) nodes.delete(node);
    return [name, [...nodes, ...failed]] as const;
  });
  return Object.fromEntries(entries.filter(([, nodes]) => nodes.length > 0));
};
