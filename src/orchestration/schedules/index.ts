/**
 * Schedules and published plans: plans that the servers compile and start, at set times or on request.
 *
 * Owns the calendar, what is due at a given time, and the run that a schedule or a request leads to. May call plans and protocol. It reads no clock:
 * the caller passes the time.
 *
 * Guarantees:
 * - Every answer depends only on the schedule, its state and the time. So any server can take over a schedule, and the command
 *   shows what the servers will do.
 * - A run starts on the nodes that match at that time, or reports why it cannot.
 * - The run of a request has all steps of the published plan, its fixed parameters, and only its nodes.
 */
export { calendarProblem, nextTime, timeIn, timeText, zoneProblem } from './calendar.ts';
export { dueAt, type Due } from './due.ts';
export { knownSchedule, readKnownSchedule, type KnownSchedule } from './known-schedule.ts';
export { buildRun, type RunSource } from './build-run.ts';
export { parameterProblems } from './published-run.ts';
export { sensitiveParametersProblem, scheduledPlan, unavailableFactProblems } from './stored-plan.ts';
export { refused, type BuiltRun, type Inventory, type Refused } from './types.ts';
