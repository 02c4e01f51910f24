/** The error for a request that timed out. It explains why, and whether a write may still take effect. */
import { FuturestoreError } from '../protocol/index.ts';
import type { ConnectionState } from './connection/index.ts';
import { TimedOutError, UnansweredError } from './base/index.ts';
import { describeRequest } from './requests.ts';
import type { Pending } from './requests.ts';

interface ConnectionFacts {
  readonly state: ConnectionState;
  /** How many endpoints the client has. */
  readonly endpoints: number;
  readonly everConnected: boolean;
  /** Why the last finished connection attempt failed. Another may be in progress. */
  readonly lastAttemptError: FuturestoreError | undefined;
}

export function requestTimeoutError(
  pending: Pending,
  { state, endpoints, everConnected, lastAttemptError }: ConnectionFacts,
): FuturestoreError {
  const { content, lastFailure } = pending;
  const withinTimeout = pending.timeoutMs === undefined ? '' : ` within ${String(pending.timeoutMs)} ms`;
  const caveat = pending.mayHaveHappened ? '; it was already sent, and may still take effect' : '';
  // No server was ever reached.
  if (!everConnected && !pending.sent) {
    const servers =
      endpoints === 1 ? 'the server could not' : `none of the ${String(endpoints)} servers could`;
    const connectionProblem = lastAttemptError === undefined ? '' : `: ${lastAttemptError.message}`;
    const code = state.kind === 'waiting' ? state.lastError.code : 'UNAVAILABLE';
    return new FuturestoreError(code, `${servers} be reached${withinTimeout}${connectionProblem}`);
  }
  const what = `${describeRequest(content)} was not answered${withinTimeout}`;
  // A server did respond, but could not serve the request. Its reason is more useful than a plain timeout.
  if (lastFailure?.code === 'UNAVAILABLE') {
    const text = `${what}: ${lastFailure.message}${caveat}`;
    return pending.mayHaveHappened
      ? new UnansweredError('UNAVAILABLE', text)
      : new FuturestoreError('UNAVAILABLE', text);
  }
  const doubt = state.kind === 'moving' ? state.doubt : undefined;
  const problem = state.kind === 'waiting' ? state.lastError : doubt;
  const connectionProblem = problem === undefined ? '' : `: ${problem.message}`;
  return new TimedOutError(`${what}${connectionProblem}${caveat}`, pending.mayHaveHappened);
}
