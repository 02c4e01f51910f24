/** What a test needs from the machine, for `skipIf`. Each function warns if it is missing. */
import { existsSync } from 'node:fs';
import { delimiter, resolve } from 'node:path';
import process from 'node:process';

export const hasPrograms = (...programs: readonly string[]): boolean => {
  const directories = process.env['PATH']?.split(delimiter) ?? [];
  const missing = programs.find((program) => !directories.some((one) => existsSync(resolve(one, program))));
  if (missing !== undefined) console.warn(`SKIPPED: there is no ${missing} on this machine`);
  return missing === undefined;
};

/** `subject` names what the tests are about. */
export const hasProcFor = (subject: string): boolean => {
  const isThere = existsSync('/proc/self');
  if (!isThere) console.warn(`SKIPPED: tests of ${subject} need Linux with /proc`);
  return isThere;
};
