/** The locations of a client command's profile. It imports nothing else from the program, so `quick-read.ts` can use it. */
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { CommandEnvironment } from './environment.ts';

/** The default directory of a cluster. */
export const defaultDirectory = '.futurestore';
export const profileVariable = 'FUTURESTORE_PROFILE';
/** The profile of this machine's relay, as the packages and the module for Puppet have it. */
export const machineProfile = '/etc/futurestore/relay.yaml';
/** Names the relay's socket for commands about futures. */
export const socketVariable = 'FUTURESTORE_SOCKET';

type Place = Pick<CommandEnvironment, 'variables' | 'workingDirectory'>;

/** The administrator's profile in the cluster's directory, which is below the working directory. */
export const administratorsProfile = ({ workingDirectory }: Place): string =>
  join(workingDirectory, defaultDirectory, 'admin.yaml');

/** The file that `--profile` (`chosen`) or the variable names, whether it exists or not. */
export const namedProfile = (chosen: string | undefined, place: Place): string | undefined => {
  const named = chosen ?? (place.variables[profileVariable] || undefined);
  return named === undefined ? undefined : resolve(place.workingDirectory, named);
};

/** The first of the usual files that exists. */
export const usualProfile = (administrators: string): string | undefined =>
  [administrators, machineProfile].find((file) => existsSync(file));
