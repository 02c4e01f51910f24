/**
 * Reloads the certificates, keys and CAs of a running server when their files have changed. If the new ones cannot be
 * used, it logs why and keeps the old ones, so that a half-written file does not stop the server.
 */
import { errorMessage } from '../../lib/values/index.ts';
import type { FileReader, RunningMember } from '../../store/index.ts';
import type { ServerConfiguration } from '../configuration/server-configuration.ts';
import { readAgentsFiles, readPeersFiles, readPolicyDocument, realmFiles } from './server-files.ts';

interface ReloadLogger {
  info(fields: object, message: string): void;
  error(fields: object, message: string): void;
}

export interface CertificateReloadDependencies {
  readonly configuration: ServerConfiguration;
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
}

export class CertificateReload {
  readonly #dependencies: CertificateReloadDependencies;
  readonly #groups: readonly FileGroup[];

  /** Assumes that the current files are already loaded. */
  constructor(dependencies: CertificateReloadDependencies) {
    this.#dependencies = dependencies;
    const { configuration, member, gateway, transport, now } = dependencies;
    const { agents, peers, policyFile } = configuration;
    const group = (what: string, paths: readonly string[], load: FileGroup['load']): FileGroup => {
      const version = this.#versionOf(paths);
      return { what, paths, load, loadedVersion: version, polledVersion: version };
    };
    this.#groups = [
      group('agents', [agents.cert, agents.key], () =>
        gateway.replaceCertificate(readAgentsFiles(configuration, now())),
      ),
      group('peers', [peers.ca, peers.cert, peers.key], () =>
        transport.replaceCertificates(readPeersFiles(configuration, now())),
      ),
      group('realms', realmFiles(configuration), () =>
        member.replaceFileRealms(readPolicyDocument(policyFile).realms),
      ),
    ];
  }

  /** Call it every few seconds. Changed files are loaded once two polls find the same version, because people replace them one by one. */
  async poll(): Promise<void> {
    for (const group of this.#groups) {
      const version = this.#versionOf(group.paths);
      const isStable = version === group.polledVersion;
      group.polledVersion = version;
      if (isStable && version !== group.loadedVersion) await this.#load(group, version);
    }
  }

  /** Reloads all files now, changed or not, at an operator's request. */
  async reloadAll(): Promise<void> {
    for (const group of this.#groups) await this.#load(group, this.#versionOf(group.paths));
    // Revocation lists are in no group, because the gateway polls them itself. Make it read them now.
    await this.#dependencies.gateway.lookForLists();
  }

  async #load(group: FileGroup, version: string): Promise<void> {
    const { logger } = this.#dependencies;
    group.loadedVersion = version;
    group.polledVersion = version;
    const fields = { of: group.what, files: group.paths };
    try {
      await group.load();
      logger.info(fields, 'certificates and keys were reloaded, for new connections');
    } catch (error) {
      const problem = errorMessage(error);
      logger.error(
        { ...fields, problem },
        'the changed certificates or keys cannot be used, so the old ones remain in use: correct the files',
      );
    }
  }

  /** A string that changes when any of the files does. */
  #versionOf(paths: readonly string[]): string {
    return paths.map((path) => this.#dependencies.files.version(path) ?? 'none').join('|');
  }
}
