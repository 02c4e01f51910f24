/** The command puppetdb. */
import { resolve } from 'node:path';
import type { Command } from 'commander';
import { durationOption } from '../command/command-options.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { locateProfile } from '../command/profile-location.ts';
import { profileVariable } from '../command/profile-places.ts';
import { servePuppetDb } from './serve-puppetdb.ts';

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
Purpose:
  Lets plans include nodes that have a Puppet agent but no relay. Nothing triggers such an agent: a step finishes with
  the agent's next run, whose result comes from PuppetDB. Only orders to run the agent are accepted, without tags or noop.

The process runs until SIGTERM or SIGINT, and resumes pending orders after a restart. One process serves all nodes.`;

const runBridge = async (environment: CommandEnvironment, options: PuppetDbCommandOptions): Promise<void> => {
  const { url, ca, certificate, key, nodes } = options;
  const intervalMs = await durationOption('--interval', options.interval);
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
    .description('include nodes without a relay in plans, using their reports in PuppetDB')
    .requiredOption('--url <url>', "PuppetDB's URL, such as https://puppetdb.example.com:8081")
    .option('--ca <file>', "the CA of PuppetDB's certificate (default: the CAs that Node.js trusts)")
    .option('--certificate <file>', 'the client certificate for PuppetDB')
    .option('--key <file>', "the certificate's private key")
    .option('--nodes <pattern>', 'only these nodes, such as "web*.example.com"', '*')
    .option('--interval <duration>', 'how often to poll for reports while an order is pending', '10s')
    .option(
      '--profile <file>',
      `the relay's profile (default: $${profileVariable}, else .futurestore/admin.yaml)`,
    )
    .addHelpText('after', help)
    .action((options: PuppetDbCommandOptions) => runBridge(environment, options));
};
