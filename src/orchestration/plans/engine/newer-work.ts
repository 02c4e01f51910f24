/**
 * Whether an older run of a plan would undo a newer one's work if it continued. That is so on a node where the newer run has come at least as
 * far. With the steps fetch, an approval and deploy:
 *
 *     v1 asks, v2 has fetched     v1 may deploy: v2 will follow, or was refused
 *     v1 asks, v2 has deployed    v1 would put the old version back
 */
import { parseOrderKey } from '../../../protocol/keys/index.ts';
import { isLoop, isLimited, type PlanResult, type PlanRun, type Step } from '../model/index.ts';
import { cancellationRecord } from './cancellation.ts';
import type { RunFacts } from './facts.ts';
import { inheritedDone, resultsByName, rolledSteps } from './half-way.ts';
import { mayBegin } from './order-state.ts';
import { ownStepsOf } from './queue.ts';
import { cancelledResult } from './result.ts';
import { stepOfOrder } from './rollouts.ts';
import { isRecoveryStep, stepsToRepeat } from './rules.ts';
import { runStateOf } from './run-state.ts';

/** Where the run stands. Until the leader has recorded a cancellation, its result may be out of date, so the orders are preferred. */
export const resultSoFar = (facts: RunFacts): PlanResult => {
  const { result } = facts;
  if (result === undefined) return cancelledResult(facts, '');
  return (result.cancelledAtMs === undefined ? cancellationRecord(facts, 0) : undefined) ?? result;
};

/** Omits cleanups and rollbacks, and the checks and preparations that a resume repeats before the real work. */
const deliveringSteps = (run: PlanRun, other: PlanRun): readonly Step[] => {
  const repeated = stepsToRepeat(run.plan.steps);
  const steps = ownStepsOf(run, other).filter((step) => step.always !== true && !isRecoveryStep(step));
  const isRepeatable = (step: Step): boolean => repeated.has(step.name) && !isLimited(step);
  const lastWork = steps.findLastIndex((step) => !isRepeatable(step));
  return steps.filter((step, at) => !isRepeatable(step) || at > lastWork);
};

/** By step: the nodes on which the run has itself succeeded, or also those on which it may have begun. */
const workedNodes = (facts: RunFacts, counts: 'succeeded' | 'begun'): ((step: Step) => readonly string[]) => {
  const { run, orders } = facts;
  const result = resultSoFar(facts);
  const results = resultsByName(result);
  const rolled = new Map(rolledSteps(run, result).map(({ step, begun }) => [step, begun]));
  const ordered = new Map<Step | undefined, string[]>();
  for (const [key, order] of orders) {
    const step = stepOfOrder(run, key);
    if (!ordered.has(step)) ordered.set(step, []);
    if (mayBegin(order)) ordered.get(step)?.push(parseOrderKey(key)?.node ?? '');
  }
  return (step) => {
    const { done = [], leftOut = {}, recompare = [], ruledOut = [], unlisted } = results.get(step.name) ?? {};
    const withoutOrder = new Set([...inheritedDone(run, step.name), ...recompare, ...ruledOut]);
    const succeeded = done.filter((node) => !withoutOrder.has(node));
    if (counts === 'succeeded') return succeeded;
    // A cut result rules out none of them.
    if (unlisted !== undefined && !rolled.has(step) && results.get(step.name)?.outcome !== 'skipped')
      return step.targets;
    const failed = Object.keys(leftOut).filter((node) =>
      /^(failed|lost)$/.test(leftOut[node]?.outcome ?? ''),
    );
    return rolled.get(step) ?? [...succeeded, ...failed, ...(isLoop(step) ? [] : (ordered.get(step) ?? []))];
  };
};

/**
 * The nodes on which `older` would undo the work of `newer`. A *sibling* resumes the same run, so it has the same version, and its failures
 * do not count.
 */
export const overtakenNodes = (older: RunFacts, newer: RunFacts, isSibling: boolean): ReadonlySet<string> => {
  const positions = new Map(older.run.plan.steps.map(({ name }, at) => [name, at]));
  const own = new Set(deliveringSteps(older.run, newer.run));
  /** By node: the position of its next step. */
  const next = new Map<string, number>();
  for (const { step, targets } of runStateOf(older).currentSteps.toReversed())
    for (const node of own.has(step) ? step.targets : []) {
      const target = targets.get(node);
      if (target !== undefined && target.outcome === undefined) next.set(node, positions.get(step.name) ?? 0);
    }

  // If the plan was edited, a step that the older run lacks is placed just above the next one that it has.
  const reached = new Map<Step, number>();
  let below = Infinity;
  for (const step of newer.run.plan.steps.filter(({ iteration }) => iteration === undefined).toReversed()) {
    const position = positions.get(step.name);
    reached.set(step, newer.result?.outcome === 'ok' ? Infinity : (position ?? below - 0.5));
    below = position ?? below;
  }
  const worked = workedNodes(newer, isSibling ? 'succeeded' : 'begun');
  const isOvertaken = (step: Step, node: string): boolean =>
    next.has(node) && (reached.get(step) ?? 0) >= (next.get(node) ?? 0);
  return new Set(
    deliveringSteps(newer.run, older.run).flatMap((step) =>
      worked(step).filter((node) => isOvertaken(step, node)),
    ),
  );
};
