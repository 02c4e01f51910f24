/**
 * A quick look at a stored run, to tell on which nodes it may have started a loop or a limited step. Reading and validating the run and its
 * result takes many times as long, and a plan can have thousands of runs.
 */
import type { PlanResult, StepResult } from '../plan.ts';
import { expandedText } from './compression.ts';
import { halfWayPrefix } from './resumes.ts';

const textOf = (value: Uint8Array): string =>
  Buffer.from(value.buffer, value.byteOffset, value.length).toString();

/** A result that was too large has no list of the targets that did not succeed. */
const mayOmitTargets = ({ outcome, cause, leftOut }: StepResult): boolean =>
  outcome !== 'skipped' && cause !== undefined && Object.keys(leftOut).length === 0;

/** Many times faster than `flat`. */
const joined = (lists: readonly (readonly string[])[]): readonly string[] =>
  lists.reduce((all, list) => all.concat(list), []);

const nodesIn = ({ outcome, cancelledAtMs, steps }: PlanResult): readonly string[] | undefined => {
  // Until the leader has recorded a cancellation, only the orders are up to date.
  if (outcome === 'cancelled' && cancelledAtMs === undefined) return undefined;
  // A restored run's steps are stored elsewhere in the result.
  if (steps.length === 0) return undefined;
  const limited = steps.filter(({ failed }) => failed !== undefined);
  if (limited.length > 0)
    return joined(limited.flatMap(({ done, interrupted = [], failed = [] }) => [done, interrupted, failed]));
  // A result without `failed` does not show which steps have a limit.
  if (steps.some(mayOmitTargets)) return undefined;
  return joined(steps.flatMap(({ done, leftOut }) => [done, Object.keys(leftOut)]));
};

export interface QuickLook {
  /** At least the nodes on which the run has started a loop or a limited step. */
  readonly nodes: readonly string[];
  /** It has succeeded everywhere, so it has not passed on an earlier run's half-way node either. */
  readonly isComplete: boolean;
}

/** Undefined if only a full read can tell. */
export const quickLookAt = (value: Uint8Array): QuickLook | undefined => {
  try {
    // The steps inside loops stay compressed, because each loop's own result has its nodes.
    const result = JSON.parse(textOf(value)) as PlanResult;
    const nodes = nodesIn(result);
    const isComplete =
      result.outcome === 'ok' && result.steps.every(({ leftOut }) => Object.keys(leftOut).length === 0);
    return nodes && { nodes, isComplete };
  } catch {
    return undefined;
  }
};

/** For the value of a run. False only if it certainly inherits none. */
export const mayInheritHalfWayNodes = (value: Uint8Array): boolean =>
  textOf(value).includes(halfWayPrefix) || expandedText(value).includes(halfWayPrefix);
