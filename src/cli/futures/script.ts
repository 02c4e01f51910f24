/** The commands about futures with the client library, which the build bundles into one script for `runCached`. */
import { connect, connectToRelay, relayOfProfile } from '../command/connections.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { runWith } from '../command/run.ts';
import { readCommands, writeCommands } from './modules.ts';

/** The clients must come from this bundle, or their errors would not be instances of its classes. */
const clients: Pick<CommandEnvironment, 'connect' | 'relayOf' | 'connectToRelay'> = {
  connect,
  relayOf: async (profileFile) => relayOfProfile(profileFile),
  connectToRelay: async (socket) => connectToRelay(socket),
};

export const run = (commandLine: readonly string[], environment: CommandEnvironment): Promise<number> =>
  runWith([readCommands, writeCommands], commandLine, Object.assign(environment, clients));
