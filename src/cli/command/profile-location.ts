/** Finds the profile that a client command uses, or explains why there is none. */
import { existsSync } from 'node:fs';
import type { CommandEnvironment } from './environment.ts';
import { UsageError } from './exit-codes.ts';
import {
  administratorsProfile,
  machineProfile,
  namedProfile,
  profileVariable,
  socketVariable,
  usualProfile,
} from './profile-places.ts';

type Place = Pick<CommandEnvironment, 'variables' | 'workingDirectory'>;

/** Whether anything says where the cluster is. */
export const hasProfile = (chosen: string | undefined, place: Place): boolean =>
  namedProfile(chosen, place) !== undefined ||
  (place.variables[socketVariable] ?? '') !== '' ||
  usualProfile(administratorsProfile(place), place) !== undefined;

/**
 * The profile of `--profile`, else of the variable, else `administrators`: the administrator's profile in the cluster's
 * directory, by default below the working directory. Else that of `futurestore login`, or of the machine's relay.
 */
export const locateProfile = (
  chosen: string | undefined,
  place: Place,
  administrators = administratorsProfile(place),
): string => {
  const named = namedProfile(chosen, place);
  if (named !== undefined) {
    if (existsSync(named)) return named;
    const by = chosen === undefined ? profileVariable : '--profile';
    throw new UsageError(
      `the profile ${named} (from ${by}) does not exist: specify a profile that init or cert created`,
    );
  }
  const found = usualProfile(administrators, place);
  if (found !== undefined) return found;
  throw new UsageError(
    `no profile found: specify one with --profile FILE or ${profileVariable}, ` +
      `or start a cluster here with futurestore dev (${administrators} does not exist)`,
  );
};

/** Only root may read the key of the machine's relay. So other users are told how to reach the relay itself. */
export const withSocketAdvice = (error: unknown, profile: string): unknown => {
  if (profile !== machineProfile || !(error instanceof Error)) return error;
  if (!('code' in error) || error.code !== 'CONFIGURATION_INVALID') return error;
  return new UsageError(
    `${error.message} (this is the relay's own profile. Members of the relay's group can read and write futures without it: set ${socketVariable}=/run/futurestore-relay/relay.sock)`,
  );
};
