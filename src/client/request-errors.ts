/** The errors that a request can end with. Each tells the caller if the request may have taken effect nevertheless. */
import type { Failure, FuturestoreError } from '../protocol/index.ts';
import { CancelledError, errorOf, outcomeUnknown, UnansweredError } from './base/index.ts';
import { concernsOnlyThisAttempt, describeRequest } from './requests.ts';
import type { Pending } from './requests.ts';

/** For a request whose signal was aborted. */
export const abortError = ({ content, mayHaveHappened, abortReason }: Pending): FuturestoreError => {
  const caveat = mayHaveHappened ? '; it was already sent, and may still take effect' : '';
  const message = `${describeRequest(content)} was cancelled by its signal${caveat}`;
  return new CancelledError(message, mayHaveHappened, abortReason);
};

/** For a request that is still unanswered when the whole client fails with `error`. */
export const clientFailureError = (pending: Pending, error: FuturestoreError): FuturestoreError => {
  if (!pending.mayHaveHappened) return error;
  return new UnansweredError(
    error.code,
    `${error.message} (${describeRequest(pending.content)} was sent, and may have taken effect)`,
    { cause: error },
  );
};

/** For a request that the server has refused. Some refusals, such as by a new policy, say nothing about earlier attempts. */
export const refusalError = (pending: Pending, failure: Failure): FuturestoreError => {
  const mayHaveSucceededEarlier = pending.answerLost && concernsOnlyThisAttempt(pending.content, failure);
  if (!mayHaveSucceededEarlier) return errorOf(failure);
  const reason = `${failure.message} (${failure.code}), but the response to an earlier attempt was lost`;
  return outcomeUnknown(reason, describeRequest(pending.content));
};

export const isTransient = (failure: Failure): boolean =>
  failure.code === 'UNAVAILABLE' || failure.code === 'TOO_MANY_REQUESTS' || failure.code === 'RATE_LIMITED';
