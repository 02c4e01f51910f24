/** How the command connects to the servers or to a relay. */
import { connectWithProfile, consoleToken, loadProfile, sectionOfProfile } from '../../client/index.ts';
import type { CommandClient } from './environment.ts';
import { RelayClient } from './relay-client.ts';
import { rememberedServers } from './servers-directory.ts';

export { relayOfProfile } from '../../client/index.ts';

const ignore = (): void => undefined;
/** The commands report problems in their own words. */
const quietLogger = { debug: ignore, info: ignore, warn: ignore };

export const connect = async (profileFile: string, tokenFile?: string): Promise<CommandClient> => {
  const hasLogin = !tokenFile && sectionOfProfile(profileFile, 'login') !== undefined;
  const login = hasLogin ? loadProfile(profileFile).login : undefined;
  // Fail early if the login has expired. The client would retry until the command's timeout.
  if (login !== undefined) await consoleToken(login);
  return connectWithProfile(profileFile, {
    name: 'futurestore',
    logger: quietLogger,
    ...rememberedServers(),
    ...(tokenFile && { tokenFile }),
  });
};

export const connectToRelay = (socket: string): RelayClient => new RelayClient(socket);
