/** The name of this machine's time zone. Node.js alone is not enough: it answers UTC for a `TZ` that it can't name. */
import { existsSync, readFileSync, realpathSync } from 'node:fs';

const zoneDirectory = /^(?:.*\/zoneinfo[^/]*\/)?(?:posix\/)?/;

/** Undefined if the zone has no name. `variable`: the value of `TZ`. */
export const machineZone = (
  variable: string | undefined,
  localtime = '/etc/localtime',
): string | undefined => {
  const text = variable?.replace(/^:/, '') ?? localtime;
  // As the C library reads them.
  if (text === '' || /^(?:UTC|GMT)0$/.test(text)) return 'UTC';
  if (!text.startsWith('/')) return text.replace(zoneDirectory, '');
  if (!existsSync(text)) return text === localtime ? 'UTC' : undefined;
  // The last line of a zone file is its current rule. A container can have the host's file under the name of UTC.
  if (/\n(?:UTC|GMT)0\n$/.test(readFileSync(text, 'latin1'))) return 'UTC';
  const linked = realpathSync(text).replace(zoneDirectory, '');
  // Node.js can name a copy, by comparing it with the system's zone files.
  const name = linked.startsWith('/') ? nameOfCopy(variable) : linked;
  return name === undefined || /^(?:Etc\/|UTC$|GMT$)/.test(name.replace(/^Etc\/GMT[+-]/, ''))
    ? undefined
    : name;
};

const nameOfCopy = (variable: string | undefined): string | undefined =>
  variable === undefined ? new Intl.DateTimeFormat().resolvedOptions().timeZone : undefined;
