/** The locations of a client command's profile. It imports nothing else from the program, so `quick-route.ts` can use it. */
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { CommandEnvironment } from './environment.ts';

/** The default directory of a cluster. */
export const defaultDirectory = '.futurestore';
export const profileVariable = 'FUTURESTORE_PROFILE';
/** Where the packages and the Puppet module put the relay's profile. */
export const relayProfilePath = '/etc/futurestore/relay.yaml';
/** Where that relay listens. */
export const relaySocketPath = '/run/futurestore-relay/relay.sock';
/** Names the relay's socket for commands about futures. */
export const socketVariable = 'FUTURESTORE_SOCKET';

export type ProfileEnvironment = Pick<CommandEnvironment, 'variables' | 'workingDirectory'>;

/** The administrator's profile in the cluster's directory, which is below the working directory. */
export const administratorsProfile = ({ workingDirectory }: ProfileEnvironment): string =>
  join(workingDirectory, defaultDirectory, 'admin.yaml');

/** The file that `--profile` (`chosen`) or the variable names, whether it exists or not. */
export const namedProfile = (
  chosen: string | undefined,
  environment: ProfileEnvironment,
): string | undefined => {
  const named = chosen ?? (environment.variables[profileVariable] || undefined);
  return named === undefined ? undefined : resolve(environment.workingDirectory, named);
};

/** Where `futurestore login` writes its profile. Undefined without a home directory. */
export const loginProfile = ({ variables }: ProfileEnvironment): string | undefined => {
  const directory = variables['XDG_CONFIG_HOME'] || (variables['HOME'] && join(variables['HOME'], '.config'));
  return directory ? join(directory, 'futurestore', 'login.yaml') : undefined;
};

/** The first of the usual files that exists. */
export const firstDefaultProfile = (
  adminProfile: string,
  environment: ProfileEnvironment,
): string | undefined =>
  [adminProfile, loginProfile(environment), relayProfilePath].find(
    (file) => file !== undefined && existsSync(file),
  );
