/**
 * The changes that a subscription has received and its reader has not taken, in the order of revisions.
 *
 * They are kept in batches. New changes go into the last batch, where a key's later change replaces its earlier one, so a slow reader skips
 * the states in between. A batch is sealed when the reader starts on it, or when `caught_up` is to follow it. Nothing in it is replaced
 * from then on. Otherwise a key that changes all the time would move to the end again and again, and never reach a slow reader.
 *
 * A position is a point in the cluster's history: its id, its epoch (which changes with a restore) and a revision. The buffer tracks two
 * positions: how far the server has sent, and how far the reader has read.
 */
import { strict as assert } from 'node:assert';
import { Queue, TransientMap } from '../lib/collections/index.ts';
import type { Change, Future, Position } from '../protocol/index.ts';
import { LapsedValues } from './lapsed-values.ts';

export type SubscriptionEvent =
  | { readonly kind: 'future'; readonly key: string; readonly revision: number; readonly future: Future }
  | { readonly kind: 'deleted'; readonly key: string; readonly revision: number }
  /** The subscription could not be continued. The reader must forget what it has: the present state follows. */
  | { readonly kind: 'reset'; readonly position: Position }
  /** The reader has the whole state as of `position`, which is no earlier than the subscription's start or the reset. */
  | { readonly kind: 'caught_up'; readonly position: Position };

class Batch {
  readonly changes = new TransientMap<string, Change>();
  isSealed = false;
  /** Set if a `caught_up` event follows the changes. */
  caughtUpAt: Position | undefined;

  get first(): Change | undefined {
    return this.changes.values().next().value;
  }

  get isEmpty(): boolean {
    return this.changes.size === 0 && this.caughtUpAt === undefined;
  }
}

/** The approximate memory of a change, excluding its strings and value. */
const changeOverheadBytes = 256;

const bytesOf = (change: Change): number =>
  changeOverheadBytes +
  2 * change.key.length +
  (change.kind === 'future' ? (change.future.value?.length ?? 0) : 0);

export class ChangeBuffer {
  readonly #now: () => number;
  /** The sealed batches before `#last`, none of them empty. */
  readonly #earlier = new Queue<Batch>();
  #last = new Batch();
  readonly #marksEveryState: boolean;
  #lapsed: LapsedValues;
  /** The reader's only `caught_up` was skipped, because a key was missing. */
  #isCaughtUpPostponed = false;
  /** Changes beyond `#receivedPosition`. The rest of their revision has yet to arrive, and a reconnect would repeat them. */
  #incomplete: Change[] = [];
  #size = 0;
  #bytes = 0;
  #isResetPending = false;
  /** Cluster time minus `#now`, or less: the latest future cannot have arrived before it was written. */
  #clusterTimeOffsetMs = -Infinity;
  /** Everything up to here has been received. */
  #receivedPosition: Position | undefined;
  /** Where the subscription starts. It supplies the cluster id and epoch until there is a `#receivedPosition`. */
  #startPosition: Position | undefined;
  /** The reader has taken everything up to here, and nothing after it. */
  #readerPosition: Position | undefined;

  constructor(start: Position | undefined, now: () => number, marksEveryState = false) {
    this.#receivedPosition = start;
    this.#readerPosition = start;
    this.#now = now;
    this.#marksEveryState = marksEveryState;
    this.#lapsed = this.#newLapsedValues();
  }

  /** How many changes the reader can take. */
  get size(): number {
    return this.#size;
  }

  /** The estimated memory of these changes. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The reader has taken everything. */
  get isEmpty(): boolean {
    return this.#firstBatch.isEmpty && !this.#isResetPending;
  }

  /** The reader has skipped a key, and has not taken its next change yet. */
  get hasSkippedKeys(): boolean {
    return this.#lapsed.hasSkippedKeys;
  }

  /** The reader keeps skipping keys, and can get them only if their latest changes are received. */
  get isStarved(): boolean {
    return this.#lapsed.hasSkippedKeys && this.#lapsed.isSubstituting;
  }

  /** `markCaughtUp` must be called again, when the received changes are a complete state. */
  get isCaughtUpPostponed(): boolean {
    return this.#isCaughtUpPostponed;
  }

  /** Where the server should continue. */
  get receivedPosition(): Position | undefined {
    return this.#receivedPosition;
  }

  /** Where the reader can resume: nothing is repeated, and nothing is missing. */
  get readerPosition(): Position | undefined {
    return this.#readerPosition;
  }

  get #firstBatch(): Batch {
    return this.#earlier.peek() ?? this.#last;
  }

  /**
   * Called each time the server accepts the subscription. `how` says what the server sends next:
   * - `present_state`: the whole state, for a new subscription.
   * - `reset`: the whole state again, because it cannot continue from the requested position.
   * - `continued`: the changes after `position`.
   */
  markStarted(position: Position, how: 'present_state' | 'reset' | 'continued'): void {
    this.#startPosition = position;
    this.#incomplete = [];
    switch (how) {
      case 'present_state':
        // There is nothing to continue from yet. If the connection is lost now, the subscription starts anew.
        return;
      case 'reset':
        this.#earlier.clear();
        this.#lapsed = this.#newLapsedValues();
        this.#isCaughtUpPostponed = false;
        this.#last = new Batch();
        this.#size = 0;
        this.#bytes = 0;
        this.#isResetPending = true;
        // Nothing of the new state has been received yet.
        this.#receivedPosition = { ...position, revision: 0 };
        return;
      case 'continued':
        this.#receivedPosition = position;
        this.#updateReaderPosition();
        return;
      default:
        how satisfies never;
    }
  }

  /** Adds the changes of a push. With them, all changes up to `revision` have been received. */
  add(changes: readonly Change[], revision: number): void {
    const unread = this.#incomplete.length === 0 ? changes : [...this.#incomplete.splice(0), ...changes];
    let latest: Future | undefined;
    for (const change of unread) {
      if (change.revision > revision) this.#incomplete.push(change);
      else this.#append(change);
      if (change.kind === 'future') latest = change.future;
    }
    if (latest !== undefined) this.#clusterTimeOffsetMs = latest.changedAtMs - this.#now();
    const clusterAndEpoch = this.#receivedPosition ?? this.#startPosition;
    if (clusterAndEpoch === undefined || revision <= (this.#receivedPosition?.revision ?? -1)) return;
    this.#receivedPosition = { ...clusterAndEpoch, revision };
    this.#updateReaderPosition();
  }

  #append(change: Change): void {
    if (this.#last.isSealed) {
      this.#earlier.push(this.#last);
      this.#last = new Batch();
    }
    const { changes } = this.#last;
    const previous = changes.get(change.key);
    // Removed first, so that `set` puts the key at the end: changes are in the order of revisions.
    if (previous !== undefined) this.#remove(this.#last, previous);
    changes.set(change.key, change);
    this.#lapsed.buffered(change);
    this.#size += 1;
    this.#bytes += bytesOf(change);
  }

  #remove(batch: Batch, change: Change): void {
    batch.changes.delete(change.key);
    this.#size -= 1;
    this.#bytes -= bytesOf(change);
  }

  /** Schedules a `caught_up` event for when the reader has taken the changes that are buffered now. */
  markCaughtUp(): void {
    this.#isCaughtUpPostponed = false;
    this.#last.isSealed = true;
    this.#last.caughtUpAt = this.#receivedPosition;
  }

  /** Removes and returns the reader's next event. */
  shift(): SubscriptionEvent | undefined {
    if (this.#isResetPending) {
      this.#isResetPending = false;
      this.#updateReaderPosition();
      assert(this.#readerPosition !== undefined, 'a subscription that was reset has a position');
      return { kind: 'reset', position: this.#readerPosition };
    }
    let event: SubscriptionEvent | undefined;
    while (event === undefined && !this.#firstBatch.isEmpty) {
      const batch = this.#firstBatch;
      event = this.#takeFrom(batch);
      // An empty last batch is used again, so that a reader that keeps up causes no new ones.
      batch.isSealed = !batch.isEmpty;
      if (batch.isEmpty) {
        this.#earlier.shift();
        this.#lapsed.batchEnded();
      }
      this.#updateReaderPosition();
    }
    return event;
  }

  /** Undefined if the batch's next event is skipped. */
  #takeFrom(batch: Batch): SubscriptionEvent | undefined {
    const { first: change, caughtUpAt } = batch;
    if (change !== undefined) {
      this.#remove(batch, change);
      return this.#lapsed.take(change);
    }
    batch.caughtUpAt = undefined;
    if (!this.#lapsed.hasSkippedKeys) return caughtUpAt && { kind: 'caught_up', position: caughtUpAt };
    this.#isCaughtUpPostponed = !this.#marksEveryState;
    return undefined;
  }

  #newLapsedValues(): LapsedValues {
    return new LapsedValues(() => this.#now() + this.#clusterTimeOffsetMs, this.#marksEveryState);
  }

  /** Moves `#readerPosition` to just before the oldest buffered change, or to `#receivedPosition` if there is none. */
  #updateReaderPosition(): void {
    const received = this.#receivedPosition;
    // The reader's position must not move past a reset before the reader has taken the `reset` event.
    if (received === undefined || this.#isResetPending) return;
    const { first, caughtUpAt = received } = this.#firstBatch;
    // Changes of one write share a revision. The position stays before it until the reader has all of them.
    const revision = first === undefined ? caughtUpAt.revision : first.revision - 1;
    const current = this.#readerPosition;
    const isUnchanged =
      current?.revision === revision &&
      current.epoch === received.epoch &&
      current.clusterId === received.clusterId;
    if (!isUnchanged) this.#readerPosition = { ...received, revision };
  }
}
