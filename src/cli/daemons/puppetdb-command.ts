/** The command puppetdb. */
import { resolve } from 'node:path';
import type { Command } from 'commander';
import { durationOption } from '../command/command-options.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { locateProfile } from '../command/profile-location.ts';
import { profileVariable } from '../command/profile-places.ts';
import { servePuppetDb } from './serve-puppetdb.ts';
import { badOption } from '../command/exit-codes.ts';

interface PuppetDbCommandOptions {
  readonly url: readonly [string, ...string[]];
  readonly ca?: string;
  readonly certificate?: string;
  readonly key?: string;
  readonly nodes: string;
  readonly interval: string;
  readonly rerunsSecret?: string;
  readonly queriesPerMinute: string;
  readonly recheck: string;
  readonly profile?: string;
}

const help = `
Purpose:
  Lets plans include nodes that have a Puppet agent but no relay. Nothing triggers such an agent: a step finishes with
  the agent's next run, whose result comes from PuppetDB. Only orders to run the agent are accepted, without tags or noop.
  With --reruns-secret, it also repeats the collections and queries of compilations, so that their consumers can be rerun.

The process runs until SIGTERM or SIGINT, and resumes pending orders after a restart. One process serves all nodes.`;

const runBridge = async (environment: CommandEnvironment, options: PuppetDbCommandOptions): Promise<void> => {
  const { url, ca, certificate, key, nodes, rerunsSecret, queriesPerMinute } = options;
  if (!/^[1-9]\d{0,5}$/.test(queriesPerMinute))
    throw badOption('--queries-per-minute', queriesPerMinute, 'not a whole number from 1 to 999999');
  const intervalMs = await durationOption('--interval', options.interval);
  const absolute = (file: string): string => resolve(environment.workingDirectory, file);
  await servePuppetDb(
    {
      profile: locateProfile(options.profile, environment),
      urls: url,
      tls: {
        ...(ca !== undefined && { ca: absolute(ca) }),
        ...(certificate !== undefined && { certificate: absolute(certificate) }),
        ...(key !== undefined && { key: absolute(key) }),
      },
      nodes,
      intervalMs,
      secretFile: rerunsSecret === undefined ? undefined : absolute(rerunsSecret),
      queriesPerMinute: Number(queriesPerMinute),
      recheckMs: await durationOption('--recheck', options.recheck),
      notifySocket: environment.variables['NOTIFY_SOCKET'],
    },
    environment.interruption(),
  );
};

export const addPuppetDbCommand = (program: Command, environment: CommandEnvironment): void => {
  program
    .command('puppetdb')
    .description('include nodes without a relay in plans, using their reports in PuppetDB')
    .requiredOption(
      '--url <url>',
      "PuppetDB's URL, such as https://puppetdb.example.com:8081; repeat it for instances to fall back on",
      (url: string, earlier: readonly string[] | undefined) => [...(earlier ?? []), url],
    )
    .option('--ca <file>', "the CA of PuppetDB's certificate (default: the CAs that Node.js trusts)")
    .option('--certificate <file>', 'the client certificate for PuppetDB')
    .option('--key <file>', "the certificate's private key")
    .option('--nodes <pattern>', 'only these nodes, such as "web*.example.com"', '*')
    .option('--interval <duration>', 'how often to poll for reports while an order is pending', '10s')
    .option('--reruns-secret <file>', 'the secret that the compilers use for reruns')
    .option('--queries-per-minute <count>', 'the most queries to send for reruns', '600')
    .option(
      '--recheck <duration>',
      'how often to repeat each collection and query without new Puppet runs',
      '5m',
    )
    .option(
      '--profile <file>',
      `the relay's profile (default: $${profileVariable}, else .futurestore/admin.yaml)`,
    )
    .addHelpText('after', help)
    .action((options: PuppetDbCommandOptions) => runBridge(environment, options));
};
