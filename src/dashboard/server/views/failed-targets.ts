/** Finds the nodes that failed in a plan run. */
import {
  isOk,
  orderKey,
  outcomeText,
  type RunFacts,
  type StepView,
  type TargetView,
} from '../../../orchestration/plans/index.ts';
import type { NodeRun, NodeState } from '../../../orchestration/waits/index.ts';
import type { RunState } from './plans-picture.ts';

interface FailedTarget {
  readonly node: string;
  readonly cause: string;
  readonly sinceMs: number;
  /** Its connection was lost. */
  readonly isLost: boolean;
}

const failures = new Set<TargetView['status']>(['failed', 'timed_out', 'lost', 'cancelled', 'stuck']);

/** In a run that goes on. A node that is tried again has failed until a try is ok. */
export const failedTargets = (facts: RunFacts, { name, targets }: StepView): readonly FailedTarget[] =>
  targets.flatMap((target) => {
    const { node, status, reason = '', attempt, sinceMs = facts.startedAtMs } = target;
    if (failures.has(status)) return [{ node, cause: reason, sinceMs, isLost: status === 'lost' }];
    const isTriedAgain = status === 'sleeping' || (attempt > 1 && ['ordered', 'working'].includes(status));
    if (!isTriedAgain) return [];
    const last = [attempt, attempt - 1]
      .map((one) => facts.orders.get(orderKey(node, facts.id, `${name}.${one}`)))
      .find((order) => order?.result !== undefined);
    // If the work was ok, it is the check that is tried again. That is how one waits for a service.
    if (last?.result === undefined || isOk(last.result.outcome)) return [];
    const { cause, outcome } = last.result;
    const isLost = outcome === 'lost';
    return [{ node, cause: outcomeText(cause, outcome), sinceMs: last.endedAtMs ?? sinceMs, isLost }];
  });

/**
 * Those whose latest run has failed, but belonged to a plan, and the plan says how it went: with a line of its own, or because a later
 * try was ok or goes on. `bad`: those runs, by node. `failed`: the runs of plans that have ended and have a line.
 */
export const toldByPlans = (
  bad: ReadonlyMap<string, NodeRun>,
  nodes: ReadonlyMap<string, NodeState>,
  runs: readonly RunState[],
  failed: readonly RunState[],
): ReadonlySet<string> => {
  const told = new Set<string>();
  for (const plan of runs) {
    const { startedAtMs, endedAtMs = Infinity, result, orders } = plan.facts;
    const isDuring = ({ changedAtMs }: { readonly changedAtMs: number }): boolean =>
      startedAtMs <= changedAtMs && changedAtMs <= endedAtMs;
    if (![...bad.values()].some(isDuring)) continue;
    const saysAll = result === undefined || failed.includes(plan);
    for (const { targets } of plan.view().steps)
      for (const target of targets) {
        const run = bad.get(target.node);
        if (run === undefined || !isDuring(run)) continue;
        // The orders of a run are deleted some time after its end. Then only the time tells.
        const isOwn = target.runs.includes(run.id) || (orders.size === 0 && result !== undefined);
        const runsAgain = nodes.get(target.node)?.runs[0] !== run;
        if (isOwn && (saysAll || runsAgain || ['changed', 'unchanged'].includes(target.status)))
          told.add(target.node);
      }
  }
  return told;
};
