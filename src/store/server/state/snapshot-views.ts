/**
 * Serves snapshots to clients, part by part. A snapshot is a view of the state at one moment. The old data is kept
 * for as long as a view is open, so the number of views is limited, and a view is closed when its client is gone.
 *
 * 1. A request for a new snapshot is queued until this server has caught up with the leader. If there is no leader for long, it is
 *    refused. With `stale` it starts instead, so that a cluster without a majority can still be saved.
 * 2. The view is opened, and part 0 is sent. The client requests the other parts in order, and may repeat its latest request.
 * 3. After the final part, the view is finished: its reader is closed, and that part is kept for a while, in case the answer was lost.
 */
import { countStreamedBytes } from '../../../lib/garbage/index.ts';
import { staleSnapshotAdvice, type AnswerBody, type SnapshotReadPart } from '../../../protocol/index.ts';
import type { SnapshotReader } from '../../disk/index.ts';
import type { Environment, Logger } from '../environment.ts';
import type { GatewayRequest } from '../port.ts';
import type { InFlight } from '../requests/in-flight.ts';
import type { SnapshotSource } from './snapshot-source.ts';

/** Counts the views that are queued, opening or being read. */
const viewsMax = 2;

const finishedViewsMax = 8;

/** A client that has asked for nothing for this long is gone. */
const idleMsMax = 60_000;

/** How long the final part is kept after it was sent. */
const finishedKeepMs = 10_000;

type ReadRequest = Extract<GatewayRequest, { readonly kind: 'snapshot_read' }>;

interface QueuedRequest {
  /** Whether the local state will do if there is no leader. */
  readonly acceptsStale: boolean;
  readonly leaderWaitMs: number;
  /** When this server last knew a leader, or when the request arrived if that was later. */
  leaderlessSinceMs: number;
}

interface View {
  /** The random id by which the client refers to the snapshot. */
  readonly id: number;
  readonly reader: SnapshotReader;
  readonly revision: number;
  /** The part that was sent most recently. Undefined until part 0 has been read. */
  latestPart: SnapshotReadPart | undefined;
  /** A part is being read from disk. */
  isBusy: boolean;
  /** When the view is closed, unless its client asks for the next part. */
  closeAtMs: number;
}

export interface SnapshotViewsOptions {
  readonly source: SnapshotSource;
  readonly environment: Environment;
  readonly logger: Logger;
  readonly clusterId: string;
  readonly epoch: () => number;
  /** Resolves when everything that is applied now is on disk. */
  readonly whenOnDisk: () => Promise<void>;
  /** See `SnapshotReadPart.timeAheadMs`. */
  readonly timeAheadMs?: () => number | undefined;
  /** Without a leader, a new snapshot is refused, or begins stale, after at most this time. */
  readonly leaderlessMsMax: number;
  readonly answer: (inFlight: InFlight, body: AnswerBody) => void;
}

const failed = (
  code: 'INVALID_ARGUMENT' | 'LIMIT_EXCEEDED' | 'UNAVAILABLE',
  message: string,
): AnswerBody => ({
  kind: 'failed',
  failure: { code, message },
});

/** Whether the final part has been read. */
const isViewFinished = (view: View): boolean => view.latestPart?.last === true;

export class SnapshotViews {
  readonly #options: SnapshotViewsOptions;
  readonly #views = new Map<number, View>();
  /** In the order in which the requests came. */
  readonly #queue = new Map<InFlight, QueuedRequest>();
  #openingCount = 0;
  #isStopped = false;
  readonly #readsInProgress = new Set<Promise<void>>();

  constructor(options: SnapshotViewsOptions) {
    this.#options = options;
  }

  /**
   * Handles a request for the next part of a snapshot, or for a new snapshot. `inFlight` is the handle through which it is answered.
   *
   * Returns true if a new snapshot was queued. The caller must then call `startQueued` once this server's state is as new as the leader's.
   */
  read(inFlight: InFlight, { snapshot, part, stale = false }: ReadRequest): boolean {
    const { answer } = this.#options;
    if (snapshot === undefined) return this.#queueNewSnapshot(inFlight, part, stale);
    const view = this.#views.get(snapshot);
    if (view === undefined) {
      const message = `snapshot ${snapshot} is not open on this server: start a new one`;
      answer(inFlight, failed('INVALID_ARGUMENT', message));
    } else this.#servePart(inFlight, view, part);
    return false;
  }

  #queueNewSnapshot(inFlight: InFlight, part: number, acceptsStale: boolean): boolean {
    const { answer, environment, leaderlessMsMax } = this.#options;
    if (part !== 0) {
      answer(inFlight, failed('INVALID_ARGUMENT', `a new snapshot starts with part 0, not ${part}`));
      return false;
    }
    this.#dropAbandonedRequests();
    const openCount = [...this.#views.values()].filter((view) => !isViewFinished(view)).length;
    if (openCount + this.#openingCount + this.#queue.size >= viewsMax) {
      const message = `${viewsMax} snapshots are being read from this server: wait, or try another server`;
      answer(inFlight, failed('LIMIT_EXCEEDED', message));
      return false;
    }
    const nowMs = environment.monotonicMs();
    // Wait at most half of the request's remaining time, so that it can still be answered.
    const leaderWaitMs = Math.min(leaderlessMsMax, (inFlight.deadlineMs - nowMs) / 2);
    this.#queue.set(inFlight, { acceptsStale, leaderWaitMs, leaderlessSinceMs: nowMs });
    return true;
  }

  /** Forgets queued requests that have timed out or were cancelled. */
  #dropAbandonedRequests(): void {
    for (const inFlight of this.#queue.keys()) if (inFlight.isFinished) this.#queue.delete(inFlight);
  }

  /** Starts a queued snapshot. Call it when this server has applied everything that was committed before the request. */
  startQueued(inFlight: InFlight): void {
    const wasQueued = this.#queue.delete(inFlight);
    if (wasQueued) this.#track(inFlight, this.#openAndSendFirstPart(inFlight));
  }

  /** Sends the next part, or the previous one again. Any other part number is refused. */
  #servePart(inFlight: InFlight, view: View, part: number): void {
    const { answer } = this.#options;
    const { latestPart } = view;
    if (latestPart?.part === part) return answer(inFlight, { kind: 'snapshot_part', part: latestPart });
    const nextPart = latestPart === undefined ? 0 : latestPart.part + 1;
    const isBetweenParts = latestPart !== undefined && !view.isBusy && !isViewFinished(view);
    if (isBetweenParts && part === nextPart) return this.#track(inFlight, this.#sendNextPart(inFlight, view));
    const message = `part ${part} of snapshot ${view.id} was requested, but the next part is ${nextPart}: request one part at a time`;
    answer(inFlight, failed('INVALID_ARGUMENT', message));
  }

  /** Remembers the work so that `stop` can wait for it, and fails the request if the work fails. */
  #track(inFlight: InFlight, work: Promise<void>): void {
    const tracked = work
      .catch((error: unknown) => {
        this.#options.logger.warn({ err: error }, 'a snapshot could not be read');
        this.#options.answer(
          inFlight,
          failed('UNAVAILABLE', 'the snapshot could not be read: start a new one, or try another server'),
        );
      })
      .finally(() => this.#readsInProgress.delete(tracked));
    this.#readsInProgress.add(tracked);
  }

  async #openAndSendFirstPart(inFlight: InFlight): Promise<void> {
    const { source, environment, whenOnDisk } = this.#options;
    const isAbandoned = (): boolean => this.#isStopped || inFlight.isFinished;
    this.#openingCount += 1;
    let view: View;
    try {
      await whenOnDisk();
      if (isAbandoned()) return;
      const { reader, revision } = await source.open();
      if (revision === undefined) {
        await reader.close();
        throw new Error(`the revision of the state at index ${reader.point.index} is not known`);
      }
      if (isAbandoned()) {
        await reader.close();
        return;
      }
      view = {
        id: Math.floor(environment.random() * 2 ** 48) + 1,
        reader,
        revision,
        latestPart: undefined,
        isBusy: false,
        closeAtMs: Infinity,
      };
      this.#views.set(view.id, view);
    } finally {
      this.#openingCount -= 1;
    }
    await this.#sendNextPart(inFlight, view);
  }

  async #sendNextPart(inFlight: InFlight, view: View): Promise<void> {
    view.isBusy = true;
    try {
      const part = await view.reader.next();
      if (part === undefined) throw new Error(`snapshot ${view.id} has ended without a last part`);
      countStreamedBytes(part.records.length);
      const { point } = view.reader;
      const timeAheadMs = this.#options.timeAheadMs?.();
      view.latestPart = {
        snapshot: view.id,
        part: part.number,
        records: part.records,
        checksum: part.checksum,
        last: part.last,
        recordsTotal: part.recordsTotal,
        clusterId: this.#options.clusterId,
        epoch: this.#options.epoch(),
        revision: view.revision,
        index: point.index,
        term: point.term,
        ...(timeAheadMs !== undefined && { timeAheadMs }),
      };
      if (isViewFinished(view)) await this.#finish(view);
    } catch (error) {
      await this.#close(view);
      throw error;
    }
    view.isBusy = false;
    const idleMs = isViewFinished(view) ? finishedKeepMs : idleMsMax;
    view.closeAtMs = this.#options.environment.monotonicMs() + idleMs;
    this.#options.answer(inFlight, { kind: 'snapshot_part', part: view.latestPart });
  }

  /** Closes the reader after the final part, and drops the oldest finished view if there are too many. */
  async #finish(view: View): Promise<void> {
    const finishedViews = [...this.#views.values()].filter(
      (other) => other !== view && isViewFinished(other),
    );
    const [oldest] = finishedViews;
    if (finishedViews.length >= finishedViewsMax && oldest !== undefined) this.#views.delete(oldest.id);
    await view.reader.close();
  }

  /** Whether no request is queued. */
  get isIdle(): boolean {
    return this.#queue.size === 0;
  }

  /** Decides the requests that have waited too long for a leader, and closes idle views. */
  tick(nowMs: number, hasLeader: boolean): void {
    this.#dropAbandonedRequests();
    for (const [inFlight, request] of this.#queue) {
      if (hasLeader) request.leaderlessSinceMs = nowMs;
      else if (nowMs - request.leaderlessSinceMs >= request.leaderWaitMs)
        this.#decideWithoutLeader(inFlight, request);
    }
    for (const view of this.#views.values()) {
      if (view.isBusy || nowMs < view.closeAtMs) continue;
      this.#close(view).catch((error: unknown) =>
        this.#options.logger.warn({ err: error }, 'failed to close a snapshot reader'),
      );
    }
  }

  #decideWithoutLeader(inFlight: InFlight, { acceptsStale }: QueuedRequest): void {
    if (acceptsStale) return this.startQueued(inFlight);
    this.#queue.delete(inFlight);
    this.#options.answer(inFlight, failed('UNAVAILABLE', `the server has no leader: ${staleSnapshotAdvice}`));
  }

  async #close(view: View): Promise<void> {
    this.#views.delete(view.id);
    // The reader of a finished view is closed already.
    if (!isViewFinished(view)) await view.reader.close();
  }

  /** Must be called before the storage is closed. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#queue.clear();
    await Promise.all(this.#readsInProgress);
    await Promise.all([...this.#views.values()].map((view) => this.#close(view)));
  }
}
