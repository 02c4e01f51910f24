/** Decides whether a schedule must start a run at a given time. */
import type { Schedule, ScheduleState } from '../plans/model/index.ts';
import { lastTime, nextTime } from './calendar.ts';

/** Without a window, a run that could not start on time starts at most this much later. */
const defaultWindowMs = 10 * 60_000;

/** What a schedule does at a moment. */
export type Due =
  /** A run is due, and must start before `untilMs`. */
  | { readonly kind: 'now'; readonly atMs: number; readonly untilMs: number }
  /** It is too late for this start time, so it is skipped. */
  | { readonly kind: 'missed'; readonly atMs: number }
  | { readonly kind: 'later'; readonly atMs: number }
  | { readonly kind: 'never' };

const never: Due = { kind: 'never' };

/** If several start times have passed, only the last one applies. Throws if the schedule has an invalid calendar or zone. */
export const dueAt = (
  schedule: Pick<Schedule, 'begins' | 'zone' | 'windowMs'>,
  { sinceMs, isPaused }: Pick<ScheduleState, 'sinceMs' | 'isPaused'>,
  nowMs: number,
): Due => {
  if (isPaused) return never;
  // All start times up to `sinceMs` have already been started or skipped.
  const firstUnhandledMs = nextTime(schedule, sinceMs);
  if (firstUnhandledMs === undefined) return never;
  if (firstUnhandledMs > nowMs) return { kind: 'later', atMs: firstUnhandledMs };
  const mostRecentMs = lastTime(schedule, nowMs) ?? firstUnhandledMs;
  const atMs = Math.max(firstUnhandledMs, mostRecentMs);
  const untilMs = atMs + (schedule.windowMs ?? defaultWindowMs);
  return nowMs < untilMs ? { kind: 'now', atMs, untilMs } : { kind: 'missed', atMs };
};
