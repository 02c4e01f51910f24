import { expect, test } from 'vitest';
import { timestampText } from '../../../src/dashboard/page/state/timestamps.ts';

const at = (day: string): number => Date.parse(`${day}T02:41`);

test.each([
  ['2027-01-02', '02:41'],
  ['2026-12-31', 'Thu 02:41'],
  ['2027-03-14', '14 Mar 02:41'],
  ['2026-12-14', '14 Dec 2026 02:41'],
  ['2026-01-02', '2 Jan 2026 02:41'],
])('on 2 January 2027, a time on %s reads %s', (day, text) => {
  expect(timestampText(at(day), at('2027-01-02'))).toBe(text);
});
