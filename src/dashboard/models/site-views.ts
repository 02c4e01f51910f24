/** The views of schedules and turns. */
import type { Action, Rows, StatusTone } from './parts.ts';

export interface ScheduleRow {
  /** The schedule's name. */
  readonly id: string;
  readonly plan: string;
  readonly tone: StatusTone;
  readonly status: 'active' | 'paused' | 'finished' | 'invalid';
  /** The calendar or the only time, and the next start. */
  readonly detail: string;
  readonly by: string;
  readonly paused?: { readonly by: string; readonly atMs: number };
  readonly last?: { readonly plan: string; readonly run: string; readonly status: string };
  /** Why the latest start was skipped. */
  readonly leftOut?: string;
  readonly actions: readonly Action[];
}

export interface SchedulesView {
  readonly kind: 'schedules';
  readonly schedules: Rows<ScheduleRow>;
}

export interface TurnRow {
  readonly id: string;
  readonly turn: string;
  readonly node: string;
  readonly tone: StatusTone;
  readonly status: string;
  readonly detail: string;
  readonly sinceMs: number;
  readonly actions: readonly Action[];
}

export interface TurnsView {
  readonly kind: 'turns';
  /** By turn: its holders, and then its queue. */
  readonly turns: Rows<TurnRow>;
}
