/**
 * Reads an order's output or result from its node, part by part.
 *
 * It normally uses a stream. If the relay or a server is too old for that, it falls back to futures: it requests each part under a key of
 * its own, where the relay then writes the bytes.
 */
import { codeOf } from '../../lib/values/index.ts';
import { FuturestoreError } from '../../client/index.ts';
import type { Stream, StreamChunk } from '../../client/index.ts';
import { timerMsMax } from '../../protocol/index.ts';
import { nodeOfKey, nodeRecordKey } from '../../protocol/keys/index.ts';
import { knowsStreams, outputIsGone, readNodeRecord } from '../plans/index.ts';
import type { OrderDataKind } from '../plans/index.ts';
import { askForPart } from './output-questions.ts';
import type { OutputClient, FetchedOutput } from './parts.ts';

export interface CursorOptions {
  /** The order's key. */
  readonly order: string;
  /** Which of the order's data to read: what it printed (the default), its result, or the sensitive part of its result. */
  readonly kind?: OrderDataKind;
  /** The offset of the first byte. */
  readonly from?: number;
  readonly signal?: AbortSignal;
}

interface OpenStream {
  readonly stream: Stream;
  readonly chunks: AsyncIterator<StreamChunk>;
  /** A read that is still pending after a timeout. The next call waits for it again. */
  pendingRead?: Promise<IteratorResult<StreamChunk>> | undefined;
}

/** Resolves like `promise`, or with undefined after `timeoutMs`. */
const withTimeout = <T>(timeoutMs: number | undefined, promise: Promise<T>): Promise<T | undefined> => {
  if (timeoutMs === undefined) return promise;
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => resolve(undefined), Math.min(timeoutMs, timerMsMax));
    promise.then(resolve, reject).finally(() => clearTimeout(timer));
  });
};

export class OutputCursor {
  readonly #client: OutputClient;
  readonly #options: CursorOptions;
  readonly #viewer: string;
  readonly #timeoutMs: number;
  #offset: number;
  #openStream: OpenStream | undefined;
  #usesFutures: boolean;

  /** `viewer` makes this reader's keys unique if it uses futures. `timeoutMs` limits requests to the servers, and a node's response. */
  constructor(client: OutputClient, options: CursorOptions, viewer: string, timeoutMs: number) {
    this.#client = client;
    this.#options = options;
    this.#viewer = viewer;
    this.#timeoutMs = timeoutMs;
    this.#offset = options.from ?? 0;
    this.#usesFutures = client.openStream === undefined;
  }

  /** Returns the next part. Returns undefined if the node is offline or prints nothing within `quietMs`; the caller may then retry. */
  async next(quietMs?: number): Promise<FetchedOutput | undefined> {
    const part = await (this.#usesFutures
      ? this.#readThroughFutures(quietMs)
      : this.#readFromStream(quietMs));
    if (part !== undefined) this.#offset = part.at + part.bytes.length;
    return part;
  }

  close(): void {
    this.#openStream?.stream.close();
    this.#openStream = undefined;
  }

  async #readFromStream(quietMs: number | undefined): Promise<FetchedOutput | undefined> {
    const isRelayTooOld = this.#openStream === undefined && (await this.#hasOldRelay());
    if (isRelayTooOld) return this.#fallBackToFutures(quietMs);
    try {
      this.#openStream ??= await this.#open(quietMs);
      const openStream = this.#openStream;
      openStream.pendingRead ??= openStream.chunks.next();
      const chunk = await withTimeout(quietMs, openStream.pendingRead);
      if (chunk === undefined) return undefined;
      openStream.pendingRead = undefined;
      if (chunk.done !== true) return { at: chunk.value.offset, bytes: chunk.value.bytes, isLast: false };
      // The stream has finished. Its final value says whether the node had any data for the order.
      const isGone = (await openStream.stream.finished) === outputIsGone;
      this.close();
      return { at: this.#offset, bytes: new Uint8Array(), isLast: true, ...(isGone && { isGone }) };
    } catch (error) {
      this.close();
      if (codeOf(error) === 'TIMED_OUT') return undefined;
      if (codeOf(error) === 'VERSION_NOT_SUPPORTED') return this.#fallBackToFutures(quietMs);
      throw error;
    }
  }

  async #open(timeoutMs = this.#timeoutMs): Promise<OpenStream> {
    const { order, kind = 'output', signal } = this.#options;
    const request = { order, kind, isPrivate: kind === 'sensitive', offset: this.#offset, timeoutMs };
    const stream = await this.#client.openStream?.({ ...request, ...(signal && { signal }) });
    if (stream === undefined)
      throw new FuturestoreError('VERSION_NOT_SUPPORTED', 'this client has no streams');
    return { stream, chunks: stream[Symbol.asyncIterator]() };
  }

  /** Checks the node record for stream support, because an attempt to open a stream cannot tell an old relay from an offline one. */
  async #hasOldRelay(): Promise<boolean> {
    const { order, signal } = this.#options;
    try {
      const limits = { timeoutMs: this.#timeoutMs, ...(signal && { signal }) };
      const future = await this.#client.get?.(nodeRecordKey(nodeOfKey(order) ?? ''), limits);
      if (future?.value === undefined) return false;
      const record = readNodeRecord(future.value);
      return record.ok && !knowsStreams(record.value);
    } catch (error) {
      // Without permission to read the node record, just try a stream.
      if (codeOf(error) === 'PERMISSION_DENIED') return false;
      throw error;
    }
  }

  #fallBackToFutures(quietMs: number | undefined): Promise<FetchedOutput | undefined> {
    this.#usesFutures = true;
    return this.#readThroughFutures(quietMs);
  }

  async #readThroughFutures(timeoutMs = this.#timeoutMs): Promise<FetchedOutput | undefined> {
    const { order, kind, signal } = this.#options;
    const fallbackReason = `the relay of ${nodeOfKey(order)} or a server is too old for streams`;
    // Sensitive data is available only through a stream.
    if (kind === 'sensitive')
      throw new FuturestoreError('VERSION_NOT_SUPPORTED', `${fallbackReason}: upgrade it`);
    const question = { order, from: this.#offset, viewer: this.#viewer, timeoutMs, signal };
    try {
      return await askForPart(this.#client, { ...question, ...(kind === 'result' && { isResult: true }) });
    } catch (error) {
      if (error instanceof Error && codeOf(error) === 'PERMISSION_DENIED')
        throw new FuturestoreError(
          'PERMISSION_DENIED',
          `${error.message} (needed because ${fallbackReason})`,
        );
      throw error;
    }
  }
}
