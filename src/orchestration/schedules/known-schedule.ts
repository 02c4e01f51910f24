/** Reads a schedule and its state from their futures. */
import { noBytes } from '../../lib/values/index.ts';
import { parseScheduleKey } from '../../protocol/keys/index.ts';
import { readSchedule, readScheduleState } from '../plans/records/index.ts';
import type { RecordReadResult } from '../../protocol/schemas/index.ts';
import type { Schedule, ScheduleState } from '../plans/model/index.ts';
import type { Future } from '../../protocol/index.ts';

/** A schedule as the store has it. */
export interface KnownSchedule {
  readonly name: string;
  /** Who has written it. Its runs have the rights of this principal. */
  readonly principal: string;
  readonly schedule: Schedule;
  readonly state: ScheduleState;
  /** Who has written the paused state. Absent unless the schedule is paused. */
  readonly pausedBy?: string;
  /** Absent if nobody has written its state. */
  readonly stateRevision?: number;
}

/** Parses a schedule and its state, or returns why this version can't. */
export const readKnownSchedule = (
  future: Future,
  stateFuture: Future | undefined,
): RecordReadResult<KnownSchedule> => {
  const schedule = readSchedule(future.value ?? noBytes);
  if (!schedule.ok) return schedule;
  const state = stateFuture === undefined ? undefined : readScheduleState(stateFuture.value ?? noBytes);
  if (state?.ok === false) return state;
  return {
    ok: true,
    value: {
      name: parseScheduleKey(future.key)?.name ?? '',
      principal: future.producer,
      schedule: schedule.value,
      state: state?.value ?? { sinceMs: future.changedAtMs, isPaused: false },
      ...(stateFuture !== undefined && state?.value.isPaused === true && { pausedBy: stateFuture.producer }),
      ...(stateFuture !== undefined && { stateRevision: stateFuture.revision }),
    },
  };
};

/** Undefined if this version can't read it. */
export const knownSchedule = (future: Future, stateFuture: Future | undefined): KnownSchedule | undefined => {
  const read = readKnownSchedule(future, stateFuture);
  return read.ok ? read.value : undefined;
};
