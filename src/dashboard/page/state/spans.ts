/** Formats durations, and chooses the ticks of a time axis. */

const second = 1000;
const minute = 60 * second;
const hour = 60 * minute;
const day = 24 * hour;

/** Uses the largest unit that gives at least 2, as the servers' messages do: '90 s', '3 min', '47 h'. */
export function spanText(ms: number): string {
  const span = Math.max(0, ms);
  if (span >= 2 * day) return `${Math.floor(span / day)} days`;
  if (span >= 2 * hour) return `${Math.floor(span / hour)} h`;
  if (span >= 2 * minute) return `${Math.floor(span / minute)} min`;
  return `${Math.floor(span / second)} s`;
}

const tickIntervals = [
  ...[1, 2, 5, 10, 15, 30].map((count) => count * second),
  ...[1, 2, 5, 10, 15, 30].map((count) => count * minute),
  ...[1, 2, 3, 6, 12, 24].map((count) => count * hour),
];

/** Evenly spaced round times from 0 to `endMs`, at most `countMax` after the first. */
export function ticksUntil(endMs: number, countMax: number): readonly number[] {
  const wholeDaysInterval = Math.ceil(endMs / countMax / day) * day;
  const interval = tickIntervals.find((candidate) => endMs / candidate <= countMax) ?? wholeDaysInterval;
  return Array.from({ length: Math.floor(endMs / interval) + 1 }, (_, index) => index * interval);
}

/** For a tick: '0', '30 s', '1 min 30', '5 min', '1 h 30'. */
export function tickText(ms: number): string {
  if (ms === 0) return '0';
  const seconds = (ms % minute) / second;
  if (seconds !== 0) return ms < minute ? `${ms / second} s` : `${Math.floor(ms / minute)} min ${seconds}`;
  if (ms < hour) return `${ms / minute} min`;
  const minutes = (ms % hour) / minute;
  return minutes === 0 ? `${ms / hour} h` : `${Math.floor(ms / hour)} h ${minutes}`;
}
