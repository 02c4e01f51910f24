/** The messages between servers, and the transport interface that carries them. */
import type { MemberId, Message, SnapshotPoint, Term } from '../raft/index.ts';
import type { OpenAwait, RoutedPacket } from '../../protocol/index.ts';
import type { SnapshotPart } from '../disk/index.ts';

export interface PeerHealth {
  /** The server reaches a leader, and keeps up with the log. */
  readonly serves: boolean;
  /** The peers whose messages arrive, sorted. */
  readonly hears: readonly number[];
  /** Those of them that also get this server's messages. */
  readonly reaches: readonly number[];
  /** Its longest recent disk write, event loop pause or transfer of one message. */
  readonly delayMs: number;
}

/** A span of cluster time that does not count towards the grace periods of sessions. */
export interface GracePause {
  readonly fromMs: number;
  readonly untilMs: number;
}

export const gracePausesMax = 32;

/** The state of the clock for grace periods. */
export interface GraceReading {
  /** The term of the leader that it stems from. */
  readonly term: number;
  /** The cluster time at which the cluster was last known to take agents back. */
  readonly ranAtMs: number;
  /** In order, and at most `gracePausesMax`. The last one may end after `ranAtMs`. */
  readonly pauses: readonly GracePause[];
}

export interface PeerStatus {
  readonly name: string;
  readonly role: string;
  readonly term: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly keys: number;
  readonly connections: number;
  readonly version: string;
  /** The server accepts no agents, and leads only if no other server can. */
  readonly draining?: true;
  /** The server is too busy to take all agents back, so grace periods should pause. */
  readonly holdsSessions?: true;
  /** The newest reading that it knows. */
  readonly graceClock?: GraceReading;
  /** The server's own clock, in milliseconds since 1970. */
  readonly wallTimeMs?: number;
  readonly health?: PeerHealth;
  /** At most 16 warnings for operators. */
  readonly warnings?: readonly string[];
  /** Its own limit on the store's size. */
  readonly storeBytesMax?: number;
  /** When it saved its newest scheduled snapshot, in milliseconds since 1970. */
  readonly backupAtMs?: number;
  /** Of the policy file that it enforces. Absent once policies have been applied. */
  readonly policyDigest?: string;
  /** The members that it would found a cluster with: none if it has `join`. */
  readonly listed?: readonly number[];
}

/** Everything for one peer from one iteration of the server's loop. */
export interface PeerBatch {
  readonly raft: readonly Message[];
  /** Encoded commands for the leader's log, in the sender's order. */
  readonly forward: readonly Uint8Array[];
  /** The term in which the sender believes that the receiver leads. */
  readonly forwardTerm: number;
  /** The sender's estimate of cluster time. Absent if the sender does not know it. */
  readonly clusterTimeMs?: number | undefined;
  /** The sender's own clock, if it does not know cluster time. */
  readonly wallTimeMs?: number | undefined;
  readonly status?: PeerStatus | undefined;
  /** Asks the leader to hand leadership over to this member. */
  readonly transferTo?: MemberId | undefined;
  /** An instruction to drain the receiver or to move its agents. It is unrelated to orders for nodes. */
  readonly agentsOrder?: NumberedOrder | undefined;
  readonly agentsOutcome?: NumberedOutcome | undefined;
  readonly waitsQuestion?: WaitsQuestion | undefined;
  readonly waitsAnswer?: WaitsAnswer | undefined;
  readonly policyQuestion?: PolicyQuestion | undefined;
  readonly policyAnswer?: PolicyAnswer | undefined;
}

/** Policies that are about to be applied. */
export interface PolicyTrial {
  /** Canonical JSON. */
  readonly document: Uint8Array;
  /** A certificate that must still be accepted. `issuer` is the fingerprint of its authority. */
  readonly author?: {
    readonly realm: string;
    readonly issuer: string;
    readonly serial: string;
    /** The addresses of its revocation lists. Not sent to peers, so only the server that received the request compares them. */
    readonly listAddresses?: readonly string[];
  };
}

/** Asks whether the receiver can use the policies. */
export interface PolicyQuestion extends PolicyTrial {
  /** Chosen by the server that asks. */
  readonly id: number;
}

export interface PolicyAnswer {
  readonly id: number;
  /** Why the sender cannot use the policies, or undefined if it can. */
  readonly problem: string | undefined;
}

/** Asks for the receiver's open awaits. */
export interface WaitsQuestion {
  /** Chosen by the server that asks. */
  readonly id: number;
  readonly pattern: string;
  /** The cursor after which the page starts, see `OpenAwaits`. Empty for the first page. */
  readonly after: string;
  readonly limit: number;
}

export interface WaitsAnswer {
  /** The id of the question. */
  readonly id: number;
  readonly awaits: readonly OpenAwait[];
  /** The cursor of the next page, or undefined after the last one. */
  readonly next: string | undefined;
}

export interface AgentsMove {
  /** Where the agents should go. Empty: to any other server. */
  readonly endpoint: string;
  /** How many agents should go there. */
  readonly agents: number;
}

/** What an operator wants a server to do with its agents. */
export type AgentsOrder =
  /** Refuse new agents, move the connected ones, and do not lead. Without `graceMs`, the server chooses the grace period. */
  | { readonly kind: 'drain'; readonly graceMs?: number }
  /** Accept agents again. */
  | { readonly kind: 'admit' }
  | { readonly kind: 'move'; readonly graceMs: number; readonly moves: readonly AgentsMove[] };

export interface AgentsOutcome {
  /** Why the order is not carried out; undefined if it is. */
  readonly refusal: string | undefined;
  /** How many agents the server has. After a move: how many of them are being moved. */
  readonly agents: number;
  readonly graceMs: number;
  readonly leader: number | undefined;
}

export interface NumberedOrder {
  /** Chosen by the server that gives the order, which repeats the order with this number until it hears the outcome. */
  readonly id: number;
  readonly order: AgentsOrder;
}

export interface NumberedOutcome {
  readonly id: number;
  readonly outcome: AgentsOutcome;
}

/** How a server is reached by its peers. While one member replaces another, both may have the same name. */
export interface PeerAddress {
  readonly id: MemberId;
  /** The CN of its certificate. */
  readonly name: string;
  /** 'host:port' or '[IPv6]:port'. */
  readonly address: string;
}

/** `term` and `lastIndex` are what a server's disk held when the server started. All of it was durable. */
export interface PeerLogStatus {
  readonly term: number;
  /** The index of the last log entry. */
  readonly lastIndex: number;
  /** The server started with an empty log, and counts itself among the founders of a cluster. */
  readonly founds?: boolean;
  /** Tells clusters with the same id apart. */
  readonly foundingId?: string;
}

/** What a server says about itself when it opens a link. */
export interface PeerPresence {
  /** A number for the life of the server's process, which grows with each start (`makeIncarnation` in `store/server`). */
  readonly incarnation: number;
  readonly diskId: Uint8Array;
  readonly status: PeerLogStatus;
  /** The earlier incarnations of the server's disk, oldest first, at most `lineageMax`. If there were more, some are left out. */
  readonly lineage: readonly number[];
  /**
   * For a receiver that does not know this server yet. The name comes from the verified certificate; the address is only
   * what the server claims.
   */
  readonly introduction: { readonly name: string; readonly address: string };
}

/** Why a peer may not take part. */
export interface PeerRefusal {
  readonly reason: string;
  /** The peer has been removed from the cluster and will never be let in again. */
  readonly removed: boolean;
  /** The peer's disk certainly lacks something that the peer has acknowledged. It will never be let in with this disk. */
  readonly outdated?: true;
  /** The peer has another founding id. */
  readonly secondCluster?: true;
  /** The refusing server has committed entries, so the peer must not found a cluster. */
  readonly hasHistory?: true;
  /** The peer's release cannot work beside this one. The transport finds that out itself, so it is not part of any frame. */
  readonly isTooOld?: true;
}

/**
 * Decides whether a peer may take part; `undefined` means yes. It is also asked about peers that are not in the list of
 * members. To let one of those in, it must call `setMembers` with the peer before it returns.
 */
export type AcceptPeer = (member: MemberId, presence: PeerPresence) => PeerRefusal | undefined;

export interface SnapshotStreamPart {
  /** The leader's term when it began to send the snapshot. */
  readonly term: Term;
  readonly point: SnapshotPoint;
  readonly part: SnapshotPart;
}

/** How the transport reports to the server. All methods return at once. */
export interface PeerEvents {
  /** `incarnation` is the sender's. */
  received(from: MemberId, incarnation: number, batch: PeerBatch): void;
  /**
   * The link to the peer is up. Everything that was sent on an earlier link may be lost. `version` is the protocol
   * version of the link.
   */
  connected(peer: MemberId, version: number): void;
  /** The peer has refused a link of this server, has closed it without a reason, or is too old for one. The transport keeps trying. */
  refused(peer: MemberId, refusal: PeerRefusal): void;
  disconnected(peer: MemberId): void;
  /**
   * The peer's process has ended: the links in both directions are closed, and its port refuses connections. Reported at
   * most once after each `connected`. A peer that only does not answer may still be reachable for others, so nothing is
   * reported for it.
   */
  ended(peer: MemberId): void;
  /**
   * A part of a batch has arrived from the peer (`in`), or at the peer (`out`). It is repeated while large batches are under way, because
   * heartbeats cannot overtake them.
   */
  transferring(peer: MemberId, direction: 'in' | 'out'): void;
  /** One part of a snapshot. The next part is read when the promise resolves. If it rejects, the snapshot is refused. */
  snapshotPart(from: MemberId, stream: SnapshotStreamPart): Promise<void>;
  streamPacket(from: MemberId, packet: RoutedPacket): void;
  /** Stream packets from or to the peer may have been lost. No later ones arrive before this call. */
  streamsLost(peer: MemberId): void;
}

/** Carries batches and snapshots to the peers: over TLS in production, in memory in tests and in the simulation. */
export interface PeerTransport {
  start(events: PeerEvents): Promise<void>;
  /**
   * Replaces the list of members; this server's own entry is ignored. Links with servers that are no longer in the list
   * are closed, and new members are dialled. A new address is used for the next attempt. For each link that stays open,
   * `AcceptPeer` is asked again.
   */
  setMembers(members: readonly PeerAddress[]): void;
  /** Returns false, and drops the batch, if the link is down or its buffer is full. */
  send(to: MemberId, batch: PeerBatch): boolean;
  /** Discards the batches that have not arrived yet, by breaking the links on which this server sends. They are opened again. */
  resetLinks(): void;
  /**
   * Sends a snapshot on a link of its own, and reads its parts as fast as the receiver takes them. Resolves when the
   * receiver has taken the last part. Rejects if the link breaks or the receiver refuses the snapshot.
   */
  sendSnapshot(to: MemberId, term: Term, source: SnapshotSource): Promise<void>;
  /** Sends on a link that is only for streams. Returns false if the packet was dropped. */
  sendStream(to: MemberId, packet: RoutedPacket): boolean;
  /** Closes the links for streams in both directions, so that the peer gets `streamsLost`. */
  closeStreams(peer: MemberId): void;
  close(): Promise<void>;
}

export interface SnapshotSource {
  readonly point: SnapshotPoint;
  next(): Promise<SnapshotPart | undefined>;
}
