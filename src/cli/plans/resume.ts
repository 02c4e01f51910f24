/** Goes on where a run has ended: with the same plan, and without what was ok. */
import {
  isSigned,
  isUnchanged,
  planResultKey,
  planRunKey,
  readPlanResult,
  readPlanRun,
  resumedRun,
  stepText,
} from '../../orchestration/plans/index.ts';
import type { PlanRun, Step } from '../../orchestration/plans/index.ts';
import { nameOf } from '../../orchestration/waits/index.ts';
import { failure } from '../command-options.ts';
import type { VerbClient } from '../environment.ts';
import { UsageError } from '../exit-codes.ts';
import type { RunAddress } from './followed-run.ts';
import { nodesText } from './plan-outline.ts';

/** Throws if the steps can only be repeated by somebody with an operator's key. */
export const refuseSigned = (steps: readonly Step[]): void => {
  if (steps.some(isSigned))
    throw new UsageError(
      'what an operator has signed is good for one time: give the command with --key again, for the nodes that are left',
    );
};

interface RunToResume {
  readonly run: PlanRun;
  /** All that is left to do. */
  readonly lines: readonly string[];
  /** Whoever resumes it has begun it. */
  readonly isOwn: boolean;
}

export const runToResume = async (
  client: VerbClient,
  { plan, run }: RunAddress,
  timeoutMs: number,
): Promise<RunToResume> => {
  const [began, ended] = await Promise.all([
    client.get(planRunKey(plan, run), { timeoutMs }),
    client.get(planResultKey(plan, run), { timeoutMs }),
  ]);
  const before = readPlanRun(began?.value ?? new Uint8Array());
  if (!before.ok) throw await failure('NOT_FOUND', `the run ${run} can not be resumed: ${before.problem}`);
  if (ended === undefined || ended.state === 'pending')
    throw new UsageError(`the run ${run} goes on: see it with futurestore plan status ${run}`);
  const result = readPlanResult(ended.value ?? new Uint8Array());
  if (!result.ok)
    throw await failure('NO_VALUE', `nothing is known of what was ok in the run ${run}: begin a new one`);
  if (result.value.outcome === 'ok')
    throw new UsageError(`the run ${run} has ended ok, so nothing is left to do: begin a new one`);
  if (began === undefined || !isUnchanged(began, ended))
    throw new UsageError(`somebody has changed the run ${run} since it has ended: begin a new one`);
  const { value } = before;
  if (value.plan.steps.length === 0)
    throw new UsageError(
      `the plan of the run ${run} could not begin, so there is nothing to go on from: begin a new one`,
    );
  refuseSigned(value.plan.steps);
  const resumed = resumedRun(value, run, result.value);
  const left = value.plan.steps.flatMap((step) => {
    const ok = new Set(resumed.resumes?.done[step.name]);
    const targets = step.targets.filter((node) => !ok.has(node));
    if (value.skip.includes(step.name) || (targets.length === 0 && step.targets.length > 0)) return [];
    return [`${[step.name, nodesText(targets)].filter(Boolean).join(', ')}: ${stepText(step)}`];
  });
  return {
    run: resumed,
    lines: [`${nameOf(began.producer)} has begun this run. Left to do:`, ...left],
    isOwn: began.producer === client.state.server?.principal,
  };
};
