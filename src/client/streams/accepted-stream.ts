/**
 * The node's end of a stream, which a client (the opener) has opened for an order. This class does the handshake, and then passes itself
 * to the relay's handler for that kind of stream, which reads and writes through it. An opener that reconnects gets a new instance.
 *
 * 1. Handshake: the opener's `open` packet and this end's `accept` packet exchange public keys. From then on, packets carry encrypted
 *    messages, called records.
 * 2. The opener sends a `request` record, and the handler answers with an `accept` record.
 * 3. `data` records flow. The receiver returns `credit` for those that it has consumed, which lets the sender continue.
 * 4. An `end` or `error` record carries the handler's result.
 *
 * A private stream may only be opened by the client that gave the order, the caller. Its `open` packet has the caller's public key, and the
 * handshake proves that the opener has the matching private key.
 */
import { Queue } from '../../lib/collections/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import type { StreamOpen } from '../../protocol/index.ts';
import { reportBackgroundError } from '../base/index.ts';
import type { ClientEnvironment, ClientLogger } from '../base/index.ts';
import { ChangeNotifier, Channel, textBytesMax } from './channel.ts';
import type { PacketAfterOpen, Wire } from './channel.ts';
import { KeyPair, keyText, secretBytes, StreamCipher, tamperedError } from './cipher.ts';
import type { StreamRecord } from './cipher.ts';
import type { IncomingStream, StreamAcceptor, StreamHandler } from './types.ts';

const messageLengthMax = 2000;

/** The `end` or `error` record, which gets its offset when it is sent. */
type FinalRecord = Omit<StreamRecord, 'offset'>;

export interface AcceptorContext {
  readonly environment: ClientEnvironment;
  readonly logger: ClientLogger | undefined;
  readonly acceptor: StreamAcceptor;
  /** The private streams that are being served, by order, kind and parameters. */
  readonly serving: Map<string, AcceptedStream>;
}

export class AcceptedStream implements IncomingStream {
  readonly #context: AcceptorContext;
  readonly #wire: Wire;
  readonly #openPacket: StreamOpen;
  readonly #closed = new AbortController();
  readonly #stateChanges = new ChangeNotifier();
  readonly #unreadRecords = new Queue<StreamRecord>();
  /** Encryption and flow control on top of `#wire`, which carries the packets. Set by the handshake. */
  #channel: Channel | undefined;
  #isAccepted = false;
  #readOffset = 0;
  #writeOffset = 0;
  /** Resolves when the handler has returned. */
  readonly #handlerDone: Promise<void>;
  /** From the opener's request: the parameters for the handler, and the offset at which the output should start. */
  parameters = '';
  offset = 0;

  constructor(context: AcceptorContext, wire: Wire, open: StreamOpen) {
    this.#context = context;
    this.#wire = wire;
    this.#openPacket = open;
    this.#handlerDone = this.#run().catch((error: unknown) => this.#close(this.#errorForOpener(error)));
  }

  get order(): string {
    return this.#openPacket.order;
  }

  get principal(): string {
    return this.#openPacket.principal;
  }

  get callerKey(): string | undefined {
    return this.#openPacket.caller && keyText(this.#openPacket.caller.key);
  }

  get signal(): AbortSignal {
    return this.#closed.signal;
  }

  get #isPrivate(): boolean {
    return this.#openPacket.caller !== undefined;
  }

  /** Handles a packet from the opener. A `close` packet or an invalid one closes the stream. */
  received(packet: PacketAfterOpen): void {
    try {
      if (packet.kind === 'close') throw new FuturestoreError('UNAVAILABLE', packet.failure.message);
      if (packet.kind === 'accept' || this.#channel === undefined) throw tamperedError('unexpected packet');
      if (packet.kind === 'credit') this.#channel.credited(packet.bytes);
      else this.#unreadRecords.push(this.#channel.receive(packet));
      this.#stateChanges.announce();
    } catch (error) {
      this.#close(this.#errorForOpener(error));
    }
  }

  /** Called by the handler before it reads or writes. `received`: how many bytes of input it has from earlier connections. */
  accept({ received = 0, header = '' }: Parameters<IncomingStream['accept']>[0] = {}): void {
    if (this.#isAccepted) throw new Error('the stream was accepted twice');
    const bytes = bytesOfText(header);
    this.#isAccepted = true;
    this.#readOffset = received;
    this.#channel?.send({ kind: 'accept', offset: received, bytes });
  }

  async write(bytes: Uint8Array): Promise<void> {
    const channel = this.#acceptedChannel();
    for (let at = 0; at < bytes.length;) {
      const part = bytes.subarray(at, at + channel.recordBytes);
      while (!channel.hasRoomFor(part.length)) await this.#nextChange();
      channel.send({ kind: 'data', offset: this.#writeOffset, bytes: part });
      this.#writeOffset += part.length;
      at += part.length;
    }
  }

  skipTo(offset: number): void {
    this.#writeOffset = Math.max(this.#writeOffset, offset);
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array, void, undefined> {
    const channel = this.#acceptedChannel();
    // Only a private stream has input.
    if (!this.#isPrivate) return;
    for (;;) {
      const record = await this.#nextRecord();
      const isInput = record.kind === 'data' || record.kind === 'end';
      if (!isInput || record.offset !== this.#readOffset) {
        const text = `the input continues at byte ${record.offset}, but the node has ${this.#readOffset} bytes: send it again with a new order`;
        throw new FuturestoreError('DATA_DAMAGED', text);
      }
      if (record.kind === 'end') return;
      this.#readOffset += record.bytes.length;
      yield record.bytes;
      channel.consumed(record);
    }
  }

  async #run(): Promise<void> {
    const handler = this.#findHandler();
    const channel = await this.#handshake(handler);
    // Decrypting the first record proves that the opener has the right keys.
    const request = await this.#nextRecord();
    if (request.kind !== 'request') throw tamperedError('unexpected record');
    channel.consumed(request);
    this.parameters = Buffer.from(request.bytes).toString();
    this.offset = request.offset;
    this.#writeOffset = request.offset;
    const finalRecord = await this.#serveExclusively(handler).then(
      (bytes): FinalRecord => ({ kind: 'end', bytes }),
      (error: unknown) => this.#errorRecordFor(error),
    );
    while (!channel.hasRoomFor(finalRecord.bytes.length)) await this.#nextChange();
    // The opener closes the stream when it has this record. Closing it here would discard what is still under way.
    channel.send({ ...finalRecord, offset: this.#writeOffset });
  }

  /** Throws if the stream is closed already, because no record can reach the opener then. */
  #errorRecordFor(error: unknown): FinalRecord {
    this.signal.throwIfAborted();
    const { code, message } = this.#errorForOpener(error);
    return { kind: 'error', bytes: Buffer.from(`${code} ${message.slice(0, messageLengthMax)}`) };
  }

  #findHandler(): StreamHandler {
    const { name } = this.#openPacket;
    const handler = this.#context.acceptor.handlerOf(name);
    if (handler === undefined)
      throw new FuturestoreError(
        'VERSION_NOT_SUPPORTED',
        `the node's relay has no ${name} streams: upgrade it`,
      );
    if (handler.isPrivate === this.#isPrivate) return handler;
    const text = `${name} streams are ${handler.isPrivate ? 'private' : 'not private'}: open the stream as such`;
    throw new FuturestoreError(handler.isPrivate ? 'PERMISSION_DENIED' : 'INVALID_ARGUMENT', text);
  }

  async #handshake(handler: StreamHandler): Promise<Channel> {
    const { key: openerKey, caller, window, stream } = this.#openPacket;
    const decryptedSecret = caller && (await this.#checkCallerAndDecryptSecret(caller, handler));
    const ownKeys = new KeyPair(this.#context.environment.randomBytes(secretBytes));
    // Both ends derive the encryption keys from these secrets, so each end must know all of them.
    const secrets: Uint8Array[] = [ownKeys.sharedSecretWith(openerKey)];
    if (caller !== undefined && decryptedSecret !== undefined) {
      // Authenticates the opener, which needs the caller's private key to compute it.
      secrets.push(ownKeys.sharedSecretWith(caller.key));
      // Authenticates this node, which needed its certificate's private key to decrypt it.
      secrets.push(decryptedSecret);
    }
    this.#channel = new Channel(
      this.#wire,
      new StreamCipher('node', this.#openPacket, ownKeys.publicKey, secrets),
      window,
      this.#context.environment,
    );
    this.#wire.send({ kind: 'accept', stream, window, key: ownKeys.publicKey });
    return this.#channel;
  }

  /** `caller.key` must be the key of the client that gave the order. The opener encrypted `caller.secret` for this node's certificate. */
  async #checkCallerAndDecryptSecret(
    caller: NonNullable<StreamOpen['caller']>,
    handler: StreamHandler,
  ): Promise<Uint8Array> {
    const { acceptor, environment } = this.#context;
    const { order, name } = this.#openPacket;
    const expectedKey = await (handler.callerKey
      ? handler.callerKey(order)
      : acceptor.callerKey(order, this.signal));
    if (expectedKey !== keyText(caller.key)) {
      const text = `only the client that gave the order ${order} may open its ${name} stream: use the same certificate`;
      throw new FuturestoreError('PERMISSION_DENIED', text);
    }
    const seals = await environment.seals?.();
    const secret = await seals?.openPackage(caller.secret, secretBytes).catch(() => undefined);
    if (secret?.length === secretBytes) return secret;
    const text = `the ${name} stream of ${order} was not encrypted for the node's current certificate: try again in a minute`;
    throw new FuturestoreError('SEALED', text);
  }

  /**
   * Runs the handler, and returns its result. First stops any previous connection of the same private stream, which may not have noticed
   * that it is dead: both would write the same file.
   */
  async #serveExclusively(handler: StreamHandler): Promise<Uint8Array> {
    const { serving } = this.#context;
    const id = `${this.order} ${this.#openPacket.name} ${this.parameters}`;
    const previous = handler.isPrivate ? serving.get(id) : undefined;
    if (handler.isPrivate) serving.set(id, this);
    try {
      if (previous !== undefined) {
        previous.#close(new FuturestoreError('UNAVAILABLE', 'the stream was opened again'));
        await previous.#handlerDone;
      }
      this.signal.throwIfAborted();
      const returned = await handler.serve(this);
      if (!this.#isAccepted) this.accept();
      return bytesOfText(returned ?? '');
    } finally {
      if (serving.get(id) === this) serving.delete(id);
    }
  }

  #acceptedChannel(): Channel {
    this.signal.throwIfAborted();
    if (this.#channel === undefined || !this.#isAccepted) throw new Error('the stream has not been accepted');
    return this.#channel;
  }

  async #nextRecord(): Promise<StreamRecord> {
    for (;;) {
      const record = this.#unreadRecords.shift();
      if (record !== undefined) return record;
      await this.#nextChange();
    }
  }

  async #nextChange(): Promise<void> {
    this.signal.throwIfAborted();
    await this.#stateChanges.next();
    this.signal.throwIfAborted();
  }

  #close(error: FuturestoreError): void {
    this.#wire.close({ code: error.code, message: error.message });
    this.#unreadRecords.clear();
    this.#closed.abort(error);
    this.#stateChanges.announce();
  }

  /** The error to report to the opener. An unexpected error could quote anything, so it is only logged on the node. */
  #errorForOpener(error: unknown): FuturestoreError {
    if (error instanceof FuturestoreError) return error;
    const { order, name } = this.#openPacket;
    reportBackgroundError(
      this.#context.logger,
      { err: error, order, kind: name },
      'failed to serve a stream',
    );
    return new FuturestoreError(
      'INTERNAL',
      `the node failed to serve its ${name} stream: see the log of its relay`,
    );
  }
}

const bytesOfText = (text: string): Uint8Array => {
  const bytes = Buffer.from(text);
  if (bytes.length <= textBytesMax) return bytes;
  const problem = `a stream's header or result has ${bytes.length} bytes, and the limit is ${textBytesMax}`;
  throw new FuturestoreError('LIMIT_EXCEEDED', problem);
};
