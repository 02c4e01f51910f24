/**
 * Decrypts sealed values before they reach the caller. Other values pass through synchronously, without loading the crypto code.
 *
 * A sealed value is encrypted for specific readers. If this client cannot decrypt one, the future's `sealed.problem` says why.
 */
import { hasErrorCode, sealedContentType } from '../protocol/index.ts';
import type { AnswerBody, Future, RequestOf } from '../protocol/index.ts';
import type { SubscriptionEvent } from './change-buffer.ts';
import type { ClientEnvironment } from './base/index.ts';
import { TimedOutError } from './base/index.ts';

type Environment = Pick<ClientEnvironment, 'seals'>;

const isSealed = ({ contentType, value }: Future): boolean =>
  contentType === sealedContentType && value !== undefined;

const decrypted = async (future: Future, environment: Environment): Promise<Future> => {
  const seals = isSealed(future) ? await environment.seals?.() : undefined;
  return seals === undefined ? future : seals.open(future);
};

export const decryptAnswer = (
  body: AnswerBody,
  environment: Environment,
): AnswerBody | Promise<AnswerBody> => {
  if (environment.seals === undefined) return body;
  switch (body.kind) {
    case 'got': {
      const { future } = body;
      return future !== undefined && isSealed(future)
        ? decrypted(future, environment).then((result) => ({ ...body, future: result }))
        : body;
    }
    case 'listed':
    case 'awaited':
      return body.futures.some(isSealed)
        ? Promise.all(body.futures.map((future) => decrypted(future, environment))).then((futures) => ({
            ...body,
            futures,
          }))
        : body;
    default:
      return body;
  }
};

export const decryptEvent = (
  event: SubscriptionEvent,
  environment: Environment,
): SubscriptionEvent | Promise<SubscriptionEvent> =>
  event.kind === 'future' && isSealed(event.future)
    ? decrypted(event.future, environment).then((future) => ({ ...event, future }))
    : event;

type AwaitRequest = RequestOf<'await'>;
type Send = (request: AwaitRequest, signal: AbortSignal) => Promise<AnswerBody>;

/** Translates the answer's `alternative` from an index into `subset` to an index into the alternatives of `original`. */
const withOriginalIndex = (
  answer: AnswerBody,
  subset: AwaitRequest['alternatives'],
  original: AwaitRequest,
): AnswerBody => {
  if (answer.kind !== 'awaited') return answer;
  const completedKeys = subset[answer.alternative] ?? [];
  return { ...answer, alternative: original.alternatives.indexOf(completedKeys) };
};

/**
 * Returns `body`, the answer to `original`, unless it has a sealed value that this client cannot decrypt. In that case, keeps waiting.
 *
 * For example, `original` awaits the alternatives [a, b] or [c], and the value of `a` is unreadable. Two new awaits then race:
 * - One for the next generation of `a`, which may be resealed for this client. If it wins, `original` is sent again.
 * - One for the remaining alternative, [c]. If it wins, its answer is returned.
 *
 * Their answers can be unreadable too, so each passes through this function recursively.
 */
export const awaitReadableAnswer = async (
  body: AnswerBody,
  original: AwaitRequest,
  send: Send,
): Promise<AnswerBody> => {
  const unreadable =
    body.kind === 'awaited' ? body.futures.find((future) => future.sealed?.problem) : undefined;
  if (unreadable === undefined) return body;

  // Aborted on return, to cancel the awaits that are still open, including those of recursive calls.
  const cancellation = new AbortController();
  const sendNested: Send = (request, signal) => send(request, AbortSignal.any([signal, cancellation.signal]));
  const readableAnswerTo = async (request: AwaitRequest): Promise<AnswerBody> => {
    const answer = await send(request, cancellation.signal).catch((error: unknown) => {
      // `original` is sent again only after the value has become readable.
      const isStillUnreadable = request !== original;
      if (error instanceof TimedOutError && isStillUnreadable)
        throw new TimedOutError(
          `the await has timed out: ${unreadable.sealed?.problem ?? ''}`,
          /* mayHaveHappened */ false,
        );
      throw error;
    });
    return awaitReadableAnswer(answer, request, sendNested);
  };

  const { key, generation } = unreadable;
  const nextGeneration: AwaitRequest = {
    kind: 'await',
    alternatives: [[key]],
    leastGeneration: generation + 1,
  };
  const remainingAlternatives = original.alternatives.filter((keys) => !keys.includes(key));
  const racers: Promise<AnswerBody | 'resealed'>[] = [
    readableAnswerTo(nextGeneration).then(
      () => 'resealed' as const,
      (error: unknown) => {
        // The store has gone back, so the key may have another value. Only the caller's own `leastGeneration` is a reason to fail.
        if (hasErrorCode(error, 'PRECONDITION_FAILED') && original.leastGeneration === undefined)
          return 'resealed' as const;
        throw error;
      },
    ),
  ];
  if (remainingAlternatives.length > 0)
    racers.push(readableAnswerTo({ ...original, alternatives: remainingAlternatives }));
  try {
    const winner = await Promise.race(racers);
    if (winner === 'resealed') return await readableAnswerTo(original);
    return withOriginalIndex(winner, remainingAlternatives, original);
  } finally {
    // Cancel the loser of the race, and ignore its rejection.
    for (const racer of racers) racer.catch(() => undefined);
    cancellation.abort();
  }
};
