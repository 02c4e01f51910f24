/** Advice for calendars that were probably meant otherwise. It never changes what a calendar means. */
import { Cron } from 'croner';

const weekdayNames = 'sun mon tue wed thu fri sat'.split(' ');
const monthNames = 'jan feb mar apr may jun jul aug sep oct nov dec'.split(' ');

interface Field {
  readonly first: number;
  readonly last: number;
  /** The names of its values, from `first`. */
  readonly names?: readonly string[];
}

/** In a calendar's order. */
const fields: readonly Field[] = [
  { first: 0, last: 59 },
  { first: 0, last: 23 },
  { first: 1, last: 31 },
  { first: 1, last: 12, names: monthNames },
  { first: 0, last: 6, names: weekdayNames },
];

const fieldsOf = (calendar: string): readonly string[] => calendar.trim().split(/\s+/);

const rangePattern = /(?<=^\+?|,)(\w+)-(\w+)(?:\/([1-9]\d*))?(?=,|$)/g;

/** Rewrites each range that wraps around: 'fri-mon' becomes 'fri-sat,sun-mon', and the hours '22-2/2' become '22,0,2'. */
const unwrapped = (text: string, { first, last, names = [] }: Field): string =>
  text.replace(rangePattern, (range, start: string, end: string, step: string | undefined) => {
    const numberOf = (word: string): number =>
      names.includes(word.toLowerCase()) ? first + names.indexOf(word.toLowerCase()) : Number(word);
    const wordOf = (value: number): string =>
      (/^\d/.test(start) ? undefined : names[value - first]) ?? `${value}`;
    const [from, to] = [numberOf(start), numberOf(end)];
    // Sunday is also 7, and may end a range.
    if (end.toLowerCase() === 'sun') return range;
    const highest = names === weekdayNames ? 7 : last;
    if (!(first <= to && to < from && from <= highest)) return range;
    const valuesIn = (low: number, high: number): readonly number[] =>
      Array.from({ length: high - low + 1 }, (_, index) => low + index);
    const parts = [valuesIn(from, last), valuesIn(first, to)].filter((part) => part.length > 0);
    if (step !== undefined)
      return parts
        .flat()
        .filter((_, index) => index % Number(step) === 0)
        .map(wordOf)
        .join(',');
    const ends = (part: readonly number[]): readonly number[] =>
      part.filter((_, index) => index === 0 || index === part.length - 1);
    return parts.map((part) => ends(part).map(wordOf).join('-')).join(',');
  });

/** The same calendar without ranges that wrap around, which are invalid. */
export const withoutWrappingRanges = (calendar: string): string =>
  fieldsOf(calendar)
    .map((text, index) => (fields[index] === undefined ? text : unwrapped(text, fields[index])))
    .join(' ');

/** The first days that match the two day fields, from the start of a January. */
const firstDays = (days: string, weekdays: string): readonly Date[] =>
  new Cron(`0 0 ${days} * ${weekdays}`, { utcOffset: 0, mode: '5-part' }).nextRuns(
    31,
    new Date('2028-12-31T12:00Z'),
  );

/** The day fields that require both of these to match. The nth weekday of a month has a spelling of its own. */
const requiringBoth = (days: string, weekdays: string, dayNumbers: readonly number[]): [string, string] => {
  const [weekday, ...others] = new Set(firstDays('*', weekdays).map((day) => day.getUTCDay()));
  const week = [1, 2, 3, 4].find(
    (nth) => dayNumbers.length === 7 && dayNumbers.every((day) => Math.ceil(day / 7) === nth),
  );
  if (
    week === undefined ||
    weekday === undefined ||
    others.length > 0 ||
    /[#LW]/i.test(days) ||
    /[#L]/i.test(weekdays)
  )
    return [days, `+${weekdays}`];
  return ['*', `${weekdayNames[weekday]}#${week}`];
};

/**
 * A day matches if either day field does. That is what a few single days mean, as in crontab(5)'s '30 4 1,15 * 5'. With a range, a step
 * or a run of days, the author probably wants both to match. `calendar` must be valid.
 */
export const calendarWarning = (calendar: string): string | undefined => {
  const [minutes, hours, days, months, weekdays] = fieldsOf(calendar);
  if (days === undefined || weekdays === undefined || weekdays.startsWith('+')) return undefined;
  const withBoth = firstDays(days, `+${weekdays}`);
  if (withBoth.length === 0 || withBoth.join() === firstDays(days, weekdays).join()) return undefined;
  const dayNumbers = [...new Set(firstDays(days, '*').map((day) => day.getUTCDate()))];
  const hasRunOfDays = !/[LW]/i.test(days) && dayNumbers.some((day) => dayNumbers.includes(day + 1));
  if (!hasRunOfDays && !/[-/]/.test(days + weekdays)) return undefined;
  const [bothDays, bothWeekdays] = requiringBoth(days, weekdays, dayNumbers);
  // Cron requires both if either field starts with an asterisk.
  const inCron =
    days.startsWith('*') || weekdays.startsWith('*') ? 'whereas cron requires both' : 'as in cron';
  return (
    `the calendar ${JSON.stringify(calendar)} starts a run if either the day of the month (${days}) or the weekday (${weekdays}) matches, ${inCron}: ` +
    `to require both, replace it with '${[minutes, hours, bothDays, months, bothWeekdays].join(' ')}'`
  );
};
