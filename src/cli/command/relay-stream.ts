/**
 * A byte stream to a node, through this machine's relay. Incoming data arrives as lines of JSON in one long HTTP response. Each write is a
 * separate request.
 */
import type { IncomingMessage } from 'node:http';
import type { Stream, StreamChunk } from '../../client/index.ts';
import { FuturestoreError, isErrorCode, limits } from '../../protocol/index.ts';

type ResponseLine =
  | { readonly kind: 'accepted'; readonly id: string; readonly header: string }
  | { readonly kind: 'data'; readonly offset: number; readonly base64: string }
  /** The stream has succeeded. */
  | { readonly kind: 'finished'; readonly returned: string }
  /** The stream has failed. */
  | { readonly kind: 'ended'; readonly error: { readonly code: string; readonly message: string } };

/** Resolves when the stream has room for more. */
type SendInput = (id: string, bytes: Uint8Array, isEnd: boolean) => Promise<unknown>;

/** With this many unread chunks, reading pauses, which applies backpressure to the relay. */
const unreadChunksMax = 16;

/** Parses the response line by line. `readline` is not used, because it would buffer a thousand lines and so defeat backpressure. */
async function* linesOf(response: IncomingMessage): AsyncGenerator<ResponseLine, void, undefined> {
  let partialLine = '';
  for await (const text of response.setEncoding('utf8') as AsyncIterable<string>) {
    const lines = (partialLine + text).split('\n');
    partialLine = lines.pop() ?? '';
    for (const line of lines) yield JSON.parse(line) as ResponseLine;
  }
}

export class RelayStream implements Stream {
  /** Resolves with what the other end returns when it finishes the stream. Rejects if the stream fails or is closed. */
  readonly finished: Promise<string>;
  /** What the other end sent when it accepted the stream. It is set before `open` returns. */
  header = '';
  readonly #response: IncomingMessage;
  readonly #send: SendInput;
  readonly #unread: StreamChunk[] = [];
  /** `open`, the iterator and `#read` wait here for each other. Any change wakes them all, and each checks its condition again. */
  #changeListeners: (() => void)[] = [];
  /** Undefined until the other end has accepted the stream. */
  #id: string | undefined;
  #hasStoppedReading = false;
  #isClosedByCaller = false;

  private constructor(response: IncomingMessage, send: SendInput, signal: AbortSignal | undefined) {
    this.#response = response;
    this.#send = send;
    this.finished = this.#read(signal).finally(() => {
      this.#hasStoppedReading = true;
      this.#notifyChange();
    });
    // Avoid an unhandled rejection: not every caller awaits it.
    this.finished.catch(() => undefined);
  }

  static async open(
    response: IncomingMessage,
    send: SendInput,
    signal: AbortSignal | undefined,
  ): Promise<Stream> {
    const stream = new RelayStream(response, send, signal);
    while (stream.#id === undefined && !stream.#hasStoppedReading) await stream.#nextChange();
    // The stream was never accepted, so this throws the reason.
    if (stream.#id === undefined) await stream.finished;
    return stream;
  }

  async write(bytes: Uint8Array): Promise<void> {
    for (let at = 0; at < bytes.length; at += limits.valueBytesMax)
      await this.#sendInput(bytes.subarray(at, at + limits.valueBytesMax), { isEnd: false });
  }

  end(): void {
    // If this fails, close the stream, or the node would wait for more input forever.
    this.#sendInput(new Uint8Array(), { isEnd: true }).catch(() => this.#response.destroy());
  }

  close(): void {
    if (this.#hasStoppedReading) return;
    this.#isClosedByCaller = true;
    this.#unread.length = 0;
    this.#response.destroy();
    this.#notifyChange();
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<StreamChunk, void, undefined> {
    try {
      while (!this.#hasStoppedReading || this.#unread.length > 0) {
        const chunk = this.#unread.shift();
        if (chunk === undefined) await this.#nextChange();
        else {
          // `#read` may be waiting for room in `#unread`.
          this.#notifyChange();
          yield chunk;
        }
      }
      // Throws if the stream has failed.
      await this.finished;
    } finally {
      this.close();
    }
  }

  async #sendInput(bytes: Uint8Array, { isEnd }: { readonly isEnd: boolean }): Promise<void> {
    try {
      await this.#send(this.#id ?? '', bytes, isEnd);
    } catch (error) {
      if (!(error instanceof FuturestoreError && error.code === 'NOT_FOUND')) throw error;
      // The relay no longer knows the stream. If the stream failed, this throws the reason. If it succeeded, the input is dropped.
      await this.finished;
    }
  }

  async #read(signal: AbortSignal | undefined): Promise<string> {
    try {
      for await (const line of linesOf(this.#response)) {
        if (line.kind === 'finished') return line.returned;
        if (line.kind === 'ended') {
          const { code, message } = line.error;
          throw new FuturestoreError(isErrorCode(code) ? code : 'INTERNAL', message);
        }
        if (this.#isClosedByCaller) break;
        if (line.kind === 'data') {
          this.#unread.push({ offset: line.offset, bytes: Buffer.from(line.base64, 'base64') });
        } else {
          this.#id = line.id;
          this.header = line.header;
        }
        this.#notifyChange();
        while (this.#unread.length >= unreadChunksMax) await this.#nextChange();
      }
    } catch (error) {
      // Node.js's own errors for an interrupted response are replaced below.
      if (error instanceof FuturestoreError) throw error;
    }
    if (this.#isClosedByCaller || signal?.aborted === true)
      throw new FuturestoreError('CANCELLED', 'the stream was closed');
    throw new FuturestoreError('UNAVAILABLE', 'the local relay closed the stream: check that it is running');
  }

  #nextChange(): Promise<void> {
    return new Promise((resolve) => void this.#changeListeners.push(resolve));
  }

  #notifyChange(): void {
    const waiting = this.#changeListeners;
    this.#changeListeners = [];
    for (const wake of waiting) wake();
  }
}
