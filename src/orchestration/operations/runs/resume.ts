/** Resumes a run: a new run of the same plan, without the work that succeeded. */
import { isDeepStrictEqual } from 'node:util';
import { noBytes } from '../../../lib/values/index.ts';
import type { Future } from '../../../protocol/index.ts';
import {
  isLoop,
  isSigned,
  needsCaller,
  unfitNodesProblem,
  type NodeRecords,
  type PlanRun,
  type Step,
} from '../../plans/model/index.ts';
import {
  omittedAfterRestore,
  resumableRun,
  resumedRun,
  resumeWarnings,
  type FinishedRun,
} from '../../plans/engine/index.ts';
import { planRunKey } from '../../../protocol/keys/index.ts';
import { readResultOfRun } from '../../plans/records/index.ts';
import { principalDisplayName } from '../../waits/index.ts';
import { warn } from '../context.ts';
import type { OperationContext } from '../context.ts';
import { OrchestrationError } from '../errors.ts';
import { knownNodes } from '../nodes/known-nodes.ts';
import { besideIsPublishers } from '../publications/known-publications.ts';
import { requestedRun, sendRequest } from '../publications/request.ts';
import { readFinalResult } from './cancellation-record.ts';
import { refuseExpiredPayloads } from './expired-payloads.ts';
import type { RunAddress } from './followed-run.ts';
import { remainingWork, type RemainingStep } from './remaining-steps.ts';
import { launchRun } from './start.ts';
import type { StartedRun } from './start.ts';

/** Throws if a step is signed. A signature is valid only once, so repeating the step needs the operator's key. */
export const refuseSigned = (steps: readonly Step[]): void => {
  if (steps.some(isSigned))
    throw new OrchestrationError(
      'signed_work',
      'signed work can run only once: repeat the command with --key for the remaining nodes',
    );
};

/** Unless its plan is published, a resumed run has the rights of the resuming user, who should therefore see what it does. */
export interface ResumePreview {
  readonly startedBy: string;
  /** The caller started the earlier run. */
  readonly isOwn: boolean;
  /** The steps that are left, each with its remaining targets. */
  readonly remainingSteps: readonly RemainingStep[];
}

export interface ResumeRequest {
  /** Lets a repeated request return the same run instead of starting another. Only for a run of a published plan. */
  readonly idempotencyKey?: string | undefined;
  /** No node starts later than this after the start of the new run. */
  readonly windowMs?: number | undefined;
  /** As for a start. A run that was started with it keeps it anyway. */
  readonly beside?: boolean | undefined;
  /** Called after all checks. If it throws, nothing starts. */
  readonly confirm?: (preview: ResumePreview) => Promise<void> | void;
}

/** Whether every step whose results these steps use, in a comparison (`only`) or a parameter (`values`), is itself among them. */
const includesValueSources = (steps: readonly Step[]): boolean => {
  const stepNames = new Set(steps.map(({ name }) => name));
  const references = steps.flatMap(({ only = [], values = [] }) => [...only, ...values]);
  return references.every((reference) => stepNames.has(reference.step));
};

/** Whether the stored steps can run again as they are: none needs a new signature or a connected caller, and their nodes accept them. */
export const canRepeat = (
  steps: readonly Step[],
  records: NodeRecords,
  skip: readonly string[] = [],
): boolean =>
  !steps.some((step) => isSigned(step) || needsCaller(step.work)) &&
  includesValueSources(steps) &&
  unfitNodesProblem(steps, records, skip) === undefined;

/** The leader resumes a published plan from the stored result, which must therefore name the right nodes of each loop. */
const refuseOutdated = (run: string, { value, result }: FinishedRun, stored: Future | undefined): void => {
  const read = readResultOfRun(value, stored?.value ?? noBytes);
  // The leader refuses a cut result by itself.
  if (!read.ok || read.value.isCut === true || !value.plan.steps.some(isLoop)) return;
  if (!isDeepStrictEqual(resumedRun(value, run, read.value).resumes, resumedRun(value, run, result).resumes))
    throw new OrchestrationError(
      'unreadable',
      `run ${run} advanced while it was being cancelled, and the leader has not recorded where it stood: try again, or check the nodes and start a new run`,
    );
};

/** A restore keeps the results of finished runs, but forgets any run that has resumed them after the snapshot. */
const warnIfFromSnapshot = async (
  context: OperationContext,
  newRun: PlanRun,
  result: Future | undefined,
): Promise<void> => {
  const floor = (await context.client.restoreFloor?.({ timeoutMs: context.timeoutMs })) ?? 0;
  const warning = result !== undefined && result.revision <= floor ? omittedAfterRestore(newRun) : undefined;
  if (warning !== undefined) warn(context, warning);
};

export const resumeRun = async (
  context: OperationContext,
  { plan, run }: RunAddress,
  { windowMs, idempotencyKey, beside, confirm }: ResumeRequest = {},
): Promise<StartedRun> => {
  const { client, timeoutMs } = context;
  const [runFuture, { future: resultFuture, derived }] = await Promise.all([
    client.get(planRunKey(plan, run), { timeoutMs }),
    readFinalResult(context, { plan, run }),
  ]);
  const finished = resumableRun(run, runFuture, resultFuture, derived);
  if ('problem' in finished) throw new OrchestrationError(finished.reason, finished.problem);
  const { value: earlierRun, result, producer } = finished;
  if (idempotencyKey !== undefined && earlierRun.publication === undefined)
    throw new OrchestrationError(
      'invalid_request',
      `run ${run} is not a run of a published plan, so it cannot be resumed with an idempotency key: omit the key`,
    );
  if (beside === true && earlierRun.publication !== undefined) throw besideIsPublishers(plan);
  refuseSigned(earlierRun.plan.steps);
  if (derived !== undefined && earlierRun.publication !== undefined)
    refuseOutdated(run, finished, resultFuture);
  await refuseExpiredPayloads(context, run, finished);
  const newRun = resumedRun(beside === true ? { ...earlierRun, beside } : earlierRun, run, result, producer);
  const preview = {
    startedBy: principalDisplayName(producer),
    isOwn: producer === client.state.server?.principal,
    remainingSteps: remainingWork(newRun),
  };
  await warnIfFromSnapshot(context, newRun, resultFuture);
  for (const text of resumeWarnings(newRun, result)) warn(context, text);
  // Only the servers can start a run of a published plan, so they are asked to resume it.
  if (earlierRun.publication !== undefined) {
    await confirm?.(preview);
    const request = { kind: 'resume', run, ...(windowMs !== undefined && { windowMs }) } as const;
    return requestedRun(plan, await sendRequest(context, plan, request, idempotencyKey));
  }
  const nodes = await knownNodes(client, timeoutMs);
  return launchRun(context, newRun, { known: nodes, windowMs, beforeStart: () => confirm?.(preview) });
};
