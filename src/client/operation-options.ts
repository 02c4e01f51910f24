/** What callers pass to a write. */

/** Conditions of a write. If one of them does not hold, the write fails with PRECONDITION_FAILED. */
export interface ConditionOptions {
  /** The key's last change has exactly this revision. */
  readonly ifRevision?: number;
  /** The key is in this generation. */
  readonly ifGeneration?: number;
  /** There is no such key. */
  readonly ifAbsent?: boolean;
}

export interface DeclareOptions extends ConditionOptions {
  /** If the future is settled, open its next generation. */
  readonly renew?: boolean;
  /** If the future is still pending after this many milliseconds, it is rejected with DEADLINE_EXCEEDED. */
  readonly deadlineMs?: number;
  /** If this client is disconnected for longer than its session's grace, the future is rejected with PRODUCER_LOST. Default true. */
  readonly tied?: boolean;
}

interface SettleOptions extends ConditionOptions {
  /** After this many milliseconds the value expires. Absent: never. */
  readonly ttlMs?: number;
  /** Replace a value that is still valid, by opening the next generation. An equal value keeps its generation, and takes this TTL, or none. */
  readonly supersede?: boolean;
}

export interface ResolveOptions extends SettleOptions {
  /** Default: plain text for strings, application/json for JSON, application/octet-stream for bytes. */
  readonly contentType?: string;
  /** The value never appears in a log, a listing or an error text. */
  readonly sensitive?: boolean;
}

export interface RejectOptions extends SettleOptions {
  /** The producer's own code: [A-Z][A-Z0-9_]{0,63}. Default REJECTED. */
  readonly code?: string;
  /** The reason, for people: at most 4 KiB. */
  readonly message?: string;
}

export interface SealOptions {
  /**
   * Only these readers can open the value; servers cannot. Each is a node name such as 'web1', or a selector such as 'role=web'
   * that is matched against the nodes' certificates. A sealed value is always sensitive.
   */
  readonly sealedFor?: string | readonly string[];
}

/** Why a future is rejected. An error gives its message, and its `code` if that has the form of one. A long message is shortened. */
export type Reason = Error | string;

/** Text, bytes, or a JSON value. At most 1 MiB when encoded. */
export type Value = string | Uint8Array | { readonly json: unknown };
