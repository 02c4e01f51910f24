/**
 * Sends snapshots to followers that are too far behind, and receives one if this server is such a follower.
 *
 * A received snapshot is first staged: written to disk beside the current state. If raft accepts it, it is activated, and replaces that
 * state.
 */
import type { MemberId, SnapshotPoint, Term } from '../../raft/index.ts';
import type { PeerTransport, SnapshotStreamPart } from '../../peers/index.ts';
import type { SnapshotStaging, Storage } from '../../disk/index.ts';
import { Store, type StoreOptions } from '../../state/index.ts';
import type { Environment, Logger, ServerMetrics } from '../environment.ts';
import { ProgressLog } from '../progress-log.ts';
import type { CompactionPolicy } from './compaction.ts';
import type { SnapshotSource } from './snapshot-source.ts';

export interface SnapshotsOptions {
  readonly environment: Environment;
  readonly storage: Storage;
  readonly transport: PeerTransport;
  readonly storeOptions: StoreOptions;
  readonly logger: Logger;
  readonly metrics: ServerMetrics;
  readonly source: SnapshotSource;
  readonly compaction: CompactionPolicy;
  readonly onSent: (peer: MemberId, ok: boolean) => void;
  /** The whole snapshot is staged. Raft decides whether it is used. */
  readonly onStaged: (from: MemberId, term: Term, point: SnapshotPoint) => void;
}

/** Each part of a snapshot is both written to disk (`staging`) and loaded into a new state in memory (`store`). */
interface IncomingSnapshot {
  readonly from: MemberId;
  readonly staging: SnapshotStaging;
  readonly store: Store;
  readonly progressLog: ProgressLog;
}

export class Snapshots {
  readonly #options: SnapshotsOptions;
  readonly #sending = new Set<MemberId>();
  #incoming: IncomingSnapshot | undefined;
  /** Raft has not decided about the staged snapshot yet, or the disk is activating it. */
  #isAwaitingInstall = false;
  /** Parts are taken one at a time, even if they come on different links. */
  #receiveQueue: Promise<void> = Promise.resolve();

  constructor(options: SnapshotsOptions) {
    this.#options = options;
  }

  send(to: MemberId, term: Term): void {
    if (this.#sending.has(to)) return;
    this.#sending.add(to);
    this.#stream(to, term).then(
      () => this.#finishSending(to, undefined),
      (error: unknown) => this.#finishSending(to, error),
    );
  }

  async #stream(to: MemberId, term: Term): Promise<void> {
    const { compaction } = this.#options;
    let sentBytes = 0;
    // The snapshot's index is not known yet.
    compaction.hold(to, 0, sentBytes);
    const { reader } = await this.#options.source.open();
    try {
      this.#options.logger.info({ peer: to, index: reader.point.index }, 'sending a snapshot');
      const progressLog = new ProgressLog(this.#options, 'still sending a snapshot');
      await this.#options.transport.sendSnapshot(to, term, {
        point: reader.point,
        next: async () => {
          const part = await reader.next();
          if (part === undefined) return undefined;
          sentBytes += part.records.length;
          compaction.hold(to, reader.point.index, sentBytes);
          progressLog.report(() => ({ peer: to, parts: part.number }));
          return part;
        },
      });
    } finally {
      await reader.close();
    }
  }

  #finishSending(to: MemberId, error: unknown): void {
    this.#sending.delete(to);
    const ok = error === undefined;
    if (!ok) this.#options.compaction.release(to);
    if (ok) this.#options.logger.info({ peer: to }, 'the peer accepted the snapshot');
    else this.#options.logger.warn({ peer: to, err: error }, 'failed to send a snapshot; retrying');
    this.#options.metrics.snapshotSent(ok);
    this.#options.onSent(to, ok);
  }

  /** Resolves when the part is staged and the next one may be sent. */
  async receive(from: MemberId, { term, point, part }: SnapshotStreamPart): Promise<void> {
    const previousParts = this.#receiveQueue;
    const staged = previousParts.then(() => this.#stagePart(from, term, point, part));
    this.#receiveQueue = staged.catch(() => {});
    await staged;
  }

  async #stagePart(
    from: MemberId,
    term: Term,
    point: SnapshotPoint,
    part: SnapshotStreamPart['part'],
  ): Promise<void> {
    if (this.#isAwaitingInstall) throw new Error('another snapshot is being activated; send this one later');
    if (part.number === 0) {
      await this.#discard();
      const staging = await this.#options.storage.stageSnapshot(point);
      const progressLog = new ProgressLog(this.#options, 'still receiving a snapshot');
      this.#incoming = { from, staging, store: new Store(this.#options.storeOptions), progressLog };
      this.#options.logger.info({ peer: from, index: point.index }, 'receiving a snapshot');
    }
    const incoming = this.#incoming;
    if (incoming === undefined || incoming.from !== from || incoming.staging.point.index !== point.index) {
      throw new Error(
        `part ${part.number} of the snapshot at index ${point.index} does not belong to a transfer in progress`,
      );
    }
    try {
      await incoming.staging.add(part, (records) => incoming.store.load(records));
      incoming.progressLog.report(() => ({ peer: from, parts: part.number + 1 }));
      if (!incoming.staging.complete) return;
      // That was the last part. Finishing a large state takes long, so it is spread over several iterations.
      const steps = incoming.store.finishLoadInSteps();
      while (steps.next().done !== true) await this.#nextIteration();
    } catch (error) {
      await this.#discard();
      this.#options.metrics.snapshotReceived(false);
      throw error;
    }
    this.#isAwaitingInstall = true;
    this.#options.onStaged(from, term, incoming.staging.point);
  }

  /** Raft has decided about the staged snapshot. A rejected one is discarded. An accepted one stays until `takeInstalledStore`. */
  decided(isAccepted: boolean): void {
    if (!this.#incoming?.staging.complete) return;
    if (isAccepted) return;
    this.#isAwaitingInstall = false;
    const discarded = this.#discard();
    // The next snapshot's parts wait until this one has been discarded.
    this.#receiveQueue = this.#receiveQueue.then(() => discarded);
  }

  /** The disk has activated the staged snapshot. Returns its state. */
  takeInstalledStore(point: SnapshotPoint): Store {
    const incoming = this.#incoming;
    if (incoming === undefined || incoming.staging.point.index !== point.index) {
      throw new Error(`the snapshot of index ${point.index} was activated without having been received`);
    }
    this.#incoming = undefined;
    this.#isAwaitingInstall = false;
    this.#options.metrics.snapshotReceived(true);
    this.#options.logger.info({ index: point.index }, 'installed the snapshot');
    return incoming.store;
  }

  /** Lets heartbeats and agents be served between two steps. */
  #nextIteration(): Promise<void> {
    return new Promise((resolve) => this.#options.environment.defer(resolve));
  }

  async #discard(): Promise<void> {
    const incoming = this.#incoming;
    this.#incoming = undefined;
    await incoming?.staging.discard();
  }
}
