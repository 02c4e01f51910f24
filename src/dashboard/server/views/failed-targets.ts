/** Finds the nodes that failed in a plan run. */
import { attemptOrderKey, outcomeText, type RunFacts } from '../../../orchestration/plans/engine/index.ts';
import { isOk, type StepView, type TargetView } from '../../../orchestration/plans/model/index.ts';
import type { NodeRun, NodeState } from '../../../orchestration/waits/index.ts';
import type { RunState } from './plans-snapshot.ts';

interface FailedTarget {
  readonly node: string;
  readonly cause: string;
  readonly sinceMs: number;
  /** Its connection was lost. */
  readonly isLost: boolean;
}

const failedStatuses = new Set<TargetView['status']>(['failed', 'timed_out', 'lost', 'cancelled', 'stuck']);

/** `sleeping` is the pause between two attempts. */
const isRetrying = ({ status, attempt }: TargetView): boolean =>
  status === 'sleeping' || (attempt > 1 && ['ordered', 'working'].includes(status));

/** The failure that a retrying target had in its last finished attempt. */
const failureBeforeRetry = (facts: RunFacts, step: string, target: TargetView): FailedTarget | undefined => {
  const { node, attempt, sinceMs = facts.startedAtMs } = target;
  // If the current attempt has no result yet, look at the previous one.
  for (const attemptNumber of [attempt, attempt - 1]) {
    const order = facts.orders.get(attemptOrderKey(facts, step, { node, attempt: attemptNumber }));
    if (order?.result === undefined) continue;
    const { cause, outcome } = order.result;
    // If the work succeeded, only its health check is being retried, which is the normal way to wait for a service.
    if (isOk(outcome)) return undefined;
    return {
      node,
      cause: outcomeText(cause, outcome),
      sinceMs: order.endedAtMs ?? sinceMs,
      isLost: outcome === 'lost',
    };
  }
  return undefined;
};

/** The failed targets of a step in progress. A node that is retrying counts as failed until an attempt succeeds. */
export const failedTargets = (
  facts: RunFacts,
  { name, isLoop, targets }: StepView,
): readonly FailedTarget[] =>
  // The steps inside a loop report its failures.
  (isLoop === true ? [] : targets)
    .map((target): FailedTarget | undefined => {
      const { node, status, reason = '', sinceMs = facts.startedAtMs } = target;
      if (failedStatuses.has(status)) return { node, cause: reason, sinceMs, isLost: status === 'lost' };
      return isRetrying(target) ? failureBeforeRetry(facts, name, target) : undefined;
    })
    .filter((failure) => failure !== undefined);

const happenedDuring = ({ changedAtMs }: NodeRun, { startedAtMs, endedAtMs = Infinity }: RunFacts): boolean =>
  startedAtMs <= changedAtMs && changedAtMs <= endedAtMs;

/** Whether the Puppet run was part of the target's work in this plan run. */
const belongsToTarget = (puppetRun: NodeRun, target: TargetView, facts: RunFacts): boolean => {
  if (!happenedDuring(puppetRun, facts)) return false;
  // Orders are deleted some time after a plan run finishes. The ids of its Puppet runs are then unknown, so the time has to suffice.
  const areOrdersDeleted = facts.result !== undefined && facts.orders.size === 0;
  return areOrdersDeleted || target.runs.includes(puppetRun.id);
};

/**
 * The dashboard lists each failure as an incident. Returns the nodes whose failed Puppet run needs no incident of its own, because it was
 * part of a plan run that reports the failure or has retried it.
 *
 * `failedPuppetRuns` is keyed by node. A plan run reports its failures while it is in progress, and afterwards only if it is in
 * `reportedPlanRuns`.
 */
export const nodesCoveredByPlans = (
  failedPuppetRuns: ReadonlyMap<string, NodeRun>,
  nodes: ReadonlyMap<string, NodeState>,
  planRuns: readonly RunState[],
  reportedPlanRuns: readonly RunState[],
): ReadonlySet<string> => {
  const covered = new Set<string>();
  for (const planRun of planRuns) {
    const { facts } = planRun;
    // Avoid computing the view of a plan run during which no Puppet run failed.
    if (![...failedPuppetRuns.values()].some((puppetRun) => happenedDuring(puppetRun, facts))) continue;
    const isInProgress = facts.result === undefined;
    const reportsFailures = isInProgress || reportedPlanRuns.includes(planRun);
    for (const target of planRun.view().steps.flatMap((step) => step.targets)) {
      const puppetRun = failedPuppetRuns.get(target.node);
      if (puppetRun === undefined || !belongsToTarget(puppetRun, target, facts)) continue;
      const latestPuppetRun = nodes.get(target.node)?.runs[0];
      const hasSucceeded = ['changed', 'unchanged'].includes(target.status);
      const wasRetried = latestPuppetRun !== puppetRun || hasSucceeded;
      if (reportsFailures || wasRetried) covered.add(target.node);
    }
  }
  return covered;
};
