/**
 * Collects what the caller has to do next, and decides which write each message has to wait for.
 *
 * A message that depends on the next write is returned with that write, in `afterDurable`. A message that depends on a write
 * under way is held here until that write is on disk. Any other message may leave at once.
 *
 * Disk writes are handed out to the caller with sequence numbers, starting at 1. The hard state (term, vote and commit index) is stored on
 * disk. The soft state (role, term and leader) is only reported.
 */

import { violated } from './assert.ts';
import type {
  Dropped,
  Entry,
  HardState,
  LogIndex,
  MemberId,
  Message,
  Persist,
  Ready,
  SnapshotPoint,
  SoftState,
  Term,
  Token,
} from './types.ts';

interface Held {
  readonly sequence: number;
  readonly message: Message;
}

interface Write {
  readonly truncateFrom: LogIndex | undefined;
  readonly entries: readonly Entry[];
  readonly snapshot: SnapshotPoint | undefined;
}

/** Whether the later answer makes the earlier one unnecessary. Otherwise answers would pile up behind a write that hangs. */
const isSupersededBy = (earlier: Message | undefined, later: Message): boolean => {
  if (earlier?.to !== later.to || earlier.term !== later.term) return false;
  if (earlier.kind === 'heartbeat_response' && later.kind === 'heartbeat_response')
    return earlier.readRound <= later.readRound;
  return (
    earlier.kind === 'append_response' &&
    later.kind === 'append_response' &&
    earlier.outcome.accepted &&
    later.outcome.accepted &&
    earlier.outcome.matchIndex <= later.outcome.matchIndex
  );
};

const acknowledgesEntry = (message: Message, index: LogIndex): boolean =>
  message.kind === 'append_response' && message.outcome.accepted && message.outcome.matchIndex >= index;

export class Outbox {
  #sendNow: Message[] = [];
  /** Messages that wait for the next write. */
  #afterDurable: Message[] = [];
  /** Messages that wait for a write that is under way. */
  #held: Held[] = [];
  #reads: { readonly token: Token; readonly index: LogIndex }[] = [];
  #dropped: Dropped[] = [];
  #snapshots: { readonly to: MemberId; readonly term: Term }[] = [];
  #isCongested = false;
  /** The sequence number of the last write that was handed out. */
  #sequence = 0;
  /** The sequence number of the last write that is on disk. */
  #persisted = 0;
  /** The hard state that was handed out last. */
  #hardState: HardState;
  /** The sequence number of the last write that changed the term or the vote. */
  #hardStateSequence = 0;
  #reportedSoftState: SoftState;

  constructor(hardState: HardState, soft: SoftState) {
    this.#hardState = hardState;
    this.#reportedSoftState = soft;
  }

  get nextSequence(): number {
    return this.#sequence + 1;
  }

  get sequence(): number {
    return this.#sequence;
  }

  get persistedSequence(): number {
    return this.#persisted;
  }

  /** The write that makes this term and vote durable; 0 if they are durable already. */
  writeSequenceOfHardState(term: Term, vote: MemberId | undefined): number {
    if (term !== this.#hardState.term || vote !== this.#hardState.vote) return this.nextSequence;
    return this.#hardStateSequence > this.#persisted ? this.#hardStateSequence : 0;
  }

  /** `sequence` is the write that must be on disk before the message leaves; 0 if it need not wait. */
  post(message: Message, sequence: number): void {
    if (sequence > this.nextSequence)
      violated(`a message waits for write ${sequence}, but the next write is ${this.nextSequence}`);
    if (sequence === this.nextSequence) {
      if (isSupersededBy(this.#afterDurable.at(-1), message)) this.#afterDurable.pop();
      this.#afterDurable.push(message);
    } else if (sequence > this.#persisted) {
      const newest = this.#held.at(-1);
      if (newest?.sequence === sequence && isSupersededBy(newest.message, message)) this.#held.pop();
      this.#held.push({ sequence, message });
    } else {
      if (isSupersededBy(this.#sendNow.at(-1), message)) this.#sendNow.pop();
      this.#sendNow.push(message);
    }
  }

  /** The entries from `index` on will not be written after all, so answers that acknowledge them must not leave. */
  withdrawAppendAnswers(index: LogIndex): void {
    this.#afterDurable = this.#afterDurable.filter((message) => !acknowledgesEntry(message, index));
  }

  confirmRead(token: Token, index: LogIndex): void {
    this.#reads.push({ token, index });
  }

  /** Reports that a request, such as a proposal, was not carried out. `token` is the caller's id for it. */
  drop(kind: Dropped['kind'], token: Token, reason: Dropped['reason']): void {
    this.#dropped.push({ kind, token, reason });
  }

  streamSnapshot(to: MemberId, term: Term): void {
    this.#snapshots.push({ to, term });
  }

  reportCongestion(): void {
    this.#isCongested = true;
  }

  /** Releases the messages that waited for the writes up to `sequence`. Returns false if this write was reported before. */
  persisted(sequence: number): boolean {
    if (sequence > this.#sequence) {
      violated(`write ${sequence} was reported as done, but the last one handed out is ${this.#sequence}`);
    }
    if (sequence <= this.#persisted) return false;
    this.#persisted = sequence;
    if (this.#held.length === 0) return true;
    const held = this.#held;
    this.#held = [];
    for (const item of held) {
      if (item.sequence <= sequence) this.#sendNow.push(item.message);
      else this.#held.push(item);
    }
    return true;
  }

  /**
   * Whether the hard state has changed, or a message waits for the next write. (If a message waits but there is nothing to
   * write, `takePersist` throws.)
   */
  hasToWrite(term: Term, vote: MemberId | undefined, commit: LogIndex): boolean {
    const lastSubmitted = this.#hardState;
    return (
      term !== lastSubmitted.term ||
      vote !== lastSubmitted.vote ||
      commit !== lastSubmitted.commit ||
      this.#afterDurable.length > 0
    );
  }

  /** Hands out the next disk write, with the messages that wait for it. Undefined if there is nothing to write. */
  takePersist(hardState: HardState, write: Write): Persist | undefined {
    const lastSubmitted = this.#hardState;
    const voteMoved = hardState.term !== lastSubmitted.term || hardState.vote !== lastSubmitted.vote;
    const hardStateMoved = voteMoved || hardState.commit !== lastSubmitted.commit;
    // A new commit index alone needs no sync: if it is lost, Raft learns it again.
    const mustSync =
      voteMoved ||
      write.entries.length > 0 ||
      write.truncateFrom !== undefined ||
      write.snapshot !== undefined;
    if (!mustSync && !hardStateMoved) {
      if (this.#afterDurable.length > 0) {
        violated(`${this.#afterDurable.length} messages wait for a write, but there is nothing to write`);
      }
      return undefined;
    }
    this.#sequence += 1;
    if (hardStateMoved) this.#hardState = hardState;
    if (voteMoved) this.#hardStateSequence = this.#sequence;
    const afterDurable = this.#afterDurable;
    this.#afterDurable = [];
    return {
      sequence: this.#sequence,
      hardState: hardStateMoved ? hardState : undefined,
      truncateFrom: write.truncateFrom,
      entries: write.entries,
      snapshot: write.snapshot,
      mustSync,
      afterDurable,
    };
  }

  /** Returns everything that has been collected, and empties the outbox. undefined if there is nothing to do. */
  takeReady(
    persist: Persist | undefined,
    toApply: readonly Entry[],
    { role, term, leader }: SoftState,
  ): Ready | undefined {
    const before = this.#reportedSoftState;
    const softStateChanged = before.role !== role || before.term !== term || before.leader !== leader;
    const isEmpty =
      persist === undefined &&
      toApply.length === 0 &&
      !softStateChanged &&
      this.#sendNow.length === 0 &&
      this.#reads.length === 0 &&
      this.#dropped.length === 0 &&
      this.#snapshots.length === 0;
    if (isEmpty) return undefined;
    if (softStateChanged) this.#reportedSoftState = { role, term, leader };
    const ready: Ready = {
      send: this.#sendNow,
      persist,
      apply: toApply.length === 0 ? undefined : { entries: toApply },
      reads: this.#reads,
      dropped: this.#dropped,
      snapshots: this.#snapshots,
      isCongested: this.#isCongested,
      soft: softStateChanged ? this.#reportedSoftState : undefined,
    };
    this.#sendNow = [];
    this.#reads = [];
    this.#dropped = [];
    this.#snapshots = [];
    this.#isCongested = false;
    return ready;
  }
}
