/** Replaces this program with another version, delivered through the store. An operator has signed the digest of that version's archive. */
import type { OrderResult, PackageFacts } from '../../orchestration/plans/model/index.ts';
import { fetchPackage, runPreparation } from './packages.ts';
import type { PreparationLimits, PackageStore } from './packages.ts';

/** The versions of this program on this machine. */
export interface Versions {
  /** The digest of the running version's archive. Undefined if that version was not installed by an update order. */
  readonly running: string | undefined;
  /** Installs a version beside the running one. Rejects with the reason if it can't run here. */
  install(archive: Uint8Array, digest: string): Promise<void>;
  /** Selects an installed version for the next start. */
  choose(digest: string): void;
  /** How long the running version must work before it is kept. 0 if it is already kept. */
  readonly trialMs: number;
  /** Confirms that the running version works. Without this call, the next start rolls back to the previous version. */
  keep(): void;
}

interface UpdatesOptions {
  readonly uplink: { readonly client: PackageStore };
  readonly versions: Versions;
  /** The running version's number. */
  readonly version: string;
}

/** `runs` lists an order's Puppet runs, and an update has none. */
const updateResult = (outcome: OrderResult['outcome'], cause: string): OrderResult => ({
  outcome,
  cause,
  runs: [],
});

export class Updates {
  readonly #options: UpdatesOptions;

  constructor(options: UpdatesOptions) {
    this.#options = options;
  }

  /**
   * Does the part of an order that comes before the relay restarts: fetches and installs the `target` version. An order without a
   * `target` only restarts the relay.
   *
   * Returns the order's final result if no restart follows, as in a dry run (`noop`) or after a failure. Undefined means: restart now.
   */
  async prepare(
    target: PackageFacts | undefined,
    noop: boolean,
    limits: PreparationLimits,
  ): Promise<OrderResult | undefined> {
    const { versions, version } = this.#options;
    if (target === undefined) {
      if (noop) return updateResult('changed', 'would restart the relay');
      return undefined;
    }
    if (versions.running === target.digest) return { outcome: 'unchanged', runs: [] };
    if (noop) return updateResult('changed', `would update from ${version} to ${target.version}`);
    // `runPreparation` returns a result only for an error, a timeout or a cancellation.
    return runPreparation(limits, (signal) => this.#fetchAndInstall(target, limits, signal));
  }

  /** Returns whether the order is still wanted, which means that it was not cancelled meanwhile. */
  async #fetchAndInstall(
    target: PackageFacts,
    { isWanted }: PreparationLimits,
    signal: AbortSignal,
  ): Promise<boolean> {
    const { uplink, versions } = this.#options;
    const archive = await fetchPackage(uplink.client, target, target.version, { signal, isWanted });
    // There is no archive if the order was cancelled during the download.
    if (archive !== undefined) await versions.install(archive, target.digest);
    return isWanted();
  }

  /** The result of an update, determined after the restart. */
  resultOf(target: PackageFacts): OrderResult {
    const { versions, version } = this.#options;
    if (versions.running === target.digest) return updateResult('changed', `now runs ${target.version}`);
    const cause = `${target.version} failed to start or to stay connected, so the relay rolled back to ${version}: see the relay's log`;
    return updateResult('failed', cause);
  }
}
