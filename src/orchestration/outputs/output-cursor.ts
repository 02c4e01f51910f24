/** Reads an order's output or result from its node, part by part. */
import { codeOf } from '../../lib/values/index.ts';
import { FuturestoreError } from '../../client/index.ts';
import type { Stream, StreamChunk } from '../../client/index.ts';
import { timerMsMax } from '../../protocol/index.ts';
import { nodeOfKey, nodeRecordKey } from '../../protocol/keys/index.ts';
import { hasOldRelay, oldRelayText, outputIsGone, type OrderDataKind } from '../plans/model/index.ts';
import { nodesIn } from '../plans/records/index.ts';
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
  readonly #timeoutMs: number;
  #offset: number;
  #openStream: OpenStream | undefined;

  /** `timeoutMs` limits requests to the servers, and a node's response. */
  constructor(client: OutputClient, options: CursorOptions, timeoutMs: number) {
    this.#client = client;
    this.#options = options;
    this.#timeoutMs = timeoutMs;
    this.#offset = options.from ?? 0;
  }

  /** Returns the next part. Returns undefined if the node is offline or prints nothing within `quietMs`; the caller may then retry. */
  async next(quietMs?: number): Promise<FetchedOutput | undefined> {
    const part = await this.#readFromStream(quietMs);
    if (part !== undefined) this.#offset = part.at + part.bytes.length;
    return part;
  }

  close(): void {
    this.#openStream?.stream.close();
    this.#openStream = undefined;
  }

  async #readFromStream(quietMs: number | undefined): Promise<FetchedOutput | undefined> {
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
      if (codeOf(error) !== 'TIMED_OUT') throw error;
      await this.#refuseOldRelay();
      return undefined;
    }
  }

  /** A relay without streams is as silent as an offline one, so a reader would ask it forever. */
  async #refuseOldRelay(): Promise<void> {
    const { order, signal } = this.#options;
    const node = nodeOfKey(order) ?? '';
    const limits = { timeoutMs: this.#timeoutMs, ...(signal && { signal }) };
    // If the record cannot be read, the node counts as offline.
    const future = await this.#client.get?.(nodeRecordKey(node), limits).catch(() => undefined);
    if (future !== undefined && hasOldRelay(nodesIn([future])[0]?.nodeRecord))
      throw new FuturestoreError('VERSION_NOT_SUPPORTED', oldRelayText(`the relay on ${node}`));
  }

  async #open(timeoutMs = this.#timeoutMs): Promise<OpenStream> {
    const { order, kind = 'output', signal } = this.#options;
    const request = { order, kind, isPrivate: kind === 'sensitive', offset: this.#offset, timeoutMs };
    const stream = await this.#client.openStream?.({ ...request, ...(signal && { signal }) });
    if (stream === undefined)
      throw new FuturestoreError('VERSION_NOT_SUPPORTED', 'this client has no streams');
    return { stream, chunks: stream[Symbol.asyncIterator]() };
  }
}
