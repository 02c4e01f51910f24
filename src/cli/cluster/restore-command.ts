/**
 * The command `snapshot restore`. Given a directory, it creates a whole new cluster there. With --config, it restores one server's data in
 * place. With neither, it prints the steps for a site whose servers Puppet manages.
 */
import { join, resolve } from 'node:path';
import { Option, type Command } from 'commander';
import type { HaltedWork } from '../../orchestration/orchestrator/index.ts';
import { verifySnapshotFile, type Restored } from '../../store/index.ts';
import { writeJson } from '../command/command-options.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { UsageError } from '../command/exit-codes.ts';
import { escapeForTerminal, shellWord } from '../command/output.ts';
import { percent, untilInterrupted, withProgress } from '../command/progress.ts';
import { readServerConfiguration } from '../daemons/server-files.ts';
import { clusterLayoutOf, withLayoutOptions, type LayoutOptions } from './cluster-commands.ts';
import { isSnapshotOfPuppetSite, restoreSteps } from './puppet-site.ts';
import { restoreCluster, type RestoredCluster, type RestoreSettings } from './restore-cluster.ts';
import { restoreServer, sha256OfFile } from './restore-server.ts';
import { secretKeysOf } from './snapshot-keys.ts';

interface RestoreOptions extends LayoutOptions {
  readonly json?: true;
  readonly key?: string;
  readonly config?: string;
  readonly dataIn?: string;
  readonly sha256?: string;
  readonly authorities?: string;
  readonly filePolicies?: true;
  readonly keepRunning?: true;
}

/** The `policiesRevision` of a cluster that uses its policy file, because no policies have been applied. */
const noAppliedPolicies = 0;

/**
 * Describes the policies and certificates of a cluster with new CAs. `adminAccess` says how the snapshot's policies were changed to admit
 * the new administrator. It is undefined with --file-policies, which drops the snapshot's policies and revocations.
 */
const newCaLines = ({ policiesRevision, adminAccess }: RestoredCluster, directory: string): string => {
  const certCommand = `futurestore cert NAME --dir ${shellWord(directory)}`;
  const defaultPolicyLines =
    `the cluster has new CAs, so agents need new certificates (${certCommand})\n` +
    'its policy.yaml is the default: replace it with your own before you start the servers\n';
  if (adminAccess === undefined) return defaultPolicyLines;
  if (policiesRevision === noAppliedPolicies)
    return `${defaultPolicyLines}the snapshot's revocations remain in effect\n`;

  const { changes, realm, realmHasAgentPolicies } = adminAccess;
  const profiles = `agent profiles need the new cluster's endpoints, and ${join(directory, 'ca', 'servers.pem')} as their ca`;
  return (
    `the snapshot's policies remain in effect, and policy.yaml is ignored: ` +
    'restore with --file-policies to use it\n' +
    changes.map((change) => `  changed: ${change}\n`).join('') +
    `agents can keep the certificates that these policies accept; ${profiles}\n` +
    (realmHasAgentPolicies
      ? `to issue new certificates and profiles in the realm ${realm}: ${certCommand}\n`
      : `certificates from ${certCommand} belong to the realm ${realm}, which has no policies yet: see futurestore acl get\n`)
  );
};

/** Like `newCaLines`, for a cluster that reuses the old cluster's CAs. */
const reusedCaLines = ({
  policiesRevision,
  adminAccess,
  agentsNeedNoChanges: hasSameAddresses,
}: RestoredCluster): string => {
  const policiesLine =
    policiesRevision === noAppliedPolicies || adminAccess === undefined
      ? 'policy.yaml is copied from the old cluster\n'
      : `the snapshot's policies remain in effect, and policy.yaml is ignored\n`;
  return (
    policiesLine +
    (adminAccess?.changes ?? []).map((change) => `  changed: ${change}\n`).join('') +
    "the cluster uses the old cluster's CAs, so agents keep their certificates and their ca\n" +
    (hasSameAddresses
      ? 'the addresses are unchanged, so agents also keep their profiles\n'
      : 'the addresses have changed: update the endpoints in agent profiles, and any agents.advertise in server.yaml\n')
  );
};

const settingsLines = ({ settingsFrom, unusedDataDirectories }: RestoredCluster): string => {
  if (settingsFrom.length === 0)
    return 'no old server.yaml was found, so the servers have the default settings, and save no backups: add your own settings to each server.yaml\n';
  const copied = `the settings are copied from ${settingsFrom.join(', ')}\n`;
  if (unusedDataDirectories.length === 0) return copied;
  return `${copied}the restored data is in the default directory, not in ${unusedDataDirectories.join(' or ')}: to use that place, move the data there while the server is stopped, and set data in server.yaml\n`;
};

const haltedLines = ({ cancelledRuns, pausedSchedules, pausedReruns }: HaltedWork): string => {
  const section = (title: string, items: readonly string[]): string =>
    items.length === 0 ? '' : `${title}:\n${items.map((item) => `  ${escapeForTerminal(item)}\n`).join('')}`;
  return (
    section(
      'these runs were cancelled, because their nodes may have progressed since the snapshot: ' +
        'check the nodes before you run futurestore plan resume RUN',
      cancelledRuns.map(({ plan, run }) => `${plan} ${run}`),
    ) +
    section(
      'these schedules were paused, because they may have run or changed since the snapshot: ' +
        'resume each with futurestore schedule resume NAME',
      pausedSchedules,
    ) +
    (pausedReruns
      ? 'reruns were paused, because nodes may have run or been paused since the snapshot: ' +
        'check futurestore reruns before you run futurestore reruns resume\n'
      : '')
  );
};

const timeLine = ({ timeAheadMs }: Restored['snapshot']): string =>
  timeAheadMs === undefined
    ? ''
    : `cluster time was ${Math.round(Math.abs(timeAheadMs) / 1000)} s ${timeAheadMs > 0 ? 'ahead of' : 'behind'} the old servers' clocks, and will start at the clocks of the new ones\n`;

const summaryLine = (clusterId: string, { epoch, snapshot, keys }: Restored): string =>
  `restored cluster ${clusterId} (epoch ${epoch}) from revision ${snapshot.revision} of cluster ${snapshot.clusterId}, with ${keys === 1 ? '1 key' : `${keys} keys`}\n` +
  timeLine(snapshot);

/** Runs a restore that shows its progress and can be interrupted. */
const withRestoreSettings = async <T>(
  environment: CommandEnvironment,
  options: RestoreOptions,
  work: (settings: RestoreSettings) => Promise<T>,
): Promise<T> => {
  const secretKeys = await secretKeysOf(environment, options);
  return untilInterrupted(environment, (signal) =>
    withProgress(environment, (progress) =>
      work({
        keepAccess: options.filePolicies !== true,
        keepRunning: options.keepRunning === true,
        secretKeys,
        onProgress: (share) => {
          signal.throwIfAborted();
          progress.show(() => `${percent(share)} of the servers' data restored`);
        },
      }),
    ),
  );
};

const restoreToDirectory = async (
  environment: CommandEnvironment,
  file: string,
  directory: string,
  options: RestoreOptions,
): Promise<void> => {
  const layout = {
    ...clusterLayoutOf(environment, directory, options),
    ...(options.authorities !== undefined && {
      authoritiesOf: resolve(environment.workingDirectory, options.authorities),
    }),
  };
  const restored = await withRestoreSettings(environment, options, (settings) =>
    restoreCluster(file, layout, settings),
  );
  if (options.json === true) {
    const { adminAccess, agentsNeedNoChanges: _, ...rest } = restored;
    await writeJson(environment, { ...rest, policyChanges: adminAccess?.changes ?? [] });
    return;
  }
  const { clusterId, snapshot, serverConfigurations, adminProfile } = restored;
  const servers = serverConfigurations
    .map((path) => `  futurestore server --config ${shellWord(path)}\n`)
    .join('');
  const hasNewCas = options.authorities === undefined;
  if (hasNewCas && isSnapshotOfPuppetSite(snapshot.clusterId)) {
    const isEncrypted = options.key !== undefined;
    environment.stdout.write(
      summaryLine(clusterId, restored) +
        haltedLines(restored) +
        `this is a separate cluster with its own CAs and ports, which Puppet's nodes cannot use. To inspect its data:\n${servers}` +
        `  futurestore status --profile ${shellWord(adminProfile)}\n` +
        `${restoreSteps(file, await sha256OfFile(file), isEncrypted)}\n`,
    );
    return;
  }
  environment.stdout.write(
    summaryLine(clusterId, restored) +
      (hasNewCas ? newCaLines(restored, layout.directory) : reusedCaLines(restored)) +
      settingsLines(restored) +
      haltedLines(restored) +
      `start its servers:\n${servers}` +
      `then, with the administrator's profile:\n  futurestore status --profile ${shellWord(adminProfile)}\n`,
  );
};

const restoreInPlace = async (
  environment: CommandEnvironment,
  file: string,
  config: string,
  options: RestoreOptions,
): Promise<void> => {
  const { sha256, dataIn } = options;
  if (sha256 === undefined || !/^[0-9a-f]{64}$/i.test(sha256))
    throw new UsageError(
      '--config requires --sha256 with the 64 digits that sha256sum prints, the same on every server',
    );
  const absolute = (path: string): string => resolve(environment.workingDirectory, path);
  const server = readServerConfiguration(absolute(config), dataIn && absolute(dataIn));
  const restored = await withRestoreSettings(environment, options, (settings) =>
    restoreServer({ file, sha256 }, server, settings),
  );
  const { clusterId, dataDirectory } = server;
  if (options.json === true) {
    await writeJson(environment, { ...restored, clusterId, dataDirectory });
    return;
  }
  const policies =
    restored.policiesRevision === noAppliedPolicies
      ? ''
      : "the snapshot's applied policies remain in effect, and the policy file is ignored\n";
  environment.stdout.write(summaryLine(clusterId, restored) + policies + haltedLines(restored));
};

const restore = async (
  environment: CommandEnvironment,
  name: string,
  directory: string | undefined,
  options: RestoreOptions,
): Promise<void> => {
  const file = resolve(environment.workingDirectory, name);
  if (options.config !== undefined) {
    if (directory !== undefined) throw new UsageError('specify either a directory or --config, not both');
    return restoreInPlace(environment, file, options.config, options);
  }
  if (options.sha256 !== undefined || options.dataIn !== undefined)
    throw new UsageError('--sha256 and --data-in require --config');
  if (directory !== undefined) return restoreToDirectory(environment, file, directory, options);
  const { json, servers, host, san, authorities, filePolicies, keepRunning } = options;
  if ([json, servers, host, san, authorities, filePolicies, keepRunning].some((one) => one !== undefined))
    throw new UsageError("nothing is restored: missing required argument 'dir', which these options are for");
  const secretKeys = await secretKeysOf(environment, options);
  const { encryptedFor } = await verifySnapshotFile(file, /* onRead */ undefined, secretKeys);
  const isEncrypted = options.key !== undefined || encryptedFor !== undefined;
  environment.stdout.write(`${restoreSteps(file, await sha256OfFile(file), isEncrypted)}\n`);
  environment.stderr.write('Nothing is restored yet. Without Puppet, add a directory for the new cluster.\n');
};

export const addRestoreCommand = (snapshot: Command, environment: CommandEnvironment): void => {
  withLayoutOptions(snapshot.command('restore'))
    .description('create a cluster with a new identity from a snapshot')
    .argument('<file>')
    .argument(
      '[dir]',
      'the directory of the new cluster, as for init; omit it to print the Hiera entry for a Puppet site',
    )
    .option('--json', 'print JSON')
    .option('--key <file>', 'the secret key of an encrypted snapshot')
    .option(
      '--authorities <dir>',
      "keep the CAs and settings in the old cluster's directory, so that agent certificates stay valid",
    )
    .option(
      '--file-policies',
      "use the policy.yaml in <dir> instead of the snapshot's policies and revocations",
    )
    .option(
      '--keep-running',
      'keep plan runs, schedules and reruns active; safe only if nothing has happened since the snapshot',
    )
    .addOption(
      new Option(
        '--config <file>',
        'restore only the data of this server.yaml, which must have a new cluster.id',
      ).conflicts(['servers', 'host', 'san', 'port', 'authorities']),
    )
    .option('--sha256 <checksum>', "with --config: the snapshot's checksum, the same on every server")
    .option('--data-in <dir>', 'with --config: base for a relative data directory, as for server')
    .action((file: string, directory: string | undefined, options: RestoreOptions) =>
      restore(environment, file, directory, options),
    );
};
