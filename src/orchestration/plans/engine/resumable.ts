/** Whether a run can be resumed. Operations and the orchestrator's requests both use it. */
import type { Future } from '../../../protocol/index.ts';
import { isLoop, type PlanResult, type PlanRun } from '../model/index.ts';
import { withListedOrder, readPlanRun, readResultOfRun } from '../records/index.ts';
import { awaitsRecord } from './cancellation.ts';
import { isUnmodifiedSinceFinish } from './repeat.ts';

export interface FinishedRun {
  readonly value: PlanRun;
  readonly result: PlanResult;
  readonly producer: string;
}

interface NotResumable {
  readonly reason: 'not_found' | 'still_running' | 'unreadable' | 'nothing_to_resume' | 'run_changed';
  readonly problem: string;
}

/** Why the stored result does not show where the run stood. Further nodes would then start while others are still half-way. */
const whyIncomplete = ({ plan }: PlanRun, result: PlanResult, resultFuture: Future): string | undefined => {
  const recorded = new Set(result.steps.map(({ name }) => name));
  const outerSteps = plan.steps.filter(({ iteration }) => iteration === undefined);
  if (recorded.size > 0 && outerSteps.some(({ name }) => !recorded.has(name)))
    return 'was ended by a version that is too old for its plan';
  const mayBeOutdated = result.isProvisional === true && awaitsRecord(resultFuture);
  return mayBeOutdated && plan.steps.some(isLoop)
    ? 'was cancelled without a final record, and its orders are no longer available'
    : undefined;
};

/**
 * Returns the run if it has finished with work left, and otherwise the reason why it cannot be resumed. `derived` stands in for the record
 * of a cancellation that the leader has not written. `parsedRun` spares parsing the run's future again.
 */
export const resumableRun = (
  runId: string,
  runFuture: Future | undefined,
  resultFuture: Future | undefined,
  derived?: PlanResult,
  parsedRun?: PlanRun,
): FinishedRun | NotResumable => {
  const parsed =
    parsedRun === undefined
      ? readPlanRun(runFuture?.value ?? new Uint8Array())
      : { ok: true as const, value: parsedRun };
  if (!parsed.ok)
    return { reason: 'not_found', problem: `run ${runId} cannot be resumed: ${parsed.problem}` };
  if (resultFuture === undefined || resultFuture.state === 'pending')
    return {
      reason: 'still_running',
      problem: `run ${runId} is still in progress: check it with futurestore plan status ${runId}`,
    };
  const result = readResultOfRun(parsed.value, resultFuture.value ?? new Uint8Array());
  if (!result.ok)
    return {
      reason: 'unreadable',
      problem: `run ${runId} has no record of which work succeeded: start a new run`,
    };
  if (result.value.outcome === 'ok')
    return {
      reason: 'nothing_to_resume',
      problem: `run ${runId} succeeded, so there is nothing to resume: start a new run`,
    };
  if (runFuture === undefined || !isUnmodifiedSinceFinish(runFuture, resultFuture))
    return { reason: 'run_changed', problem: `run ${runId} was modified after it finished: start a new run` };
  const value = withListedOrder(parsed.value, runFuture.contentType);
  if (value.plan.steps.length === 0)
    return {
      reason: 'nothing_to_resume',
      problem: `the plan of run ${runId} could not start, so there is nothing to resume: start a new run`,
    };
  if (derived === undefined && result.value.isCut === true)
    return {
      reason: 'unreadable',
      problem: `run ${runId} may have been too large for a release before 0.6, which then did not store what each node has done: check the nodes, then start a new run`,
    };
  const incomplete = derived === undefined ? whyIncomplete(value, result.value, resultFuture) : undefined;
  if (incomplete !== undefined)
    return {
      reason: 'unreadable',
      problem: `run ${runId} ${incomplete}, so it has no record of which nodes were left half-way: check the nodes, then start a new run`,
    };
  return { value, result: derived ?? result.value, producer: runFuture.producer };
};
