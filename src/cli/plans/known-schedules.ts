/** The schedules in the store, and how each of them stands. */
import {
  planResultKey,
  planRunKey,
  readPlanResult,
  recordContentType,
  scheduleKey,
  schedulesPattern,
  stateKeyOfSchedule,
  writeSchedule,
  writeScheduleState,
} from '../../orchestration/plans/index.ts';
import type { Schedule, ScheduledRun, ScheduleState } from '../../orchestration/plans/index.ts';
import { dueAt, knownSchedule, timeText } from '../../orchestration/schedules/index.ts';
import type { KnownSchedule } from '../../orchestration/schedules/index.ts';
import { nameOf } from '../../orchestration/waits/index.ts';
import { deleteOperation } from '../../client/index.ts';
import { formatDuration, resolveTo, type Future, type Operation } from '../../protocol/index.ts';
import { failure } from '../command-options.ts';
import type { VerbClient } from '../environment.ts';
import { UsageError } from '../exit-codes.ts';
import { listAll } from '../wait-facts.ts';

const noBytes = new Uint8Array(0);

export const knownSchedules = async (
  client: VerbClient,
  timeoutMs: number,
): Promise<readonly KnownSchedule[]> => {
  const options = { timeoutMs, values: true };
  const [schedules, states] = await Promise.all([
    listAll(client, schedulesPattern, options),
    listAll(client, stateKeyOfSchedule(schedulesPattern), options),
  ]);
  const stateOf = new Map(states.map((state) => [state.key, state]));
  return schedules.flatMap(
    (future) => knownSchedule(future, stateOf.get(stateKeyOfSchedule(future.key))) ?? [],
  );
};

const missing = (name: string): Promise<Error> =>
  failure('NOT_FOUND', `there is no schedule ${name}: see futurestore schedule list`);

export const findSchedule = async (
  client: VerbClient,
  name: string,
  timeoutMs: number,
): Promise<KnownSchedule> => {
  const key = scheduleKey(name);
  const [future, state] = await Promise.all([
    client.get(key, { timeoutMs }),
    client.get(stateKeyOfSchedule(key), { timeoutMs }),
  ]);
  if (future === undefined) throw await missing(name);
  const known = knownSchedule(future, state);
  if (known !== undefined) return known;
  throw await failure('NO_VALUE', `the schedule ${name} was written by a newer version of futurestore`);
};

/** Fails if a run has begun, or somebody has paused or removed the schedule, since it was read. What comes due while it is paused is left out. */
export const pauseSchedule = async (
  client: VerbClient,
  { name, state, stateRevision }: KnownSchedule,
  isPaused: boolean,
  { nowMs, timeoutMs }: { readonly nowMs: number; readonly timeoutMs: number },
): Promise<void> => {
  // The write would leave out a time that has come, and whose run waits for the end of the last one.
  if (!isPaused && !state.isPaused) return;
  const key = stateKeyOfSchedule(scheduleKey(name));
  const operation = resolveTo(key, writeScheduleState({ ...state, sinceMs: nowMs, isPaused }), {
    contentType: recordContentType,
    supersede: true,
    preconditions: stateRevision === undefined ? { ifAbsent: true } : { ifRevision: stateRevision },
  });
  await client.batch([operation], { timeoutMs });
};

interface NewSchedule {
  readonly name: string;
  readonly schedule: Schedule;
  /** It may take the place of another one. */
  readonly replaces: boolean;
}

export const addSchedule = async (
  client: VerbClient,
  { name, schedule, replaces }: NewSchedule,
  { nowMs, timeoutMs }: { readonly nowMs: number; readonly timeoutMs: number },
): Promise<void> => {
  const key = scheduleKey(name);
  const stateKey = stateKeyOfSchedule(key);
  const [before, stateBefore] = await Promise.all([
    client.get(key, { timeoutMs }),
    client.get(stateKey, { timeoutMs }),
  ]);
  if (before !== undefined && !replaces)
    throw new UsageError(`there is a schedule ${name}: replace it with --replace, or take another name`);
  // The run that the earlier schedule has begun may still go on.
  const run = before && knownSchedule(before, stateBefore)?.state.run;
  const state = { sinceMs: nowMs, isPaused: false, ...(run !== undefined && { run }) };
  const writeTo = (place: string, value: Uint8Array, present: Future | undefined): Operation =>
    resolveTo(place, value, {
      contentType: recordContentType,
      supersede: true,
      preconditions: present === undefined ? { ifAbsent: true } : { ifRevision: present.revision },
    });
  const value = writeSchedule(schedule);
  // Writing the same value changes nothing, so the schedule would keep the rights of its earlier author.
  const isSame = before?.value !== undefined && Buffer.from(before.value).equals(value);
  await client.batch(
    [
      ...(isSame ? [{ kind: 'delete', key, preconditions: { ifRevision: before.revision } } as const] : []),
      writeTo(key, value, isSame ? undefined : before),
      writeTo(stateKey, writeScheduleState(state), stateBefore),
    ],
    { timeoutMs },
  );
};

export const removeSchedule = async (client: VerbClient, name: string, timeoutMs: number): Promise<void> => {
  const key = scheduleKey(name);
  if ((await client.get(key, { timeoutMs })) === undefined) throw await missing(name);
  const keys = [key, stateKeyOfSchedule(key)];
  await client.batch(
    keys.map((one) => deleteOperation(one)),
    { timeoutMs },
  );
};

/** A server begins a run within a second. After this time, something keeps it from doing so. */
const promptMs = 30_000;

/** For people and, as JSON, for programs. */
export interface ScheduleStanding {
  readonly name: string;
  readonly plan: string;
  /** The calendar, or the only time. */
  readonly begins: string;
  readonly zone: string;
  readonly window?: string;
  readonly by: string;
  readonly isPaused: boolean;
  /** Cluster time. Absent if no run is to come. */
  readonly nextMs?: number;
  /** Why the next run has not begun, though its time has come. Or what is wrong with the schedule. */
  readonly problem?: string;
  readonly last?: {
    readonly run: string;
    /** 'goes on', or how it has ended. Absent if it is no longer there. */
    readonly outcome?: string;
  };
  /** A later time at which nothing has begun. */
  readonly leftOut?: ScheduleState['leftOut'];
}

export const standingOf = async (
  client: VerbClient,
  { name, principal, schedule, state }: KnownSchedule,
  { nowMs, timeoutMs }: { readonly nowMs: number; readonly timeoutMs: number },
): Promise<ScheduleStanding> => {
  const { plan, begins, zone, windowMs } = schedule;
  const { run, leftOut, isPaused } = state;
  const outcome = run && (await outcomeOf(client, run, timeoutMs));
  const own = {
    name,
    plan,
    begins: begins.kind === 'once' ? timeText(begins.atMs, zone) : begins.calendar,
    zone,
    ...(windowMs !== undefined && { window: formatDuration(windowMs) }),
    by: nameOf(principal),
    isPaused,
    ...(run !== undefined && { last: { run: run.id, ...(outcome !== undefined && { outcome }) } }),
    ...(leftOut !== undefined && { leftOut }),
  };
  try {
    const due = dueAt(schedule, state, nowMs);
    if (due.kind === 'never') return own;
    const isLate = due.kind !== 'later' && nowMs - due.atMs > promptMs;
    const problem =
      outcome === goesOn
        ? `it waits for the end of ${run?.id ?? ''}`
        : `no server has begun it: their logs say why, unless the one that leads is of an older version`;
    return { ...own, nextMs: due.atMs, ...(isLate && { problem }) };
  } catch (error) {
    return { ...own, problem: error instanceof Error ? error.message : String(error) };
  }
};

const goesOn = 'goes on';

/** Undefined if the run is no longer there. */
const outcomeOf = async (
  client: VerbClient,
  { plan, id }: ScheduledRun,
  timeoutMs: number,
): Promise<string | undefined> => {
  const [begun, result] = await Promise.all([
    client.get(planRunKey(plan, id), { timeoutMs }),
    client.get(planResultKey(plan, id), { timeoutMs }),
  ]);
  if (begun === undefined) return undefined;
  if (result === undefined || result.state === 'pending') return goesOn;
  const read = readPlanResult(result.value ?? noBytes);
  return read.ok ? read.value.outcome : 'cancelled';
};
