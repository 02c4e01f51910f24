/** The failures with which the gateway itself answers a client's requests. */
import type { Failure } from '../../../protocol/index.ts';
import { problemsText, type PolicyProblem } from '../../../protocol/scopes/index.ts';

export const failures = {
  tooManyRequests: (max: number): Failure => ({
    code: 'TOO_MANY_REQUESTS',
    message: `${max} requests are in flight, which is the maximum for a connection: wait for responses`,
  }),
  rateLimited: (principal: string, perSecond: number, retryAfterMs: number): Failure => ({
    code: 'RATE_LIMITED',
    message: `${principal} has exceeded the ${perSecond} requests per second that its policies allow: wait ${retryAfterMs} ms`,
    retryAfterMs,
  }),
  tooManyPages: (principal: string, max: number): Failure => ({
    code: 'TOO_MANY_REQUESTS',
    message: `${max} list pages are in flight to ${principal}, which is the maximum for a principal: read them, then retry`,
  }),
  tooManySnapshotReads: (max: number): Failure => ({
    code: 'TOO_MANY_REQUESTS',
    message: `${max} snapshot parts are in flight on this connection, which is the maximum: wait for one to arrive`,
  }),
  tooManySubscriptions: (max: number): Failure => ({
    code: 'LIMIT_EXCEEDED',
    message: `the connection has ${max} subscriptions, which is the maximum: cancel one, or combine several patterns in one subscription`,
  }),
  selfLockout: (principal: string, lostVerb: string): Failure => ({
    code: 'ACCESS_REFUSED',
    message: `with these policies ${principal} could no longer change policies (${lostVerb}): grant that permission, or use force`,
  }),
  wideBindings: (problems: readonly PolicyProblem[]): Failure => ({
    code: 'ACCESS_REFUSED',
    message: `${problemsText(problems.map(({ place, problem }) => `${place} ${problem}`))}, or use force`,
  }),
  idInUse: (id: number): Failure => ({
    code: 'PROTOCOL_ERROR',
    message: `request id ${id} is in flight or names a subscription: use another id from 1 to 2^53-1`,
  }),
  cancelIdInUse: (id: number): Failure => ({
    code: 'PROTOCOL_ERROR',
    message: `request id ${id} is in flight or names a subscription: give the cancel request its own id`,
  }),
  requestCancelled: (): Failure => ({
    code: 'CANCELLED',
    message: 'the request was cancelled by its client; a write may have taken effect, or may still do so',
  }),
  subscriptionCancelled: (): Failure => ({
    code: 'CANCELLED',
    message: 'the subscription was cancelled by its client',
  }),
  noSession: (): Failure => ({
    code: 'INVALID_ARGUMENT',
    message: 'open a session first (open_session): writes and close_session need one',
  }),
  sessionNotOpened: (): Failure => ({
    code: 'UNAVAILABLE',
    message: 'the session could not be opened: open it again (open_session), then resend this request',
  }),
};
