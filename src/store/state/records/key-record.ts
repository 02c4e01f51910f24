/** The in-memory record of one key (its future or its tombstone), and the session and expiry group that it can belong to. */
import type { Future } from '../../../protocol/index.ts';
import { unreachable } from '../assert.ts';
import type { RememberedAnswers } from './remembered-answers.ts';
import type { SubjectPermissions } from './access.ts';
import type { SessionId, Subject } from '../types.ts';

/** A key's state before or after an operation. */
export interface KeyState {
  /** `undefined` if the key is absent. */
  readonly future: Future | undefined;
  /** An upper bound for the generations that this key has had. Its next generation must be higher. */
  readonly lastGeneration: number;
  /** The revision at which the present generation began. */
  readonly createdRevision: number;
  /** Pending futures only: the future is rejected when this session ends. */
  readonly tied: Session | undefined;
  /** Settled futures only: the principal whose quota the content counts for. `undefined` means the producer. */
  readonly payer: string | undefined;
}

/** A deletion that is remembered. */
export interface Tombstone {
  readonly revision: number;
  readonly atMs: number;
}

/** Futures that expired in one command. One disk record stores the expiry of all of them, and each key's own record is updated later. */
export interface ExpiryGroup {
  readonly revision: number;
  /** Cluster time of the expiry. */
  readonly atMs: number;
  /** The expired futures, as parallel arrays. */
  readonly keys: string[];
  readonly generations: number[];
  /** How many of the keys have no newer record of their own yet. */
  keysToRewrite: number;
  /** Whether the group has been written to disk. */
  isWritten: boolean;
}

/**
 * The decoded state of a key. To save memory, most keys exist only as encoded bytes, and get this object while they are read or changed.
 * Only the table of futures changes it.
 */
export class KeyRecord implements KeyState {
  readonly key: string;
  /** The number by which the indexes refer to the key. */
  readonly row: number;
  /** `undefined` if the key is deleted. Then `tombstone` is set. */
  future: Future | undefined = undefined;
  lastGeneration = 0;
  createdRevision = 0;
  /** Whether the key is queued to be encoded again, because it has changed. */
  isQueuedForEncoding = false;
  /** Set if the key changes twice between two writes to disk. This object is then kept until the next write, to save decoding it again. */
  staysDecoded = false;
  /** The revision of the key's last change. */
  revision = 0;
  tied: Session | undefined = undefined;
  payer: string | undefined = undefined;
  tombstone: Tombstone | undefined = undefined;
  /** Set while the future's expiry is stored only in this group, and not yet in the key's own disk record. */
  expiryGroup: ExpiryGroup | undefined = undefined;

  constructor(key: string, row: number) {
    this.key = key;
    this.row = row;
  }

  /** Whether this object can be dropped, because the encoded record has all of its state. */
  get canStoreEncoded(): boolean {
    return this.future !== undefined && this.tied === undefined && this.expiryGroup === undefined;
  }

  /** Whether the record was removed from the table. The table may have a new record of the same key. */
  get isForgotten(): boolean {
    return this.future === undefined && this.tombstone === undefined;
  }
}

/** When the future changes by itself: at its deadline, or at the end of its TTL. `undefined` means never. */
export const dueAtMsOf = (future: Future): number | undefined => {
  switch (future.state) {
    case 'pending':
      return future.deadlineAtMs;
    case 'resolved':
    case 'rejected':
      return future.expiresAtMs;
    case 'expired':
      return undefined;
    default:
      return unreachable(future.state, 'a state');
  }
};

/**
 * A client's session. It is attached while it has a connection to a server, and detached otherwise. Only the session table changes a
 * session, except for `tiedKeys`, which only the table of futures changes.
 */
export class Session {
  readonly id: SessionId;
  readonly principal: string;
  /** The number by which the session table's indexes and timers refer to it. */
  readonly row: number;
  /** How long the session outlives its connection. */
  graceMs: number;
  /** The server to which it is attached. 0 if it is detached. */
  member = 0;
  /** Identifies that server's process, and changes when it restarts. */
  incarnation = 0;
  /** The number of the connection in that process. */
  connection = 0;
  /** The log position at which the session last connected, or 0 if this server does not know. Not replicated. */
  connectedAtLogPosition = 0;
  /**
   * Copies of `member`, `incarnation` and `connection` that are kept when the session is detached, or 0 if unknown. They show whether a
   * server attaches the same connection again, or a new one. Not replicated.
   */
  lastMember = 0;
  lastIncarnation = 0;
  lastConnection = 0;
  /** When a detached session ends, in cluster time. 0 while it is attached. */
  expiresAtMs = 0;
  /** The client has confirmed the answers to all writes with a lower sequence number. */
  answeredBelow = 0;
  /** The results of its unconfirmed writes, so that a resent write is not applied again. */
  answers: RememberedAnswers | undefined = undefined;
  /** The client's principal and credential. Recorded only once the log has policies or revocations. */
  subject: Subject | undefined = undefined;
  /** The subject's cached permissions, see `AccessControl.permissionsOf`. */
  cachedPermissions: SubjectPermissions | undefined = undefined;
  /** Pending futures that are rejected when the session ends. */
  tiedKeys: Set<KeyRecord> | undefined = undefined;
  /** Whether it is queued to be written to disk. */
  hasChanged = false;

  constructor(id: SessionId, principal: string, row: number, graceMs: number) {
    this.id = id;
    this.principal = principal;
    this.row = row;
    this.graceMs = graceMs;
  }
}
