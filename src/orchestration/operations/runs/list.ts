/** The runs of plans, one summary for each. */
import { readPlanResult } from '../../plans/index.ts';
import { nameOf } from '../../waits/index.ts';
import type { OperationContext } from '../context.ts';
import { listRuns } from './find-run.ts';
import type { KnownRun } from './find-run.ts';

export interface ListedRun {
  readonly plan: string;
  readonly run: string;
  readonly startedAt: string;
  /** Who has started it. */
  readonly by: string;
  /** The next three are absent while it goes on. */
  readonly endedAt?: string;
  readonly outcome?: string;
  readonly cause?: string;
}

const listedRun = ({ plan, run, future, result }: KnownRun): ListedRun => {
  const begun = {
    plan,
    run,
    startedAt: new Date(future.changedAtMs).toISOString(),
    by: nameOf(future.producer),
  };
  if (result === undefined) return begun;
  const read = readPlanResult(result.value ?? new Uint8Array());
  // Whoever rejects the result has cancelled the run, too.
  const { outcome, cause } = read.ok
    ? read.value
    : { outcome: 'cancelled', cause: result.rejection?.message };
  return {
    ...begun,
    endedAt: new Date(result.changedAtMs).toISOString(),
    outcome,
    ...(cause !== undefined && { cause }),
  };
};

/** The newest first. Without `plan`: the runs of all plans. */
export const listPlanRuns = async (
  { client, timeoutMs }: OperationContext,
  plan = '*',
): Promise<readonly ListedRun[]> =>
  (await listRuns(client, plan, { timeoutMs, values: true })).map(listedRun);
