/** Computes, parses and formats a schedule's start times. A schedule starts once, or repeatedly by a calendar (a cron expression). */
import { Cron } from 'croner';
import { errorMessage } from '../../lib/values/index.ts';
import type { Schedule } from '../plans/model/index.ts';
import { dayFieldsProblem, withoutWrappingRanges } from './calendar-advice.ts';

type Times = Pick<Schedule, 'begins' | 'zone'>;

/**
 * With `no-wildcard`, a time of day that the change to summer time skips runs at the end of the gap, and one that occurs twice in
 * autumn runs once. This does not hold for a calendar with `*` or a step in its minutes or hours, such as every hour: it goes by real time.
 */
const cronOf = (calendar: string, zone: string): Cron =>
  new Cron(calendar, { timezone: zone, mode: '5-part', fixedTimeRule: 'no-wildcard' });

/** The first start time after `afterMs`. Undefined if there is none. Throws if the schedule has an invalid calendar or zone. */
export const nextTime = ({ begins, zone }: Times, afterMs: number): number | undefined => {
  if (begins.kind === 'once') return begins.atMs > afterMs ? begins.atMs : undefined;
  return cronOf(begins.calendar, zone).nextRun(new Date(afterMs))?.getTime();
};

/** The last start time at or before `untilMs`. */
export const lastTime = ({ begins, zone }: Times, untilMs: number): number | undefined => {
  if (begins.kind === 'once') return begins.atMs <= untilMs ? begins.atMs : undefined;
  return cronOf(begins.calendar, zone)
    .previousRuns(1, new Date(untilMs + 1))[0]
    ?.getTime();
};

const isZone = (zone: string): boolean => {
  try {
    // The constructor throws for an unknown zone.
    return new Intl.DateTimeFormat('en', { timeZone: zone }).format(0) !== '';
  } catch {
    return false;
  }
};

/** The zone abbreviations that Node.js interprets as users expect, all year round. */
const unambiguous: ReadonlySet<string> = new Set(
  'UTC UCT GMT CET EET MET WET HST JST PRC ROC ROK'.split(' '),
);

/** Why a new schedule can't have this zone. Node.js takes BST for Bangladesh, IST for India, and EST for Panama, which has no summer time. */
export const zoneProblem = (zone: string): string | undefined => {
  if (!isZone(zone)) return 'not a time zone, such as Europe/Berlin or UTC';
  return /^[a-z]{3}$/i.test(zone) && !unambiguous.has(zone.toUpperCase())
    ? 'an ambiguous abbreviation: name a place, such as Europe/London or America/New_York'
    : undefined;
};

const syntaxProblem = (calendar: string, zone: string, nowMs: number): string | undefined => {
  if (calendar.trim().split(/\s+/).length !== 5 && !calendar.startsWith('@'))
    return 'it must have five fields, as in a crontab: minute, hour, day of the month, month and weekday';
  try {
    return nextTime({ begins: { kind: 'again', calendar }, zone }, nowMs) === undefined
      ? 'there is no such day'
      : undefined;
  } catch (error) {
    return errorMessage(error).replace(/^Cron\w+: /, '');
  }
};

/** Why a new schedule can't have this calendar. `zone` must be valid. */
export const calendarProblem = (calendar: string, zone: string, nowMs: number): string | undefined => {
  const problem = syntaxProblem(calendar, zone, nowMs);
  if (problem === undefined) return dayFieldsProblem(calendar);
  const rewritten = withoutWrappingRanges(calendar);
  if (rewritten === calendar.trim().replaceAll(/\s+/g, ' ')) return problem;
  return syntaxProblem(rewritten, zone, nowMs) ?? `a range cannot wrap around: write '${rewritten}'`;
};

const timePattern =
  /^(?<date>\d{4}-\d\d-\d\d)[T ](?<hourAndMinute>\d\d:\d\d)(?::(?<second>\d\d))?(?<offset>Z|[+-]\d\d:\d\d)?$/;

/** Converts an offset from UTC, such as 'Z', '+01:00' or '-03:30'. */
const offsetToMs = (offset: string): number => {
  if (offset === 'Z') return 0;
  const sign = offset.startsWith('-') ? -1 : 1;
  const [hours, minutes] = offset.slice(1).split(':');
  return sign * (Number(hours) * 60 + Number(minutes)) * 60_000;
};

/**
 * Parses a time such as '2026-12-24 03:00' in the zone, or '2026-12-24T03:00+01:00' with its own offset. Undefined if it is invalid. A time
 * that the change to summer time skips moves forward with the clocks. For a time that occurs twice, the first is used.
 */
export const timeIn = (text: string, zone: string): number | undefined => {
  const fields = timePattern.exec(text)?.groups;
  if (fields === undefined) return undefined;
  const { date, hourAndMinute, second = '00', offset } = fields;
  // A time with its own offset is read as UTC, and then shifted.
  const timezone = offset === undefined ? zone : 'UTC';
  const offsetMs = offset === undefined ? 0 : offsetToMs(offset);
  try {
    // The cron library also accepts a single date. Its first run after 1970 is that date, converted from the zone.
    const oneTimeCron = new Cron(`${date}T${hourAndMinute}:${second}`, { timezone });
    const timeMs = oneTimeCron.nextRun(new Date(0))?.getTime();
    return timeMs && timeMs - offsetMs;
  } catch {
    return undefined;
  }
};

/** 'Thu 2026-12-24 03:00 Europe/Berlin' */
export const timeText = (atMs: number, zone: string): string => {
  const parts = new Map<string, string>(
    new Intl.DateTimeFormat('en-GB', {
      timeZone: zone,
      weekday: 'short',
      year: 'numeric',
      month: '2-digit',
      day: '2-digit',
      hour: '2-digit',
      minute: '2-digit',
      hourCycle: 'h23',
    })
      .formatToParts(new Date(atMs))
      .map(({ type, value }) => [type, value]),
  );
  const field = (type: string): string => parts.get(type) ?? '';
  return `${field('weekday')} ${field('year')}-${field('month')}-${field('day')} ${field('hour')}:${field('minute')} ${zone}`;
};
