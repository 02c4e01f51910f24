import assert from 'node:assert/strict';
import { RunningTotal, type Total } from '../../lib/checksums/index.ts';
import { PackedCursor, type PackedRecords } from '../../protocol/index.ts';
import type { SnapshotPoint } from '../raft/index.ts';
import type { BatchChain } from './batch-chain.ts';
import { addPage } from './checked-state.ts';
import { damagedTransfer } from './damage.ts';
import type { Engine } from './engine.ts';
import { generationRange, statePrefix } from './keyspaces.ts';
import { PartChecker } from './snapshot-parts.ts';
import type { SnapshotPart, SnapshotStaging } from './types.ts';

/**
 * A received snapshot. It is staged: written under a new key prefix (a generation) beside the current state, which it replaces when it
 * is activated.
 *
 * The parts are written without a sync, and all are flushed at the end. After a loss of power in between, the next start removes what is
 * left of them. The keys arrive in order, so LevelDB's new tables hardly overlap and need no merging.
 */
export class GenerationStaging implements SnapshotStaging {
  readonly point: SnapshotPoint;
  readonly generation: number;
  readonly #engine: Engine;
  /** Numbers the last batch of each snapshot, so that recovery notices if LevelDB has lost it. */
  readonly #chain: BatchChain;
  readonly #onFailure: (error: unknown) => void;
  readonly #checker: PartChecker;
  readonly #total = new RunningTotal();
  /** The call of `add` that is in progress. */
  #adding: Promise<void> | undefined;
  /** The latest write to LevelDB. Except for the last part, it continues after `add` has returned. */
  #writing: Promise<void> | undefined;
  /** If adding a part fails, the state remains 'adding', so the snapshot can be neither continued nor activated. */
  #state: 'incomplete' | 'adding' | 'complete' | 'activated' | 'discarded' = 'incomplete';

  constructor(
    engine: Engine,
    chain: BatchChain,
    generation: number,
    point: SnapshotPoint,
    onFailure: (error: unknown) => void,
  ) {
    this.#engine = engine;
    this.#chain = chain;
    this.generation = generation;
    this.point = point;
    this.#onFailure = onFailure;
    this.#checker = new PartChecker(damagedTransfer, point.index);
  }

  get complete(): boolean {
    return this.#state === 'complete';
  }

  /** The total of the records so far. */
  get total(): Total {
    return this.#total.total;
  }

  async add(part: SnapshotPart, onRecords?: (records: PackedRecords) => void): Promise<void> {
    assert(
      this.#adding === undefined,
      `part ${part.number} of a snapshot was added before the one before was answered`,
    );
    assert(
      this.#state === 'incomplete' || this.#state === 'complete',
      'a part was added to a snapshot that was discarded, activated or found damaged',
    );
    this.#state = 'adding';
    this.#adding = this.#writePart(part, onRecords);
    try {
      await this.#adding;
    } finally {
      this.#adding = undefined;
    }
    this.#state = part.last ? 'complete' : 'incomplete';
  }

  async #writePart(part: SnapshotPart, onRecords?: (records: PackedRecords) => void): Promise<void> {
    const records = this.#checker.check(part);
    // The callback may throw, so it runs before `#chain.link`: a batch that is numbered but never written would look lost.
    onRecords?.(records);
    addPage(this.#total, records);
    const prefix = statePrefix(this.generation);
    const batch = this.#engine.batch();
    const record = new PackedCursor(records);
    while (record.next())
      batch.put(prefix + record.key(), record.bytes.subarray(record.recordFrom, record.to));
    if (part.last) this.#chain.link(batch, this.generation);
    // LevelDB was writing the previous part while this one was prepared. Wait for that write, and start this part's.
    await this.#writing;
    this.#writing = this.#watched(batch.write(/* sync */ false));
    if (part.last) {
      await this.#writing;
      await this.#watched(this.#engine.flush());
    }
  }

  /** Returns a promise like `work`, and calls `#onFailure` if it rejects. */
  #watched(work: Promise<void>): Promise<void> {
    const watched = work.catch((error: unknown) => {
      this.#onFailure(error);
      throw error;
    });
    // Avoid an unhandled rejection. The error is thrown when `#writePart` next awaits this promise.
    watched.catch(() => undefined);
    return watched;
  }

  /** Call it when the snapshot has become the state. Nothing may be added or discarded afterwards. */
  activated(): void {
    assert(this.complete, 'an incomplete snapshot was activated');
    this.#state = 'activated';
  }

  /** Resolves when this staging is writing nothing. */
  async whenIdle(): Promise<void> {
    await this.#adding?.catch(() => undefined);
    await this.#writing?.catch(() => undefined);
  }

  async discard(): Promise<void> {
    await this.whenIdle();
    this.#state = 'discarded';
    try {
      await this.#engine.clear(generationRange(this.generation));
    } catch (error) {
      this.#onFailure(error);
      throw error;
    }
  }
}
