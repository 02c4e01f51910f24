/** Node.js has its own time zone rules, which a new tzdata package does not update. A schedule could then be an hour off. */
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import process from 'node:process';

const hourMs = 3_600_000;
/** Rules are rarely announced further ahead. */
const hoursCompared = 2 * 366 * 24;

/** The source of the machine's zone files. Empty on a machine without tzdata. */
const sourceIn = (directory: string): string => {
  const file = join(directory, 'tzdata.zi');
  return existsSync(file) ? readFileSync(file, 'latin1') : '';
};

/** Debian 13 has no files for old names such as Asia/Calcutta, but its source has the line 'L Asia/Kolkata Asia/Calcutta'. */
const linkTarget = (name: string, source: string): string =>
  source.matchAll(/^L (\S+) (\S+)$/gm).find(([, , link]) => link === name)?.[1] ?? name;

/** The first hour at which the offset from UTC by the zone's file is not that of Node.js. Only GNU's `date` can tell, and BusyBox's cannot. */
const firstDifference = (zone: string, file: string, nowMs: number): number | 'unknown' | undefined => {
  const times = Array.from({ length: hoursCompared }, (_, hour) => nowMs + hour * hourMs);
  const { status, stdout } = spawnSync('date', ['-f', '-', '+%:z'], {
    input: times.map((ms) => `@${Math.floor(ms / 1000)}\n`).join(''),
    env: { PATH: process.env['PATH'], TZ: `:${file}` },
    encoding: 'latin1',
  });
  if (status !== 0) return 'unknown';
  const byMachine = stdout.split('\n');
  const byNode = (ms: number): string =>
    Temporal.Instant.fromEpochMilliseconds(Math.floor(ms)).toZonedDateTimeISO(zone).offset;
  // `date` writes the offset of a zone without local time as -00:00.
  return times.find((ms, hour) => byNode(ms) !== byMachine[hour]?.replace('-00:00', '+00:00'));
};

/** Why schedules in this valid zone would run at the wrong time, and what to do. */
export const outdatedRulesProblem = (zone: string, nowMs: number): string | undefined => {
  const directory = resolve(process.env['TZDIR'] || '/usr/share/zoneinfo');
  const source = sourceIn(directory);
  const machineVersion = /^# version (\d{4}[a-z]+)/.exec(source)?.[1] ?? '';
  const nodeVersion = process.versions['tz'] ?? '';
  if (machineVersion <= nodeVersion) return undefined;
  // Node.js accepts a name in any case.
  const { timeZoneId } = Temporal.Now.zonedDateTimeISO(zone);
  if (timeZoneId === 'UTC') return undefined;
  const file = join(directory, linkTarget(timeZoneId, source));
  const differenceMs = existsSync(file) ? firstDifference(zone, file, nowMs) : undefined;
  if (differenceMs === undefined) return undefined;
  if (differenceMs === 'unknown')
    return (
      `this machine's tzdata (${machineVersion}) is newer than that of Node.js (${nodeVersion}), and their rules for ${zone} could not be compared, ` +
      'because date -f failed: install GNU coreutils, update Node.js, or give the time in UTC with --zone UTC'
    );
  const day = new Date(differenceMs).toISOString().slice(0, 10);
  return (
    `the time zone rules for ${zone} in this machine's tzdata (${machineVersion}) differ from those in Node.js (${nodeVersion}) from ${day} on, ` +
    'so runs would start at the wrong time: update Node.js, or the packages that bundle it, here and on the servers, or give the time in UTC with --zone UTC'
  );
};
