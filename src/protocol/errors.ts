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
  INVALID_ARGUMENT: define('A field of the request is missing, out of range, or contradicts another one.'),
  INVALID_KEY: define('A key or pattern does not follow the grammar.'),
  VALUE_TOO_LARGE: define('The value is larger than 1 MiB, or than the policy allows.'),
  PROTOCOL_ERROR: define('The frame or request does not follow the protocol.'),
  UNAUTHENTICATED: define('The connection has no accepted identity.'),
  PERMISSION_DENIED: define(
    "The principal's policies do not allow it. Missing and forbidden keys look the same.",
  ),
  NOT_FOUND: define('There is no such key.'),
  NO_VALUE: define('The future has no value to act on: it is pending, or its value has expired.'),
  SEALED: define('The value was sealed for other readers, or was changed since.'),
  ALREADY_SETTLED: define('This generation of the future already has another value or rejection.'),
  PRECONDITION_FAILED: define('A condition (if_revision, if_generation or if_absent) did not hold.'),
  FUTURE_REJECTED: define(
    'The awaited future was rejected by its producer, its deadline, or the loss of its producer.',
  ),
  CIRCULAR_WAIT: define(
    'The await could never end: it and others wait for each other, or nobody is left who could announce the key.',
  ),
  SESSION_EXPIRED: define('The idempotency session does not exist, or has expired.'),
  STALE_REQUEST: define(
    'This sequence number was used before, by another write or by one whose answer has arrived: open a new session.',
  ),
  OUTCOME_UNKNOWN: define(
    'It can no longer be known whether the write happened: read the key before writing again.',
  ),
  TIMED_OUT: define("The request's own timeout passed.", true),
  CANCELLED: define('The client cancelled the request.'),
  UNAVAILABLE: define('The cluster cannot serve the request now.', true),
  TOO_MANY_REQUESTS: define(
    'The connection has as many requests in flight as it may have, or its principal as many pages of lists or as much memory.',
    true,
  ),
  QUEUE_FULL: define(
    'The relay on this machine cannot reach the servers, and its queue of writes for them is full.',
    true,
  ),
  LIMIT_EXCEEDED: define('A limit on the number or size of something is reached.'),
  QUOTA_EXCEEDED: define(
    'The principal has reached a quota of its policies: pending futures, keys, or stored bytes.',
  ),
  RATE_LIMITED: define('The principal makes more requests a second than its policies allow.', true),
  VERSION_NOT_SUPPORTED: define('Client and server have no version of the protocol in common.'),
  CONNECTION_CLOSED: define('The client was closed, or a server told it not to come back.'),
  MEMBERSHIP_REFUSED: define('At present the change of members is not safe, or not possible.'),
  ACCESS_REFUSED: define('At present the change of policies or revocations is not safe, or not possible.'),
  DRAIN_REFUSED: define(
    'At present the server cannot be drained, or its agents cannot be moved, because no other server could take them.',
  ),
  MEMBER_REMOVED: define('This server has been removed from the cluster.'),
  CONFIGURATION_INVALID: define('A configuration, profile or policy file is not valid.'),
  DATA_DAMAGED: define('Data on disk or on its way has changed since it was written.'),
  DATA_FOREIGN: define('The data directory belongs to another cluster or member.'),
  DATA_OUTDATED: define(
    'The data directory is older than what its server has already confirmed to the cluster: replace the member.',
  ),
  DATA_IN_USE: define('Another process uses the data directory.'),
  INTERNAL: define('A bug in the server: please report it.'),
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

/** An error as plain data, for answers, the replicated log, and other rooms. */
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
