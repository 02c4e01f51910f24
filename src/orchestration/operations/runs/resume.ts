/** Resumes a run: a new run of the same plan, without the work that succeeded. */
import type { Future } from '../../../protocol/index.ts';
import {
  isSigned,
  isUnchanged,
  planResultKey,
  planRunKey,
  readPlanResult,
  readPlanRun,
  resumedRun,
  unfitNodesProblem,
} from '../../plans/index.ts';
import type { NodeRecords, PlanResult, PlanRun, Step } from '../../plans/index.ts';
import { nameOf } from '../../waits/index.ts';
import type { OperationContext } from '../context.ts';
import { OrchestrationError } from '../errors.ts';
import { knownNodes } from '../nodes/known-nodes.ts';
import type { RunAddress } from './followed-run.ts';
import { launchRun } from './start.ts';
import type { StartedRun } from './start.ts';

/** Throws if the steps can only be repeated by somebody with an operator's key. */
export const refuseSigned = (steps: readonly Step[]): void => {
  if (steps.some(isSigned))
    throw new OrchestrationError(
      'signed_work',
      'signed work can run only once: repeat the command with --key for the remaining nodes',
    );
};

/** A resumed run has the rights of whoever resumes it, who should therefore see what it does. */
export interface ResumePreview {
  readonly startedBy: string;
  /** The caller started the earlier run. */
  readonly isOwn: boolean;
  /** The steps that are left, each with its remaining targets. */
  readonly left: readonly Step[];
}

export interface ResumeRequest {
  readonly windowMs?: number | undefined;
  /** Called after all checks. If it throws, nothing starts. */
  readonly confirm?: (preview: ResumePreview) => Promise<void> | void;
}

interface FinishedRun {
  readonly value: PlanRun;
  readonly result: PlanResult;
  readonly producer: string;
}

/** Throws unless the run has finished with work left. `began` and `ended` are the futures of the run and of its result. */
const finishedRun = (run: string, began: Future | undefined, ended: Future | undefined): FinishedRun => {
  const before = readPlanRun(began?.value ?? new Uint8Array());
  if (!before.ok)
    throw new OrchestrationError('not_found', `run ${run} cannot be resumed: ${before.problem}`);
  if (ended === undefined || ended.state === 'pending')
    throw new OrchestrationError(
      'still_running',
      `run ${run} is still in progress: check it with futurestore plan status ${run}`,
    );
  const result = readPlanResult(ended.value ?? new Uint8Array());
  if (!result.ok)
    throw new OrchestrationError(
      'unreadable',
      `run ${run} has no record of which work succeeded: start a new run`,
    );
  if (result.value.outcome === 'ok')
    throw new OrchestrationError(
      'nothing_to_resume',
      `run ${run} succeeded, so there is nothing to resume: start a new run`,
    );
  if (began === undefined || !isUnchanged(began, ended))
    throw new OrchestrationError('run_changed', `run ${run} was modified after it finished: start a new run`);
  const { value } = before;
  if (value.plan.steps.length === 0)
    throw new OrchestrationError(
      'nothing_to_resume',
      `the plan of run ${run} could not start, so there is nothing to resume: start a new run`,
    );
  return { value, result: result.value, producer: began.producer };
};

/** For a front end that offers to resume a run. `resumeRun` also requires `canRepeat` for its steps. */
export const isResumable = (run: string, began: Future | undefined, ended: Future | undefined): boolean => {
  try {
    finishedRun(run, began, ended);
    return true;
  } catch (error) {
    if (error instanceof OrchestrationError) return false;
    throw error;
  }
};

/** Whether `resumeRun` and `rerunNodes` accept these steps. */
export const canRepeat = (steps: readonly Step[], records: NodeRecords): boolean =>
  !steps.some(isSigned) && unfitNodesProblem(steps, records) === undefined;

export const resumeRun = async (
  context: OperationContext,
  { plan, run }: RunAddress,
  { windowMs, confirm }: ResumeRequest = {},
): Promise<StartedRun> => {
  const { client, timeoutMs } = context;
  const [began, ended] = await Promise.all([
    client.get(planRunKey(plan, run), { timeoutMs }),
    client.get(planResultKey(plan, run), { timeoutMs }),
  ]);
  const { value, result, producer } = finishedRun(run, began, ended);
  refuseSigned(value.plan.steps);
  const resumed = resumedRun(value, run, result, producer);
  const left = value.plan.steps.flatMap((step) => {
    const ok = new Set(resumed.resumes?.done[step.name]);
    const targets = step.targets.filter((node) => !ok.has(node));
    if (value.skip.includes(step.name) || (targets.length === 0 && step.targets.length > 0)) return [];
    return [{ ...step, targets }];
  });
  const known = await knownNodes(client, timeoutMs);
  const preview = {
    startedBy: nameOf(producer),
    isOwn: producer === client.state.server?.principal,
    left,
  };
  return launchRun(context, resumed, { known, windowMs, beforeStart: () => confirm?.(preview) });
};
