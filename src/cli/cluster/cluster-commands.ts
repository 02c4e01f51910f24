/**
 * The commands init and dev.
 *
 * Both take the layout of a new cluster: its servers, hosts and ports.
 */
import { isIP } from 'node:net';
import { resolve } from 'node:path';
import type { Command } from 'commander';
import { wholeNumber, writeJson } from '../command/command-options.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { UsageError } from '../command/exit-codes.ts';
import { shellWord } from '../command/output.ts';
import { defaultDirectory } from '../command/profile-places.ts';
import { checkedAlternativeName } from '../access/cert-commands.ts';
import { basePortMax, initCluster, serversMax } from './cluster-directory.ts';
import { authorityDays, leafDaysMax, leafDaysMin } from '../../lib/issuing/index.ts';
import { readPuppetCa, type PuppetCa } from './puppet-ca.ts';
import { runDevelopmentCluster } from './dev.ts';

export interface LayoutOptions {
  readonly servers?: string;
  readonly host?: string[];
  readonly san?: string[];
  readonly port: string;
}

const defaultServers = 3;

export const clusterLayoutOf = (
  environment: CommandEnvironment,
  directory: string,
  options: LayoutOptions,
) => {
  const servers =
    options.servers === undefined ? defaultServers : wholeNumber('--servers', options.servers, 1, serversMax);
  const hosts = (options.host ?? []).map(checkedHost);
  // A single server may have several names.
  if (servers > 1 && hosts.length > 1 && hosts.length !== servers)
    throw new UsageError(
      `--host lists ${hosts.length} hosts for ${servers} servers: specify one for each server, or one for all`,
    );
  return {
    directory: resolve(environment.workingDirectory, directory),
    servers,
    hosts,
    furtherNames: (options.san ?? []).map(checkedAlternativeName),
    basePort: wholeNumber('--port', options.port, 1, basePortMax),
    nowMs: environment.now(),
  };
};

export const checkedHost = (host: string): string => {
  if (/^[A-Za-z0-9]([A-Za-z0-9.-]{0,251}[A-Za-z0-9])?$/.test(host) || isIP(host) !== 0) return host;
  throw new UsageError(
    `--host ${JSON.stringify(host)} is not a host name or IP address: omit any port or brackets`,
  );
};

interface InitCommandOptions extends LayoutOptions {
  readonly puppetCa?: string;
  readonly puppetCrl?: string | false;
  readonly json?: true;
}

const readOptionalPuppetCa = (
  { workingDirectory }: CommandEnvironment,
  { puppetCa: caFile, puppetCrl: crlFile }: InitCommandOptions,
): PuppetCa | undefined => {
  if (crlFile !== undefined && caFile === undefined)
    throw new UsageError(`--${crlFile === false ? 'no-' : ''}puppet-crl requires --puppet-ca FILE`);
  if (caFile === undefined || caFile === '') return undefined;
  const crlPath = crlFile && resolve(workingDirectory, crlFile);
  return readPuppetCa(resolve(workingDirectory, caFile), crlPath);
};

const init = async (
  environment: CommandEnvironment,
  directory: string,
  options: InitCommandOptions,
): Promise<void> => {
  const puppetCa = readOptionalPuppetCa(environment, options);
  const layout = clusterLayoutOf(environment, directory, options);
  const cluster = await initCluster({ ...layout, puppetCa });
  if (options.json === true) {
    await writeJson(environment, cluster);
    return;
  }
  const startCommands = cluster.serverConfigurations
    .map((file) => `  futurestore server --config ${shellWord(file)}\n`)
    .join('');
  environment.stdout.write(
    `created cluster ${cluster.clusterId}: its certificates are valid for ${leafDaysMin} to ${leafDaysMax} days, ` +
      `its CAs for ${authorityDays} days\n` +
      'start its servers:\n' +
      `${startCommands}then, with the administrator's profile:\n` +
      `  futurestore status --profile ${shellWord(cluster.adminProfile)}\n`,
  );
  if (layout.hosts.length > 0)
    environment.stdout.write(
      'to run a server on another host (docs/guides/deployment.md), unpack its files there:\n' +
        `  futurestore host-files server-1 --dir ${shellWord(layout.directory)}\n`,
    );
  if (puppetCa?.list === undefined) return;
  environment.stdout.write(
    "ca/puppet-crl.pem is a copy of Puppet's revocation list: refresh it every hour on each server (docs/guides/identity.md)\n",
  );
};

/** Each demo node is a relay process, and runs Puppet at the same time as the others. */
const demoNodesMax = 20;

interface DevOptions extends LayoutOptions {
  readonly dir: string;
  readonly nodes?: string;
  readonly console?: true;
  readonly dashboardPort?: string;
}

const dev = async (environment: CommandEnvironment, options: DevOptions): Promise<void> => {
  const layout = clusterLayoutOf(environment, options.dir, options);
  await runDevelopmentCluster(environment, layout, {
    countChosen: options.servers !== undefined,
    console: options.console === true,
    ...(options.nodes !== undefined && { nodes: wholeNumber('--nodes', options.nodes, 2, demoNodesMax) }),
    ...(options.dashboardPort !== undefined && {
      dashboardPort: wholeNumber('--dashboard-port', options.dashboardPort, 1, 65_535),
    }),
  });
};

export const withLayoutOptions = (command: Command): Command =>
  command
    .option('--servers <n>', `number of servers (default: ${defaultServers})`)
    .option(
      '--host <name...>',
      'host names or addresses: one per server, or one for all (default: 127.0.0.1)',
    )
    .option('--san <name...>', "additional names for the server certificates, such as a load balancer's")
    .option(
      '--port <n>',
      'client port of the first server; each further server adds 1; peer ports are 10 higher, admin ports 20',
      '7421',
    );

export const addClusterCommands = (program: Command, environment: CommandEnvironment): void => {
  withLayoutOptions(program.command('init'))
    .description("create a cluster's certificates, server configurations and admin profile")
    .argument('<dir>')
    .option(
      '--puppet-ca <file>',
      "accept node certificates from this Puppet CA: its ca_crt.pem, or any agent's ca.pem",
    )
    .option('--puppet-crl <file>', "the Puppet CA's revocation list (default: ca_crl.pem next to ca_crt.pem)")
    .option('--no-puppet-crl', "use no revocation list, and so accept nodes that Puppet's CA has revoked")
    .option('--json', 'print JSON')
    .action((directory: string, options: InitCommandOptions) => init(environment, directory, options));
  withLayoutOptions(program.command('dev'))
    .description('run a development cluster on this machine, creating it on first use')
    .option('--dir <dir>', 'the cluster directory', defaultDirectory)
    .option(
      '--nodes <n>',
      `also run 2 to ${demoNodesMax} demo nodes, and print a rerun and a plan to try on them`,
    )
    .option('--console', 'also run a console, and print login links for two people')
    .option('--dashboard-port <n>', "the dashboard's port (default: 7470, or a free port if that is in use)")
    .action((options: DevOptions) => dev(environment, options));
};
