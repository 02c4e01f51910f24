/** Creates a cluster whose servers start with the data of a snapshot. */
import { existsSync, statSync } from 'node:fs';
import { cp, mkdir, readdir, rename, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import process from 'node:process';
import { readText } from '../daemons/server-files.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import { restoreSnapshotFile } from '../../store/index.ts';
import type { Restored, RestoredFutures, RestoreOptions } from '../../store/index.ts';
import { canonicalJson } from '../../protocol/scopes/index.ts';
import type { InitializedCluster, InitOptions } from './cluster-directory.ts';
import { initCluster, readEndpoints } from './cluster-directory.ts';
import { adminProfileOf, serverDirectoryOf } from './cluster-files.ts';
import { advertisedHosts } from './copied-settings.ts';
import { keepSettings, oldServersIn, type KeptSettings } from './restored-settings.ts';
import { writeHasDataMarker } from '../daemons/data-marks.ts';
import { admitAdministrator } from '../../store/gateway/index.ts';
import type { AdmittedAdministrator, NewCluster } from '../../store/gateway/index.ts';
import {
  detachTurns,
  dropRequests,
  dropRerunRecords,
  haltWork,
  nothingHalted,
  type HaltedWork,
} from '../../orchestration/orchestrator/index.ts';

export interface RestoredCluster extends InitializedCluster, Restored, HaltedWork, KeptSettings {
  /** How the new administrator was given access. Undefined if the snapshot's policies and revocations are dropped. */
  readonly adminAccess: AdmittedAdministrator | undefined;
  /** Whether agents keep working unchanged: their certificates are accepted at the addresses that they know. */
  readonly agentsNeedNoChanges: boolean;
}

export interface RestoreSettings {
  /** Whether the snapshot's policies and revocations remain in effect. */
  readonly keepAccess: boolean;
  /** Whether plan runs, schedules and reruns continue. */
  readonly keepRunning: boolean;
  /** The keys for an encrypted snapshot. */
  readonly secretKeys?: readonly string[] | undefined;
  /** Reports the progress over all servers, from 0 to 1. */
  readonly onProgress?: (share: number) => void;
}

type SnapshotTime = Pick<Restored['snapshot'], 'timeAheadMs'>;
type WorkSettings = Pick<RestoreSettings, 'keepRunning'>;

/** Keeps the new cluster from repeating work that was done after the snapshot. */
export const preventRepeatedWork = (
  futures: RestoredFutures,
  { keepRunning }: WorkSettings,
  { timeAheadMs = 0 }: SnapshotTime,
): HaltedWork => {
  // Always treat programs that held turns as lost, and delete the unanswered requests for published plans.
  detachTurns(futures);
  dropRequests(futures);
  // Runs, schedules and reruns would wait for the times that they have recorded.
  const isTimeSetBack = timeAheadMs > 0;
  if (isTimeSetBack) dropRerunRecords(futures);
  return keepRunning && !isTimeSetBack ? nothingHalted : haltWork(futures);
};

/** Copies the CA files, agent profiles and policies from the old cluster's directory. */
const copyAccessFiles = async (oldDirectory: string, newDirectory: string): Promise<void> => {
  for (const name of ['ca', 'agents', 'policy.yaml'])
    if (existsSync(join(oldDirectory, name)))
      await cp(join(oldDirectory, name), join(newDirectory, name), { recursive: true });
};

const hasSameEndpoints = async (oldDirectory: string, newDirectory: string): Promise<boolean> => {
  const [before, present] = await Promise.all([readEndpoints(oldDirectory), readEndpoints(newDirectory)]);
  return before.every((endpoint) => present.includes(endpoint));
};

const refuseUnlessEmpty = async (directory: string): Promise<void> => {
  if (!existsSync(directory)) return;
  if (!statSync(directory).isDirectory())
    throw new FuturestoreError(
      'CONFIGURATION_INVALID',
      `${directory} is a file: specify the snapshot first, then a new directory for the cluster`,
    );
  if ((await readdir(directory)).length === 0) return;
  throw new FuturestoreError(
    'CONFIGURATION_INVALID',
    `${directory} is not empty: specify a new directory for the cluster`,
  );
};

/** The changes to the snapshot's data. `restoreSnapshotFile` calls the two hooks for each server, and the fields record what they did. */
class SnapshotChanges {
  readonly #cluster: Omit<NewCluster, 'oldClusterId'>;
  readonly #settings: WorkSettings;
  admitted: AdmittedAdministrator | undefined;
  halted: HaltedWork = nothingHalted;

  constructor(cluster: Omit<NewCluster, 'oldClusterId'>, settings: WorkSettings) {
    this.#cluster = cluster;
    this.#settings = settings;
  }

  /** Gives the new administrator access. Returns the new policies, or undefined if the cluster uses a policy file. */
  readonly changePolicies: NonNullable<RestoreOptions['changePolicies']> = (oldAccess, snapshot) => {
    const revocations = oldAccess.revocations.map(({ revocation }) => revocation);
    const access = { document: oldAccess.policies?.document, revocations };
    // Computed only once, so that all servers get the same state.
    this.admitted ??= admitAdministrator(access, { ...this.#cluster, oldClusterId: snapshot.clusterId });
    const { document } = this.admitted;
    return document === undefined ? undefined : Buffer.from(canonicalJson(document));
  };

  readonly changeFutures = (futures: RestoredFutures, snapshot: SnapshotTime): void => {
    this.halted = preventRepeatedWork(futures, this.#settings, snapshot);
  };
}

/**
 * Like `initCluster`, but with data. Everything is made in a temporary directory, which is renamed at the end. Otherwise
 * somebody could start the servers of an incomplete directory, and they would begin an empty cluster.
 *
 * Throws DATA_DAMAGED or DATA_FOREIGN for the file. Throws CONFIGURATION_INVALID if the directory is not empty, or if
 * the snapshot's policies would lock out the new administrator.
 */
export const restoreCluster = async (
  file: string,
  layout: InitOptions,
  { keepAccess, keepRunning, secretKeys, onProgress }: RestoreSettings,
): Promise<RestoredCluster> => {
  const { directory, servers } = layout;
  // Set only if the new cluster reuses the old cluster's CAs.
  const oldDirectory = layout.authoritiesOf;
  await refuseUnlessEmpty(directory);
  await mkdir(dirname(directory), { recursive: true });
  const temporary = `${directory}.${process.pid}.partial`;
  try {
    // Create the certificates and settings of an empty cluster.
    const oldServers = oldDirectory === undefined ? [] : await oldServersIn(oldDirectory);
    // Agents may know the servers by any name in their certificates, such as a load balancer's.
    const oldNames = oldServers.flatMap((server) => [...server.names, ...advertisedHosts(server)]);
    const furtherNames = [...(layout.furtherNames ?? []), ...oldNames];
    const { clusterId } = await initCluster({ ...layout, furtherNames, directory: temporary });
    if (oldDirectory !== undefined) await copyAccessFiles(oldDirectory, temporary);
    const ids = Array.from({ length: servers }, (_, index) => index + 1);
    const kept = await keepSettings(oldServers, temporary, ids, /* isLocal */ layout.hosts.length === 0);

    // Give each server the snapshot's data. The result is the same for all of them.
    const credentials = {
      authority: readText(join(temporary, 'ca', 'agents.pem'), 'the CA'),
      administrator: readText(join(temporary, 'admin.pem'), 'the certificate'),
    };
    const changes = new SnapshotChanges({ clusterId, ...credentials }, { keepRunning });
    let restored: Restored | undefined;
    for (const member of ids) {
      restored = await restoreSnapshotFile({
        file,
        ...(secretKeys && { secretKeys }),
        keepAccess,
        changePolicies: changes.changePolicies,
        changeFutures: changes.changeFutures,
        onRead: (share) => onProgress?.((member - 1 + share) / servers),
        directory: join(serverDirectoryOf(temporary, member), 'data'),
        identity: { clusterId, member },
        members: ids,
      });
      // This marker file records that the server has data. If the directory is copied to its host without the data by mistake, the marker
      // keeps the server from starting empty.
      writeHasDataMarker(serverDirectoryOf(temporary, member), clusterId, member);
    }
    if (restored === undefined) throw new RangeError('a cluster has at least one server');

    const agentsStay = oldDirectory !== undefined && (await hasSameEndpoints(oldDirectory, temporary));
    await rename(temporary, directory);
    return {
      ...restored,
      ...changes.halted,
      ...kept,
      agentsNeedNoChanges: agentsStay,
      adminAccess: changes.admitted,
      clusterId,
      adminProfile: adminProfileOf(directory),
      serverConfigurations: ids.map((id) => join(serverDirectoryOf(directory, id), 'server.yaml')),
    };
  } finally {
    await rm(temporary, { recursive: true, force: true });
  }
};
