/** Advice for calendars that were probably meant otherwise. It never changes what a calendar means. */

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

/** With two day fields, a day matches if either does. Crons differ on that, and most authors mean both. `calendar` must be valid. */
export const dayFieldsProblem = (calendar: string): string | undefined => {
  const [minutes, hours, days = '*', months, weekdays = '*'] = fieldsOf(calendar);
  if (weekdays.startsWith('+') || [days, weekdays].some((field) => field === '*' || field === '?'))
    return undefined;
  const withDays = (ofMonth: string, ofWeek: string): string =>
    `'${[minutes, hours, ofMonth, months, ofWeek].join(' ')}'`;
  return `it has both a day of the month and a weekday: write ${withDays(days, `+${weekdays}`)} to require both, or, for either, add one schedule with ${withDays(days, '*')} and one with ${withDays('*', weekdays)}`;
};
