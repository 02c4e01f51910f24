/**
 * The errors that carry more than a code. Every error of the client is a FuturestoreError, so a caller can rely on `code`
 * alone.
 */
import { FuturestoreError } from '../../protocol/index.ts';
import type { Failure, Rejection } from '../../protocol/index.ts';

/** `FUTURE_REJECTED`: an awaited future was rejected, by its producer or by the cluster. */
export class FutureRejectedError extends FuturestoreError {
  readonly key: string;
  readonly rejection: Rejection;
  readonly generation: number;
  /** The principal that declared the future, or that rejected it if nobody had declared it. '' if that is not known. */
  readonly producer: string;

  constructor(key: string, rejection: Rejection, generation: number, producer = '') {
    const text = rejection.message === '' ? '' : `: ${rejection.message}`;
    super('FUTURE_REJECTED', `${key} was rejected with ${rejection.code}${text}`);
    this.name = 'FutureRejectedError';
    this.key = key;
    this.rejection = rejection;
    this.generation = generation;
    this.producer = producer;
  }
}

/**
 * `CIRCULAR_WAIT`: a blocking await could never finish. Either it is part of a deadlock, which the message describes, or no client
 * remains that could declare the key.
 */
export class CircularWaitError extends FuturestoreError {
  constructor(message: string) {
    super('CIRCULAR_WAIT', message);
    this.name = 'CircularWaitError';
  }
}

/**
 * `UNAUTHENTICATED`, where the servers have refused this client's identity. Without this class, the code can also mean
 * that the client does not trust the server.
 */
export class IdentityRefusedError extends FuturestoreError {
  constructor(message: string) {
    super('UNAUTHENTICATED', message);
    this.name = 'IdentityRefusedError';
  }
}

/** `UNAVAILABLE`, where a server runs but cannot tell whether this client's certificate is revoked. */
export class IdentityUnavailableError extends FuturestoreError {
  constructor(message: string) {
    super('UNAVAILABLE', message);
    this.name = 'IdentityUnavailableError';
  }
}

/** `TIMED_OUT`: the request's own timeout has passed. */
export class TimedOutError extends FuturestoreError {
  /** True for a write that was already sent. Nobody knows whether it has happened or will still happen. */
  readonly mayHaveHappened: boolean;

  constructor(message: string, mayHaveHappened: boolean) {
    super('TIMED_OUT', message);
    this.name = 'TimedOutError';
    this.mayHaveHappened = mayHaveHappened;
  }
}

/** `CANCELLED`: the caller's AbortSignal was aborted. Its reason is the `cause`. */
export class CancelledError extends FuturestoreError {
  /** True for a write that was already sent. Nobody knows whether it has happened or will still happen. */
  readonly mayHaveHappened: boolean;

  constructor(message: string, mayHaveHappened: boolean, cause: unknown) {
    super('CANCELLED', message, { cause });
    this.name = 'CancelledError';
    this.mayHaveHappened = mayHaveHappened;
  }
}

/** A write or change was sent, and has ended without an answer. The code says why there was none. */
export class UnansweredError extends FuturestoreError {
  readonly mayHaveHappened = true;
}

/** A write failed because of one of its operations. None of its operations happened. */
export class OperationFailedError extends FuturestoreError {
  /** The index of the operation. */
  readonly operation: number;

  constructor(failure: Failure, operation: number) {
    super(failure.code, failure.message);
    this.name = 'OperationFailedError';
    this.operation = operation;
  }
}

export function errorOf(failure: Failure): FuturestoreError {
  if (failure.operation !== undefined) return new OperationFailedError(failure, failure.operation);
  return new FuturestoreError(failure.code, failure.message);
}

/** `what`: names the request in the text, if it is not a write. */
export const outcomeUnknown = (why: string, what = 'the write'): FuturestoreError =>
  new FuturestoreError(
    'OUTCOME_UNKNOWN',
    `${why}: it is unknown whether ${what} took effect; read the current state before retrying`,
  );

export const clientClosed = (): FuturestoreError =>
  new FuturestoreError('CONNECTION_CLOSED', 'the client is closed: create a new one with connect()');
