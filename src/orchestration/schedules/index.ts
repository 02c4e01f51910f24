/**
 * Schedules: when plans begin by themselves.
 *
 * Owns the calendar, what is due at a moment, and the plan that begins then. May call plans and protocol. It reads no clock: whoever asks
 * says what time it is.
 *
 * Promises:
 * - Whatever it says follows from the schedule, its state and the time. So any server can go on with a schedule, and the command shows what
 *   the servers will do.
 * - A run is begun with the nodes that there are then, or it says why it can't.
 */
export { calendarProblem, nextTime, timeIn, timeText, zoneProblem } from './calendar.ts';
export { dueAt, type Due } from './due.ts';
export { knownSchedule, readKnownSchedule, type KnownSchedule } from './known-schedule.ts';
export { scheduledPlan, type ScheduledPlan } from './scheduled-plan.ts';
