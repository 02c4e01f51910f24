/** The types of raft: numbers, entries, messages, and the core's inputs and outputs. */

declare const brand: unique symbol;
type Branded<Name> = number & { readonly [brand]: Name };

/** 0 before the first election. */
export type Term = Branded<'Term'>;
/** 1 for the first entry; 0 means "before the log". */
export type LogIndex = Branded<'LogIndex'>;
/** 1, 2, 3, …: Raft's number for a server. Never used again for another server. */
export type MemberId = Branded<'MemberId'>;
/** The caller chooses a token for each proposal, read and change. It comes back in `reads` or `dropped`. */
export type Token = number;

const checked = (what: string, value: number, least: number): number => {
  if (!Number.isSafeInteger(value) || value < least) {
    throw new RangeError(`${what} must be a safe integer of at least ${least}, got ${value}`);
  }
  return value;
};
export const asTerm = (value: number): Term => checked('a term', value, 0) as Term;
export const asLogIndex = (value: number): LogIndex => checked('a log index', value, 0) as LogIndex;
export const asMemberId = (value: number): MemberId => checked('a member id', value, 1) as MemberId;

/** A leader appends an `empty` entry when it begins to lead, and after each change of members (membership.ts). */
export type EntryKind = 'empty' | 'commands' | 'configuration';

export interface Entry {
  readonly term: Term;
  readonly index: LogIndex;
  readonly kind: EntryKind;
  /** Opaque to raft. */
  readonly payload: Uint8Array;
}

/** Has to be on disk before any message that depends on it leaves (Raft paper §5). */
export interface HardState {
  readonly term: Term;
  /** The member that got this member's vote in `term`. */
  readonly vote: MemberId | undefined;
  /** May be behind the real commit index, never ahead of it. */
  readonly commit: LogIndex;
}

/** The members. The lists are sorted. Outside of a joint change `votersOutgoing` and `learnersNext` are empty. */
export interface Configuration {
  readonly voters: readonly MemberId[];
  /** In a joint change: the old voters, whose majority is needed too. */
  readonly votersOutgoing: readonly MemberId[];
  /** Members that get the log but do not vote. */
  readonly learners: readonly MemberId[];
  /** In a joint change: outgoing voters that become learners when it ends. */
  readonly learnersNext: readonly MemberId[];
  /** Whether the leader ends the joint change by itself. */
  readonly autoLeave: boolean;
}

/** A snapshot of the state replaces the log up to and including this entry. */
export interface SnapshotPoint {
  readonly index: LogIndex;
  readonly term: Term;
  readonly configuration: Configuration;
}

/** `term` is the sender's present term, even in a pre-vote, which is about `campaignTerm`. */
export type Message = { readonly from: MemberId; readonly to: MemberId; readonly term: Term } & MessageBody;

export type MessageOf<Kind extends Message['kind']> = Extract<Message, { readonly kind: Kind }>;

export type MessageBody =
  | {
      readonly kind: 'pre_vote_request';
      /** The term that the sender would campaign in. */
      readonly campaignTerm: Term;
      readonly lastIndex: LogIndex;
      readonly lastTerm: Term;
    }
  | { readonly kind: 'pre_vote_response'; readonly campaignTerm: Term; readonly granted: boolean }
  | {
      readonly kind: 'vote_request';
      readonly lastIndex: LogIndex;
      readonly lastTerm: Term;
      /** Whether the present leader asked for this campaign. Then members support it although they still hear the leader. */
      readonly transfer: boolean;
    }
  | { readonly kind: 'vote_response'; readonly granted: boolean }
  | {
      readonly kind: 'append_request';
      readonly previousIndex: LogIndex;
      readonly previousTerm: Term;
      readonly commit: LogIndex;
      /** The entries that follow `previousIndex`, without a gap. */
      readonly entries: readonly Entry[];
      /** With the log's first entry: the voters before it, which no entry names. Empty if the leader joined later. For the `found` input. */
      readonly founders?: readonly MemberId[];
    }
  | {
      readonly kind: 'append_response';
      readonly outcome:
        | {
            readonly accepted: true;
            /** The sender has the leader's log on disk up to here. */
            readonly matchIndex: LogIndex;
          }
        | {
            readonly accepted: false;
            /** The previousIndex that did not match. */
            readonly rejectedIndex: LogIndex;
            /** The last index at which the two logs may still agree, and the sender's term there. */
            readonly hintIndex: LogIndex;
            readonly hintTerm: Term;
          };
    }
  | {
      readonly kind: 'heartbeat_request';
      readonly commit: LogIndex;
      /** Echoed in the response. Once a quorum has echoed a round, the leader may answer the reads that were waiting for it. */
      readonly readRound: number;
      /** Configurations up to this index are settled (see `changeSettled`). 0: the leader does not know yet. */
      readonly settledTo: LogIndex;
      /** The receiver may save itself the answer, because the leader would learn nothing from it. */
      readonly needsNoAnswer: boolean;
    }
  | { readonly kind: 'heartbeat_response'; readonly readRound: number }
  /** Sent by the server (not the core) after it has streamed the whole snapshot, which the receiver's storage has staged. */
  | { readonly kind: 'install_snapshot'; readonly snapshot: SnapshotPoint }
  /** A follower asks the leader for a read index. `context` matches the response to the request. */
  | { readonly kind: 'read_request'; readonly context: number }
  | {
      readonly kind: 'read_response';
      readonly context: number;
      /** undefined: the leader refused, ask again. */
      readonly index: LogIndex | undefined;
    }
  /** Transfers the leadership: the receiver campaigns at once. */
  | { readonly kind: 'timeout_now' };

export interface Proposal {
  readonly token: Token;
  readonly payload: Uint8Array;
}

export type Input =
  /** One unit of time. */
  | { readonly kind: 'tick' }
  /** Campaign now, whatever the timer says. */
  | { readonly kind: 'campaign' }
  /** Sets the voters at index 0 of an empty log; with none, the member only follows. The caller saves them with the first entry. */
  | { readonly kind: 'found'; readonly founders: readonly MemberId[] }
  | { readonly kind: 'message'; readonly message: Message }
  /** A leader appends the proposals in order. Any other member drops (and reports) them. */
  | { readonly kind: 'propose'; readonly proposals: readonly Proposal[] }
  /** Works on every member: a follower asks the leader. */
  | { readonly kind: 'read_index'; readonly token: Token }
  | { readonly kind: 'transfer_leader'; readonly target: MemberId }
  /** A reluctant member campaigns only after several election timeouts without a leader. Not kept on disk. */
  | { readonly kind: 'reluctance'; readonly reluctant: boolean }
  /**
   * Makes these the members. If more than one voter changes, that takes a joint change, which the leader ends by itself.
   * Dropped (and reported) if this member does not lead, or cannot begin a change at present. The lists need not be sorted.
   * No member may be in both.
   */
  | {
      readonly kind: 'change_configuration';
      readonly token: Token;
      readonly voters: readonly MemberId[];
      readonly learners: readonly MemberId[];
    }
  /** The write with this sequence, and all before it, are on disk. */
  | { readonly kind: 'persisted'; readonly sequence: number }
  /** The state machine has applied all up to this index. */
  | { readonly kind: 'applied'; readonly index: LogIndex }
  /** Forget the log up to and including this index (at most the applied one). */
  | { readonly kind: 'compact'; readonly index: LogIndex }
  /** A message to this peer could not be sent. */
  | { readonly kind: 'unreachable'; readonly peer: MemberId }
  /** The process of this peer seems to have ended. If it was the leader, the cluster needs a new one. */
  | { readonly kind: 'process_ended'; readonly peer: MemberId }
  /** A part of a large message has arrived from this peer, or at it. */
  | { readonly kind: 'transferring'; readonly peer: MemberId; readonly direction: 'in' | 'out' }
  /** The stream asked for by `Ready.snapshots` has ended. */
  | { readonly kind: 'snapshot_sent'; readonly peer: MemberId; readonly ok: boolean };

export interface Persist {
  /** 1, 2, 3, …: report it with `persisted` when the write is on disk. */
  readonly sequence: number;
  readonly hardState?: HardState | undefined;
  /** Delete the entries from here on first (in the same atomic write). */
  readonly truncateFrom?: LogIndex | undefined;
  readonly entries: readonly Entry[];
  /** Activate the staged snapshot for this point in the same atomic write, and delete the whole log. */
  readonly snapshot?: SnapshotPoint | undefined;
  /** false if only the commit index moved, which may be lost in a crash. */
  readonly mustSync: boolean;
  /** Messages to send once this write is on disk. */
  readonly afterDurable: readonly Message[];
}

export type DropReason =
  | 'not_leader'
  | 'no_leader'
  | 'transferring'
  | 'too_much_uncommitted'
  | 'too_many_reads'
  | 'lost_leadership'
  /** A change of the configuration: an earlier change is not finished. */
  | 'change_pending'
  /** A change of the configuration: no entry of this leader's term is committed yet. */
  | 'not_ready'
  /** A change of the configuration: a learner that should become a voter lacks too much of the log. */
  | 'learner_behind'
  /** A change of the configuration that would leave no voter. */
  | 'no_voters';

export interface Dropped {
  readonly kind: 'proposal' | 'read' | 'change';
  readonly token: Token;
  readonly reason: DropReason;
}

export type Role = 'follower' | 'pre_candidate' | 'candidate' | 'leader';

export interface SoftState {
  readonly role: Role;
  readonly term: Term;
  readonly leader: MemberId | undefined;
}

/** What the caller has to do: all of it, in the order of these fields. */
export interface Ready {
  /** Messages to send now. */
  readonly send: readonly Message[];
  readonly persist?: Persist | undefined;
  /** Entries to apply: committed, and on this member's disk. Answer with `applied`, or discard them if a snapshot is installed first. */
  readonly apply?: { readonly entries: readonly Entry[] } | undefined;
  /** Each read may be answered once `index` has been applied. */
  readonly reads: readonly { readonly token: Token; readonly index: LogIndex }[];
  readonly dropped: readonly Dropped[];
  /** Stream a snapshot to each of these peers. Answer with `snapshot_sent`. */
  readonly snapshots: readonly { readonly to: MemberId; readonly term: Term }[];
  /** This member has stepped down because its messages arrive too late. Discard those that are still queued: they delay the election. */
  readonly isCongested: boolean;
  /** Present if it has changed. */
  readonly soft?: SoftState | undefined;
}

export interface RaftOptions {
  readonly id: MemberId;
  /** As recovered from disk. */
  readonly hardState: HardState;
  readonly snapshot: SnapshotPoint;
  /** The entries on disk. They follow `snapshot.index` without a gap. */
  readonly entries: readonly Entry[];
  /** At least `snapshot.index`. If the stored commit index is lower than this, it is raised to it. */
  readonly applied: LogIndex;
  /** Uniform in [0, 1). */
  readonly random: () => number;
  /** A member campaigns after n to 2n ticks without hearing a leader, drawn at random each time. This is n. Default 10. */
  readonly electionTicks?: number;
  /** Ticks between two heartbeats. Default 1. */
  readonly heartbeatTicks?: number;
  /** Append messages in flight to one peer. Default 256. */
  readonly inflightMessagesMax?: number;
  /** Payload in flight to one peer. Default 8 MiB. */
  readonly inflightBytesMax?: number;
  /** Payload in one append message. A larger entry travels alone. Default 1 MiB. */
  readonly appendBytesMax?: number;
  /** Uncommitted payload. Proposals beyond it are dropped, unless nothing is uncommitted. Default 64 MiB. */
  readonly uncommittedBytesMax?: number;
  /** Payload in one `Ready.apply`. Default 4 MiB. */
  readonly applyBytesMax?: number;
  /** Reads waiting for confirmation. Default 10,000. */
  readonly pendingReadsMax?: number;
  /** Entries that a learner may lack when it becomes a voter. Default 1000. */
  readonly promotionLagMax?: number;
}

export interface PeerProgress {
  readonly id: MemberId;
  readonly state: 'probe' | 'replicate' | 'snapshot';
  readonly match: LogIndex;
  readonly next: LogIndex;
  readonly recentlyActive: boolean;
  readonly inflightMessages: number;
  readonly inflightBytes: number;
}

export interface RaftStatus {
  readonly id: MemberId;
  readonly role: Role;
  readonly term: Term;
  readonly vote: MemberId | undefined;
  readonly leader: MemberId | undefined;
  readonly commit: LogIndex;
  readonly applied: LogIndex;
  /** The last entry on this member's disk. */
  readonly durable: LogIndex;
  readonly lastIndex: LogIndex;
  readonly firstIndex: LogIndex;
  /** Payload bytes of the entries kept in memory. */
  readonly logBytes: number;
  readonly uncommittedBytes: number;
  /**
   * The configuration in force: as of the last applied entry. On a server that waits to be added it is the first one in its
   * log, if there is one yet, committed or not.
   */
  readonly configuration: Configuration;
  /** A change is not finished: a configuration entry is not applied yet, or is a joint one. Another change is refused. */
  readonly changePending: boolean;
  /**
   * `configuration` is not joint, and a quorum has on disk that it is committed. Before that, a removed member may still be
   * needed for an election. A follower learns it from the leader's heartbeats.
   */
  readonly changeSettled: boolean;
  readonly transferTarget: MemberId | undefined;
  /** On a leader: one for each other member, sorted by id. Empty elsewhere. */
  readonly progress: readonly PeerProgress[];
}
