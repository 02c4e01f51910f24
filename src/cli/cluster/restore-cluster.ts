/** Creates a cluster whose servers start with the data of a snapshot. */
import { existsSync, statSync } from 'node:fs';
import { cp, mkdir, readdir, readFile, rename, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import process from 'node:process';
import { FuturestoreError } from '../../protocol/index.ts';
import { restoreSnapshotFile } from '../../store/index.ts';
import type { Restored, RestoreOptions } from '../../store/index.ts';
import { canonicalJson } from '../../protocol/scopes/index.ts';
import type { InitializedCluster, InitOptions } from './cluster-directory.ts';
import { initCluster, readEndpoints } from './cluster-directory.ts';
import { adminProfileOf, serverDirectoryOf, serverIdsIn } from './cluster-files.ts';
import { findSettings } from './taken-settings.ts';
import { leaveMark } from '../daemons/data-marks.ts';
import { admitAdministrator } from '../../store/gateway/index.ts';
import type { AdmittedAdministrator, NewCluster } from '../../store/gateway/index.ts';
import {
  detachTurns,
  dropRequests,
  haltWork,
  type HaltedWork,
} from '../../orchestration/orchestrator/index.ts';

export interface RestoredCluster extends InitializedCluster, Restored, HaltedWork {
  /** How the new administrator gets in; undefined if the snapshot's policies and revocations are left out. */
  readonly admitted: AdmittedAdministrator | undefined;
  /** Whether agents can go on without any change: their certificates are accepted at the addresses that they know. */
  readonly agentsStay: boolean;
}

/** The policies and everything that was made for agents, beside the authorities that `initCluster` has taken over. */
const takeOver = async (old: string, made: string): Promise<void> => {
  for (const name of ['ca', 'agents', 'policy.yaml'])
    if (existsSync(join(old, name))) await cp(join(old, name), join(made, name), { recursive: true });
};

/** Agents may know the servers by any name in their certificates, such as a load balancer's. */
const namesOfServers = async (old: string): Promise<string[]> => {
  const ids = await serverIdsIn(old).catch(() => []);
  const servers = await Promise.all(ids.map((id) => findSettings(old, [id])));
  return servers.flatMap((server) => server?.names ?? []);
};

const hasSameEndpoints = async (old: string, made: string): Promise<boolean> => {
  const [before, present] = await Promise.all([readEndpoints(old), readEndpoints(made)]);
  return before.every((endpoint) => present.includes(endpoint));
};

const refuseIfThere = async (directory: string): Promise<void> => {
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

/** Changes the policies once, for the first server. All servers get the same state. */
class Admission {
  readonly #made: Omit<NewCluster, 'oldClusterId'>;
  admitted: AdmittedAdministrator | undefined;

  constructor(made: Omit<NewCluster, 'oldClusterId'>) {
    this.#made = made;
  }

  readonly changePolicies: NonNullable<RestoreOptions['changePolicies']> = (kept, { clusterId }) => {
    const revocations = kept.revocations.map(({ revocation }) => revocation);
    const access = { document: kept.policies?.document, revocations };
    this.admitted ??= admitAdministrator(access, { ...this.#made, oldClusterId: clusterId });
    const { document } = this.admitted;
    return document === undefined ? undefined : Buffer.from(canonicalJson(document));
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
  plan: InitOptions,
  {
    keepAccess,
    keepRunning,
    secretKeys,
    onProgress,
  }: {
    readonly keepAccess: boolean;
    /** Whether runs of plans and schedules go on. */
    readonly keepRunning: boolean;
    /** Of an encrypted snapshot. */
    readonly secretKeys?: readonly string[] | undefined;
    /** Called with the share of all servers' data that has been made, from 0 to 1. */
    readonly onProgress?: (share: number) => void;
  },
): Promise<RestoredCluster> => {
  const { directory, servers } = plan;
  await refuseIfThere(directory);
  await mkdir(dirname(directory), { recursive: true });
  const temporary = `${directory}.${process.pid}.partial`;
  try {
    const oldNames = plan.authoritiesOf === undefined ? [] : await namesOfServers(plan.authoritiesOf);
    const furtherNames = [...(plan.furtherNames ?? []), ...oldNames];
    const { clusterId } = await initCluster({ ...plan, furtherNames, directory: temporary });
    if (plan.authoritiesOf !== undefined) await takeOver(plan.authoritiesOf, temporary);
    const ids = Array.from({ length: servers }, (_, index) => index + 1);
    const credentials = {
      authority: await readFile(join(temporary, 'ca', 'agents.pem'), 'utf8'),
      administrator: await readFile(join(temporary, 'admin.pem'), 'utf8'),
    };
    const admission = new Admission({ clusterId, ...credentials });
    let restored: Restored | undefined;
    let halted: HaltedWork = { cancelledRuns: [], pausedSchedules: [] };
    const changeFutures: RestoreOptions['changeFutures'] = (futures) => {
      detachTurns(futures);
      dropRequests(futures);
      if (!keepRunning) halted = haltWork(futures);
    };
    for (const member of ids) {
      restored = await restoreSnapshotFile({
        file,
        ...(secretKeys && { secretKeys }),
        keepAccess,
        changePolicies: admission.changePolicies,
        changeFutures,
        onRead: (share) => onProgress?.((member - 1 + share) / servers),
        directory: join(serverDirectoryOf(temporary, member), 'data'),
        identity: { clusterId, member },
        members: ids,
      });
      // The mark is copied to the host with the rest of the directory. If the data directory was left out by mistake, the mark
      // keeps the server from starting without data.
      leaveMark(serverDirectoryOf(temporary, member), clusterId, member);
    }
    if (restored === undefined) throw new RangeError('a cluster has at least one server');
    const agentsStay =
      plan.authoritiesOf !== undefined && (await hasSameEndpoints(plan.authoritiesOf, temporary));
    await rename(temporary, directory);
    return {
      ...restored,
      ...halted,
      agentsStay,
      admitted: admission.admitted,
      clusterId,
      adminProfile: adminProfileOf(directory),
      serverConfigurations: ids.map((id) => join(serverDirectoryOf(directory, id), 'server.yaml')),
    };
  } finally {
    await rm(temporary, { recursive: true, force: true });
  }
};
