/** The library's mirror, fed by the relay's GET /v1/mirror. It outlasts restarts of the relay, as a client outlasts those of servers. */
import { Mirror } from '../../client/index.ts';
import type { MirrorPort, MirrorSource, SubscriptionEvent } from '../../client/index.ts';
import { pause } from '../../lib/waiting/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import type { Position } from '../../protocol/index.ts';
import { errorFromJson, futureFromJson } from './relay-json.ts';
import type { JsonEvent } from './relay-json.ts';

interface RelayWatch {
  readonly signal: AbortSignal;
  /** The lines of a new request. */
  open(ending: AbortSignal): AsyncIterable<JsonEvent>;
  /** The request has failed, and will be repeated. */
  onInterrupted(error: FuturestoreError): void;
}

const reconnectMs = 500;

const environment: MirrorPort['environment'] = {
  now: () => performance.now(),
  setTimer: (delayMs, callback) => setTimeout(callback, delayMs),
  clearTimer: (handle) => clearTimeout(handle as NodeJS.Timeout),
  defer: (callback) => void setImmediate(callback),
};

/** From 'cluster:epoch:revision'. */
const positionOf = (text: string): Position => {
  const [clusterId = '', epoch, revision] = text.split(':');
  return { clusterId, epoch: Number(epoch), revision: Number(revision) };
};

const eventOf = (line: JsonEvent): SubscriptionEvent | undefined => {
  if (line.kind === 'ended') throw errorFromJson(line.error);
  if (line.kind === 'future')
    return { kind: 'future', key: line.key, revision: line.revision, future: futureFromJson(line) };
  if (line.kind === 'deleted') return line;
  if (line.kind === 'reset' || line.kind === 'caught_up')
    return { kind: line.kind, position: positionOf(line.position) };
  return undefined;
};

/** CONNECTION_CLOSED: the relay is stopping, or replaces its own client. */
const isTemporary = (error: unknown): error is FuturestoreError =>
  error instanceof FuturestoreError && (error.retryable || error.code === 'CONNECTION_CLOSED');

const sourceOf = (watch: RelayWatch, watcher: Parameters<MirrorPort['subscribe']>[0]): MirrorSource => {
  const left = new AbortController();
  const ending = AbortSignal.any([watch.signal, left.signal]);
  return {
    // Every state that the relay marks is exact.
    isExact: true,
    return: () => {
      left.abort();
      return Promise.resolve({ done: true, value: undefined });
    },
    async *[Symbol.asyncIterator]() {
      while (!ending.aborted) {
        // Each request starts with the whole state, because the relay may be back with another principal.
        yield { kind: 'reset', position: { clusterId: '', epoch: 0, revision: 0 } };
        try {
          for await (const line of watch.open(ending)) {
            if (line.kind === 'progress' && line.current === false) watcher.fellBehind();
            const event = eventOf(line);
            if (event !== undefined) yield event;
          }
        } catch (error) {
          watcher.fellBehind();
          if (isTemporary(error)) watch.onInterrupted(error);
          else if (!ending.aborted) throw error;
        }
        await pause(reconnectMs, ending);
      }
      if (watch.signal.aborted)
        throw new FuturestoreError('CANCELLED', 'the mirror was cancelled by its signal');
    },
  };
};

export const mirrorThroughRelay = (watch: RelayWatch): Mirror =>
  new Mirror({ environment, subscribe: (watcher) => sourceOf(watch, watcher) });
