/**
 * What a leader knows about one peer's log. A peer is in one of three states:
 *
 * - `probe`: the leader does not know yet where the logs agree, and sends one append at a time.
 * - `replicate`: the leader knows, and sends appends without waiting for answers, as far as the window allows.
 * - `snapshot`: the peer needs entries that are compacted. It gets no appends until a snapshot has been streamed.
 *
 * `match` is the last entry that the peer is known to have, and `next` the next one to send.
 * Invariant: match < next, in every state.
 */

import { violated } from './assert.ts';
import type { Inflights } from './inflights.ts';
import { asLogIndex } from './types.ts';
import type { LogIndex, MemberId, PeerProgress } from './types.ts';

export class Progress {
  readonly id: MemberId;
  /** The window: the appends that are not acknowledged yet, whose number and size are limited. */
  readonly inflights: Inflights;
  #state: PeerProgress['state'] = 'probe';
  /** Up to this index the peer has the leader's log on disk. */
  #match: LogIndex;
  /** The next entry to send. */
  #next: LogIndex;
  /** Whether the peer was heard from since the leader last checked that a quorum answers. */
  recentlyActive = false;
  /** The greatest commit index that the peer was sent, and could use because it has the entries up to there. */
  commitSent: LogIndex = asLogIndex(0);
  /** The latest round of heartbeats that the peer has answered. The leader starts a round to confirm reads. */
  readRound = 0;
  /** Answers up to this round may be late, because they were behind a large message, or the peer is a new voter. */
  excusedRound = 0;
  /** In state `probe`: whether the one append is in flight. */
  probeSent = false;
  /** In state `probe`: whether entries were sent. A slow peer may still be receiving or writing them, so further probes are empty. */
  probedWithEntries = false;
  /** Whether a periodic heartbeat is unanswered. Heartbeats that confirm reads do not set this. */
  #awaitsHeartbeatAnswer = false;
  /**
   * In state `replicate`: send one append although there is nothing new, or no room in the window, to find out whether an
   * earlier one was lost.
   */
  needsLossCheck = false;

  constructor(id: MemberId, next: LogIndex, inflights: Inflights) {
    this.id = id;
    this.inflights = inflights;
    this.#match = asLogIndex(0);
    this.#next = next;
    this.#checkOrder();
  }

  get state(): PeerProgress['state'] {
    return this.#state;
  }

  get match(): LogIndex {
    return this.#match;
  }

  get next(): LogIndex {
    return this.#next;
  }

  /** The peer has everything up to `index`. Returns false if that was known. */
  acknowledge(index: LogIndex): boolean {
    if (index <= this.#match) return false;
    this.#match = index;
    if (this.#next <= index) this.#next = asLogIndex(index + 1);
    this.#checkOrder();
    return true;
  }

  /** An append up to `lastIndex` was sent, and the next one need not wait for its answer. */
  sentPipelined(lastIndex: LogIndex, bytes: number): void {
    if (this.#state !== 'replicate')
      violated(`entries were sent ahead to ${this.id} in state ${this.#state}`);
    this.inflights.add(lastIndex, bytes);
    this.#next = asLogIndex(lastIndex + 1);
    this.#checkOrder();
  }

  /**
   * The peer's log did not match at `rejected`, and the two logs cannot agree beyond `lastPossibleMatch`. Returns false for an old
   * answer. Such an answer must not change anything: it could put next at or below match.
   */
  reject(rejected: LogIndex, lastPossibleMatch: LogIndex): boolean {
    switch (this.#state) {
      case 'snapshot':
        return false;
      case 'replicate':
        if (rejected <= this.#match) return false;
        this.becomeProbe(asLogIndex(this.#match + 1));
        return true;
      case 'probe': {
        // The current probe asks whether the logs agree at the entry before `next`.
        if (rejected !== this.#next - 1) return false;
        // Go back by one entry, or further if the peer's hint allows it, but stay beyond `match`.
        const loweredNext = Math.min(rejected, lastPossibleMatch + 1);
        this.becomeProbe(asLogIndex(Math.max(loweredNext, this.#match + 1)));
        return true;
      }
      default:
        return this.#state satisfies never;
    }
  }

  becomeProbe(next: LogIndex): void {
    this.#become('probe');
    this.#next = next;
    this.#checkOrder();
  }

  becomeReplicate(): void {
    this.#become('replicate');
    this.#next = asLogIndex(this.#match + 1);
  }

  becomeSnapshot(): void {
    this.#become('snapshot');
  }

  heartbeatSent(): void {
    this.#awaitsHeartbeatAnswer = true;
  }

  /**
   * Allows one more append, in case an earlier one was lost. This happens at most once for each periodic heartbeat, so that a paused peer
   * is not flooded. `lastIndex` is the end of the leader's log.
   */
  heartbeatAnswered(lastIndex: LogIndex): void {
    if (!this.#awaitsHeartbeatAnswer) return;
    this.#awaitsHeartbeatAnswer = false;
    if (this.#state === 'probe') this.probeSent = false;
    if (this.#state === 'replicate' && this.#match < lastIndex) this.needsLossCheck = true;
  }

  describe(): PeerProgress {
    return {
      id: this.id,
      state: this.#state,
      match: this.#match,
      next: this.#next,
      recentlyActive: this.recentlyActive,
      inflightMessages: this.inflights.count,
      inflightBytes: this.inflights.bytes,
    };
  }

  #become(state: PeerProgress['state']): void {
    this.#state = state;
    this.probeSent = false;
    this.probedWithEntries = false;
    this.needsLossCheck = false;
    this.commitSent = asLogIndex(0);
    this.inflights.reset();
  }

  #checkOrder(): void {
    if (this.#next <= this.#match) {
      violated(
        `next ${this.#next} of peer ${this.id} is not beyond match ${this.#match}: an old answer was believed`,
      );
    }
  }
}
