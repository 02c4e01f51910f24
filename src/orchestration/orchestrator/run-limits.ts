/** How much work the orchestrator accepts at once, and how much the store keeps of finished runs. */
import type { PlanRun } from '../plans/model/index.ts';

export interface RunLimits {
  /** Runs in progress. */
  readonly runsMax: number;
  /** The total targets of all steps of all runs in progress. If only one run is in progress, only its record's size limits it. */
  readonly targetsMax: number;
  /** The total size of the orders of all finished runs, with their results. */
  readonly orderBytesMax: number;
  readonly finishedRunsMax: number;
  /** The records of all finished runs: their plans, results and approvals, before compression. */
  readonly recordBytesMax: number;
  /** Runs in progress of one published plan, so that its requesters cannot use up `runsMax`. */
  readonly publishedRunsMax: number;
  /** How many requests to start a published plan, and answers to them, one requester can have in the store for that plan. */
  readonly requestsMax: number;
  /** The time allowed for compiling a requested plan. A regular expression in a parameter's type can take exponential time. */
  readonly compileMsMax: number;
}

const mebibyte = 1024 * 1024;

export const defaultRunLimits: RunLimits = {
  runsMax: 1000,
  targetsMax: 100_000,
  orderBytesMax: 64 * mebibyte,
  finishedRunsMax: 2000,
  recordBytesMax: 32 * mebibyte,
  publishedRunsMax: 50,
  requestsMax: 1000,
  compileMsMax: 5000,
};

export const targetCountOf = ({ plan }: PlanRun): number =>
  plan.steps.reduce((sum, { targets }) => sum + targets.length, 0);

const advice = 'Start it again when other runs have finished: futurestore plan list shows them';

/** Why a new run is refused. `inProgress`: the number of targets of each run in progress. */
export const limitRefusal = (
  { runsMax, targetsMax }: RunLimits,
  inProgress: readonly number[],
  targets: number,
): string | undefined => {
  if (inProgress.length >= runsMax)
    return `${inProgress.length} runs are in progress, and the limit is ${runsMax}. ${advice}`;
  const others = inProgress.reduce((sum, count) => sum + count, 0);
  if (inProgress.length === 0 || others + targets <= targetsMax) return undefined;
  return `its steps have ${targets} targets, runs in progress have ${others}, and the limit for all together is ${targetsMax}. ${advice}`;
};

/** Old runs are deleted with the permissions of the user who started them. This refuses a user whose runs pile up for lack of those. */
export const undeletableRefusal = (starter: string, bytes: number): string =>
  `earlier runs of ${starter} use ${Math.ceil(bytes / mebibyte)} MiB that cannot be deleted. ` +
  `Allow ${starter} to delete nodes/*/orders/** and plans/*/runs/**, and start the run again after ten minutes`;
