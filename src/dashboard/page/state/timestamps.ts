/** Formats points in time for all pages, in the browser's time zone. */
import { dayMs } from '../../../lib/values/index.ts';

/** The page is in English, and so are its times. */
const clock = new Intl.DateTimeFormat('en-GB', { hour: '2-digit', minute: '2-digit' });
const weekday = new Intl.DateTimeFormat('en-GB', { weekday: 'short' });
const date = new Intl.DateTimeFormat('en-GB', { day: 'numeric', month: 'short' });
const dateWithYear = new Intl.DateTimeFormat('en-GB', { day: 'numeric', month: 'short', year: 'numeric' });

/** The shortest form that is unambiguous next to `besideMs`: '02:41', 'Mon 02:41', '14 Dec 02:41' or '14 Dec 2025 02:41'. */
export const timestampText = (atMs: number, besideMs: number): string => {
  const time = clock.format(atMs);
  if (dateWithYear.format(atMs) === dateWithYear.format(besideMs)) return time;
  if (Math.abs(besideMs - atMs) < 6 * dayMs) return `${weekday.format(atMs)} ${time}`;
  const isSameYear = new Date(atMs).getFullYear() === new Date(besideMs).getFullYear();
  return `${(isSameYear ? date : dateWithYear).format(atMs)} ${time}`;
};
