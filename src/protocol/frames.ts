/**
 * Frames as plain data: what the codecs encode, and what they decode. A decoded frame has passed every check that needs
 * no knowledge of the state: ids, keys, sizes, enums, durations and counts are within their limits.
 *
 * A frame is one WebSocket message. A client starts with `Hello` and sends requests. A server starts with `Welcome`, and sends answers and
 * pushes (the changes for subscriptions). A `member` is a server of the cluster, or its id. The `epoch` changes when the cluster is
 * restored from a snapshot. A level is a minor version of the protocol: a client gets only the fields of its level and of lower ones.
 */
import type { Failure } from './errors.ts';
import type { Revocation } from './scopes/index.ts';
import type { Change, Future, Operation, Position, WriteResult } from './futures.ts';
import type { StreamPacket } from './stream-packets.ts';

export interface Hello {
  readonly clientName: string;
  readonly clientVersion: string;
  /** A JWT, for a client without a certificate, or for claims that its certificate does not have. */
  readonly token?: string;
}

export type SubscriptionStart =
  /** First the present state, then the changes. */
  | { readonly kind: 'present_state' }
  | { readonly kind: 'only_new' }
  | { readonly kind: 'after'; readonly position: Position };

export type RequestBody =
  /** `session` is 16 bytes, as 32 lower-case hex digits. */
  | {
      readonly kind: 'open_session';
      readonly session: string;
      readonly graceMs: number;
      readonly resume: boolean;
    }
  | { readonly kind: 'close_session' }
  | {
      readonly kind: 'write';
      /** The write's number in its session, by which a retry is recognised. */
      readonly sequence: number;
      /** The client has the answers to all lower sequence numbers, so the cluster may forget them. */
      readonly answeredBelow: number;
      readonly operations: readonly Operation[];
    }
  | { readonly kind: 'get'; readonly key: string; readonly stale: boolean }
  | {
      readonly kind: 'list';
      readonly pattern: string;
      /** Only keys after this one; '' for all. */
      readonly after: string;
      readonly limit: number;
      readonly values: boolean;
      readonly stale: boolean;
    }
  | {
      readonly kind: 'await';
      /** Sets of keys. An alternative is complete when all its keys are resolved. Empty if there is a pattern. */
      readonly alternatives: readonly (readonly string[])[];
      readonly leastGeneration?: number;
      /** How many alternatives must be complete, or how many keys of the pattern. Default: 1. */
      readonly atLeast?: number;
      readonly pattern?: string;
    }
  /** Lists the open awaits for matching keys, on all servers. `after` is the previous page's `next`, or '' for the first page. */
  | { readonly kind: 'waits'; readonly pattern: string; readonly after: string; readonly limit: number }
  | { readonly kind: 'subscribe'; readonly patterns: readonly string[]; readonly start: SubscriptionStart }
  | { readonly kind: 'cancel'; readonly request: number }
  /** A newer token of the same principal. */
  | { readonly kind: 'authenticate'; readonly token: string }
  /** With `session`, the answer also tells whether that session has a connection. */
  | { readonly kind: 'clock'; readonly session?: string }
  | { readonly kind: 'status' }
  | { readonly kind: 'member_list' }
  | {
      readonly kind: 'member_add';
      /** The CN of the new server's certificate. */
      readonly name: string;
      /** 'host:port'. */
      readonly peersAddress: string;
      /** wss://host:port. */
      readonly agentsUrl: string;
      /** The new server takes this member's place as a voter. Absent: it becomes a learner. */
      readonly replaces?: number;
    }
  /** Makes a learner a voter. Refused while the learner is behind. */
  | { readonly kind: 'member_promote'; readonly member: number }
  | { readonly kind: 'member_remove'; readonly member: number }
  /** `member` absent: the most up-to-date server becomes the leader. */
  | { readonly kind: 'transfer_leader'; readonly member?: number }
  /** Moves a server's agents to other servers within `graceMs`, which the server chooses by default. `end` stops the drain instead. */
  | {
      readonly kind: 'drain_server';
      readonly member: number;
      readonly graceMs?: number;
      readonly end: boolean;
    }
  | { readonly kind: 'rebalance'; readonly graceMs?: number }
  /** `snapshot` absent: opens a new snapshot; `part` is then 0. */
  /** `stale`: without a leader, the server's own state will do. Since level 16. */
  | {
      readonly kind: 'snapshot_read';
      readonly snapshot?: number;
      readonly part: number;
      readonly stale?: boolean;
    }
  | {
      readonly kind: 'acl_apply';
      /** A policy document as JSON. The codecs check only its size. */
      readonly document: Uint8Array;
      /** Apply only if the present policies have this revision; 0: if none have been applied yet. */
      readonly ifRevision?: number;
      /** Apply even if the requester could then no longer change policies. */
      readonly force: boolean;
    }
  | { readonly kind: 'acl_get' }
  /** What the client itself may do. */
  | { readonly kind: 'rights' }
  /** What a principal of the client's realm may do. `extensions`: those of its certificate, by OID. */
  | {
      readonly kind: 'rights_of';
      readonly name: string;
      readonly extensions: Readonly<Record<string, string>>;
    }
  /** `untilMs` (since 1970) absent: the revocation never ends. */
  | { readonly kind: 'acl_revoke'; readonly revocation: Revocation; readonly untilMs?: number }
  | { readonly kind: 'acl_restore'; readonly revocation: Revocation };

export interface Request {
  readonly id: number;
  /** How long the server may take. Absent: no limit. */
  readonly timeoutMs?: number;
  readonly body: RequestBody;
}

/** A request that was malformed, but has an id, so the error can be sent as its answer. */
export interface RefusedRequest {
  readonly id: number;
  readonly refused: Failure;
}

/** What a client sends. */
export interface ClientFrame {
  readonly hello?: Hello;
  readonly requests: readonly Request[];
  readonly streams?: readonly StreamPacket[];
}

/** A client's frame as the server decodes it. */
export interface ReceivedClientFrame {
  readonly hello?: Hello;
  readonly requests: readonly (Request | RefusedRequest)[];
  readonly streams?: readonly StreamPacket[];
}

export interface MemberStatus {
  readonly id: number;
  readonly name: string;
  readonly role: string;
  readonly term: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly keys: number;
  readonly connections: number;
  readonly agentsUrl: string;
  readonly version: string;
  /** How old these figures are. Undefined: the server that answers has never heard from this member. */
  readonly heardMsAgo: number | undefined;
  /** Log entries behind the leader's commit index. */
  readonly lag: number;
  /** It takes no agents, and does not lead if another server can. */
  readonly draining?: true;
  /** Problems that need an operator's attention, such as a certificate that expires soon. */
  readonly warnings?: readonly string[];
  /** When it saved its newest scheduled snapshot, in milliseconds since 1970. */
  readonly backupAtMs?: number;
}

/** Begins the warning of a server that cannot serve agents. */
export const notReadyPrefix = 'not ready: ';

/** Begins the warning of a running server that has found damage on its disk. */
export const damagedPrefix = 'its data directory is damaged, but its memory is intact: ';

export interface ClusterStatus {
  readonly clusterId: string;
  readonly epoch: number;
  readonly revision: number;
  /** The server that answers. */
  readonly serverId: number;
  readonly members: readonly MemberStatus[];
}

/** A server, and its role in the cluster. */
export interface Member {
  readonly id: number;
  readonly name: string;
  readonly peersAddress: string;
  readonly agentsUrl: string;
  /** Its current role. A `joining` server does not vote yet. A `leaving` one votes until the membership change is complete. */
  readonly standing: 'voter' | 'learner' | 'joining' | 'leaving';
  /** The role that was requested for it. */
  readonly wanted: 'voter' | 'learner' | 'removed';
  /** The server that answers has heard from it lately. */
  readonly reachable: boolean;
  /** Log entries behind the commit index, when last heard from. */
  readonly lag: number;
  /** It has started at least once since it became a member. */
  readonly joined: boolean;
  /** It takes no agents, and does not lead if another server can. */
  readonly draining?: true;
}

export interface MemberList {
  /** Sorted by id. */
  readonly members: readonly Member[];
  /** A change of members is not finished. It continues as soon as a majority can agree on it. */
  readonly changePending: boolean;
  /** Undefined: not known. */
  readonly leader: number | undefined;
}

/** The status of a server's drain, which sends its agents to other servers. */
export interface DrainStanding {
  readonly member: number;
  readonly draining: boolean;
  /** How many agents are connected to it, and leave if it is draining. */
  readonly agents: number;
  /** The time over which they leave; 0 if it is not draining. */
  readonly graceMs: number;
  /** Undefined: not known. */
  readonly leader: number | undefined;
}

/** What a rebalance means for one server. */
export interface ServerShare {
  readonly member: number;
  readonly name: string;
  /** How many agents it had before. */
  readonly agents: number;
  /** How many of them are asked to move to another server. */
  readonly moving: number;
  /** It takes no part, because it is draining or was not heard from lately. */
  readonly leftOut: boolean;
}

export interface Rebalanced {
  /** Sorted by id. */
  readonly servers: readonly ServerShare[];
  readonly graceMs: number;
}

/** One part of a snapshot that a client reads, and which state the snapshot holds. */
export interface SnapshotReadPart {
  readonly snapshot: number;
  readonly part: number;
  /** In the format of the data directory. */
  readonly records: Uint8Array;
  /** CRC-32 of `records`. */
  readonly checksum: number;
  readonly last: boolean;
  /** In the last part: the number of records in the whole snapshot. */
  readonly recordsTotal: number;
  readonly clusterId: string;
  readonly epoch: number;
  readonly revision: number;
  /** Index and term of the last log entry that the snapshot includes. */
  readonly index: number;
  readonly term: number;
  /** How far cluster time is ahead of the servers' clocks; negative if it is behind. Absent below a minute. */
  readonly timeAheadMs?: number;
}

export interface RevocationRecord {
  readonly revocation: Revocation;
  /** The revision at which it was added. */
  readonly revision: number;
  /** Since 1970. Undefined: it never ends. */
  readonly untilMs: number | undefined;
}

/** The policies and revocations of the whole cluster. */
export interface AccessState {
  /** The revision of the policies. 0: none have been applied, so each server uses its policy file. */
  readonly revision: number;
  /** The policy document as canonical JSON; empty if none has been applied. */
  readonly document: Uint8Array;
  /** At revision 0, the answering server's policy file in the same form. Absent if the file is too large to apply. */
  readonly fileDocument?: Uint8Array;
  readonly revocations: readonly RevocationRecord[];
}

/** One alternative of an await, as a reader may see it. */
export interface AwaitedSet {
  readonly keys: readonly string[];
  /** How many more keys it has that the reader may not see. */
  readonly hidden: number;
}

/** An await without an answer. */
export interface OpenAwait {
  /** The server that the client is connected to. */
  readonly member: number;
  readonly server: string;
  readonly principal: string;
  readonly clientName: string;
  /** Cluster time when the server got the await. A client that reconnects sends its awaits again. */
  readonly sinceMs: number;
  readonly alternatives: readonly AwaitedSet[];
  readonly pattern?: string;
  readonly atLeast?: number;
  readonly leastGeneration?: number;
}

/** A server that did not report its open awaits. */
export interface SilentServer {
  readonly member: number;
  readonly name: string;
  /** For people. */
  readonly reason: string;
}

export interface WaitsPage {
  /** A page can be empty although more follow. */
  readonly awaits: readonly OpenAwait[];
  /** Pass it as `after` to get the next page. Undefined: this was the last page. */
  readonly next: string | undefined;
  readonly silent: readonly SilentServer[];
}

export type AnswerBody =
  | { readonly kind: 'failed'; readonly failure: Failure }
  | { readonly kind: 'session_opened' }
  | { readonly kind: 'session_closed' }
  | { readonly kind: 'cancelled' }
  | { readonly kind: 'authenticated'; readonly expiresInMs: number }
  | { readonly kind: 'written'; readonly result: WriteResult }
  | { readonly kind: 'got'; readonly revision: number; readonly future: Future | undefined }
  | {
      readonly kind: 'listed';
      readonly revision: number;
      readonly futures: readonly Future[];
      /** Pass it as `after` to get the next page. Undefined: this was the last page. */
      readonly next: string | undefined;
    }
  /**
   * `futures` are the resolved futures of the alternative with the index `alternative` or, with `atLeast`, of all complete
   * alternatives. If a rejection ended the await, `futures` has only the rejected future.
   */
  | { readonly kind: 'awaited'; readonly alternative: number; readonly futures: readonly Future[] }
  | { readonly kind: 'waits'; readonly page: WaitsPage }
  /** The cluster time at some moment between the request and its answer. */
  /** `revision`: the cluster's, as confirmed by a majority. Since level 13. `restoreFloor`: see agent.proto. Since level 14. */
  | {
      readonly kind: 'clock';
      readonly clusterTimeMs: number;
      readonly revision?: number;
      readonly restoreFloor?: number;
      /** Absent unless the request has named a session that exists, and whose principal has the caller's name. */
      readonly sessionConnected?: boolean;
    }
  /** `reset`: the server cannot continue from the requested position, and sends the present state first. */
  | {
      readonly kind: 'subscribed';
      readonly position: Position;
      readonly reset: boolean;
      /** Level 14. Stands for the sensitive values that the subscription may see. Absent if it sees all. */
      readonly visibility?: string;
    }
  | { readonly kind: 'status'; readonly status: ClusterStatus }
  | { readonly kind: 'members'; readonly list: MemberList }
  | { readonly kind: 'member_changed'; readonly member: number }
  | { readonly kind: 'leader_transferred'; readonly member: number }
  | { readonly kind: 'drained'; readonly standing: DrainStanding }
  | { readonly kind: 'rebalanced'; readonly rebalanced: Rebalanced }
  | { readonly kind: 'snapshot_part'; readonly part: SnapshotReadPart }
  /** `unchanged`: nothing had to be done; `revision` is then that of the last change. */
  | { readonly kind: 'access_changed'; readonly revision: number; readonly unchanged: boolean }
  | { readonly kind: 'access'; readonly access: AccessState };

export interface Answer {
  readonly id: number;
  readonly body: AnswerBody;
}

/** A change and its encoding as an agent.Change message. It is encoded once, for all the frames that carry it. */
export interface SharedChange {
  readonly change: Change;
  readonly encoded: Uint8Array;
}

export interface Push {
  /** The id of the request that made the subscription. */
  readonly subscription: number;
  readonly changes: readonly Change[];
  /** Everything up to this revision has been sent. A new subscription can resume from here. */
  readonly revision: number;
  /** Set once: the initial state has been sent. */
  readonly caughtUp: boolean;
  /**
   * Level 13. The server is in the middle of sending the state of this later revision. After a push without it, the client has exactly the
   * state of `revision`. If it equals `revision`, the client has all keys of that state, but some with a later value.
   */
  readonly catchingUpTo?: number;
  /** Why the subscription is over. */
  readonly ended?: Failure;
}

/** A push as a server sends it. */
export interface SharedPush extends Omit<Push, 'changes'> {
  readonly changes: readonly SharedChange[];
  /** The ids of other subscriptions that get the same changes. The client copies the push for each. Since level 4. */
  readonly also?: readonly number[];
}

export interface ProtocolLimits {
  readonly frameBytesMax: number;
  readonly valueBytesMax: number;
  readonly requestsInFlightMax: number;
  readonly subscriptionsMax: number;
  readonly operationsPerWriteMax: number;
}

export interface Welcome {
  readonly clusterId: string;
  readonly epoch: number;
  readonly revision: number;
  readonly serverId: number;
  readonly serverName: string;
  readonly principal: string;
  readonly limits: ProtocolLimits;
  /** The addresses of all servers for agents. */
  readonly endpoints: readonly string[];
  /**
   * Random, and fixed when the cluster is founded or restored, so it tells clusters with the same id apart. Since level 12. Absent: the
   * server has no data yet, or its stored state has no such id.
   */
  readonly foundingId?: string;
  /** The server's own level. Since level 5. Absent: the server is older, and the client refuses it. */
  readonly level?: number;
  /** The policy variables of the client's identity. Since level 6. */
  readonly variables?: Readonly<Record<string, string>>;
}

/** Asks the client to move to a new connection within `graceMs`. */
export interface Goaway {
  readonly graceMs: number;
  readonly reason: string;
  /** Where to go, the best server first. Since level 2. Absent or empty: to any other server. */
  readonly endpoints?: readonly string[];
  /** The client may come back to this server if no other one takes it. Since level 3. */
  readonly here?: true;
}

interface ServerFrameParts {
  readonly welcome?: Welcome;
  readonly answers: readonly Answer[];
  readonly goaway?: Goaway;
  /** The cluster's revision as the server knows it. Subscriptions that are caught up have seen everything up to it. */
  readonly revision?: number;
  /** The connection's token expires soon. The client should send a newer one with `authenticate`. */
  readonly authExpiring?: { readonly remainingMs: number };
  readonly streams?: readonly StreamPacket[];
  /** The members have changed, and these addresses replace those of the welcome. Never empty. Since level 15. */
  readonly endpoints?: readonly string[];
}

/** What a server sends. */
export interface ServerFrame extends ServerFrameParts {
  readonly pushes: readonly SharedPush[];
}

/** A server's frame as the client decodes it. */
export interface ReceivedServerFrame extends ServerFrameParts {
  readonly pushes: readonly Push[];
}

/**
 * One of the two subprotocols. A decoder throws PROTOCOL_ERROR, with what is wrong, if the whole frame is invalid. What
 * it returns shares no memory with the received bytes, except for large stream records.
 */
export interface FrameCodec {
  readonly subprotocol: 'futurestore.v1.protobuf' | 'futurestore.v1.json';
  /** Frames are binary WebSocket messages, otherwise text messages. */
  readonly binary: boolean;
  encodeClientFrame(frame: ClientFrame): Uint8Array;
  decodeClientFrame(bytes: Uint8Array): ReceivedClientFrame;
  encodeServerFrame(frame: ServerFrame): Uint8Array;
  decodeServerFrame(bytes: Uint8Array): ReceivedServerFrame;
}

/** The WebSocket close codes. After 4000–4499 a client reconnects; after 4500–4999 it must not. */
export const closeCodes = {
  authenticationExpired: 4001,
  noPong: 4008,
  /** The server cannot check at present whether the client is revoked. */
  identityUnavailable: 4011,
  sessionDetached: 4012,
  /** The client may be revoked or replaced, but the server cannot be sure. A new connection settles it. */
  inDoubt: 4013,
  slowConsumer: 4029,
  tooManyConnections: 4031,
  /** From a client: it knows another cluster with this server's cluster id. */
  secondCluster: 4040,
  protocolError: 4500,
  unauthenticated: 4501,
  revoked: 4503,
  helloTimeout: 4010,
  replaced: 4509,
  draining: 4090,
  versionNotSupported: 4526,
  frameTooLarge: 4513,
} as const;

export const mayReconnect = (closeCode: number): boolean => closeCode < 4500 || closeCode > 4999;
