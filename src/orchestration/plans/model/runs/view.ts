/** The status of a run as the command, the dashboard and programs show it. Computed from the store, never stored. */
import type { OrderResult, Outcome } from '../orders/order.ts';
import type { PlanResult } from '../plan.ts';

/**
 * `waiting`: blocked by another step or a limit. `ordered`: the node has not started its order yet. `sleeping`: between two tries.
 * `unknown`: a release before 0.6 has dropped the outcome from a large result.
 */
export type TargetStatus = 'waiting' | 'ordered' | 'working' | 'checking' | 'sleeping' | 'unknown' | Outcome;

export interface TargetView extends Pick<
  OrderResult,
  'output' | 'exitCode' | 'data' | 'isResultOnNode' | 'hasSensitive'
> {
  readonly node: string;
  readonly status: TargetStatus;
  /** Why it is not running or ok, in a sentence. If it is ok in a run with `noop`: what it would change. */
  readonly reason?: string;
  /** The target is waiting for other nodes to release the step's turn. */
  readonly isHeldUp?: true;
  /** The run that this one resumes, or an earlier one, has done the work. This run has not touched the target. */
  readonly isDoneEarlier?: true;
  /** 1 for the first try. 0 if it has not begun. */
  readonly attempt: number;
  /** Cluster time of the last change, in milliseconds since 1970. */
  readonly sinceMs?: number;
  /** The ids of its Puppet runs. */
  readonly runs: readonly string[];
  /** Only for a node that is inside a loop now: the step that it is at, such as `web.drain@web1`. */
  readonly step?: string;
}

export interface StepView {
  readonly name: string;
  /** The step has `for_each`. It runs nothing itself: each target sums up the steps of that node, which follow it. */
  readonly isLoop?: true;
  /** For a step inside a loop: the loop, and the node for which the step runs. Its targets can be other nodes. */
  readonly iteration?: { readonly loop: string; readonly node: string };
  readonly status: 'waiting' | 'working' | Outcome;
  readonly reason?: string;
  /** The question of an approval step, while it waits for an answer. */
  readonly asks?: string;
  /** The id of another run of the plan, while the step would start but for that run. */
  readonly waitsForRun?: string;
  /** Empty for an approval step. */
  readonly targets: readonly TargetView[];
}

export interface PlanView {
  readonly steps: readonly StepView[];
  readonly result?: PlanResult;
}

const isSuccess = (status: string): boolean => status === 'changed' || status === 'unchanged';

/** The label of a step that has succeeded on no node, and is ok only because of `max_failures`. Undefined for any other step. */
export const toleratedText = (
  status: string,
  targets: readonly { readonly status: string }[],
): string | undefined => {
  if (!isSuccess(status) || targets.length === 0 || targets.some((target) => isSuccess(target.status)))
    return undefined;
  if (targets.some((target) => target.status === 'unknown')) return undefined;
  return targets.every((target) => target.status === 'skipped') ? 'skipped, tolerated' : 'failed, tolerated';
};
