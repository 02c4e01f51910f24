/**
 * The reads that are waiting for a read index. `read-index.ts` has the protocol.
 *
 * A leader confirms each batch of reads with a numbered round of heartbeats. A follower asks the leader. A token is the caller's id for a
 * read.
 */
import type { LogIndex, MemberId, Token } from './types.ts';

export type Reader =
  | { readonly kind: 'local'; readonly token: Token }
  | { readonly kind: 'peer'; readonly peer: MemberId; readonly context: number };

interface Round {
  readonly number: number;
  readonly index: LogIndex;
  readonly readers: readonly Reader[];
}

/** The reads that a leader has to answer, its own and those of followers. */
export class LeaderReads {
  /** Reads without a round: they arrived after the last round began, or before this leader committed an entry of its term. */
  waiting: Reader[] = [];
  /** Rounds that a quorum has not answered yet, oldest first. */
  unconfirmed: Round[] = [];
  /** The number of the latest round. Every heartbeat carries it. */
  round = 0;
  /** The reads in `waiting` and `unconfirmed`. */
  count = 0;
}

/** One request to the leader, for all reads of an iteration. `context` is the id that matches it with its answer. */
interface ForwardedRequest {
  readonly context: number;
  readonly tokens: readonly Token[];
  elapsedTicks: number;
}

/** The reads for which a follower asks the leader. */
export class ForwardedReads {
  waiting: Token[] = [];
  sentRequests: ForwardedRequest[] = [];
  count = 0;
  #context: number;

  /** Contexts start at a random number: an answer to a request from before a restart must not match a later request. */
  constructor(random: () => number) {
    this.#context = Math.floor(random() * 2 ** 48);
  }

  nextContext(): number {
    this.#context += 1;
    return this.#context;
  }
}
