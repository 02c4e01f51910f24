/**
 * Reloads the certificates, keys and CAs of a running server when their files have changed. If the new ones cannot be
 * used, it logs why and keeps the old ones, so that a half-written file does not stop the server.
 */
import { errorMessage } from '../../lib/values/index.ts';
import type { FileReader, RunningMember } from '../../store/index.ts';
import type { ServerConfiguration } from '../configuration/server-configuration.ts';
import { agentsFlaws, authoritiesOf, flawError, peersFlaws } from './certificate-flaws.ts';
import type { CertificateFlaw } from './certificate-flaws.ts';
import type { ServerFiles } from './server-files.ts';
import { readAgentsFiles, readPeersFiles, readPolicyDocument, realmFiles } from './server-files.ts';

interface ReloadLogger {
  info(fields: object, message: string): void;
  error(fields: object, message: string): void;
}

/** What the server has loaded last. */
export interface LoadedCertificates extends Pick<ServerFiles, 'agents' | 'peers'> {
  /** Those of the policy file. */
  readonly realms: ServerFiles['policies']['document']['realms'];
}

export const certificatesOf = ({ agents, peers, policies }: ServerFiles): LoadedCertificates => ({
  agents,
  peers,
  realms: policies.document.realms,
});

export interface CertificateReloadDependencies {
  readonly configuration: ServerConfiguration;
  /** What the server has started with. */
  readonly inUse: ServerFiles;
  readonly gateway: Pick<RunningMember['gateway'], 'replaceCertificate' | 'lookForLists'>;
  readonly member: Pick<RunningMember, 'replaceFileRealms'>;
  readonly transport: Pick<RunningMember['transport'], 'replaceCertificates'>;
  readonly files: FileReader;
  readonly logger: ReloadLogger;
  /** Milliseconds since 1970. */
  readonly now: () => number;
}

/** Files that must be loaded together. */
interface FileGroup {
  readonly what: string;
  readonly paths: readonly string[];
  readonly load: () => void | Promise<void>;
  /** The version that was last loaded, or could not be used. */
  loadedVersion: string;
  /** The version at the last poll. */
  polledVersion: string;
  /** Why `loadedVersion` could not be used. */
  problem?: string | undefined;
}

/** A kind of flaw that the files in use have too is accepted: the site may work with it, and must be able to renew. */
const refuseNewFlaws = (flaws: readonly CertificateFlaw[], inUse: readonly CertificateFlaw[]): void => {
  const added = flaws.find(({ kind }) => !inUse.some((flaw) => flaw.kind === kind));
  if (added === undefined) return;
  const mayBeIntended = added.kind !== 'usage' && added.kind !== 'dates';
  const advice = mayBeIntended ? '. If the change is intended, restart the server' : '';
  throw flawError({ ...added, text: added.text + advice });
};

export class CertificateReload {
  readonly #dependencies: CertificateReloadDependencies;
  readonly #groups: readonly FileGroup[];
  #inUse: LoadedCertificates;

  /** Assumes that the current files are already loaded. */
  constructor(dependencies: CertificateReloadDependencies) {
    this.#dependencies = dependencies;
    const { configuration, member, gateway, transport, now } = dependencies;
    const { agents, peers, policyFile } = configuration;
    const group = (what: string, paths: readonly string[], load: FileGroup['load']): FileGroup => {
      const version = this.#versionOf(paths);
      return { what, paths, load, loadedVersion: version, polledVersion: version };
    };
    this.#inUse = certificatesOf(dependencies.inUse);
    this.#groups = [
      group('agents', [agents.cert, agents.key], async () => {
        const nowMs = now();
        const files = readAgentsFiles(configuration, nowMs);
        const inUse = this.#inUse;
        const authorities = authoritiesOf({ peers: inUse.peers, policies: { document: inUse } });
        refuseNewFlaws(
          agentsFlaws(configuration, files, nowMs, authorities),
          agentsFlaws(configuration, inUse.agents, nowMs, authorities),
        );
        await gateway.replaceCertificate(files);
        this.#inUse = { ...this.#inUse, agents: files };
      }),
      group('peers', [peers.ca, peers.cert, peers.key], () => {
        const nowMs = now();
        const files = readPeersFiles(configuration, nowMs);
        refuseNewFlaws(
          peersFlaws(configuration, files, nowMs),
          peersFlaws(configuration, this.#inUse.peers, nowMs),
        );
        transport.replaceCertificates(files);
        this.#inUse = { ...this.#inUse, peers: files };
      }),
      group('realms', realmFiles(configuration), async () => {
        const changed = readPolicyDocument(policyFile).realms;
        await member.replaceFileRealms(changed);
        this.#inUse = { ...this.#inUse, realms: changed };
      }),
    ];
  }

  get inUse(): LoadedCertificates {
    return this.#inUse;
  }

  /** For the server's status: the old certificates will expire, and a restart would read the new ones. */
  get warnings(): readonly string[] {
    return this.#groups.flatMap(({ what, problem }) =>
      problem === undefined ? [] : [`the changed certificates of ${what} are not in use: ${problem}`],
    );
  }

  /** Call it every few seconds. Changed files are loaded once two polls find the same version, because people replace them one by one. */
  async poll(): Promise<void> {
    for (const group of this.#groups) {
      const version = this.#versionOf(group.paths);
      const isStable = version === group.polledVersion;
      group.polledVersion = version;
      if (!isStable) continue;
      if (version !== group.loadedVersion) await this.#load(group, version);
      // A certificate that was refused as not valid yet becomes valid without a change. Realms check dates at each connection.
      else if (group.problem !== undefined && group.what !== 'realms') await this.#tryToLoad(group);
    }
  }

  /** Reloads all files now, changed or not, at an operator's request. */
  async reloadAll(): Promise<void> {
    for (const group of this.#groups) await this.#load(group, this.#versionOf(group.paths));
    // Revocation lists are in no group, because the gateway polls them itself. Make it read them now.
    await this.#dependencies.gateway.lookForLists();
  }

  async #load(group: FileGroup, version: string): Promise<void> {
    group.loadedVersion = version;
    group.polledVersion = version;
    await this.#tryToLoad(group);
    if (group.problem === undefined) return;
    this.#dependencies.logger.error(
      { of: group.what, files: group.paths, problem: group.problem },
      'the changed certificates or keys cannot be used, so the old ones remain in use: correct the files',
    );
  }

  async #tryToLoad(group: FileGroup): Promise<void> {
    try {
      await group.load();
    } catch (error) {
      group.problem = errorMessage(error);
      return;
    }
    group.problem = undefined;
    this.#dependencies.logger.info(
      { of: group.what, files: group.paths },
      'certificates and keys were reloaded, for new connections',
    );
  }

  /** A string that changes when any of the files does. */
  #versionOf(paths: readonly string[]): string {
    return paths.map((path) => this.#dependencies.files.version(path) ?? 'none').join('|');
  }
}
