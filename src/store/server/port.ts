/**
 * The interface between a server's loop and its gateways, which hold the agents' connections. It consists of plain messages in batches,
 * so a gateway can run on another thread. A gateway has decoded, checked and authorised everything that it passes to the server.
 *
 * A gateway sends requests and notices, and the server sends events. A push is a batch of changes for a subscription. A `Subject` is a
 * client's principal together with its credential.
 */
import type {
  AnswerBody,
  Failure,
  RequestOf,
  RequestWith,
  RoutedPacket,
  SharedChange,
} from '../../protocol/index.ts';
import type { AgentsMove, PolicyTrial } from '../peers/index.ts';
import type { PolicyDocument, Revocation } from '../../protocol/scopes/index.ts';
import type { Subject } from '../state/index.ts';

/** A gateway's own number for one of its connections. It is never used again while the server runs. */
export type ConnectionId = number;

interface RequestNumbers {
  readonly connection: ConnectionId;
  /** The client's request id. */
  readonly request: number;
  /** Absent if there is no limit. */
  readonly timeoutMs?: number;
}

interface SessionOfPrincipal {
  readonly session: string;
  readonly principal: string;
}

/** A client's request, with the fields that its gateway adds. */
export type GatewayRequest = RequestNumbers & (SessionRequest | WriteRequest | ReadRequest | AdminRequest);

type SessionRequest =
  | (SessionOfPrincipal & {
      readonly kind: 'session_open';
      readonly graceMs: number;
      readonly resume: boolean;
      /** Everything about the connection that policies and revocations use. */
      readonly subject: Subject;
    })
  | (SessionOfPrincipal & { readonly kind: 'session_close' });

type WriteRequest = SessionOfPrincipal &
  RequestOf<'write'> & {
    /** The writer's identity, if the write has a key whose value is stored together with its author. */
    readonly author?: string;
    /** Set if the policies deny the write. The server logs only this, so that a retry gets the same answer. */
    readonly refusal?: Failure;
    /** Only from the orchestrator: its own upkeep, which needs no permission once all servers know this field. */
    readonly byServer?: true;
  };

/** `RequestOf` selects the protocol's requests by kind, and `RequestWith` by their effect, such as 'read'. */
type ReadRequest =
  /** The server searches only `within`: a pattern that covers the requested one, and matches only keys that the agent may see. */
  | (RequestOf<'list' | 'await'> & { readonly within?: string })
  /** `within` has one element for each pattern, as for `list`. '' means that all keys may be searched. */
  | (RequestOf<'subscribe'> & { readonly within?: readonly string[] })
  /** `principal` is set if the request asks about a session. */
  | (RequestOf<'clock'> & { readonly principal?: string })
  /** All other reads, except those about rights, which the gateway answers itself. */
  | Exclude<RequestWith<'read'>, RequestOf<'list' | 'await' | 'clock' | 'rights' | 'rights_of'>>;

type AdminRequest =
  /** Instructions to servers that need no log entry: transfer leadership, drain, rebalance. */
  | RequestWith<'order'>
  /** Changes of members and revocations. `by` is the requester. */
  | (Exclude<RequestWith<'change'>, RequestOf<'acl_apply'>> & { readonly by: Subject })
  | ApplyPoliciesRequest;

/** New policies, already validated. `PolicyTrial` has them as canonical JSON. */
type ApplyPoliciesRequest = Omit<RequestOf<'acl_apply'>, 'force'> &
  PolicyTrial & {
    readonly by: Subject;
    /** The request was made on the server's own machine, and needs no permission. */
    readonly byServer?: true;
  };

/** What a gateway tells the server about its connections. */
export type GatewayNotice =
  /** The request or subscription is over. The gateway has answered it by itself. */
  | { readonly kind: 'cancel'; readonly connection: ConnectionId; readonly request: number }
  /** The connection's socket has taken this many bytes of pushes, which makes room for the same number of new bytes. */
  | { readonly kind: 'delivered'; readonly connection: ConnectionId; readonly bytes: number }
  /** The connection has presented a new credential, which applies to its session from now on. */
  | { readonly kind: 'identified'; readonly connection: ConnectionId; readonly subject: Subject }
  /**
   * The gateway is about to send heartbeats to these connections. The server answers with `progress`: the revision up to which
   * their subscriptions are complete.
   */
  | { readonly kind: 'progress_wanted'; readonly connections: readonly ConnectionId[] }
  /** The answer to `names_wanted`, with the same `question` number. Connections that have ended are left out. */
  | { readonly kind: 'named'; readonly question: number; readonly agents: readonly AgentName[] }
  /** The connection accepts the streams that are addressed to `node`. If `node` is undefined, it has stopped accepting streams. */
  | { readonly kind: 'listening'; readonly connection: ConnectionId; readonly node: string | undefined }
  | StreamMessage
  /** The connections of several principals are being kept waiting for their handshakes. It is repeated while that lasts. */
  | { readonly kind: 'overloaded' }
  /** The client has left, because it knows another cluster with this one's id. */
  | { readonly kind: 'knows_other_cluster'; readonly connection: ConnectionId }
  /** The connection is closed, with all its requests and subscriptions. The grace period of `session` starts. */
  | { readonly kind: 'closed'; readonly connection: ConnectionId; readonly session: string | undefined };

/** What the server sends to a gateway. The order matters. */
export type GatewayEvent =
  /** Sent at a tick if the status has changed. */
  | { readonly kind: 'status'; readonly status: LocalStatus }
  /**
   * The answer to `progress_wanted`. Together with the earlier pushes, all subscriptions of these connections are complete up to
   * this revision. Connections with a subscription that is behind are left out.
   */
  | {
      readonly kind: 'progress';
      readonly connections: readonly ConnectionId[];
      readonly revision: number;
    }
  /** The keys for TLS session tickets: 48 secret bytes, the same on all servers. Sent first, and after each change. */
  | { readonly kind: 'ticket_keys'; readonly keys: Uint8Array }
  /**
   * The policies and revocations as of this revision. Once there is a `document`, the policy file is ignored. The event
   * comes before every answer or push of a later state.
   */
  | {
      readonly kind: 'access';
      readonly revision: number;
      /** Undefined if only revocations were applied. The policy file then still applies. */
      readonly document: PolicyDocument | undefined;
      readonly revocations: readonly Revocation[];
      /** How many of them, at the end of the list, have ended by cluster time, but not by this server's clock. Default: none. */
      readonly endedCount?: number;
      /** How long ago the change was written to the log; Infinity if it came in a snapshot. Absent in a gateway's first event. */
      readonly agoMs?: number;
    }
  /**
   * Sessions that agents opened or resumed at other servers, in log order. If a principal may have only one connection, the gateway closes
   * its older one here. Sessions that a server reattached by itself, without a new connection, are left out.
   */
  | { readonly kind: 'sessions_opened'; readonly sessions: readonly OpenedSession[] }
  /** Another connection took over this connection's session, which is now detached. Repeated until the connection closes. */
  | { readonly kind: 'session_detached'; readonly connection: ConnectionId; readonly session: string }
  /** To list waiters, the server needs the names behind these connections. The gateway answers with `named`. */
  | {
      readonly kind: 'names_wanted';
      readonly question: number;
      readonly connections: readonly ConnectionId[];
    }
  | StreamMessage
  | ConnectionEvent;

/** A packet from or for a connection, with the stream's number on that connection. */
export interface StreamMessage {
  readonly kind: 'stream';
  readonly connection: ConnectionId;
  readonly packet: RoutedPacket;
}

/** Who is behind a connection. */
export interface AgentName {
  readonly connection: ConnectionId;
  readonly principal: string;
  /** The name that the client gave when it connected. */
  readonly clientName: string;
}

export interface OpenedSession {
  readonly session: string;
  readonly principal: string;
  /** How long ago the client asked for the session. Infinity if it did not: its server has attached the session again. */
  readonly agoMs: number;
  /**
   * Set if the server reports the session again later, because it conflicts with an older session at this server. This is the id of that
   * older session. The gateway then closes only that session's connection, and ignores `agoMs`.
   */
  readonly newerThan?: string;
}

export type ConnectionEvent =
  | {
      readonly kind: 'answer';
      readonly connection: ConnectionId;
      readonly request: number;
      readonly body: AnswerBody;
    }
  | {
      readonly kind: 'push';
      readonly connection: ConnectionId;
      /** The id of the subscribe request. */
      readonly subscription: number;
      readonly changes: readonly SharedChange[];
      /** Where the client can resume. */
      readonly revision: number;
      /** True once, in the push that completes the present state. */
      readonly caughtUp: boolean;
      /** See `Push.catchingUpTo`. */
      readonly catchingUpTo?: number;
      /** The number of bytes to return with `delivered`: the length of the encoded changes. */
      readonly bytes: number;
    }
  | {
      readonly kind: 'ended';
      readonly connection: ConnectionId;
      readonly subscription: number;
      readonly failure: Failure;
    };

export interface Gateway {
  /** How many connections the gateway has. */
  readonly connections: number;
  /** Called at most once in an iteration. It must not call the server synchronously, except for `notify`. */
  deliver(events: readonly GatewayEvent[]): void;
}

/**
 * How a server tells its gateways what to do with the agents. Arguments and results are plain data, since gateways may run on
 * other threads. `AgentGateway` has the same methods.
 */
export interface AgentAdmission {
  /** Refuses new agents, and sends the connected ones away within the grace. A second call sends away the remaining agents. */
  drain(graceMs: number): Promise<void>;
  /** Accepts agents again. If that is not possible it rejects, and nothing changes. */
  admit(): Promise<void>;
  /** Asks some agents to go to these endpoints. Resolves with the number of agents that go. */
  sendAway(moves: readonly AgentsMove[], graceMs: number): Promise<number>;
}

/** A gateway's interface to the server. Each gateway has its own. */
export interface GatewayPort {
  /** Every request gets exactly one answer, unless it is cancelled or its connection closes. */
  submit(requests: readonly GatewayRequest[]): void;
  notify(notices: readonly GatewayNotice[]): void;
  /** The status when the gateway was attached. Updates arrive as events. */
  readonly status: LocalStatus;
}

/** What a gateway has to know about its server. */
export interface LocalStatus {
  readonly identity: ServerIdentity;
  /** The revision of this server's state. */
  readonly revision: number;
  /** Set if this server leads. */
  readonly leading?: true;
  /** Set while agents should move to another server. It completes "the server …". */
  readonly redirectReason?: string;
}

export interface ServerIdentity {
  readonly clusterId: string;
  readonly epoch: number;
  /** See `Welcome.foundingId`. */
  readonly foundingId?: string | undefined;
  readonly serverId: number;
  readonly serverName: string;
  /** The agents' addresses of all servers. */
  readonly endpoints: readonly string[];
}
