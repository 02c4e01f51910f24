/**
 * Repeated reports about reruns, without loading the whole site for each. A subscription brings the nodes' records, which are most of the
 * data. The keys that nodes use are listed each time, because they can be any keys, and a subscription would also bring their values.
 */
import { hasErrorCode, type Change, type Future } from '../../../protocol/index.ts';
import {
  nodeReports,
  planRunChangePatterns,
  RerunSite,
  rerunSitePatterns,
  type PresentInput,
} from '../../reruns/index.ts';
import { clusterTime, type OperationContext } from '../context.ts';
import { listInputs, readRerunMode, reportReruns, type RerunReport } from './reruns.ts';

/** A mirror is loaded anew after this time, because it lacks the keys that wider permissions have made visible. */
const mirrorAgeMsMax = 3_600_000;

/** The store does not say when a key was deleted. With times of their own, dashboards would record one missed rerun several times. */
const unknownDeletionTimeMs = 0;

/** The site, as one subscription reports it. */
class Mirror {
  readonly site = new RerunSite();
  readonly startedAtMs: number;
  /** Resolves when the present state has arrived, or the subscription has ended. */
  readonly loaded: Promise<void>;
  readonly #context: OperationContext;
  readonly #stopping = new AbortController();
  /** These wait for the next `update`. A node with a new input would be reported as held until that is listed. */
  readonly #changes = new Map<string, Change>();
  readonly #listedRevisions = new WeakMap<PresentInput, ReadonlyMap<string, number>>();

  constructor(context: OperationContext) {
    this.#context = context;
    this.startedAtMs = context.now();
    this.loaded = new Promise((resolve) => void this.#follow(resolve));
  }

  get isStopped(): boolean {
    return this.#stopping.signal.aborted;
  }

  stop(): void {
    this.#stopping.abort();
  }

  async #follow(onLoaded: () => void): Promise<void> {
    const { client } = this.#context;
    const patterns = [...rerunSitePatterns, ...planRunChangePatterns];
    let isLoading = true;
    try {
      for await (const event of client.subscribe(patterns, {
        from: 'present',
        signal: this.#stopping.signal,
      })) {
        if (event.kind === 'reset') break;
        if (event.kind === 'caught_up') {
          isLoading = false;
          onLoaded();
        } else if (isLoading) this.site.apply(event, unknownDeletionTimeMs);
        else this.#changes.set(event.key, event);
      }
    } catch {
      // The caller falls back to listing, which needs fewer permissions, and reports any lasting error.
    }
    this.stop();
    onLoaded();
  }

  /** Brings the site up to date. Stops if an input may no longer be listed, because a site cannot forget one. */
  async update(): Promise<void> {
    const { inputs } = this.site;
    const changes = [...this.#changes.values()].sort((one, other) => one.revision - other.revision);
    this.#changes.clear();
    for (const change of changes) this.site.apply(change, unknownDeletionTimeMs);
    const used = inputs.storeInputs.flatMap((name) =>
      (['key', 'pattern'] as const).flatMap((kind) => inputs.get({ kind, name }) ?? []),
    );
    const listings = await listInputs(this.#context, used);
    for (const input of used) {
      const futures = listings.get(input);
      if (futures !== undefined) this.#applyListing(input, futures);
      else if (this.#listedRevisions.has(input)) this.stop();
    }
  }

  /** Applies only the differences from the last listing, so that the site keeps what it has computed. */
  #applyListing(input: PresentInput, futures: readonly Future[]): void {
    const { inputs } = this.site;
    const before = this.#listedRevisions.get(input);
    const revisions = new Map(futures.map(({ key, revision }) => [key, revision]));
    this.#listedRevisions.set(input, revisions);
    // A listing does not show when a key was deleted, so this assumes the earliest possible revision.
    for (const [key, revision] of before ?? [])
      if (!revisions.has(key))
        inputs.applyChange({ key, revision: revision + 1 }, undefined, unknownDeletionTimeMs);
    const changed = futures.filter(({ key, revision }) => before?.get(key) !== revision);
    if (before === undefined || changed.length > 0) inputs.applyListing(input, changed);
  }
}

export class FollowedReruns {
  readonly #context: OperationContext;
  #mirror: Mirror | undefined;

  constructor(context: OperationContext) {
    this.#context = context;
  }

  /** Like `reportReruns` for all nodes. Calls must not overlap. */
  async report(): Promise<RerunReport> {
    const context = this.#context;
    const mode = await readRerunMode(context).catch((error: unknown) => {
      // Otherwise changes would pile up for as long as the error lasts.
      if (!hasErrorCode(error, 'TIMED_OUT')) this.release();
      throw error;
    });
    if (mode === 'off') {
      this.release();
      return { mode, nodes: [] };
    }
    const old = this.#mirror;
    if (old !== undefined && (old.isStopped || context.now() - old.startedAtMs > mirrorAgeMsMax))
      this.release();
    const mirror = (this.#mirror ??= new Mirror(context));
    await mirror.loaded;
    if (!mirror.isStopped) await mirror.update();
    if (mirror.isStopped) return reportReruns(context, []);
    const { site } = mirror;
    return {
      mode,
      ...(site.pausedBy !== undefined && { pausedBy: site.pausedBy }),
      nodes: nodeReports(site, await clusterTime(context)),
    };
  }

  /** Ends the subscription, and frees the site. A later report loads it again. */
  release(): void {
    this.#mirror?.stop();
    this.#mirror = undefined;
  }
}
