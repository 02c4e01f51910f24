/** Decides whether a call goes to a relay, and so can take a fast path (`quick-read.ts`, `quick-write.ts`). */
import { readFileSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import {
  administratorsProfile,
  firstDefaultProfile,
  namedProfile,
  socketVariable,
  type ProfileEnvironment,
} from '../command/profile-places.ts';

/** A call through a relay needs no other setting, and loading the YAML parser would cost more than the request. */
const relayLine = /(?<=^relay: )[\w./-]*[a-z]$/gm;

/** The relay's socket, where the full program would find it. Undefined if only the full program can tell. */
export const quickRoute = (
  commandLine: readonly string[],
  environment: ProfileEnvironment,
): string | undefined => {
  const profile = commandLine.findLast((_, index) => commandLine[index - 1] === '--profile');
  const fromVariable = environment.variables[socketVariable];
  if (profile === undefined && fromVariable) return resolve(environment.workingDirectory, fromVariable);
  const file =
    namedProfile(profile, environment) ??
    firstDefaultProfile(administratorsProfile(environment), environment);
  if (file === undefined) return undefined;
  try {
    const [socket, duplicate] = readFileSync(file, 'utf8').match(relayLine) ?? [];
    return socket === undefined || duplicate !== undefined ? undefined : resolve(dirname(file), socket);
  } catch {
    // The file is missing or unreadable, which the full program reports.
    return undefined;
  }
};
