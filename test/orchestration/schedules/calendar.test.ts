import { describe, expect, test } from 'vitest';
import {
  calendarProblem,
  zoneProblem,
  nextTime,
  timeIn,
  timeText,
} from '../../../src/orchestration/schedules/index.ts';

const zone = 'Europe/Berlin';

/** The next times as the clocks there show them, with the hour in UTC. */
const timesAfter = (calendar: string, from: string, count: number): readonly string[] => {
  const times: string[] = [];
  let ms: number | undefined = Date.parse(from);
  for (let at = 0; at < count; at += 1) {
    ms = nextTime({ begins: { kind: 'again', calendar }, zone }, ms ?? 0);
    if (ms === undefined) return times;
    times.push(`${timeText(ms, zone).slice(0, 20)} (${new Date(ms).toISOString().slice(11, 16)} UTC)`);
  }
  return times;
};

describe('a calendar', () => {
  test('catches up on a time that the change to summer time skips, as soon as the gap ends', () => {
    expect(timesAfter('30 2 * * *', '2027-03-27T12:00Z', 2)).toEqual([
      'Sun 2027-03-28 03:00 (01:00 UTC)',
      'Mon 2027-03-29 02:30 (00:30 UTC)',
    ]);
    // Both of them meet there.
    expect(timesAfter('0 2,3 * * *', '2027-03-27T12:00Z', 2)).toEqual([
      'Sun 2027-03-28 03:00 (01:00 UTC)',
      'Mon 2027-03-29 02:00 (00:00 UTC)',
    ]);
  });

  test('has a time of day once when its hour comes twice', () => {
    expect(timesAfter('30 2,14 * * *', '2027-10-30T13:00Z', 3)).toEqual([
      'Sun 2027-10-31 02:30 (00:30 UTC)',
      'Sun 2027-10-31 14:30 (13:30 UTC)',
      'Mon 2027-11-01 02:30 (01:30 UTC)',
    ]);
  });

  test('has each hour once if it says every hour', () => {
    expect(timesAfter('0 * * * *', '2027-10-30T23:30Z', 3)).toEqual([
      'Sun 2027-10-31 02:00 (00:00 UTC)',
      'Sun 2027-10-31 02:00 (01:00 UTC)',
      'Sun 2027-10-31 03:00 (02:00 UTC)',
    ]);
    expect(timesAfter('0 * * * *', '2027-03-28T00:00Z', 2)).toEqual([
      'Sun 2027-03-28 03:00 (01:00 UTC)',
      'Sun 2027-03-28 04:00 (02:00 UTC)',
    ]);
  });

  test('knows the second Tuesday of a month', () => {
    expect(timesAfter('0 22 * * tue#2', '2027-01-01T00:00Z', 2)).toEqual([
      'Tue 2027-01-12 22:00 (21:00 UTC)',
      'Tue 2027-02-09 22:00 (21:00 UTC)',
    ]);
  });

  test.each([
    ['0 3 * * sun', undefined],
    ['@daily', undefined],
    [
      '0 0 3 * * *',
      'it must have five fields, as in a crontab: minute, hour, day of the month, month and weekday',
    ],
    ['61 3 * * *', 'Invalid value for minute: 61'],
    ['0 3 30 2 *', 'there is no such day'],
    ['0 3 * * fri-sun', undefined],
    ['0 3 * * fri-mon', "a range cannot wrap around: write '0 3 * * fri-sat,sun-mon'"],
    ['0 3 1 * +SAT-MON,wed', "a range cannot wrap around: write '0 3 1 * +sat,sun-mon,wed'"],
    ['0 3 * * 5-0', "a range cannot wrap around: write '0 3 * * 5-6,0'"],
    ['0 3 * * 7-2', "a range cannot wrap around: write '0 3 * * 0-2'"],
    ['0 22-2 28-3 nov-feb *', "a range cannot wrap around: write '0 22-23,0-2 28-31,1-3 nov-dec,jan-feb *'"],
    ['0 21-4/2 * * fri-sun', "a range cannot wrap around: write '0 21,23,1,3 * * fri-sun'"],
    ['61 3 * * fri-mon', 'Invalid value for minute: 61'],
  ])('%s', (calendar, problem) => {
    expect(calendarProblem(calendar, zone, Date.parse('2027-01-01T00:00Z'))).toBe(problem);
  });
});

describe('two day fields', () => {
  const problemOf = (calendar: string): string | undefined =>
    calendarProblem(calendar, zone, Date.parse('2027-01-01T00:00Z'));

  test.each(['0 3 8-14 * */7', '0 4 */2 * mon', '30 4 1,15 * 5', '0 3 L * mon'])(
    'are refused in %s, with advice that is accepted',
    (calendar) => {
      const advice = Array.from(problemOf(calendar)?.matchAll(/'(.*?)'/g) ?? [], ([, text = '']) => text);
      expect(advice.map(problemOf)).toEqual([undefined, undefined, undefined]);
    },
  );

  test('still match either day in a stored schedule, and both with +', () => {
    const days = (calendar: string): string[] =>
      timesAfter(calendar, '2027-01-01T00:00Z', 3).map((time) => time.slice(0, 14));
    expect(days('0 3 8-14 * */7')).toEqual(['Sun 2027-01-03', 'Fri 2027-01-08', 'Sat 2027-01-09']);
    expect(days('0 3 8-14 * +*/7')).toEqual(['Sun 2027-01-10', 'Sun 2027-02-14', 'Sun 2027-03-14']);
  });

  test.each(['@weekly', '0 3 * * mon-fri', '0 3 8-14 * *', '0 3 ? * */2', '0 3 */2 * ?'])(
    'are not in %s',
    (calendar) => expect(problemOf(calendar)).toBeUndefined(),
  );
});

test.each([
  ['2026-12-24 03:00', '2026-12-24T02:00:00.000Z'],
  ['2026-12-24T03:00:30', '2026-12-24T02:00:30.000Z'],
  ['2026-12-24T03:00Z', '2026-12-24T03:00:00.000Z'],
  ['2026-12-24T03:00-05:30', '2026-12-24T08:30:00.000Z'],
  ['2026-12-24T03:00+01:00', '2026-12-24T02:00:00.000Z'],
  // It is skipped, and clocks show 03:30 then.
  ['2027-03-28 02:30', '2027-03-28T01:30:00.000Z'],
  ['2027-10-31 02:30', '2027-10-31T00:30:00.000Z'],
  ['2027-02-30 03:00', undefined],
  ['2027-02-30T03:00Z', undefined],
  ['tomorrow', undefined],
])('the time %s', (text, expected) => {
  const ms = timeIn(text, zone);
  expect(ms === undefined ? undefined : new Date(ms).toISOString()).toBe(expected);
});

test('a time zone must be known', () => {
  for (const zone of ['Europe/Berlin', 'UTC', 'CET', 'Japan']) expect(zoneProblem(zone)).toBeUndefined();
  for (const zone of ['Mars/Base', 'CEST', 'UTC+2', ''])
    expect(zoneProblem(zone)).toMatch(/^not a time zone/);
  for (const zone of ['BST', 'ist', 'CST', 'EST', 'AST'])
    expect(zoneProblem(zone)).toMatch(/ambiguous|^not a/);
});
