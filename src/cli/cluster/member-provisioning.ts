/**
 * Decides who creates a new server's configuration and certificates, for `member add` and `member replace`: the command itself, in the
 * cluster's `directory`; the `puppet` module; or the user, `elsewhere`.
 */
import { dirname, join, resolve } from 'node:path';
import type { Command } from 'commander';
import type { ClientOptions } from '../command/command-options.ts';
import { wholeNumber, withClient } from '../command/command-options.ts';
import type { CommandClient, CommandEnvironment } from '../command/environment.ts';
import { UsageError } from '../command/exit-codes.ts';
import { locateProfile } from '../command/profile-location.ts';
import { checkedHost } from './cluster-commands.ts';
import { basePortMax } from './cluster-directory.ts';
import type { JoinRequest, Provisioning } from './member-join.ts';
import { hasModuleAddresses, isPuppetSite, moduleAddresses } from './puppet-site.ts';

export interface ProvisioningOptions extends ClientOptions {
  readonly dir?: string;
  readonly host?: string;
  readonly port?: string;
  readonly peers?: string;
  readonly agents?: string;
}

export const withProvisioningOptions = (command: Command): Command =>
  command
    .option('--dir <dir>', "the cluster directory, with ca/servers.key (default: the profile's directory)")
    .option('--host <name>', 'the name or address of the new server')
    .option('--port <n>', 'its client port; the peer port is 10 higher, the admin port 20')
    .option(
      '--peers <address>',
      'peer address as host:port, if you create the files yourself instead of using --dir',
    )
    .option(
      '--agents <url>',
      'client URL as wss://host:port, if you create the files yourself instead of using --dir',
    );

const hasDirectoryOptions = ({ dir, host, port }: ProvisioningOptions): boolean =>
  dir !== undefined || host !== undefined || port !== undefined;

/** The provisioning that the options ask for. Only `preferPuppetProvisioning` chooses `puppet`, because it must ask the cluster. */
export const provisioningOf = (
  environment: CommandEnvironment,
  options: ProvisioningOptions,
): Provisioning => {
  const { peers, agents, dir, host, port } = options;
  if (peers === undefined && agents === undefined) {
    return {
      kind: 'directory',
      // init puts the administrator's profile into the cluster's directory.
      directory:
        dir === undefined
          ? dirname(locateProfile(options.profile, environment))
          : resolve(environment.workingDirectory, dir),
      ...(host === undefined ? {} : { host: checkedHost(host) }),
      ...(port === undefined ? {} : { port: wholeNumber('--port', port, 1, basePortMax) }),
    };
  }
  if (peers === undefined || agents === undefined || hasDirectoryOptions(options)) {
    throw new UsageError(
      "use --dir (with --host and --port) to generate the server's files, or --peers and --agents if you create them yourself",
    );
  }
  return { kind: 'elsewhere', peersAddress: peers, agentsUrl: agents };
};

/** Like `withClient`, but uses the administrator's profile in the cluster's directory, if there is one. */
export const withProvisioningClient = (
  environment: CommandEnvironment,
  options: ClientOptions,
  provisioning: Provisioning,
  use: (client: CommandClient) => Promise<void>,
): Promise<void> =>
  withClient(
    environment,
    options,
    use,
    provisioning.kind === 'directory' ? join(provisioning.directory, 'admin.yaml') : undefined,
  );

/** On a Puppet site the module creates the server's files, unless the options ask for something that the module would not do. */
export const preferPuppetProvisioning = async (
  environment: CommandEnvironment,
  client: CommandClient,
  options: ProvisioningOptions,
  { name, provisioning, membersBefore, timeoutMs }: Omit<JoinRequest, 'replaced'>,
): Promise<Provisioning> => {
  const fitsPuppetModule =
    provisioning.kind === 'directory'
      ? !hasDirectoryOptions(options)
      : hasModuleAddresses({ ...provisioning, name });
  if (!fitsPuppetModule) return provisioning;
  const profile = locateProfile(options.profile, environment);
  const isManagedByPuppet = await isPuppetSite(client, {
    members: membersBefore.members,
    profile,
    timeoutMs,
  });
  return isManagedByPuppet ? { kind: 'puppet', ...moduleAddresses(name) } : provisioning;
};
