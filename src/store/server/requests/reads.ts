/**
 * Linearizable reads by ReadIndex (dissertation §6.4). All reads of one iteration share one request for a read index, which a token
 * identifies. Raft either confirms it with an index, or drops it, for example without a leader. The reads are answered from the local
 * state as soon as that has applied the index.
 */
import { asLogIndex, type LogIndex, type Raft, type Token } from '../../raft/index.ts';
import { TransientMap } from '../../../lib/collections/index.ts';
import type { Environment } from '../environment.ts';
import type { InFlight } from './in-flight.ts';

export class Reads {
  #queued: InFlight[] = [];
  readonly #awaitingIndex = new TransientMap<
    Token,
    { readonly askedAtMs: number; readonly requests: InFlight[] }
  >();
  /** Reads with a confirmed index that is not applied here yet, in the order of confirmation. */
  #confirmed: { readonly index: LogIndex; readonly requests: readonly InFlight[] }[] = [];
  #needsRoundTrip = false;
  #lastToken = 0;
  #appliedIndex = asLogIndex(0);
  /** Raft has dropped the last request for an index. The next one waits for a tick or a new leader. */
  #isPaused = false;

  add(request: InFlight): void {
    this.#queued.push(request);
  }

  /** Asks for an index even if no read needs one, unless such a request is open. */
  addRoundTrip(): void {
    this.#needsRoundTrip = this.#awaitingIndex.size === 0;
  }

  requestReadIndex(raft: Raft, clock: Pick<Environment, 'monotonicMs'>): void {
    if (this.#isPaused || (this.#queued.length === 0 && !this.#needsRoundTrip)) return;
    const requests = this.#queued.filter((request) => !request.isFinished);
    this.#queued = [];
    if (requests.length === 0 && !this.#needsRoundTrip) return;
    this.#needsRoundTrip = false;
    this.#lastToken += 1;
    this.#awaitingIndex.set(this.#lastToken, { askedAtMs: clock.monotonicMs(), requests });
    raft.step({ kind: 'read_index', token: this.#lastToken });
  }

  /** Returns when the index was requested. */
  onIndexConfirmed(token: Token, index: LogIndex): number {
    const asked = this.#awaitingIndex.get(token);
    if (asked === undefined)
      throw new Error(`raft confirmed read ${token}, which was never asked or has ended`);
    this.#awaitingIndex.delete(token);
    this.#confirmed.push({ index, requests: asked.requests });
    return asked.askedAtMs;
  }

  onIndexDropped(token: Token): void {
    const asked = this.#awaitingIndex.get(token);
    if (asked === undefined)
      throw new Error(`raft dropped read ${token}, which was never asked or has ended`);
    this.#awaitingIndex.delete(token);
    this.#queued = asked.requests.concat(this.#queued);
    this.#isPaused = true;
  }

  /** Keeps a read that was released until another entry is applied. */
  postpone(request: InFlight): void {
    this.#confirmed.push({ index: asLogIndex(this.#appliedIndex + 1), requests: [request] });
  }

  /** Called at each tick and for each new leader, so that dropped reads are tried again. */
  unpause(): void {
    this.#isPaused = false;
  }

  /** Removes and returns the reads that may be answered from a state that has applied `index`. */
  release(index: LogIndex): readonly InFlight[] {
    this.#appliedIndex = index;
    if (this.#confirmed.length === 0) return [];
    const released: InFlight[] = [];
    // One pass keeps the batches that must still wait, and moves the reads of all others to `released`.
    this.#confirmed = this.#confirmed.filter((batch) => {
      if (batch.index > index) return true;
      for (const request of batch.requests) if (!request.isFinished) released.push(request);
      return false;
    });
    return released;
  }

  get isIdle(): boolean {
    return this.#queued.length + this.#awaitingIndex.size + this.#confirmed.length === 0;
  }
}
