/** What a script for `runCached` exports: some commands, which the build bundles with the client library into one file. */
import { connect, connectToRelay, relayOfProfile } from './connections.ts';
import type { CommandEnvironment } from './environment.ts';
import { runWith, type CommandModule } from './run.ts';

export type RunScript = (commandLine: readonly string[], environment: CommandEnvironment) => Promise<number>;

/** The clients must come from this bundle, or their errors would not be instances of its classes. */
const clients: Pick<CommandEnvironment, 'connect' | 'relayOf' | 'connectToRelay'> = {
  connect,
  relayOf: async (profileFile) => relayOfProfile(profileFile),
  connectToRelay: async (socket) => connectToRelay(socket),
};

export const scriptRunner =
  (...modules: readonly CommandModule[]): RunScript =>
  (commandLine, environment) =>
    runWith(modules, commandLine, Object.assign(environment, clients));
