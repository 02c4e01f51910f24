/** The status of schedules: when each starts next, and how its last run went. */
import { errorMessage, noBytes } from '../../../lib/values/index.ts';
import { formatDuration } from '../../../protocol/index.ts';
import { publicationKey, planResultKey, planRunKey } from '../../../protocol/keys/index.ts';
import { readPlanResult } from '../../plans/records/index.ts';
import type { ScheduledRun, ScheduleState } from '../../plans/model/index.ts';
import { dueAt, timeText } from '../../schedules/index.ts';
import type { KnownSchedule } from '../../schedules/index.ts';
import { principalDisplayName } from '../../waits/index.ts';
import type { OperationContext, StoreClient } from '../context.ts';
import { ifAllowed } from '../reads.ts';
import { knownSchedules } from './known-schedules.ts';

/** A server starts a run within a second, so a longer delay indicates a problem. */
const overdueAfterMs = 30_000;

/** What the JSON output has as the outcome of a run in progress. */
const runningOutcome = 'goes on';

/** A schedule's status, for display and for JSON output. */
export interface ScheduleStatus {
  readonly name: string;
  readonly plan: string;
  /** `plan` names a published plan. */
  readonly published?: true;
  /** When it starts: a calendar expression, or the time of a one-off schedule. */
  readonly begins: string;
  readonly zone: string;
  readonly window?: string;
  readonly by: string;
  readonly isPaused: boolean;
  /** Cluster time. Absent if no run is to come. */
  readonly nextMs?: number;
  /** Why the next run is overdue, or what is wrong with the schedule. */
  readonly problem?: string;
  readonly last?: {
    readonly run: string;
    /** The outcome, or `runningOutcome` while it is running. Absent if the run was deleted. */
    readonly outcome?: string;
  };
  /** The latest start time that was skipped since the last run, and why. */
  readonly leftOut?: ScheduleState['leftOut'];
}

export const scheduleStatus = async (
  { client, timeoutMs }: OperationContext,
  { name, principal, schedule, state }: KnownSchedule,
  nowMs: number,
): Promise<ScheduleStatus> => {
  const { plan, published, begins, zone, windowMs } = schedule;
  const { run, leftOut, isPaused } = state;
  const outcome = run && (await outcomeOf(client, run, timeoutMs));
  const isUnpublished = published === true && (await isWithdrawn(client, plan, timeoutMs));
  const last = run && { run: run.id, ...(outcome !== undefined && { outcome }) };
  const status = {
    name,
    plan,
    ...(published && { published }),
    begins: begins.kind === 'once' ? timeText(begins.atMs, zone) : begins.calendar,
    zone,
    ...(windowMs !== undefined && { window: formatDuration(windowMs) }),
    by: principalDisplayName(principal),
    isPaused,
    ...(last !== undefined && { last }),
    ...(leftOut !== undefined && leftOut.atMs <= state.sinceMs && { leftOut }),
  };
  try {
    const due = dueAt(schedule, state, nowMs);
    if (due.kind === 'never') return status;
    const nextMs = due.atMs;
    if (isUnpublished)
      return { ...status, nextMs, problem: `${plan} is not published: publish it, or remove the schedule` };
    // The servers have recorded why they could not start this run, and are still trying.
    if (leftOut?.atMs === nextMs) return { ...status, nextMs, problem: leftOut.reason };
    const isOverdue = due.kind !== 'later' && nowMs - nextMs > overdueAfterMs;
    if (isOverdue) return { ...status, nextMs, problem: overdueReason(last) };
    return { ...status, nextMs };
  } catch (error) {
    // `dueAt` cannot evaluate the schedule.
    return { ...status, problem: errorMessage(error) };
  }
};

const overdueReason = (last: ScheduleStatus['last']): string =>
  last?.outcome === runningOutcome
    ? `it is waiting for run ${last.run} to finish`
    : 'no server has started it: check the server logs';

/** Whether the plan is no longer published. False if the caller lacks permission to check. */
const isWithdrawn = async (client: StoreClient, plan: string, timeoutMs: number): Promise<boolean> => {
  const read = client.get(publicationKey(plan), { timeoutMs });
  return (await ifAllowed(read.then((future) => future?.state !== 'resolved'))) === true;
};

/** Undefined if the run is no longer there. */
const outcomeOf = async (
  client: StoreClient,
  { plan, id }: ScheduledRun,
  timeoutMs: number,
): Promise<string | undefined> => {
  const [runRecord, result] = await Promise.all([
    client.get(planRunKey(plan, id), { timeoutMs }),
    client.get(planResultKey(plan, id), { timeoutMs }),
  ]);
  if (runRecord === undefined) return undefined;
  if (result === undefined || result.state === 'pending') return runningOutcome;
  const read = readPlanResult(result.value ?? noBytes);
  // A result that is settled but unreadable, such as a rejection, counts as a cancellation.
  return read.ok ? read.value.outcome : 'cancelled';
};

/** `nowMs`: cluster time. */
export const listSchedules = async (
  context: OperationContext,
  nowMs: number,
): Promise<readonly ScheduleStatus[]> => {
  const known = await knownSchedules(context);
  return Promise.all(known.map((schedule) => scheduleStatus(context, schedule, nowMs)));
};
