/**
 * The input and output of the replicated state machine.
 *
 * An incarnation is one life of a server's process. A session is attached while it has a connection to a server, and detached otherwise.
 * Cluster time is the leader's clock, as log entries record it.
 */
import type {
  Change,
  Failure,
  Future,
  Operation,
  PackedRecords,
  RevocationRecord,
  WriteResult,
} from '../../protocol/index.ts';
import type { EventNote } from '../../protocol/events/index.ts';
import type {
  Credential,
  Pattern,
  Policies,
  Principal,
  Revocation,
  ScopeLimits,
} from '../../protocol/scopes/index.ts';

/** 16 random bytes as 32 lower-case hex digits. */
export type SessionId = string;

/** Who asks, with everything that policies and revocations depend on. */
export interface Subject {
  readonly principal: Principal;
  readonly credential: Credential;
}

/** The policies and revocations that are in force in the cluster. */
export interface Access {
  /** Changes whenever another field changes. It differs between servers. */
  readonly version: number;
  /** The revision of the policies. 0 if none were applied. */
  readonly revision: number;
  /** The policies as canonical JSON. Empty if none were applied. */
  readonly document: Uint8Array;
  readonly policies: Policies | undefined;
  /** The order is the same on all servers. */
  readonly revocations: readonly RevocationRecord[];
  /** Those that have ended by cluster time, the latest end first. No result of the log depends on them. */
  readonly endedRevocations: readonly RevocationRecord[];
}

/** Who waits for a command's result: the server that proposed it, that server's incarnation, and the number of its request. */
export interface Origin {
  readonly member: number;
  readonly incarnation: number;
  readonly request: number;
}

export type Command = { readonly origin: Origin } & CommandBody;

export type CommandOf<Kind extends CommandBody['kind']> = Extract<CommandBody, { kind: Kind }>;

export type CommandBody =
  | {
      readonly kind: 'write';
      readonly session: SessionId;
      readonly principal: string;
      readonly sequence: number;
      /** The client has the answers to all writes with a lower `sequence`, so its session can forget them. */
      readonly answeredBelow: number;
      readonly operations: readonly Operation[];
      readonly authorship?: Authorship;
      readonly events?: WriteEvents;
      readonly limits?: WriteLimits;
      /** The write's answer, unless its session remembers one. There are no operations then. */
      readonly refusal?: Failure;
      /** A `resolve` with `supersede` and no TTL also ends the TTL of an equal value. A stored write without this flag keeps that TTL. */
      readonly isRevised?: true;
      /** Only if `isRevised`: the servers' own upkeep, which no policy has to allow. */
      readonly byServer?: true;
    }
  /** Attaches the session to (origin.member, origin.incarnation, connection). */
  | {
      readonly kind: 'session_open';
      readonly session: SessionId;
      readonly principal: string;
      /** How long the session outlives its connection. */
      readonly graceMs: number;
      /** If true, the session must exist already. */
      readonly resume: boolean;
      readonly connection: number;
      /**
       * When the agent asked for the session, in its server's estimate of cluster time. This can be long before the entry's
       * time, because a command waits while there is no leader. Absent if a server reattaches the session on its own
       * initiative. The replicated state does not depend on this field.
       */
      readonly askedAtMs?: number;
      /** Absent as long as the cluster has no policies or revocations of its own. */
      readonly subject?: Subject;
    }
  | { readonly kind: 'session_close'; readonly session: SessionId; readonly principal: string }
  /** Ignored if the session has been attached to another connection since. */
  | { readonly kind: 'session_detach'; readonly session: SessionId; readonly connection: number }
  | {
      readonly kind: 'server_started';
      readonly member: number;
      readonly incarnation: number;
      readonly diskId: Uint8Array;
    }
  /** The leader no longer hears from this incarnation. */
  | { readonly kind: 'server_lost'; readonly member: number; readonly incarnation: number }
  /**
   * Adds a server as a learner, or as a voter if it replaces another member. The result has the new member's id. If the
   * command is repeated before the server has become a member, the result has the same id.
   */
  | ({
      readonly kind: 'member_add';
      /** The lowest id that the new member may get. */
      readonly least: number;
      readonly name: string;
      readonly peersAddress: string;
      readonly agentsUrl: string;
      /** The id of the member to replace, or 0. */
      readonly replaces: number;
    } & AskedBy)
  | ({ readonly kind: 'member_promote'; readonly member: number } & AskedBy)
  | ({ readonly kind: 'member_remove'; readonly member: number } & AskedBy)
  | AccessCommand
  /** New keys for agents' TLS session tickets. Sets of keys are numbered, and the command is ignored unless `number` is the next one. */
  | { readonly kind: 'ticket_keys'; readonly number: number; readonly keys: Uint8Array }
  /** Begins the first entries of a restored cluster, and moves its revisions and generations above those of the old one. */
  | { readonly kind: 'renumber' }
  /** Records the lowest peer protocol version of the members. No command depends on it. */
  | { readonly kind: 'cluster_version'; readonly version: number }
  /** Deletes those of the keys that are expired. */
  | { readonly kind: 'evict'; readonly keys: readonly string[] }
  /** Each item is ignored if it comes too early, or if the future or session has changed since. */
  | {
      readonly kind: 'expire';
      readonly futures: readonly DueFuture[];
      readonly sessions: readonly DueSession[];
    };

/** Infinity if there is no limit. */
export type Quotas = Pick<ScopeLimits, 'pending' | 'keys' | 'storedBytes'>;

/** Settings of the server that received a write. */
export interface WriteLimits {
  /** The limit on the store's size. */
  readonly storeBytes?: number;
  /** From the policy file. Ignored once policies are applied. */
  readonly quotas?: Quotas;
}

/** The writer's identity, to be stored with the values of `keys` so that the servers can later act for it. The state does not parse it. */
export interface Authorship {
  readonly author: string;
  readonly keys: readonly string[];
}

/** The audit events that a write records. A note is one event's content, which the state does not interpret. */
export interface WriteEvents {
  /** Events are numbered, and this is the proposing server's latest number. A server that has skipped events continues from it. */
  readonly lastNumber: number;
  readonly notes: readonly EventNote[];
}

/** Who asked for a change of members. */
export interface AskedBy {
  /** The change must be allowed to this subject. Absent if the cluster had no policies or revocations of its own. */
  readonly by?: Subject;
  /** 'realm:name', if `by` is absent. Only for the servers' logs. */
  readonly askedBy?: string;
}

/** Whether the command is allowed depends on the policies in force when it is applied, not when it was proposed. */
export type AccessCommand =
  /** `document` is canonical JSON. `ifRevision` is the revision of the policies to be replaced, or 0 for none. */
  | {
      readonly kind: 'acl_apply';
      readonly by: Subject;
      readonly document: Uint8Array;
      readonly ifRevision?: number;
      /**
       * Turns on two stricter quota rules from now on. Stored commands may lack it.
       * - A value is charged to the principal that wrote it, even if another principal declared the key.
       * - A principal that is over its quota may not replace a value with a pending future.
       */
      readonly strictQuotas?: true;
      /** Asked for in a server's own shell, so no policy has to allow it. `by` only names the server, for the audit. */
      readonly byServer?: true;
    }
  /** Without `untilMs` the revocation does not end. */
  | {
      readonly kind: 'acl_revoke';
      readonly by: Subject;
      readonly revocation: Revocation;
      readonly untilMs?: number;
    }
  | { readonly kind: 'acl_restore'; readonly by: Subject; readonly revocation: Revocation };

/** A pending future's deadline, or the end of a settled future's TTL. */
export interface DueFuture {
  readonly key: string;
  readonly generation: number;
  readonly atMs: number;
}

export interface DueSession {
  readonly session: SessionId;
  readonly atMs: number;
}

/** The payload of a raft entry of kind `commands`. */
export interface LogEntry {
  /** The leader's clock. */
  readonly timeMs: number;
  readonly commands: readonly Command[];
}

export type CommandResult =
  | { readonly kind: 'written'; readonly result: WriteResult }
  | { readonly kind: 'done' }
  /** For commands about members: the id of the member. */
  | { readonly kind: 'member'; readonly member: number }
  /** For commands about access. */
  | { readonly kind: 'access'; readonly revision: number; readonly unchanged: boolean }
  | { readonly kind: 'failed'; readonly failure: Failure };

/** A server that was added or is to be removed. The leader changes the configuration accordingly. */
export interface MemberRecord {
  readonly member: number;
  /** Name and addresses are empty if the member is in the configuration files. */
  readonly name: string;
  /** 'host:port', for its peers. */
  readonly peersAddress: string;
  /** wss://host:port, for agents. */
  readonly agentsUrl: string;
  /** The role that the member should get in Raft's configuration. */
  readonly wanted: 'learner' | 'voter' | 'removed';
}

/** A change of one record of the state on disk. */
export interface StateWrite {
  readonly key: string;
  /** `undefined` deletes the record. */
  readonly value: Uint8Array | undefined;
}

/** The effect of applying one log entry. */
export interface Applied {
  /** One for each command, in their order. */
  readonly results: readonly CommandResult[];
  /** In the order of revisions, with one change for each key and revision. Expiries are included. */
  readonly changes: readonly Change[];
}

export interface StoreOptions {
  readonly clusterId: string;
  /**
   * How many sessions there may be. At the limit, a new session ends the one that has been detached the longest. If all
   * sessions are attached, opening a new one fails with LIMIT_EXCEEDED. Default 200,000.
   */
  readonly sessionsMax?: number;
  /** How many sessions one principal may have, so that it cannot evict other principals' sessions. Default 4,096. */
  readonly sessionsPerPrincipalMax?: number;
  /** How many deletions are remembered. Default 100,000. */
  readonly tombstonesMax?: number;
  /** How long deletions are remembered, in cluster time. Default 1 h. */
  readonly tombstoneAgeMs?: number;
}

/** In the order of keys. A page may have fewer futures than its limit although more pages follow. */
export interface ListPage {
  readonly futures: readonly Future[];
  /** If more pages follow: the last key of this page, which is the `after` of the next one. */
  readonly next: string | undefined;
  /**
   * If the page is empty, but the search is not over: repeat the query with this key as `after`. Never send the key to the reader,
   * who may have no right to know that it exists.
   */
  readonly resumeAfter: string | undefined;
  /** How many keys were compared with the pattern. */
  readonly looked: number;
}

/** Each key's latest change, in the order of revisions. Changes of the same revision have no particular order. */
export interface ChangesPage {
  readonly changes: readonly Change[];
  /** All matching changes up to this revision are in this page or in an earlier one. */
  readonly upTo: number;
  /** How many comparisons of a key with a pattern were made. */
  readonly looked: number;
  /** A hint for the next page's query: too many keys match to collect and sort them, so the search walks all revisions instead. */
  readonly manyKeys: boolean;
}

export interface ListQuery {
  readonly pattern: Pattern;
  /**
   * Restricts the search to keys that the reader may see, so that its duration reveals nothing about hidden keys. This
   * pattern has a `*`, and matches every key that `pattern` matches. The restriction needs an index for the pattern's
   * shape (`a/*` and `b/*` have the same shape), and only a few shapes have one.
   */
  readonly within?: Pattern | undefined;
  /** Only keys after this one. '' begins with the first key. */
  readonly after: string;
  /** How many futures the page may have, at least 1. */
  readonly limit: number;
  /** The approximate size of the page. One future always fits. */
  readonly bytesMax: number;
  /** Whether futures come with their values. Those of sensitive futures are always left out. */
  readonly values: boolean;
  /** The reader's estimate of cluster time. Futures whose TTL has ended by then are shown as expired. */
  readonly nowMs: number;
  /** How many keys may be compared. Default 10,000, which takes a few milliseconds. */
  readonly visitMax?: number;
}

/** Keeps the keys of some patterns readable as they were at one revision. */
export interface Pin {
  readonly revision: number;
  /** The reader advances it. Versions up to this revision need not be kept. */
  readUpTo: number;
  /** Whether so much has been replaced since that some of the versions had to be dropped. The pin is then useless. */
  isLost(): boolean;
  release(): void;
}

/** The changes of one revision always come in one page, so a page can exceed its limits by the changes of one command. */
export interface ChangesQuery {
  /** Only changes after this revision. */
  readonly revision: number;
  readonly patterns: readonly Pattern[];
  /** Reads the state as of this pin of the same patterns, instead of the present one. */
  readonly pin?: Pin | undefined;
  /** One element for each pattern, with the meaning of `ListQuery.within`. */
  readonly within?: readonly (Pattern | undefined)[] | undefined;
  /** `manyKeys` of the previous page. Absent for the first page. */
  readonly manyKeys?: boolean;
  readonly limit: number;
  readonly bytesMax: number;
  /** How many comparisons may be made. */
  readonly visitMax: number;
}

/** The futures and sessions whose time has come, for an `expire` command. */
export interface Due {
  readonly futures: DueFuture[];
  readonly sessions: DueSession[];
}

/** Packed records are loaded several times as fast. */
export type StateRecords = readonly StateRecord[] | PackedRecords;

/** A record of the state on disk. */
export interface StateRecord {
  readonly key: string;
  readonly value: Uint8Array;
}
