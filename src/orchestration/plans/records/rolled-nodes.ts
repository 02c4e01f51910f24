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

const nodesIn = ({ outcome, cancelledAtMs, steps }: PlanResult): readonly string[] | undefined => {
  // Until the leader has recorded a cancellation, only the orders are up to date.
  if (outcome === 'cancelled' && cancelledAtMs === undefined) return undefined;
  const limited = steps.filter(({ failed }) => failed !== undefined);
  if (limited.length > 0)
    return limited.flatMap(({ done, interrupted = [], failed = [] }) => done.concat(interrupted, failed));
  // The results of earlier releases do not show which steps have a limit.
  if (steps.some(mayOmitTargets)) return undefined;
  return steps.flatMap(({ done, leftOut }) => done.concat(Object.keys(leftOut)));
};

/** It has at least the nodes of `rolledNodes`. Undefined if only a full read can tell. */
export const nodesPerhapsRolled = (run: Uint8Array, result: Uint8Array): readonly string[] | undefined => {
  if (textOf(run).includes(halfWayPrefix) || expandedText(run).includes(halfWayPrefix)) return undefined;
  try {
    // The steps inside loops stay compressed, because each loop's own result has its nodes.
    return nodesIn(JSON.parse(textOf(result)) as PlanResult);
  } catch {
    return undefined;
  }
};
