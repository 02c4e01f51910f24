/** The name of this machine's time zone. Node.js alone is not enough: it answers UTC for a `TZ` that it can't name. */
import { existsSync, readFileSync, realpathSync } from 'node:fs';

/** What precedes a zone's name in a path, such as `/usr/share/zoneinfo/posix/` before `Europe/Berlin`. */
const zoneDirectory = /^(?:.*\/zoneinfo[^/]*\/)?(?:posix\/)?/;

/** The values of `TZ` that the C library treats as UTC. */
const utcSettings = new Set(['', 'UTC0', 'GMT0']);

/** `tz` is the value of `TZ`: a zone's name or a file's path, after an optional colon. Returns undefined if the zone has no name. */
export const machineZone = (tz: string | undefined, localtime = '/etc/localtime'): string | undefined => {
  const nameOrPath = tz?.replace(/^:/, '') ?? localtime;
  if (utcSettings.has(nameOrPath)) return 'UTC';
  if (!nameOrPath.startsWith('/')) return nameOrPath.replace(zoneDirectory, '');

  const file = nameOrPath;
  // A machine without /etc/localtime uses UTC.
  if (!existsSync(file)) return file === localtime ? 'UTC' : undefined;
  if (hasUtcRule(file)) return 'UTC';
  const name = nameOfZoneFile(file, tz);
  // The file's content is not UTC, so a name that means UTC is wrong. A container can have its host's zone file under such a name.
  if (name !== undefined && meansUtc(name)) return undefined;
  return name;
};

/** The last line of a zone file is the zone's current rule. */
const hasUtcRule = (file: string): boolean => /\n(?:UTC|GMT)0\n$/.test(readFileSync(file, 'latin1'));

const nameOfZoneFile = (file: string, tz: string | undefined): string | undefined => {
  const name = realpathSync(file).replace(zoneDirectory, '');
  const isInZoneDirectory = !name.startsWith('/');
  if (isInZoneDirectory) return name;
  // The file is a copy. Node.js can identify it by its content, but only if `TZ` is not set.
  return tz === undefined ? new Intl.DateTimeFormat().resolvedOptions().timeZone : undefined;
};

/** The names in `Etc/` are aliases of UTC, except for fixed offsets such as `Etc/GMT+2`. */
const meansUtc = (name: string): boolean => {
  if (/^Etc\/GMT[+-]/.test(name)) return false;
  return name === 'UTC' || name === 'GMT' || name.startsWith('Etc/');
};
