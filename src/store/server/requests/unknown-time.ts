/**
 * A restarted server does not know cluster time until a peer reports it, and its wall clock may be wrong in either direction. Until
 * then, it cannot tell whether a TTL has ended. Only stale reads are affected: all others wait for a leader, which reports the time.
 */
import type { AnswerBody } from '../../../protocol/index.ts';

/** The answer itself, or a refusal if it has a future whose TTL may have ended. */
export const withoutDoubtfulValues = (
  body: Extract<AnswerBody, { readonly kind: 'got' | 'listed' }>,
): AnswerBody => {
  const futures = body.kind === 'got' ? [body.future] : body.futures;
  const doubtful = futures.find((future) => future?.expiresAtMs !== undefined && future.state !== 'expired');
  if (doubtful === undefined) return body;
  const message =
    `this server has not learned cluster time since it started, so it cannot tell whether ${doubtful.key} has expired: ` +
    'try another server, or wait until this one reaches its peers';
  return { kind: 'failed', failure: { code: 'UNAVAILABLE', message } };
};
