/** Finds the relay and the server that the doctor checks. */
import { statSync } from 'node:fs';
import { resolve } from 'node:path';
import { searchableTextOf } from '../../lib/text/index.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { UsageError } from '../command/exit-codes.ts';
import { relayProfilePath, socketVariable } from '../command/profile-places.ts';
import { installedSettings } from '../daemons/installed-settings.ts';

export const defaultSocket = '/run/futurestore-relay/relay.sock';
export const defaultConfig = '/etc/futurestore/server.yaml';

export interface MachineOptions {
  readonly relayProfile?: string;
  readonly socket?: string;
  readonly config?: string;
}

export interface Machine {
  readonly relay: { readonly profile: string; readonly socket: string } | undefined;
  /** The path of server.yaml. */
  readonly server: string | undefined;
  readonly hasPuppetDbService?: true;
}

/** Unlike `existsSync`, this returns true if the file's directory is unreadable. */
export const mayExist = (file: string): boolean => {
  try {
    return statSync(file, { throwIfNoEntry: false }) !== undefined;
  } catch {
    return true;
  }
};

/** Empty if the file does not exist. */
export const optionalText = (file: string): string => (mayExist(file) ? searchableTextOf(file) : '');

/** Where the packages, or the units in systemd/, expect server.yaml. */
const installedConfig = (root: string): string | undefined => {
  const defaults = optionalText(`${root}/etc/default/futurestore`);
  // The last assignment applies, as in a shell. Its value may be quoted.
  const assignments = [...defaults.matchAll(/^SERVER_CONFIG=["']?([^"'\n]+)/gm)];
  const configuredPath = assignments.at(-1)?.[1];
  return [configuredPath ?? defaultConfig, defaultConfig]
    .map((file) => installedSettings(root + file))
    .find(mayExist);
};

/** Whether the units of the packages, or those in systemd/, would use this server.yaml or relay profile. */
export const isInstalledFile = (file: string): boolean =>
  file === relayProfilePath || file === installedConfig('');

/** The Puppet module's files, and the link that `systemctl enable` creates. */
const puppetDbServiceFiles = [
  '/etc/systemd/system/futurestore-puppetdb.service.d/reruns.conf',
  '/etc/systemd/system/multi-user.target.wants/futurestore-puppetdb.service',
];

/** What the options name, or else what is installed. Only tests set `root`. */
export const findMachine = (
  { relayProfile, socket, config }: MachineOptions,
  { variables, workingDirectory }: Pick<CommandEnvironment, 'variables' | 'workingDirectory'>,
  root = '',
): Machine => {
  const installedSocket = variables[socketVariable] || root + defaultSocket;
  const relay = {
    profile: resolve(workingDirectory, relayProfile ?? root + relayProfilePath),
    socket: resolve(workingDirectory, socket ?? installedSocket),
  };
  const hasRelayOption = relayProfile !== undefined || socket !== undefined;
  if (hasRelayOption || config !== undefined)
    return {
      relay: hasRelayOption ? relay : undefined,
      server: config === undefined ? undefined : resolve(workingDirectory, config),
    };
  const hasRelay = mayExist(relay.profile) || mayExist(relay.socket);
  const server = installedConfig(root);
  const hasPuppetDbService = puppetDbServiceFiles.some((file) => mayExist(root + file));
  if (hasRelay || server !== undefined || hasPuppetDbService)
    return { relay: hasRelay ? relay : undefined, server, ...(hasPuppetDbService && { hasPuppetDbService }) };
  throw new UsageError(
    `found neither ${relayProfilePath} nor ${defaultConfig}: name a relay with --relay-profile and --socket, a server with --config, or another machine with --node`,
  );
};
