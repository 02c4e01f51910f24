/** Schedules: plans that the servers start at a set time, once or repeatedly. */
import type { StoredPlan } from './publication.ts';

/** The value of `schedules/NAME`. Its author starts the runs: they have that principal's rights. */
export interface Schedule extends StoredPlan {
  /** The schedule stores no files or tasks, and instead requests the published plan of that name. */
  readonly published?: true;
  /** Some stored schedules list keywords of their plan here. It has no effect. */
  readonly requires?: readonly string[];
  /** Unparsed, as the user typed them. */
  readonly parameters: Readonly<Record<string, string>>;
  readonly noop: boolean;
  /** Its runs do not queue. Ignored for a published plan. */
  readonly beside?: true;
  readonly begins: ScheduleTiming;
  /** The time zone for the calendar and for display, such as 'Europe/Berlin'. */
  readonly zone: string;
  /** No node starts later than this after the scheduled time. Absent: no limit. */
  readonly windowMs?: number;
}

export type ScheduleTiming =
  /** In cluster time, like all times here. */
  | { readonly kind: 'once'; readonly atMs: number }
  /** `calendar`: minute, hour, day of the month, month and weekday, as in a crontab. */
  | { readonly kind: 'again'; readonly calendar: string };

/**
 * The value of `schedules/NAME/state`. Pausing, removing and starting a run all update it with a compare-and-swap. So no
 * occurrence starts two runs, and no run starts after the schedule was paused.
 */
export interface ScheduleState {
  /** All occurrences up to this time have been started or skipped. */
  readonly sinceMs: number;
  readonly isPaused: boolean;
  /** The last run that the schedule started. */
  readonly run?: ScheduledRun;
  /** A later occurrence that was skipped, and why. */
  readonly leftOut?: { readonly atMs: number; readonly reason: string };
}

export interface ScheduledRun {
  readonly plan: string;
  readonly id: string;
}
