/** How the command connects to the servers or to a relay. */
import { connectWithProfile } from '../../client/index.ts';
import type { CommandClient } from './environment.ts';
import { RelayClient } from './relay-client.ts';
import { rememberedServers } from './servers-directory.ts';

export { relayOfProfile } from '../../client/index.ts';

export const connect = (profileFile: string, tokenFile?: string): CommandClient =>
  connectWithProfile(profileFile, {
    name: 'futurestore',
    ...rememberedServers(),
    ...(tokenFile && { tokenFile }),
  });

export const connectToRelay = (socket: string): RelayClient => new RelayClient(socket);
