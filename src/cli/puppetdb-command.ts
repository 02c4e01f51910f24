/** The command puppetdb: its options. The bridge itself is loaded only when it runs. */
import { resolve } from 'node:path';
import type { Command } from 'commander';
import { durationOption } from './command-options.ts';
import type { CommandEnvironment } from './environment.ts';
import { locateProfile } from './profile-location.ts';
import { profileVariable } from './profile-places.ts';

interface PuppetDbCommandOptions {
  readonly url: string;
  readonly ca?: string;
  readonly certificate?: string;
  readonly key?: string;
  readonly nodes: string;
  readonly interval: string;
  readonly profile?: string;
}

const help = `
What it is for:
  Plans can also have steps for nodes with a plain Puppet agent and no relay. Nothing triggers such an agent: a step ends
  with the first run that the agent begins by itself, and PuppetDB tells how that went. Only orders to run the agent are
  taken, without tags and without noop.

It runs until SIGTERM or SIGINT, and goes on with open orders when it is started again. One process is enough for all
nodes.`;

const runBridge = async (environment: CommandEnvironment, options: PuppetDbCommandOptions): Promise<void> => {
  const { url, ca, certificate, key, nodes } = options;
  const intervalMs = await durationOption('--interval', options.interval);
  const { servePuppetDb } = await import('./serve-puppetdb.ts');
  const absolute = (file: string): string => resolve(environment.workingDirectory, file);
  await servePuppetDb(
    {
      profile: locateProfile(options.profile, environment),
      url,
      tls: {
        ...(ca !== undefined && { ca: absolute(ca) }),
        ...(certificate !== undefined && { certificate: absolute(certificate) }),
        ...(key !== undefined && { key: absolute(key) }),
      },
      nodes,
      intervalMs,
      notifySocket: environment.variables['NOTIFY_SOCKET'],
    },
    environment.interruption(),
  );
};

export const addPuppetDbCommand = (program: Command, environment: CommandEnvironment): void => {
  program
    .command('puppetdb')
    .description('let plans include nodes without a relay: PuppetDB tells how their runs went')
    .requiredOption('--url <url>', 'where PuppetDB is, such as https://puppetdb.example.com:8081')
    .option('--ca <file>', "the authority of PuppetDB's certificate (default: those that Node.js knows)")
    .option('--certificate <file>', 'the certificate that PuppetDB asks for')
    .option('--key <file>', 'its private key')
    .option('--nodes <pattern>', 'only these nodes, such as "web*.example.com"', '*')
    .option('--interval <duration>', 'how often to look for reports while an order waits', '10s')
    .option(
      '--profile <file>',
      `its identity at the servers (default: $${profileVariable}, else .futurestore/admin.yaml)`,
    )
    .addHelpText('after', help)
    .action((options: PuppetDbCommandOptions) => runBridge(environment, options));
};
