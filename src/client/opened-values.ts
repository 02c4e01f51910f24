/** Opens sealed values on their way to the caller. All others pass at once, and don't wait for anything to be loaded. */
import { sealedContentType } from '../protocol/index.ts';
import type { AnswerBody, Future, RequestOf } from '../protocol/index.ts';
import type { SubscriptionEvent } from './change-buffer.ts';
import type { ClientEnvironment } from './environment.ts';
import { TimedOutError } from './errors.ts';

type Environment = Pick<ClientEnvironment, 'seals'>;

const isSealed = ({ contentType, value }: Future): boolean =>
  contentType === sealedContentType && value !== undefined;

const opened = async (future: Future, environment: Environment): Promise<Future> => {
  const seals = isSealed(future) ? await environment.seals?.() : undefined;
  return seals === undefined ? future : seals.open(future);
};

export const openedAnswer = (
  body: AnswerBody,
  environment: Environment,
): AnswerBody | Promise<AnswerBody> => {
  if (environment.seals === undefined) return body;
  switch (body.kind) {
    case 'got': {
      const { future } = body;
      return future !== undefined && isSealed(future)
        ? opened(future, environment).then((one) => ({ ...body, future: one }))
        : body;
    }
    case 'listed':
    case 'awaited':
      return body.futures.some(isSealed)
        ? Promise.all(body.futures.map((future) => opened(future, environment))).then((futures) => ({
            ...body,
            futures,
          }))
        : body;
    default:
      return body;
  }
};

export const openedEvent = (
  event: SubscriptionEvent,
  environment: Environment,
): SubscriptionEvent | Promise<SubscriptionEvent> =>
  event.kind === 'future' && isSealed(event.future)
    ? opened(event.future, environment).then((future) => ({ ...event, future }))
    : event;

type Await = RequestOf<'await'>;
type Ask = (content: Await, signal: AbortSignal) => Promise<AnswerBody>;

/**
 * What was sealed for others ends no await: its producer may seal the next generation for this client, too. The other alternatives
 * count as before.
 */
export const readableAnswer = async (body: AnswerBody, content: Await, ask: Ask): Promise<AnswerBody> => {
  const sealed = body.kind === 'awaited' ? body.futures.find((one) => one.sealed?.problem) : undefined;
  if (sealed === undefined) return body;
  const over = new AbortController();
  // What an answer leads to must end with this await, too.
  const askWithin: Ask = (asked, signal) => ask(asked, AbortSignal.any([signal, over.signal]));
  const answerTo = async (asked: Await): Promise<AnswerBody> => {
    const answer = await ask(asked, over.signal).catch((error: unknown) => {
      // `content` is asked again only when this value has become readable.
      if (!(error instanceof TimedOutError) || asked === content) throw error;
      throw new TimedOutError(`the await has timed out: ${sealed.sealed?.problem ?? ''}`, false);
    });
    return readableAnswer(answer, asked, askWithin);
  };
  const { key, generation } = sealed;
  const next: Await = { kind: 'await', alternatives: [[key]], leastGeneration: generation + 1 };
  const alternatives = content.alternatives.filter((keys) => !keys.includes(key));
  const renewed = answerTo(next).then(() => undefined);
  const others = alternatives.length === 0 ? [] : [answerTo({ ...content, alternatives })];
  try {
    const other = await Promise.race([renewed, ...others]);
    if (other === undefined) return await answerTo(content);
    if (other.kind !== 'awaited') return other;
    const chosen = alternatives[other.alternative] ?? [];
    return { ...other, alternative: content.alternatives.indexOf(chosen) };
  } finally {
    for (const late of [renewed, ...others]) late.catch(() => undefined);
    over.abort();
  }
};
