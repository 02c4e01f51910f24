/** The command console, and its subcommands for administrators. */
import { existsSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import type { Command } from 'commander';
import { createLoginLink, newConsoleKey, startConsole, withConsole } from '../../console/index.ts';
import { formatHostAndPort } from '../../protocol/index.ts';
import { canonicalJson, canonicalName, isSegment, type PolicyDocument } from '../../protocol/scopes/index.ts';
import {
  clientCommand,
  durationOption,
  timeoutOf,
  withClient,
  writeJson,
} from '../command/command-options.ts';
import type { ClientOptions } from '../command/command-options.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { UsageError } from '../command/exit-codes.ts';
import { escapeForTerminal } from '../command/output.ts';
import { locateProfile } from '../command/profile-location.ts';
import { relayProfilePath } from '../command/profile-places.ts';
import { readConsoleSettings } from '../configuration/console/read.ts';
import { createLogger } from '../daemons/logger.ts';
import { readPolicyDocument } from '../daemons/server-files.ts';
import { notifySystemd } from '../daemons/systemd-notify.ts';
import { packageVersion } from '../package-version.ts';
import { addConsoleToFile } from './policy-file.ts';
import { testNotifications } from './test-notification.ts';

const defaultFile = '/etc/futurestore/console.yaml';

interface FileOptions {
  readonly config: string;
  readonly dataIn?: string;
}

const serve = async (environment: CommandEnvironment, { config, dataIn }: FileOptions): Promise<void> => {
  const { workingDirectory, variables } = environment;
  const read = (): ReturnType<typeof readConsoleSettings> =>
    readConsoleSettings(resolve(workingDirectory, config), dataIn && resolve(workingDirectory, dataIn));
  const settings = read();
  const interruption = environment.interruption();
  const logger = createLogger({ level: 'info' });
  const running = await startConsole({ settings, logger });
  environment.onHangup(() => {
    try {
      const { tls } = read();
      if (tls !== undefined) running.setCertificate(tls);
      logger.info({}, 'SIGHUP: reloaded the certificate. Other settings need a restart');
    } catch (error) {
      logger.error({ err: error }, 'SIGHUP: cannot reload the certificate');
    }
  });
  const listen = formatHostAndPort({ ...settings.listen, port: running.port });
  logger.info({ version: packageVersion(), url: settings.url, listen }, 'listening');
  notifySystemd('--ready', variables['NOTIFY_SOCKET'], logger);
  if (!interruption.aborted) await new Promise((done) => interruption.addEventListener('abort', done));
  await running.close();
  logger.info({}, 'stopped');
};

/** Like `user add`, it also changes the policy.yaml beside the profile, so that applying that file later does not undo the change. */
const apply = async (
  environment: CommandEnvironment,
  options: ClientOptions & FileOptions,
): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  const profile = locateProfile(options.profile, environment);
  if (profile === relayProfilePath)
    throw new UsageError("Puppet manages this cluster's policies: set futurestore::console in Hiera instead");
  const settings = readConsoleSettings(resolve(environment.workingDirectory, options.config));
  const file = join(dirname(profile), 'policy.yaml');
  await withClient(environment, options, async (client) => {
    const state = await client.access({ timeoutMs });
    // Revision 0 means that no policies have been applied, so the policy file is the starting point.
    if (state.revision === 0 && !existsSync(file))
      throw new UsageError(
        `the cluster has no applied policies, and ${file} does not exist: run futurestore acl apply with the servers' policy file first`,
      );
    const before =
      state.revision === 0
        ? readPolicyDocument(file)
        : (JSON.parse(Buffer.from(state.document).toString()) as PolicyDocument);
    const document = Buffer.from(canonicalJson(withConsole(before, settings)));
    const { revision, unchanged } = await client.applyPolicies(document, {
      ifRevision: state.revision,
      timeoutMs,
    });
    if (existsSync(file)) addConsoleToFile(file, settings);
    if (state.revision === 0)
      environment.stderr.write(
        `futurestore: ${escapeForTerminal(file)} is now applied to the whole cluster: after you edit it, run futurestore acl apply\n`,
      );
    const roles = Object.keys(settings.roles);
    if (options.json === true) await writeJson(environment, { revision, unchanged, roles });
    else environment.stdout.write(`The servers accept the console, with the roles ${roles.join(', ')}.\n`);
  });
};

interface LinkOptions extends ClientOptions {
  readonly role: readonly string[];
  readonly validFor: string;
}

const link = async (environment: CommandEnvironment, name: string, options: LinkOptions): Promise<void> => {
  const limits = {
    timeoutMs: await timeoutOf(options),
    validMs: await durationOption('--valid-for', options.validFor),
  };
  await withClient(environment, options, async (client) => {
    const url = await createLoginLink(
      client,
      { name: isSegment(name) ? canonicalName(name) : name, roles: options.role },
      limits,
    );
    if (options.json === true) await writeJson(environment, { link: url });
    else environment.stdout.write(`${escapeForTerminal(url)}\n`);
  });
};

export const addConsoleCommands = (program: Command, environment: CommandEnvironment): void => {
  const group = program
    .command('console')
    .description('serve the dashboard and the API on the network, with logins');
  group
    .command('serve', { isDefault: true })
    .description('run the console in the foreground; SIGHUP reloads its certificate')
    .option('--config <file>', 'path to console.yaml', defaultFile)
    .option('--data-in <dir>', 'base for a relative data directory (default: the directory of console.yaml)')
    .action((options: FileOptions) => serve(environment, options));
  group
    .command('new-key')
    .description('print a new private key for the setting key')
    .action(() => void environment.stdout.write(newConsoleKey()));
  group
    .command('test-notification')
    .description('send a test message to the destinations of notifications')
    .argument('[names...]', 'only these destinations')
    .option('--config <file>', 'path to console.yaml', defaultFile)
    .action((names: string[], { config }: FileOptions) => testNotifications(environment, names, config));
  clientCommand(group, 'apply')
    .description("add the console's realm and roles to the cluster's policies")
    .option('--config <file>', 'path to console.yaml', defaultFile)
    .action((options: ClientOptions & FileOptions) => apply(environment, options));
  clientCommand(group, 'link')
    .description('print a link that logs one browser in, once')
    .argument('<name>', "the person's name")
    .requiredOption('--role <role...>', "roles from the console's settings")
    .option('--valid-for <duration>', 'how long the link can be opened', '1h')
    .action((name: string, options: LinkOptions) => link(environment, name, options));
};
