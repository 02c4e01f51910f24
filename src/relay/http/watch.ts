/**
 * Serves a watch: one line of JSON per event, until the program disconnects. For a slow program, the subscription keeps only
 * the latest state of each key. When that buffer is full, the servers pause sending and resume later.
 */
import { once } from 'node:events';
import type { ServerResponse } from 'node:http';
import type { Subscription, SubscriptionEvent } from '../../client/index.ts';
import { printableJson } from '../../lib/text/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import type { Future } from '../../protocol/index.ts';
import { errorAsJson } from './answers.ts';
import { positionAsText } from './incoming.ts';

/** How often a watch reports its position, if that has changed. */
const progressMs = 15_000;
/** How often a watch checks whether it is current. It reports a change at once. */
const checkMs = 500;

interface WatchOwner {
  onEvent(event: SubscriptionEvent): Promise<void>;
  onError(error: FuturestoreError): Promise<void>;
  /** Why no server answers. */
  connectionError(): FuturestoreError | undefined;
}

export type FormatFuture = (future: Future, revealsSensitive: boolean) => Record<string, unknown>;

type FormatWatched = (future: Future) => Record<string, unknown>;

const eventAsJson = (event: SubscriptionEvent, formatFuture: FormatWatched): Record<string, unknown> => {
  switch (event.kind) {
    case 'future':
      return { kind: 'future', ...formatFuture(event.future), revision: event.revision };
    case 'deleted':
      return { kind: 'deleted', key: event.key, revision: event.revision };
    case 'reset':
    case 'caught_up':
      return { kind: event.kind, position: positionAsText(event.position) };
    default:
      return event satisfies never;
  }
};

/** Resolves when the subscription ends or the program disconnects. */
export const writeWatch = async (
  response: ServerResponse,
  subscription: Subscription,
  formatFuture: FormatWatched,
  signal: AbortSignal,
  owner: WatchOwner,
): Promise<void> => {
  const write = async (data: unknown): Promise<void> => {
    if (!response.write(`${printableJson(data)}\n`)) await once(response, 'drain', { signal });
  };
  response.writeHead(200, { 'content-type': 'application/x-ndjson', 'cache-control': 'no-store' });
  response.flushHeaders();
  let lastPosition = '';
  let lastStatus: string | undefined = 'current';
  let checks = 0;
  const progress = setInterval(() => {
    const { position, isCurrent } = subscription;
    // A program that does not read would only fill the buffer.
    if (position === undefined || response.writableNeedDrain) return;
    checks += 1;
    const text = positionAsText(position);
    const error = isCurrent ? undefined : owner.connectionError();
    const status = isCurrent ? 'current' : (error?.message ?? 'behind');
    const isPositionDue = checks % (progressMs / checkMs) === 0 && text !== lastPosition;
    if (status === lastStatus && !isPositionDue) return;
    [lastPosition, lastStatus] = [text, status];
    // Fields instead of a new kind of line, which older programs would not expect.
    const problem = !isCurrent && { current: false, error: error && errorAsJson(error) };
    response.write(`${printableJson({ kind: 'progress', position: text, ...problem })}\n`);
  }, checkMs);
  try {
    for await (const event of subscription) {
      await owner.onEvent(event);
      // Programs take an event as a sign of life, so a problem that lasts is reported again.
      if (lastStatus !== 'current') lastStatus = undefined;
      await write(eventAsJson(event, formatFuture));
    }
  } catch (error) {
    if (signal.aborted) return;
    if (!(error instanceof FuturestoreError)) throw error;
    await owner.onError(error);
    await write({ kind: 'ended', error: errorAsJson(error) });
  } finally {
    clearInterval(progress);
    response.end();
  }
};
