/** The command server. */
import { resolve } from 'node:path';
import type { Command } from 'commander';
import { writeJson } from '../command/command-options.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { UsageError } from '../command/exit-codes.ts';
import { settingsAsData, settingsAsText } from '../configuration/server-configuration.ts';
import { installedSettings } from './installed-settings.ts';
import { serve } from './serve.ts';

interface ServerOptions {
  readonly config?: string;
  readonly dataIn?: string;
  readonly printSettings?: true;
  readonly join?: true;
  readonly catchUpTime?: true;
  readonly json?: true;
}

const server = async (environment: CommandEnvironment, options: ServerOptions): Promise<void> => {
  if (options.printSettings === true) {
    if (options.json === true) await writeJson(environment, settingsAsData());
    else environment.stdout.write(settingsAsText());
    return;
  }
  if (options.config === undefined)
    throw new UsageError('--config FILE is required (futurestore init creates a server.yaml)');
  const file = installedSettings(resolve(environment.workingDirectory, options.config));
  await serve(file, environment.interruption(), {
    join: options.join === true,
    catchUpTime: options.catchUpTime === true,
    dataIn: options.dataIn === undefined ? undefined : resolve(environment.workingDirectory, options.dataIn),
    onHangup: (listener) => environment.onHangup(listener),
    notifySocket: environment.variables['NOTIFY_SOCKET'],
  });
};

export const addServerCommand = (program: Command, environment: CommandEnvironment): void => {
  program
    .command('server')
    .description('run one server in the foreground; SIGTERM stops it cleanly')
    .option('--config <file>', 'path to server.yaml')
    .option('--data-in <dir>', 'base for a relative data directory (default: the directory of server.yaml)')
    .option('--join', 'join a running cluster and fetch the data from its servers (same as join: true)')
    .option('--catch-up-time', 'after all servers were stopped, let cluster time catch up; shortens TTLs')
    .option('--print-settings', 'print all settings with their defaults and descriptions')
    .option('--json', 'print the settings as JSON')
    .action((options: ServerOptions) => server(environment, options));
};
