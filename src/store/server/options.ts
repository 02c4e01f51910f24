/** The options and the status of a server. */
import type { PeerStatus, PeerTransport, PolicyTrial } from '../peers/index.ts';
import type { Raft } from '../raft/index.ts';
import type { PolicyDocument, Principal, ScopeLimits } from '../../protocol/scopes/index.ts';
import type { Storage } from '../disk/index.ts';
import type { Holder, Store, StoreOptions } from '../state/index.ts';
import type { Environment, Logger, ServerMetrics, ServerObserver } from './environment.ts';
import type { FoundWith } from './members/founding.ts';
import type { MemberDescription } from './members/member-directory.ts';
import type { AgentAdmission } from './port.ts';

export interface ServerOptions {
  readonly clusterId: string;
  readonly self: MemberDescription;
  /**
   * The members in the configuration file, including this server. A new cluster begins with these members. After that, the
   * log decides which servers are members. The file has their addresses, and the servers that a leader is to add.
   */
  readonly members: readonly MemberDescription[];
  /** The server never founds a cluster, and leaves its addition and promotion to the operator. */
  readonly join?: boolean;
  /** Even after a short outage of all servers, cluster time that was behind starts at the time of day. That shortens TTLs. */
  readonly catchUpTime?: boolean | undefined;
  /** Default: 'all'. */
  readonly foundWith?: FoundWith;
  /** Whether a client's certificate passes the TLS handshake between servers, so that only a known name identifies a server. Default: no. */
  readonly sharesCaWithClients?: () => boolean;
  readonly version: string;
  readonly electionTimeoutMs: number;
  readonly heartbeatIntervalMs: number;
  /** How much of the log is kept for followers that were away for a short time. */
  readonly logRetainBytes: number;
  /** How often the data directory is checked. Default: once a day. */
  readonly diskCheckEveryMs?: number | undefined;
  /** This server's limit on the store's size. Default: none. */
  readonly storeBytesMax?: number | undefined;
  /** A principal's limits in the policy file. Its quotas are enforced until policies are applied. */
  readonly fileLimits?: ((principal: Principal) => ScopeLimits) | undefined;
  readonly environment: Environment;
  readonly logger: Logger;
  readonly metrics: ServerMetrics;
  /**
   * Called when the process must end. The code DATA_OUTDATED means that the disk lacks data that this server had acknowledged.
   * The disk has then been marked as outdated, and everything is closed. Any other error is a failed write or a bug, after which
   * nothing can be trusted.
   */
  readonly onFatal: (error: unknown) => void;
  readonly observer?: ServerObserver;
  /** Used to send agents to other servers. Absent if the server has no gateway. */
  readonly agentAdmission?: AgentAdmission;
  /** Short warnings for operators, included in this server's status. */
  readonly warnings?: () => readonly string[];
  /** When the newest scheduled snapshot was saved, for the status of this server. */
  readonly backupAtMs?: () => number | undefined;
  /**
   * Calls `done` later with the reason why this server cannot use new policies, if there is one. `applied`: the cluster's current
   * policies. Absent: this server can use any policies.
   */
  readonly tryPolicies?: (
    trial: PolicyTrial,
    applied: PolicyDocument | undefined,
    done: (problem: string | undefined) => void,
  ) => void;
  /** What this server enforces until policies are applied. It is the same object until the file's realms are reloaded. */
  readonly filePolicies?: () => PolicyDocument;
  /** Called when a client knows data that this cluster lacks, as after a loss of all disks. `evidence` says what the client did. */
  readonly onOtherHistory?: ((evidence: string) => void) | undefined;
  /** Called once, as soon as the server's state holds anything that could be lost. */
  readonly onData?: () => void;
  /** Called once, when the cluster has removed this server. The process should be stopped. */
  readonly onRemoved?: (reason: string) => void;
}

/** The parts from which `startServer` builds a server. */
export interface ServerParts {
  readonly storage: Storage;
  readonly transport: PeerTransport;
  readonly raft: Raft;
  /** Identifies this start of the server's process. */
  readonly incarnation: number;
  /** The earlier incarnations that ran on this disk. */
  readonly lineage: readonly number[];
  readonly store: Store;
  readonly storeOptions: StoreOptions;
}

/** A server's status for operators and tests. */
export interface ServerStatus extends PeerStatus {
  readonly leader: number | undefined;
  readonly revision: number;
  readonly pendingCommands: number;
  readonly storeBytes: number;
  /** The lowest limit of all members. */
  readonly storeLimitBytes: number;
  /** Empty unless the store is nearly full. */
  readonly largestHolders: readonly Holder[];
  readonly sessions: number;
  readonly waits: number;
  readonly subscriptions: number;
  /** The streams that pass through this server, and the bytes of all their records so far. */
  readonly streams: number;
  readonly streamedBytes: number;
  /** By how much this server's clock is ahead of those of most servers; negative if it is behind. See `clockDifference`. */
  readonly clockAheadMs: number;
  /** By how much cluster time is ahead of the clocks of most servers; negative if it is behind. 0 except on the leader. */
  readonly clusterTimeAheadMs: number;
  /** Whether this running server has found damage in its data directory. */
  readonly isDataDamaged: boolean;
  readonly serversWithOtherPolicies: number;
  readonly unreachedFounders: number;
  /** How many members the cluster has. Until this server has joined it, those in its settings. */
  readonly memberCount: number;
  /** The policies that were applied to the whole cluster. Undefined if the policy file applies. */
  readonly policies: PolicyDocument | undefined;
}
