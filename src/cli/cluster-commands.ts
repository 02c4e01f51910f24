/** The commands init, server and dev. Each loads its heavy imports only when it runs. */
import { isIP } from 'node:net';
import { resolve } from 'node:path';
import type { Command } from 'commander';
import { wholeNumber, writeJson } from './command-options.ts';
import type { CommandEnvironment } from './environment.ts';
import { UsageError } from './exit-codes.ts';
import { defaultDirectory } from './profile-places.ts';
import { checkedAlternativeName } from './cert-commands.ts';

export interface PlanOptions {
  readonly servers?: string;
  readonly host?: string[];
  readonly san?: string[];
  readonly port: string;
}

const defaultServers = 3;

export const plannedCluster = async (
  environment: CommandEnvironment,
  directory: string,
  options: PlanOptions,
) => {
  const { basePortMax, serversMax } = await import('./authority/cluster-directory.ts');
  const servers =
    options.servers === undefined ? defaultServers : wholeNumber('--servers', options.servers, 1, serversMax);
  const hosts = (options.host ?? []).map(checkedHost);
  // A single server may have several names.
  if (servers > 1 && hosts.length > 1 && hosts.length !== servers)
    throw new UsageError(
      `--host names ${hosts.length} hosts for ${servers} servers: name one for each server, or one for all`,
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
    `--host ${JSON.stringify(host)} is not a host name or IP address: write it without port or brackets`,
  );
};

interface InitCommandOptions extends PlanOptions {
  readonly puppetCa?: string;
  readonly puppetCrl?: string;
  readonly json?: true;
}

const init = async (
  environment: CommandEnvironment,
  directory: string,
  options: InitCommandOptions,
): Promise<void> => {
  const { initCluster } = await import('./authority/cluster-directory.ts');
  const { authorityDays, leafDaysMax, leafDaysMin } = await import('./authority/certificates.ts');
  const { readPuppetCa } = await import('./authority/puppet-ca.ts');
  const absolute = (file: string): string => resolve(environment.workingDirectory, file);
  if (options.puppetCrl !== undefined && options.puppetCa === undefined)
    throw new UsageError('--puppet-crl is the list of a CA: name the CA, too, with --puppet-ca FILE');
  const puppetCa =
    options.puppetCa &&
    readPuppetCa(absolute(options.puppetCa), options.puppetCrl && absolute(options.puppetCrl));
  const planned = await plannedCluster(environment, directory, options);
  const made = await initCluster({ ...planned, ...(puppetCa && { puppetCa }) });
  if (options.json === true) {
    await writeJson(environment, made);
    return;
  }
  const servers = made.serverConfigurations.map((file) => `  futurestore server --config ${file}\n`).join('');
  environment.stdout.write(
    `made cluster ${made.clusterId}: its certificates are valid for ${leafDaysMin} to ${leafDaysMax} days, its authorities for ${authorityDays}\n` +
      `start its servers:\n${servers}` +
      `then, with the administrator's profile:\n  futurestore status --profile ${made.adminProfile}\n`,
  );
  if (puppetCa === undefined || puppetCa === '') return;
  environment.stdout.write(
    puppetCa.list === undefined
      ? `nodes that Puppet's CA revokes are still let in, because there is no list of them: give it with --puppet-crl FILE\n`
      : `ca/puppet-crl.pem is a copy of the list of revoked nodes: replace it every hour on each server (docs/identity.md)\n`,
  );
};

interface ServerOptions {
  readonly config?: string;
  readonly dataIn?: string;
  readonly printSettings?: true;
  readonly join?: true;
  readonly json?: true;
}

const server = async (environment: CommandEnvironment, options: ServerOptions): Promise<void> => {
  if (options.printSettings === true) {
    const { settingsAsData, settingsAsText } = await import('./configuration/server-configuration.ts');
    if (options.json === true) await writeJson(environment, settingsAsData());
    else environment.stdout.write(settingsAsText());
    return;
  }
  if (options.config === undefined)
    throw new UsageError('give the server its configuration with --config FILE (futurestore init makes one)');
  const { PrestartedThreads } = await import('./prestarted-threads.ts');
  const threads = new PrestartedThreads();
  const { serve } = await import('./serve.ts');
  await serve(resolve(environment.workingDirectory, options.config), environment.interruption(), {
    join: options.join === true,
    dataIn: options.dataIn === undefined ? undefined : resolve(environment.workingDirectory, options.dataIn),
    onHangup: (listener) => environment.onHangup(listener),
    notifySocket: environment.variables['NOTIFY_SOCKET'],
    threads,
  });
};

interface DevOptions extends PlanOptions {
  readonly dir: string;
}

const dev = async (environment: CommandEnvironment, options: DevOptions): Promise<void> => {
  const planned = await plannedCluster(environment, options.dir, options);
  const { runDevelopmentCluster } = await import('./dev.ts');
  await runDevelopmentCluster(environment, planned, options.servers !== undefined);
};

export const withPlan = (command: Command): Command =>
  command
    .option('--servers <n>', `how many servers (default: ${defaultServers})`)
    .option(
      '--host <name...>',
      'names or addresses of the servers: one for each, or one for all (default: 127.0.0.1)',
    )
    .option('--san <name...>', "further names for the servers' certificates, such as a load balancer's")
    .option(
      '--port <n>',
      "the first server's port for agents; the next servers count up; ports for servers are 10 higher, for operators 20",
      '7421',
    );

export const addClusterCommands = (program: Command, environment: CommandEnvironment): void => {
  withPlan(program.command('init'))
    .description('make a cluster: certificates, configurations, a profile')
    .argument('<dir>')
    .option(
      '--puppet-ca <file>',
      "nodes get in with their certificates of Puppet's CA: its ca_crt.pem, or the ca.pem of any agent",
    )
    .option(
      '--puppet-crl <file>',
      "the revocation list of Puppet's CA (default: the ca_crl.pem beside its ca_crt.pem)",
    )
    .option('--json', 'print JSON')
    .action((directory: string, options: InitCommandOptions) => init(environment, directory, options));
  program
    .command('server')
    .description('run one server in the foreground; SIGTERM stops it cleanly')
    .option('--config <file>', 'its server.yaml')
    .option('--data-in <dir>', 'where a relative data directory begins (default: beside server.yaml)')
    .option(
      '--join',
      'for a server that was added to a running cluster: get the data from the others (like join: true)',
    )
    .option('--print-settings', 'print all settings with their defaults and meaning')
    .option('--json', 'print the settings as JSON')
    .action((options: ServerOptions) => server(environment, options));
  withPlan(program.command('dev'))
    .description('run a whole cluster on this machine; it is made the first time')
    .option('--dir <dir>', 'the directory of the cluster', defaultDirectory)
    .action((options: DevOptions) => dev(environment, options));
};
