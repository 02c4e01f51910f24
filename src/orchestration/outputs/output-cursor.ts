/** Reads one output or result of an order, part by part: from a stream, or through futures if the relay or a server is too old. */
import { FuturestoreError } from '../../client/index.ts';
import type { Stream, StreamChunk } from '../../client/index.ts';
import { timerMsMax } from '../../protocol/index.ts';
import { nodeOfKey, nodeRecordKey } from '../../protocol/keys/index.ts';
import { knowsStreams, outputIsGone, readNodeRecord } from '../plans/index.ts';
import type { KeptKind } from '../plans/index.ts';
import { askForPart } from './output-questions.ts';
import { codeOf } from './parts.ts';
import type { OutputClient, Part } from './parts.ts';

export interface CursorOptions {
  readonly order: string;
  /** Default: 'output'. */
  readonly kind?: KeptKind;
  /** The offset of the first byte. */
  readonly from?: number;
  readonly signal?: AbortSignal;
}

interface Reading {
  readonly stream: Stream;
  readonly chunks: AsyncIterator<StreamChunk>;
  /** A chunk that was asked for, and did not come in time. */
  next?: Promise<IteratorResult<StreamChunk>> | undefined;
}

/** Undefined after `timeoutMs`. */
const within = <T>(timeoutMs: number | undefined, promise: Promise<T>): Promise<T | undefined> => {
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
  #from: number;
  #reading: Reading | undefined;
  #usesFutures: boolean;

  /** `timeoutMs`: for requests to the servers, and for a node to respond. */
  constructor(client: OutputClient, options: CursorOptions, viewer: string, timeoutMs: number) {
    this.#client = client;
    this.#options = options;
    this.#viewer = viewer;
    this.#timeoutMs = timeoutMs;
    this.#from = options.from ?? 0;
    this.#usesFutures = client.openStream === undefined;
  }

  /** Undefined if the node is offline, or prints nothing within `quietMs`. It can then be called again. */
  async next(quietMs?: number): Promise<Part | undefined> {
    const part = await (this.#usesFutures ? this.#asked(quietMs) : this.#streamed(quietMs));
    if (part !== undefined) this.#from = part.at + part.bytes.length;
    return part;
  }

  close(): void {
    this.#reading?.stream.close();
    this.#reading = undefined;
  }

  async #streamed(quietMs: number | undefined): Promise<Part | undefined> {
    const isOld = this.#reading === undefined && (await this.#hasOldRelay());
    if (isOld) return this.#fallBack(quietMs);
    try {
      const reading = (this.#reading ??= await this.#open(quietMs));
      const next = await within(quietMs, (reading.next ??= reading.chunks.next()));
      if (next === undefined) return undefined;
      reading.next = undefined;
      if (next.done !== true) return { at: next.value.offset, bytes: next.value.bytes, isLast: false };
      const isGone = (await reading.stream.finished) === outputIsGone;
      this.close();
      return { at: this.#from, bytes: new Uint8Array(), isLast: true, ...(isGone && { isGone }) };
    } catch (error) {
      this.close();
      if (codeOf(error) === 'TIMED_OUT') return undefined;
      if (codeOf(error) === 'VERSION_NOT_SUPPORTED') return this.#fallBack(quietMs);
      throw error;
    }
  }

  async #open(timeoutMs = this.#timeoutMs): Promise<Reading> {
    const { order, kind = 'output', signal } = this.#options;
    const request = { order, kind, isPrivate: kind === 'sensitive', offset: this.#from, timeoutMs };
    const stream = await this.#client.openStream?.({ ...request, ...(signal && { signal }) });
    if (stream === undefined)
      throw new FuturestoreError('VERSION_NOT_SUPPORTED', 'this client has no streams');
    return { stream, chunks: stream[Symbol.asyncIterator]() };
  }

  /** To a stream, an old relay looks like one that is offline. */
  async #hasOldRelay(): Promise<boolean> {
    const { order, signal } = this.#options;
    try {
      const limits = { timeoutMs: this.#timeoutMs, ...(signal && { signal }) };
      const future = await this.#client.get?.(nodeRecordKey(nodeOfKey(order) ?? ''), limits);
      const read = future?.value && readNodeRecord(future.value);
      return read?.ok === true && !knowsStreams(read.value);
    } catch (error) {
      if (codeOf(error) === 'PERMISSION_DENIED') return false;
      throw error;
    }
  }

  #fallBack(quietMs: number | undefined): Promise<Part | undefined> {
    this.#usesFutures = true;
    return this.#asked(quietMs);
  }

  async #asked(timeoutMs = this.#timeoutMs): Promise<Part | undefined> {
    const { order, kind, signal } = this.#options;
    const tooOld = `the relay of ${nodeOfKey(order)} or a server is too old for streams`;
    if (kind === 'sensitive') throw new FuturestoreError('VERSION_NOT_SUPPORTED', `${tooOld}: upgrade it`);
    const question = { order, from: this.#from, viewer: this.#viewer, timeoutMs, signal };
    try {
      return await askForPart(this.#client, { ...question, ...(kind === 'result' && { isResult: true }) });
    } catch (error) {
      if (codeOf(error) !== 'PERMISSION_DENIED' || !(error instanceof Error)) throw error;
      throw new FuturestoreError('PERMISSION_DENIED', `${error.message} (needed because ${tooOld})`);
    }
  }
}
