/** The error for a request that timed out. It explains why, and whether a write may still take effect. */
import { FuturestoreError } from '../protocol/index.ts';
import type { ConnectionState } from './connection-state.ts';
import { TimedOutError, UnansweredError } from './errors.ts';
import { describe } from './requests.ts';
import type { Pending } from './requests.ts';

interface Circumstances {
  readonly state: ConnectionState;
  /** How many endpoints the client has. */
  readonly endpoints: number;
  readonly everConnected: boolean;
}

export function notAnswered(
  pending: Pending,
  { state, endpoints, everConnected }: Circumstances,
): FuturestoreError {
  const { content, lastFailure } = pending;
  const after = pending.timeoutMs === undefined ? '' : ` within ${String(pending.timeoutMs)} ms`;
  const doubt = pending.mayHaveHappened ? '; it was already sent, and may still take effect' : '';
  if (!everConnected && !pending.sent) {
    const servers =
      endpoints === 1 ? 'the server could not' : `none of the ${String(endpoints)} servers could`;
    const why = state.kind === 'waiting' ? `: ${state.lastError.message}` : '';
    const code = state.kind === 'waiting' ? state.lastError.code : 'UNAVAILABLE';
    return new FuturestoreError(code, `${servers} be reached${after}${why}`);
  }
  const what = `${describe(content)} was not answered${after}`;
  if (lastFailure?.code === 'UNAVAILABLE') {
    const text = `${what}: ${lastFailure.message}${doubt}`;
    return pending.mayHaveHappened
      ? new UnansweredError('UNAVAILABLE', text)
      : new FuturestoreError('UNAVAILABLE', text);
  }
  const why = state.kind === 'waiting' ? `: ${state.lastError.message}` : '';
  return new TimedOutError(`${what}${why}${doubt}`, pending.mayHaveHappened);
}
