/** Replaces this program with another version, delivered through the store. An operator has signed its digest. */
import type { OrderResult, PackageFacts } from '../../orchestration/plans/index.ts';
import { fetchPackage, prepare } from './packages.ts';
import type { Limits, PackageStore } from './packages.ts';

/** The versions of this program on this machine. */
export interface Versions {
  /** The digest of the archive from which the running one came. Undefined: a person has installed it. */
  readonly running: string | undefined;
  /** Puts it beside the running one. Rejects with the reason if it can't run here. */
  install(archive: Uint8Array, digest: string): Promise<void>;
  /** The next start tries the one that was installed. */
  choose(digest: string): void;
  /** How long the running one must have worked before it is kept. 0: it was kept before. */
  readonly trialMs: number;
  /** The running one works. Until this is said, the next start puts the one before it back. */
  keep(): void;
}

interface UpdatesOptions {
  readonly uplink: { readonly client: PackageStore };
  readonly versions: Versions;
  /** Of the running one. */
  readonly version: string;
}

export class Updates {
  readonly #options: UpdatesOptions;

  constructor(options: UpdatesOptions) {
    this.#options = options;
  }

  /**
   * `wanted`: undefined for a restart of the same version. Returns undefined if this process must be restarted for the rest. Otherwise
   * the order has ended like this.
   */
  async prepare(
    wanted: PackageFacts | undefined,
    noop: boolean,
    limits: Limits,
  ): Promise<OrderResult | undefined> {
    const { versions, version } = this.#options;
    if (wanted === undefined)
      return noop ? { outcome: 'changed', cause: 'would restart the relay', runs: [] } : undefined;
    if (versions.running === wanted.digest) return { outcome: 'unchanged', runs: [] };
    if (noop)
      return { outcome: 'changed', cause: `would update from ${version} to ${wanted.version}`, runs: [] };
    return prepare(limits, async (signal) => {
      const { isWanted } = limits;
      const { client } = this.#options.uplink;
      const archive = await fetchPackage(client, wanted, wanted.version, { signal, isWanted });
      if (archive !== undefined) await versions.install(archive, wanted.digest);
      return isWanted();
    });
  }

  /** How it went, asked by the process that was started for it. */
  resultOf(wanted: PackageFacts): OrderResult {
    const { versions, version } = this.#options;
    if (versions.running === wanted.digest)
      return { outcome: 'changed', cause: `now runs ${wanted.version}`, runs: [] };
    const cause = `${wanted.version} failed to start or to stay connected, so the relay rolled back to ${version}: see the relay's log`;
    return { outcome: 'failed', cause, runs: [] };
  }
}
