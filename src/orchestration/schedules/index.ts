/**
 * Schedules: plans that the servers start at set times.
 *
 * Owns the calendar, what is due at a given time, and the plan that starts then. May call plans and protocol. It reads no clock:
 * the caller passes the time.
 *
 * Guarantees:
 * - Every answer depends only on the schedule, its state and the time. So any server can take over a schedule, and the command
 *   shows what the servers will do.
 * - A run starts on the nodes that match at that time, or reports why it cannot.
 */
export { calendarProblem, nextTime, timeIn, timeText, zoneProblem } from './calendar.ts';
export { dueAt, type Due } from './due.ts';
export { knownSchedule, readKnownSchedule, type KnownSchedule } from './known-schedule.ts';
export { scheduledPlan, type ScheduledPlan } from './scheduled-plan.ts';
