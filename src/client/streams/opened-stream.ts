/**
 * The opener's end of a stream. It outlives connections: each new one (an attempt) continues at the offsets that the two ends have reached.
 *
 * The opener is the client that opens the stream, and the handler is the relay's code that serves it. Input flows from the opener to the
 * node. Only a private stream, whose ends authenticate each other, has input. A record is one encrypted message. In each attempt:
 *
 * 1. This end's `open` packet and the node's `accept` packet exchange public keys.
 * 2. This end sends a `request` record. The handler's `accept` record has a header, and says how much input the node already has.
 * 3. `data` records flow. The receiver returns `credit` for those that it has consumed. The window limits the bytes without credit.
 * 4. An `end` or `error` record carries the handler's result.
 */
import { Queue } from '../../lib/collections/index.ts';
import {
  errorDefinitions,
  FuturestoreError,
  isErrorCode,
  streamLimits,
  timerMsMax,
} from '../../protocol/index.ts';
import type { Failure, StreamOpen } from '../../protocol/index.ts';
import { checkArguments, is } from '../argument-checks.ts';
import { fullJitter, requestBackoff } from '../connection/index.ts';
import type { ClientEnvironment, TimerHandle } from '../base/index.ts';
import { CancelledError, TimedOutError } from '../base/index.ts';
import { ChangeNotifier, Channel } from './channel.ts';
import type { PacketAfterOpen, Wire } from './channel.ts';
import { KeyPair, secretBytes, StreamCipher, tamperedError } from './cipher.ts';
import type { StreamRecord } from './cipher.ts';
import type { Stream, StreamChunk, StreamRequest } from './types.ts';

/** A relay accepts at once, unless its connection is dead and its server has not noticed. */
const acceptWithinMs = 10_000;
/** The window of a stream that is not private. It is small, because output is small and many viewers may be reading. */
const nonPrivateWindowBytes = 512 * 1024;

const closedByOpener: Failure = { code: 'CANCELLED', message: 'the opener closed the stream' };

/**
 * The credentials of a private stream. `caller` proves that this client gave the order, and the node proves its identity by decrypting
 * `sealed`. They are made once, and used for each attempt.
 */
export interface CallerProof {
  readonly caller: KeyPair;
  readonly secret: Uint8Array;
  /** `secret`, encrypted for the node's certificate. */
  readonly sealed: Uint8Array;
}

export interface OpenerOwner {
  /**
   * Returns a wire, which carries one attempt's packets over the client's connection.
   * Returns undefined while the client is disconnected; the owner then calls `connect` once it has a connection.
   */
  wireFor(receive: (packet: PacketAfterOpen) => void): Wire | undefined;
  finished(stream: OpenedStream): void;
}

/** An input record that the node has not consumed yet. */
interface SentRecord {
  /** The record is acknowledged once the channel's total credit reaches this. */
  readonly creditNeeded: number;
  readonly endOffset: number;
}

type Outcome = { readonly returned: string } | { readonly error: FuturestoreError };

interface Attempt {
  readonly wire: Wire;
  readonly open: StreamOpen;
  readonly keys: KeyPair;
  /** Encryption and flow control on top of the wire. Set once the keys have been exchanged. */
  channel?: Channel;
  /** The handler has accepted. */
  isHandlerReady: boolean;
  /** The offset of the next byte to send. */
  sentOffset: number;
  isEndSent: boolean;
  readonly unacknowledged: Queue<SentRecord>;
}

export class OpenedStream implements Stream {
  readonly #environment: ClientEnvironment;
  readonly #owner: OpenerOwner;
  readonly #request: StreamRequest;
  readonly #proof: CallerProof | undefined;
  readonly #stateChanges = new ChangeNotifier();
  readonly #unread = new Queue<StreamChunk>();
  /** Input that the node may still need. */
  readonly #retainedInput: StreamChunk[] = [];
  #attempt: Attempt | undefined;
  /** From the handler's first `accept` record. */
  #header: string | undefined;
  /** The end of the node's output that the program has read. */
  #readOffset: number;
  /** The end of the node's output that has arrived. */
  #receivedOffset: number;
  /** The end of the input that the program has written. */
  #writtenOffset = 0;
  #isInputEnded = false;
  #outcome: Outcome | undefined;
  #resultPromise: Promise<string> | undefined;
  #retries = 0;
  /** The reason to report if the deadline passes now. Each stage of an attempt sets it in advance. */
  #lastProblem = 'no server can be reached';
  /** Ends the wait for the relay, or the pause before the next attempt. */
  #attemptTimer: TimerHandle;
  /** Fails the stream if no attempt is accepted within the request's timeout. */
  #deadlineTimer: TimerHandle;
  readonly #onAbort = (): void =>
    this.#discardAndFail(
      new CancelledError(
        `${this.#title} was cancelled`,
        /* mayHaveHappened */ false,
        this.#request.signal?.reason,
      ),
    );

  constructor(
    environment: ClientEnvironment,
    owner: OpenerOwner,
    request: StreamRequest,
    proof: CallerProof | undefined,
  ) {
    this.#environment = environment;
    this.#owner = owner;
    this.#request = request;
    this.#proof = proof;
    this.#readOffset = request.offset ?? 0;
    this.#receivedOffset = this.#readOffset;
  }

  /** Resolves when the handler has accepted. */
  async start(): Promise<void> {
    const { signal } = this.#request;
    if (signal?.aborted === true) this.#onAbort();
    else {
      signal?.addEventListener('abort', this.#onAbort);
      this.#ensureDeadline();
      this.connect();
    }
    while (!this.#wasEverAccepted) {
      this.#throwIfFailed();
      await this.#stateChanges.next();
    }
  }

  get header(): string {
    return this.#header ?? '';
  }

  get finished(): Promise<string> {
    return (this.#resultPromise ??= this.#handlerResult());
  }

  /** Resolves when the bytes have been sent, or the handler has returned. */
  async write(bytes: Uint8Array): Promise<void> {
    checkArguments('write', { bytes: is.bytes }, [bytes]);
    if (!this.#isPrivate || this.#isInputEnded) {
      const why = this.#isInputEnded ? 'its input has ended' : 'it is not private';
      throw new FuturestoreError('INVALID_ARGUMENT', `${this.#title} cannot be written to: ${why}`);
    }
    if (!this.#isFinished && bytes.length > 0) {
      this.#retainedInput.push({ offset: this.#writtenOffset, bytes });
      this.#writtenOffset += bytes.length;
      this.#sendInput();
    }
    const end = this.#writtenOffset;
    while (!this.#isFinished && (this.#attempt?.sentOffset ?? 0) < end) await this.#stateChanges.next();
    this.#throwIfFailed();
  }

  end(): void {
    this.#isInputEnded = true;
    this.#sendInput();
  }

  close(): void {
    if (!this.#isFinished)
      this.#discardAndFail(
        new CancelledError(`${this.#title} was closed`, /* mayHaveHappened */ false, undefined),
      );
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<StreamChunk, void, undefined> {
    try {
      for (;;) {
        const chunk = this.#unread.shift();
        if (chunk !== undefined) {
          this.#readOffset = chunk.offset + chunk.bytes.length;
          this.#attempt?.channel?.consumed(chunk);
          yield chunk;
        } else if (this.#isFinished) {
          return this.#throwIfFailed();
        } else {
          await this.#stateChanges.next();
        }
      }
    } finally {
      this.close();
    }
  }

  /** Starts an attempt, unless one is running or due later. */
  connect(): void {
    if (this.#isFinished || this.#attempt !== undefined || this.#attemptTimer !== undefined) return;
    const wire = this.#owner.wireFor((packet) => this.#onPacket(packet));
    if (wire !== undefined) this.#startAttempt(wire);
  }

  #startAttempt(wire: Wire): void {
    const keys = new KeyPair(this.#environment.randomBytes(secretBytes));
    const proof = this.#proof;
    const open: StreamOpen = {
      kind: 'open',
      stream: wire.stream,
      order: this.#request.order,
      name: this.#request.kind,
      window: proof === undefined ? nonPrivateWindowBytes : streamLimits.windowBytesMax,
      key: keys.publicKey,
      // The server fills this in.
      principal: '',
      ...(proof && { caller: { key: proof.caller.publicKey, secret: proof.sealed } }),
    };
    this.#attempt = {
      wire,
      open,
      keys,
      isHandlerReady: false,
      sentOffset: 0,
      isEndSent: false,
      unacknowledged: new Queue(),
    };
    this.#lastProblem = 'the node does not respond';
    this.#setAttemptTimer(acceptWithinMs, () =>
      this.#retryOrFail({ code: 'UNAVAILABLE', message: this.#lastProblem }),
    );
    wire.send(open);
  }

  /** Fails the stream. Chunks that have already arrived can still be read. */
  fail(error: FuturestoreError): void {
    this.#finish({ error });
  }

  get #isPrivate(): boolean {
    return this.#proof !== undefined;
  }

  get #wasEverAccepted(): boolean {
    return this.#header !== undefined;
  }

  get #isFinished(): boolean {
    return this.#outcome !== undefined;
  }

  get #title(): string {
    return `the ${this.#request.kind} stream of ${this.#request.order}`;
  }

  async #handlerResult(): Promise<string> {
    while (this.#outcome === undefined) await this.#stateChanges.next();
    if ('error' in this.#outcome) throw this.#outcome.error;
    return this.#outcome.returned;
  }

  #throwIfFailed(): void {
    if (this.#outcome !== undefined && 'error' in this.#outcome) throw this.#outcome.error;
  }

  #onPacket(packet: PacketAfterOpen): void {
    const attempt = this.#attempt;
    if (attempt === undefined) return;
    try {
      this.#dispatchPacket(attempt, packet);
    } catch (error) {
      if (!(error instanceof FuturestoreError)) throw error;
      this.fail(error);
    }
    this.#stateChanges.announce();
  }

  #dispatchPacket(attempt: Attempt, packet: PacketAfterOpen): void {
    if (packet.kind === 'close') return this.#retryOrFail(packet.failure);
    const { channel } = attempt;
    if (channel === undefined) {
      if (packet.kind !== 'accept') throw tamperedError('unexpected packet');
      return this.#completeHandshake(attempt, packet);
    }
    if (packet.kind === 'accept') throw tamperedError('unexpected packet');
    if (packet.kind === 'credit') this.#onCredit(attempt, channel, packet.bytes);
    else this.#handleRecord(attempt, channel, channel.receive(packet));
  }

  #completeHandshake(attempt: Attempt, { key, window }: Extract<PacketAfterOpen, { kind: 'accept' }>): void {
    this.#clearAttemptTimer();
    const secrets: Uint8Array[] = [attempt.keys.sharedSecretWith(key)];
    if (this.#proof !== undefined) secrets.push(this.#proof.caller.sharedSecretWith(key), this.#proof.secret);
    attempt.channel = new Channel(
      attempt.wire,
      new StreamCipher('opener', attempt.open, key, secrets),
      window,
      this.#environment,
    );
    const bytes = Buffer.from(this.#request.parameters ?? '');
    attempt.channel.send({ kind: 'request', offset: this.#readOffset, bytes });
    this.#lastProblem = 'the node is not ready';
  }

  #handleRecord(attempt: Attempt, channel: Channel, record: StreamRecord): void {
    const { kind, offset, bytes } = record;
    if (kind === 'error') return this.#retryOrFail(failureIn(bytes));
    if (!attempt.isHandlerReady) {
      if (kind !== 'accept') throw tamperedError('unexpected record');
      channel.consumed(record);
      return this.#onHandlerAccepted(attempt, offset, Buffer.from(bytes).toString());
    }
    if (offset < this.#receivedOffset) throw tamperedError('unexpected record');
    if (kind === 'end') this.#finish({ returned: Buffer.from(bytes).toString() });
    else if (kind === 'data') {
      this.#retries = 0;
      this.#receivedOffset = offset + bytes.length;
      this.#unread.push({ offset, bytes });
    }
  }

  #onHandlerAccepted(attempt: Attempt, inputBytesAtNode: number, header: string): void {
    const retainedFrom = this.#retainedInput[0]?.offset ?? this.#writtenOffset;
    if (inputBytesAtNode < retainedFrom) {
      const text = `${this.#title} cannot be resumed: the node has only ${inputBytesAtNode} of the ${retainedFrom} bytes that it had acknowledged`;
      throw new FuturestoreError('DATA_DAMAGED', text);
    }
    this.#header ??= header;
    attempt.isHandlerReady = true;
    attempt.sentOffset = inputBytesAtNode;
    this.#clearDeadline();
    this.#sendInput();
  }

  #onCredit({ unacknowledged }: Attempt, channel: Channel, bytes: number): void {
    this.#retries = 0;
    channel.credited(bytes);
    let oldest = unacknowledged.peek();
    while (oldest !== undefined && oldest.creditNeeded <= channel.creditedBytes) {
      unacknowledged.shift();
      this.#forgetInput(oldest.endOffset);
      oldest = unacknowledged.peek();
    }
    this.#sendInput();
  }

  #forgetInput(before: number): void {
    const firstNeeded = this.#retainedInput.findIndex(({ offset, bytes }) => offset + bytes.length > before);
    this.#retainedInput.splice(0, firstNeeded < 0 ? this.#retainedInput.length : firstNeeded);
  }

  /** The retained input from `offset` on, up to the end of its chunk and at most `bytesMax` long. */
  #inputAt(offset: number, bytesMax: number): Uint8Array | undefined {
    const chunk = this.#retainedInput.findLast((candidate) => candidate.offset <= offset);
    if (chunk === undefined) return undefined;
    const start = offset - chunk.offset;
    return chunk.bytes.subarray(start, start + bytesMax);
  }

  /** Sends as much input as the window allows, and an `end` record after the last of it. */
  #sendInput(): void {
    const attempt = this.#attempt;
    if (attempt?.channel === undefined || !attempt.isHandlerReady || !this.#isPrivate) return;
    const { channel, unacknowledged } = attempt;
    // With no record in flight, the node has everything before `sentOffset`.
    if (unacknowledged.length === 0) this.#forgetInput(attempt.sentOffset);
    while (attempt.sentOffset < this.#writtenOffset) {
      const offset = attempt.sentOffset;
      const bytes = this.#inputAt(offset, channel.recordBytes);
      if (bytes === undefined || !channel.hasRoomFor(bytes.length)) return;
      channel.send({ kind: 'data', offset, bytes });
      attempt.sentOffset += bytes.length;
      unacknowledged.push({ creditNeeded: channel.sentBytes, endOffset: attempt.sentOffset });
    }
    if (!this.#isInputEnded || attempt.isEndSent || !channel.hasRoomFor(0)) return;
    attempt.isEndSent = true;
    channel.send({ kind: 'end', offset: this.#writtenOffset, bytes: new Uint8Array(0) });
  }

  /** Ends the attempt and schedules another, or fails the stream if a retry cannot help. */
  #retryOrFail({ code, message, retryAfterMs = 0 }: Failure): void {
    if (!errorDefinitions[code].retryable) return this.fail(new FuturestoreError(code, message));
    this.#endAttempt();
    // The node sends unread chunks again. Keeping them would add a window of memory with each connection.
    this.#unread.clear();
    this.#receivedOffset = this.#readOffset;
    this.#lastProblem = message;
    this.#ensureDeadline();
    const waitMs = fullJitter(requestBackoff, this.#retries, this.#environment.random());
    this.#retries += 1;
    this.#setAttemptTimer(retryAfterMs + waitMs, () => this.connect());
  }

  #discardAndFail(error: FuturestoreError): void {
    this.#unread.clear();
    this.fail(error);
  }

  #finish(outcome: Outcome): void {
    if (this.#isFinished) return;
    this.#outcome = outcome;
    this.#endAttempt();
    this.#clearDeadline();
    this.#retainedInput.length = 0;
    this.#request.signal?.removeEventListener('abort', this.#onAbort);
    this.#owner.finished(this);
    this.#stateChanges.announce();
  }

  #endAttempt(): void {
    this.#clearAttemptTimer();
    this.#attempt?.wire.close(closedByOpener);
    this.#attempt = undefined;
  }

  #setAttemptTimer(delayMs: number, work: () => void): void {
    this.#attemptTimer = this.#environment.setTimer(Math.min(Math.ceil(delayMs), timerMsMax), () => {
      this.#attemptTimer = undefined;
      work();
    });
  }

  #clearAttemptTimer(): void {
    if (this.#attemptTimer !== undefined) this.#environment.clearTimer(this.#attemptTimer);
    this.#attemptTimer = undefined;
  }

  #ensureDeadline(): void {
    const { timeoutMs } = this.#request;
    if (timeoutMs === undefined) return;
    this.#deadlineTimer ??= this.#environment.setTimer(Math.min(timeoutMs, timerMsMax), () => {
      const text = `${this.#title} had no connection for ${timeoutMs} ms: ${this.#lastProblem}`;
      this.fail(new TimedOutError(text, /* mayHaveHappened */ false));
    });
  }

  #clearDeadline(): void {
    if (this.#deadlineTimer !== undefined) this.#environment.clearTimer(this.#deadlineTimer);
    this.#deadlineTimer = undefined;
  }
}

/** An error record has the code, a space and the message. */
const failureIn = (bytes: Uint8Array): Failure => {
  const text = Buffer.from(bytes).toString();
  const [code = ''] = text.split(' ', 1);
  return { code: isErrorCode(code) ? code : 'INTERNAL', message: text.slice(code.length + 1) };
};
