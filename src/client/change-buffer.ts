/**
 * The changes that a subscription has received and its reader has not taken. Only the latest state of each key is kept, in
 * the order of revisions, so a slow reader skips the states in between.
 *
 * The reader also gets two marker events. `reset` replaces all buffered changes, because the server then sends the whole state again.
 * `caught_up` follows the keys that were buffered when the server reported that the initial state was complete.
 *
 * A position is a point in the cluster's history: its id, its epoch (which changes with a restore) and a revision. The buffer tracks two
 * positions: how far the server has sent, and how far the reader has read.
 */
import { strict as assert } from 'node:assert';
import { TransientMap } from '../lib/collections/index.ts';
import { type Change, type Future, type Position } from '../protocol/index.ts';

export type SubscriptionEvent =
  | { readonly kind: 'future'; readonly key: string; readonly revision: number; readonly future: Future }
  | { readonly kind: 'deleted'; readonly key: string; readonly revision: number }
  /** The subscription could not be continued. The reader must forget what it has: the present state follows. */
  | { readonly kind: 'reset'; readonly position: Position }
  /** The reader has the whole state as of the subscription's start, or as of the reset. */
  | { readonly kind: 'caught_up'; readonly position: Position };

interface Entry {
  readonly change: Change;
  readonly bytes: number;
  /** The reader must get it before `caught_up`. */
  readonly beforeCaughtUp: boolean;
}

/** The approximate memory of an entry, excluding its strings and value. */
const entryOverheadBytes = 256;

export class ChangeBuffer {
  readonly #entries = new TransientMap<string, Entry>();
  #bytes = 0;
  #isResetPending = false;
  #isCaughtUpPending = false;
  #entriesBeforeCaughtUp = 0;
  /** Everything up to here has been received. */
  #receivedPosition: Position | undefined;
  /** Where the subscription starts. It supplies the cluster id and epoch until there is a `#receivedPosition`. */
  #startPosition: Position | undefined;
  /** The reader has taken everything up to here, and nothing after it. */
  #readerPosition: Position | undefined;

  constructor(start: Position | undefined) {
    this.#receivedPosition = start;
    this.#readerPosition = start;
  }

  get size(): number {
    return this.#entries.size;
  }

  /** The reader has taken everything. */
  get isEmpty(): boolean {
    return this.#entries.size === 0 && !this.#isResetPending && !this.#isCaughtUpPending;
  }

  /** The estimated memory of all entries. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Where the server should continue. */
  get receivedPosition(): Position | undefined {
    return this.#receivedPosition;
  }

  /** Where the reader can resume: nothing is repeated, and nothing is missing. */
  get readerPosition(): Position | undefined {
    return this.#readerPosition;
  }

  /**
   * Called each time the server accepts the subscription. `how` says what the server sends next:
   * - `present_state`: the whole state, for a new subscription.
   * - `reset`: the whole state again, because it cannot continue from the requested position.
   * - `continued`: the changes after `position`.
   */
  markStarted(position: Position, how: 'present_state' | 'reset' | 'continued'): void {
    this.#startPosition = position;
    switch (how) {
      case 'present_state':
        // There is nothing to continue from yet. If the connection is lost now, the subscription starts anew.
        return;
      case 'reset':
        this.#entries.clear();
        this.#bytes = 0;
        this.#isCaughtUpPending = false;
        this.#entriesBeforeCaughtUp = 0;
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

  add(change: Change): void {
    const previous = this.#entries.get(change.key);
    if (previous !== undefined) {
      if (previous.change.revision >= change.revision) return;
      this.#bytes -= previous.bytes;
      // Deleted first, so that `set` below puts it at the end: entries are in the order of revisions.
      this.#entries.delete(change.key);
    }
    const valueBytes = change.kind === 'future' ? (change.future.value?.length ?? 0) : 0;
    const bytes = entryOverheadBytes + 2 * change.key.length + valueBytes;
    this.#entries.set(change.key, { change, bytes, beforeCaughtUp: previous?.beforeCaughtUp ?? false });
    this.#bytes += bytes;
  }

  /** Schedules the `caught_up` event for when the reader has taken the keys that are buffered now. */
  markCaughtUp(): void {
    for (const [key, entry] of this.#entries) this.#entries.set(key, { ...entry, beforeCaughtUp: true });
    this.#entriesBeforeCaughtUp = this.#entries.size;
    this.#isCaughtUpPending = true;
  }

  /** All changes up to this revision have been received. */
  markReceivedUpTo(revision: number): void {
    if (this.#receivedPosition !== undefined && this.#receivedPosition.revision >= revision) return;
    const clusterAndEpoch = this.#receivedPosition ?? this.#startPosition;
    if (clusterAndEpoch === undefined) return;
    this.#receivedPosition = { ...clusterAndEpoch, revision };
    this.#updateReaderPosition();
  }

  /** Removes and returns the reader's next event. */
  shift(): SubscriptionEvent | undefined {
    if (this.#isResetPending) {
      this.#isResetPending = false;
      this.#updateReaderPosition();
      return { kind: 'reset', position: this.#requireReaderPosition() };
    }
    if (this.#isCaughtUpPending && this.#entriesBeforeCaughtUp === 0) {
      this.#isCaughtUpPending = false;
      return { kind: 'caught_up', position: this.#requireReaderPosition() };
    }
    const oldest: Entry | undefined = this.#entries.values().next().value;
    if (oldest === undefined) return undefined;
    const { change } = oldest;
    const { key, revision } = change;
    this.#entries.delete(key);
    this.#bytes -= oldest.bytes;
    if (oldest.beforeCaughtUp) this.#entriesBeforeCaughtUp -= 1;
    this.#updateReaderPosition();
    if (change.kind === 'deleted') return { kind: 'deleted', key, revision };
    return { kind: 'future', key, revision, future: change.future };
  }

  #requireReaderPosition(): Position {
    assert(this.#readerPosition !== undefined, 'a subscription that has events has a position');
    return this.#readerPosition;
  }

  /** Moves `#readerPosition` to just before the oldest buffered change, or to `#receivedPosition` if there is none. */
  #updateReaderPosition(): void {
    const received = this.#receivedPosition;
    // The reader's position must not move past a reset before the reader has taken the `reset` event.
    if (received === undefined || this.#isResetPending) return;
    const first = this.#entries.values().next().value;
    // Changes of one write share a revision. The position stays before it until the reader has all of them.
    const revision = first === undefined ? received.revision : first.change.revision - 1;
    const current = this.#readerPosition;
    const isUnchanged =
      current?.revision === revision &&
      current.epoch === received.epoch &&
      current.clusterId === received.clusterId;
    if (!isUnchanged) this.#readerPosition = { ...received, revision };
  }
}
