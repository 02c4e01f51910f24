/**
 * The state of one Raft member, which the code for elections, replication and membership shares. Nothing outside of this folder sees it.
 *
 * Raft does no I/O. It hands disk writes out to its caller, each with a sequence number, and is told when they are on disk.
 */

import { isVoter } from './configuration.ts';
import type { Log } from './log.ts';
import type { Outbox } from './outbox.ts';
import type { Progress } from './progress.ts';
import type { Settings } from './settings.ts';
import { asLogIndex } from './types.ts';
import type {
  Configuration,
  HardState,
  LogIndex,
  MemberId,
  Message,
  MessageBody,
  Role,
  SnapshotPoint,
  Term,
} from './types.ts';
import type { ForwardedReads, LeaderReads } from './pending-reads.ts';

/** A transfer of leadership that is in progress. */
interface Transfer {
  readonly target: MemberId;
  elapsedTicks: number;
  /** Whether the target was sent `timeout_now`, which asks it to campaign. */
  asked: boolean;
}

/** What a leader keeps. Exists exactly while this member leads. */
export interface Leadership {
  /** All other members, sorted. */
  peers: readonly Progress[];
  readonly reads: LeaderReads;
  /** The rounds of heartbeats that the last checks of the quorum have started, oldest first. */
  readonly checkedRounds: number[];
  heartbeatElapsed: number;
  transfer: Transfer | undefined;
  /** Undefined until the current configuration's seal (membership.ts) is appended. */
  sealIndex: LogIndex | undefined;
}

/** A snapshot that this member received. The old log stays in force until the snapshot is on disk. */
export interface PendingSnapshot {
  readonly snapshot: SnapshotPoint;
  /** The write that contains the snapshot; undefined: not handed out yet. */
  sequence: number | undefined;
}

export interface CoreStart {
  readonly id: MemberId;
  readonly settings: Settings;
  readonly random: () => number;
  readonly log: Log;
  readonly outbox: Outbox;
  readonly forwardedReads: ForwardedReads;
  readonly baseConfiguration: Configuration;
  readonly configuration: Configuration;
  readonly term: Term;
  readonly vote: MemberId | undefined;
}

/** In place of a write's sequence number: there is no write to wait for. */
const noPendingWrite = 0;

export class Core {
  readonly id: MemberId;
  readonly settings: Settings;
  readonly log: Log;
  readonly outbox: Outbox;
  readonly forwardedReads: ForwardedReads;
  readonly #random: () => number;

  /** The configuration at the log's base, which is the last compacted entry. */
  baseConfiguration: Configuration;
  /** The configuration in force: as of the last applied entry. Only `switchConfiguration` changes it. */
  configuration: Configuration;
  term: Term;
  vote: MemberId | undefined;
  role: Role = 'follower';
  leader: MemberId | undefined;
  leadership: Leadership | undefined;
  pendingSnapshot: PendingSnapshot | undefined;
  /** The index up to which a leader has reported the configurations as settled: a quorum has recorded their commit on disk. */
  settledTo = asLogIndex(0);
  /** The answers to the present pre-vote. */
  readonly preVotes = new Map<MemberId, boolean>();
  /** The answers to this member's candidacy in the present term. They outlast a pre-vote for the next term. */
  readonly votes = new Map<MemberId, boolean>();
  /** Counts up while this member writes its vote, and down afterwards, while the others may still be writing theirs. */
  voteTicks = 0;
  /** Whether the leader asked for the present campaign, to hand over. */
  campaignIsTransfer = false;
  /**
   * Ticks since this member heard the leader, granted a vote or began a campaign. On a leader: since it last checked that
   * a quorum answers.
   */
  electionElapsed = 0;
  /** How many election timeouts this member has let pass without campaigning, since it last heard a leader. */
  timeoutsWithoutCampaign = 0;
  /**
   * This member has acknowledged the log up to `acknowledgedIndex` to the leader of `acknowledgedTerm`, or will do so once
   * the entries are on disk.
   */
  acknowledgedTerm = 0;
  acknowledgedIndex = 0;
  /** Whether this member should lead only if no other member can. */
  reluctant = false;
  electionTimeout: number;

  constructor(start: CoreStart) {
    this.id = start.id;
    this.settings = start.settings;
    this.#random = start.random;
    this.log = start.log;
    this.outbox = start.outbox;
    this.forwardedReads = start.forwardedReads;
    this.baseConfiguration = start.baseConfiguration;
    this.configuration = start.configuration;
    this.term = start.term;
    this.vote = start.vote;
    this.electionTimeout = this.#drawTimeout();
  }

  get hardState(): HardState {
    return { term: this.term, vote: this.vote, commit: this.log.commit };
  }

  get isVoter(): boolean {
    return isVoter(this.configuration, this.id);
  }

  /**
   * Whether this leader is about to step down, because it hands over to another member or is no longer a voter. It then
   * accepts no new proposals.
   */
  get isHandingOver(): boolean {
    return this.leadership !== undefined && (this.leadership.transfer !== undefined || !this.isVoter);
  }

  /** Whether the current term and vote are on this member's disk. */
  get hardStateIsDurable(): boolean {
    return this.outbox.writeSequenceOfHardState(this.term, this.vote) === noPendingWrite;
  }

  progressOf(id: MemberId): Progress | undefined {
    return this.leadership?.peers.find((peer) => peer.id === id);
  }

  restartElectionTimer(): void {
    this.electionElapsed = 0;
    this.electionTimeout = this.#drawTimeout();
  }

  /**
   * Schedules the next attempt, in case this campaign fails: votes may be split, or a voter may still believe that the leader is alive.
   * Half the usual timeout is enough, because by then there is no leader that a campaign could disturb.
   */
  startCampaignTimer(): void {
    this.electionElapsed = 0;
    this.electionTimeout = Math.max(1, Math.ceil(this.#drawTimeout() / 2));
  }

  /** The message leaves as soon as this member's term and vote are on disk. */
  send(to: MemberId, body: MessageBody): void {
    this.#post(to, body, noPendingWrite);
  }

  /** Like `send`, but the message also waits until the log is on disk up to `index`. */
  sendWhenDurable(to: MemberId, body: MessageBody, index: LogIndex): void {
    this.#post(to, body, this.log.writeSequenceOf(index, this.outbox.nextSequence));
  }

  /** Like `send`, but the message also waits for the write with this sequence number. */
  sendAfterWrite(to: MemberId, body: MessageBody, sequence: number): void {
    this.#post(to, body, sequence);
  }

  /** `sequence` is the write that the message waits for. It always waits for the term and vote, too. */
  #post(to: MemberId, body: MessageBody, sequence: number): void {
    const message: Message = { from: this.id, to, term: this.term, ...body };
    this.outbox.post(message, Math.max(sequence, this.outbox.writeSequenceOfHardState(this.term, this.vote)));
  }

  /** Random, so that members seldom campaign at the same time (Raft paper §9.3). */
  #drawTimeout(): number {
    const { electionTicks } = this.settings;
    return electionTicks + Math.floor(this.#random() * electionTicks);
  }
}
