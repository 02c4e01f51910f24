/**
 * Writes to disk, one batch at a time. While a batch is being written, everything that raft and the state ask for is merged
 * into the next one.
 *
 * When a write starts depends on its content:
 * - What raft waits for is written as soon as the disk is free (`flush`). Raft asks with a `Persist`, which has log entries, its hard state
 *   (term, vote and commit index), or a snapshot.
 * - The commit index, and the records of what peers have acknowledged, go with the next batch. If none comes, the server's periodic timer
 *   writes them (`tick`).
 * - The changed state waits about a second, because the log already has everything. So a key that changes with every entry is written once
 *   for all of them. Then the state is due: it goes with the next batch, or by itself at the next tick. After a crash, the restart
 *   applies a little more of the log again: at most 8 MiB, or what was applied within a second.
 */
import assert from 'node:assert/strict';
import type { Total } from '../../../lib/checksums/index.ts';
import type { Entry, HardState, LogIndex, Message, Persist, SnapshotPoint } from '../../raft/index.ts';
import type { PeerWrite, StateWrite, Storage, WriteBatch } from '../../disk/index.ts';
import type { Environment, ServerMetrics } from '../environment.ts';

/** How many ticks the changed state waits. They take a second with the default heartbeat interval. */
export const ticksPerState = 40;

/** The state does not wait if this many records have changed, or this many bytes of the log were applied, since the last write. */
export const changedRecordsMax = 2000;
const appliedBytesMax = 8 * 1024 * 1024;

/** What has changed in the state since the last call. */
export interface StateChanges {
  readonly writes: readonly StateWrite[];
  /** Of all records, after these writes. */
  readonly total: Total;
  readonly applied: NonNullable<WriteBatch['applied']>;
  readonly revision: number;
}

/** The result of a finished write. */
export interface Written {
  /** The sequence of raft's last `Persist` in the batch. undefined if there was none. */
  readonly sequence: number | undefined;
  /** Raft messages that had to wait for this write. */
  readonly afterDurable: readonly Message[];
  /** The received snapshot that this write has installed. */
  readonly installedSnapshot: SnapshotPoint | undefined;
  readonly compactedTo: SnapshotPoint | undefined;
}

interface StateOnDisk {
  readonly index: LogIndex;
  readonly revision: number;
}

/** How many written states `revisionAt` remembers. A few are written per second, and a snapshot is opened within a second. */
const statesKept = 256;

interface DiskWriterOptions {
  readonly storage: Storage;
  readonly environment: Environment;
  readonly metrics: ServerMetrics;
  /** Called just before the state is written, but never while a snapshot is replacing the state. */
  readonly takeState: () => StateChanges;
  readonly onWritten: (written: Written) => void;
  /** A write has failed. The disk cannot be trusted any more, and the process must end. */
  readonly onFailed: (error: unknown) => void;
}

/** Collects the content of the next write. */
class NextBatch implements WriteBatch {
  hardState: HardState | undefined;
  truncateFrom: LogIndex | undefined;
  entries: Entry[] = [];
  /** A received snapshot that this write installs, in place of the state and the log. */
  activate: SnapshotPoint | undefined;
  stateWrites: readonly StateWrite[] = [];
  stateTotal: Total | undefined;
  applied: WriteBatch['applied'];
  revision = 0;
  compactTo: SnapshotPoint | undefined;
  stateBytes: number | undefined;
  peerWrites: PeerWrite[] = [];
  sync = false;
  sequence: number | undefined;
  afterDurable: Message[] = [];
  empty = true;

  /** Whether raft waits for this batch. */
  get urgent(): boolean {
    return this.sync || this.afterDurable.length > 0;
  }

  addPersist(persist: Persist): void {
    this.empty = false;
    this.sequence = persist.sequence;
    this.sync ||= persist.mustSync;
    this.hardState = persist.hardState ?? this.hardState;
    const { truncateFrom, snapshot } = persist;
    if (snapshot) {
      // The snapshot replaces the old state and log, so nothing of them has to be written any more.
      this.activate = snapshot;
      this.truncateFrom = undefined;
      this.entries = [];
      this.applied = { index: snapshot.index, term: snapshot.term };
      this.compactTo = undefined;
    } else if (truncateFrom !== undefined) {
      this.entries = this.entries.filter((entry) => entry.index < truncateFrom);
      if (this.truncateFrom === undefined || truncateFrom < this.truncateFrom)
        this.truncateFrom = truncateFrom;
    }
    for (const entry of persist.entries) this.entries.push(entry);
    for (const message of persist.afterDurable) this.afterDurable.push(message);
  }
}

export class DiskWriter {
  readonly #options: DiskWriterOptions;
  #nextBatch = new NextBatch();
  /** The next batch as of the last tick, if there was something in it. */
  #batchAtLastTick: NextBatch | undefined;
  #writing = false;
  /** The number of writes that were begun and finished. */
  #writesStarted = 0;
  #writesFinished = 0;
  #startedMs = 0;
  #lastSyncMs = 0;
  #isInstallingSnapshot = false;
  #writeWaiters: (() => void)[] = [];
  /** Set when a write has failed. Nothing is written after that. */
  #failure: { readonly error: unknown } | undefined;
  /** 'written': no changes are waiting. 'changed': changes wait for `#ticksLeft` ticks. 'due': the next batch includes them. */
  #stateStatus: 'written' | 'changed' | 'due' = 'written';
  /** How many ticks the changed state still waits. */
  #ticksLeft = 0;
  /** The bytes of the entries that were applied since the state was last taken. */
  #appliedBytes = 0;
  /** The last states that are on disk, or are being written there. */
  readonly #recentStates: StateOnDisk[] = [];

  constructor(options: DiskWriterOptions) {
    this.#options = options;
  }

  addPersist(persist: Persist): void {
    this.#nextBatch.addPersist(persist);
    if (persist.snapshot === undefined) return;
    // A snapshot replaces the state, so the old state's changes need no write.
    this.#stateStatus = 'written';
    this.#appliedBytes = 0;
  }

  /**
   * Called after log entries were applied, with their total size. The server also calls it with 0 bytes if the state has deferred records,
   * which the last write left over. These become due at the next tick.
   */
  stateChanged(entryBytes: number, unwrittenRecords = 0): void {
    const hasNoEntryBytes = entryBytes === 0;
    assert(
      this.mayAddState || hasNoEntryBytes,
      'entries were applied to a state that a snapshot is about to replace',
    );
    if (this.#stateStatus === 'written') {
      this.#stateStatus = 'changed';
      this.#ticksLeft = ticksPerState;
    }
    if (hasNoEntryBytes) this.#ticksLeft = 1;
    this.#appliedBytes += entryBytes;
    if (this.#appliedBytes > appliedBytesMax || unwrittenRecords > changedRecordsMax)
      this.#stateStatus = 'due';
  }

  /** Makes the next batch include the changed state, without the usual delay. */
  markStateDue(): void {
    if (this.#stateStatus === 'changed') this.#stateStatus = 'due';
  }

  /** Counts down the state's delay, and writes whatever has found no urgent batch to join. */
  tick(): void {
    if (this.#stateStatus === 'changed') {
      this.#ticksLeft -= 1;
      if (this.#ticksLeft <= 0) this.#stateStatus = 'due';
      const batchHasWaitedWholeTick = this.#batchAtLastTick === this.#nextBatch;
      if (batchHasWaitedWholeTick) this.#startWrite(/* withState */ false);
    } else if (this.#stateStatus === 'due' || !this.#nextBatch.empty) {
      this.flushAll();
    }
    this.#batchAtLastTick = this.#nextBatch.empty ? undefined : this.#nextBatch;
  }

  /** The disk has this state, or will soon have it. Call it for a state that was read at the start, or came with a snapshot. */
  recordStateOnDisk(index: LogIndex, revision: number): void {
    this.#recentStates.push({ index, revision });
    if (this.#recentStates.length > statesKept) this.#recentStates.shift();
  }

  /** The revision of a recently written state, by its last applied index. `undefined` if it is not known. */
  revisionAt(index: LogIndex): number | undefined {
    return this.#recentStates.findLast((state) => state.index === index)?.revision;
  }

  /** false while a snapshot is replacing the state, because writes of the old state would be lost with it. */
  get mayAddState(): boolean {
    return this.#nextBatch.activate === undefined && !this.#isInstallingSnapshot;
  }

  addCompaction(point: SnapshotPoint, stateBytes?: number): void {
    this.#nextBatch.empty = false;
    this.#nextBatch.compactTo = point;
    this.#nextBatch.stateBytes = stateBytes;
    // The log must not begin after the state that is on disk.
    this.markStateDue();
  }

  /** Adds what is to be remembered about peers. A snapshot does not replace it. */
  addPeerWrites(writes: readonly PeerWrite[]): void {
    if (writes.length === 0) return;
    this.#nextBatch.empty = false;
    for (const write of writes) this.#nextBatch.peerWrites.push(write);
  }

  /** Whether the disk is free, and raft waits for the next write or too much of the log was applied since the state was written. */
  get canFlush(): boolean {
    return !this.#writing && (this.#nextBatch.urgent || this.#appliedBytes > appliedBytesMax);
  }

  flush(): void {
    if (this.canFlush) this.#startWrite(/* withState */ this.#stateStatus === 'due');
  }

  /** Starts the next write if none is under way and there is anything to write. */
  flushAll(): void {
    this.#startWrite(/* withState */ true);
  }

  /** Starts writing the next batch. `withState`: whether to include the state's changed records. */
  #startWrite(withState: boolean): void {
    if (this.#writing || !this.#hasWork) return;
    const batch = this.#nextBatch;
    this.#nextBatch = new NextBatch();
    const installsSnapshot = batch.activate !== undefined;
    if (withState && this.#stateStatus !== 'written' && !installsSnapshot) this.#takeState(batch);
    this.#writing = true;
    this.#writesStarted += 1;
    const startedMs = this.#options.environment.monotonicMs();
    this.#startedMs = startedMs;
    this.#isInstallingSnapshot = installsSnapshot;
    // Remember the state's revision for `revisionAt`. A snapshot's revision is not known yet: the caller reports it after the installation.
    if (batch.applied && !installsSnapshot) this.recordStateOnDisk(batch.applied.index, batch.revision);
    this.#options.storage.write(batch).then(
      () => this.#finishWrite(batch, startedMs),
      (error: unknown) => {
        this.#failure = { error };
        this.#options.onFailed(error);
        this.#wakeWaiters();
      },
    );
  }

  #finishWrite(batch: NextBatch, startedMs: number): void {
    this.#writing = false;
    this.#writesFinished += 1;
    this.#isInstallingSnapshot = false;
    if (batch.sync) {
      this.#lastSyncMs = this.#options.environment.monotonicMs() - startedMs;
      this.#options.metrics.diskSynced(this.#lastSyncMs / 1000);
    }
    this.#options.onWritten({
      sequence: batch.sequence,
      afterDurable: batch.afterDurable,
      installedSnapshot: batch.activate,
      compactedTo: batch.compactTo,
    });
    this.#wakeWaiters();
  }

  /** Resolves when everything that was added before this call is on disk. Rejects if the disk fails. */
  async whenOnDisk(): Promise<void> {
    this.markStateDue();
    const lastWriteNumber = this.#writesStarted + (this.#hasWork ? 1 : 0);
    this.flushAll();
    while (this.#writesFinished < lastWriteNumber) await this.#awaitWriteAndStartNext();
  }

  get isWriting(): boolean {
    return this.#writing;
  }

  /** Everything is on disk. */
  get isIdle(): boolean {
    return !this.#writing && this.#stateStatus === 'written' && this.#nextBatch.empty;
  }

  /** How long the last synced write took. */
  get lastSyncMs(): number {
    return this.#lastSyncMs;
  }

  /** How long the present write has taken so far. 0 if there is none. */
  busyMs(nowMs: number): number {
    return this.#writing ? nowMs - this.#startedMs : 0;
  }

  /** Resolves when no write is under way and none is waiting. Rejects when the disk fails. */
  async whenIdle(): Promise<void> {
    this.flushAll();
    while (this.#writing) await this.#awaitWriteAndStartNext();
  }

  async #awaitWriteAndStartNext(): Promise<void> {
    if (this.#failure === undefined) await new Promise<void>((resolve) => this.#writeWaiters.push(resolve));
    if (this.#failure !== undefined) throw this.#failure.error;
    this.flushAll();
  }

  get #hasWork(): boolean {
    return !this.#nextBatch.empty || (this.#stateStatus !== 'written' && this.mayAddState);
  }

  #takeState(next: NextBatch): void {
    const { writes, total, applied, revision } = this.#options.takeState();
    next.stateWrites = writes;
    next.stateTotal = total;
    next.applied = applied;
    next.revision = revision;
    this.#stateStatus = 'written';
    this.#appliedBytes = 0;
  }

  #wakeWaiters(): void {
    const waiters = this.#writeWaiters;
    this.#writeWaiters = [];
    for (const resolve of waiters) resolve();
  }
}
