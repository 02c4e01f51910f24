/**
 * The registry of errors: every error code of the servers, the client library and the command.
 * Codes are public: a code is never renamed, and never changes its meaning.
 */

interface ErrorDefinition {
  readonly meaning: string;
  /** The same request may succeed later, unchanged. */
  readonly retryable: boolean;
}

const define = (meaning: string, retryable = false): ErrorDefinition => ({ meaning, retryable });

export const errorDefinitions = {
  INVALID_ARGUMENT: define('A request field is missing, out of range, or in conflict with another field.'),
  INVALID_KEY: define('A key or pattern has invalid syntax.'),
  VALUE_TOO_LARGE: define('The value exceeds 1 MiB, or the limit of a policy.'),
  PROTOCOL_ERROR: define('The frame or request violates the protocol.'),
  UNAUTHENTICATED: define('The client has no valid certificate or token.'),
  PERMISSION_DENIED: define(
    "The principal's policies do not allow the request. The error is the same whether or not the key exists.",
  ),
  NOT_FOUND: define('The key does not exist.'),
  NO_VALUE: define('The future is pending, or its value has expired.'),
  SEALED: define('The value was sealed for other readers, or has been tampered with.'),
  ALREADY_SETTLED: define('This generation of the future already has a different value or rejection.'),
  PRECONDITION_FAILED: define('A condition on the revision, generation or absence did not hold.'),
  LOCK_HELD: define('Another caller holds the lock, and this call does not wait for it.', true),
  FUTURE_REJECTED: define(
    'The awaited future was rejected by its producer, its deadline, or the loss of its producer.',
  ),
  CIRCULAR_WAIT: define(
    'The await can never complete: it is part of a deadlock, or no producer is left that could declare the key.',
  ),
  SESSION_EXPIRED: define('The idempotency session does not exist, or has expired.'),
  STALE_REQUEST: define(
    'The sequence number belongs to a different write, or to one whose response the client has confirmed. Open a new session.',
  ),
  OUTCOME_UNKNOWN: define('The write may or may not have been applied. Read the key before you write again.'),
  TIMED_OUT: define('The request timed out.', true),
  CANCELLED: define('The client cancelled the request.'),
  UNAVAILABLE: define('The cluster cannot serve the request now.', true),
  TOO_MANY_REQUESTS: define(
    'The connection has too many requests in flight, or its principal has reached its limit on list pages or memory.',
    true,
  ),
  QUEUE_FULL: define('The relay cannot reach the servers, and its write queue is full.', true),
  LIMIT_EXCEEDED: define('A count or size limit was exceeded.'),
  QUOTA_EXCEEDED: define(
    'The principal has reached its quota of pending futures, keys or stored bytes, or the store is too full.',
  ),
  RATE_LIMITED: define('The principal has exceeded its request rate.', true),
  VERSION_NOT_SUPPORTED: define('The client and the server have no protocol version in common.'),
  CONNECTION_CLOSED: define('The client was closed, or a server told it not to reconnect.'),
  MEMBERSHIP_REFUSED: define('The membership change is currently unsafe or impossible.'),
  ACCESS_REFUSED: define('The policy or revocation change is currently unsafe or impossible.'),
  DRAIN_REFUSED: define('The drain or rebalance was refused, because no other server can accept the agents.'),
  MEMBER_REMOVED: define('This server has been removed from the cluster.'),
  CONFIGURATION_INVALID: define('A configuration, profile or policy file is not valid.'),
  DATA_DAMAGED: define('Data was corrupted on disk or in transit.'),
  DATA_FOREIGN: define('The data directory belongs to another cluster or member.'),
  DATA_OUTDATED: define(
    'The data directory is older than what its server has already acknowledged. Replace the member.',
  ),
  DATA_IN_USE: define('Another process is using the data directory.'),
  INTERNAL: define('A bug in the server. Please report it.'),
} as const satisfies Record<string, ErrorDefinition>;

export type ErrorCode = keyof typeof errorDefinitions;

export const isErrorCode = (code: string): code is ErrorCode => Object.hasOwn(errorDefinitions, code);

/** An error with a code of the registry. The message says what happened, with which value, and what to do next. */
export class FuturestoreError extends Error {
  readonly code: ErrorCode;

  constructor(code: ErrorCode, message: string, options?: ErrorOptions) {
    super(message, options);
    this.name = 'FuturestoreError';
    this.code = code;
  }

  get retryable(): boolean {
    return errorDefinitions[this.code].retryable;
  }
}

/** For a server that cannot start with its data. It does not know whether the other servers still have theirs. */
export const lostDataAdvice =
  'Move the directory aside, and keep it. Save a snapshot from any server that still runs (futurestore snapshot save --stale FILE). ' +
  'If the other servers have a leader, replace this member (futurestore member replace NAME). Otherwise restore a snapshot.';

/** For a snapshot that no majority has confirmed. An older command may print it, so it names the release. */
export const staleSnapshotAdvice =
  "start a majority of the servers. To save one server's state, which may lack acknowledged writes, use snapshot save --stale (since 0.6)";

export const hasErrorCode = (error: unknown, code: string): error is Error =>
  error instanceof Error && 'code' in error && error.code === code;

/** Marks a TIMED_OUT that a TTL or deadline has caused, so that the command does not suggest a longer timeout. */
export const markExpired = (error: FuturestoreError): FuturestoreError =>
  Object.assign(error, { expired: true });

/** An error as plain data, for answers, the replicated log, and other modules. */
export interface Failure {
  readonly code: ErrorCode;
  readonly message: string;
  /** The index of the write's operation that failed. */
  readonly operation?: number;
  /** Only with RATE_LIMITED: how long to wait at least. */
  readonly retryAfterMs?: number;
}

/** The codes with which the cluster itself rejects futures. A producer may use any code. */
export const rejectionCodes = {
  deadlineExceeded: 'DEADLINE_EXCEEDED',
  producerLost: 'PRODUCER_LOST',
  unspecified: 'REJECTED',
} as const;
