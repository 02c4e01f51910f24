/**
 * The streams of one client: passes packets between them and the present connection to a server.
 *
 * A stream carries bytes between a client and the relay of an order's node. `OpenedStream` is the client's end, and `AcceptedStream` the
 * relay's. Each end sends through a wire, which is its stream number on the present connection. In a private stream, the client proves with
 * its caller key that it gave the order.
 */
import { FuturestoreError, StreamPacer, streamProblem } from '../../protocol/index.ts';
import type { Failure, StreamOpen, StreamPacket, Welcome } from '../../protocol/index.ts';
import { nodeOfKey } from '../../protocol/keys/index.ts';
import type { ClientEnvironment, ClientLogger } from '../base/index.ts';
import type { Link } from '../connection/index.ts';
import { AcceptedStream } from './accepted-stream.ts';
import type { AcceptorContext } from './accepted-stream.ts';
import type { PacketAfterOpen, Wire } from './channel.ts';
import { KeyPair, keyText, offsetMax, secretBytes } from './cipher.ts';
import { OpenedStream } from './opened-stream.ts';
import type { CallerProof, OpenerOwner } from './opened-stream.ts';
import type { Stream, StreamAcceptor, StreamRequest } from './types.ts';

const parameterBytesMax = 1024;

const disconnected: Failure = { code: 'UNAVAILABLE', message: 'the connection to the server was lost' };

type Receive = (packet: PacketAfterOpen) => void;

/** Encrypts for the certificate of a node. */
type EncryptForNode = (secret: Uint8Array, node: string) => Promise<Uint8Array>;

interface ServerConnection {
  readonly link: Pick<Link, 'sendStreams'>;
  readonly server: Welcome;
  /** Holds data packets back, so that they do not delay requests. It measures the delay with `probe` packets. */
  readonly pacer: StreamPacer;
  /** By stream number. */
  readonly receivers: Map<number, Receive>;
}

export class Streams implements OpenerOwner {
  readonly #environment: ClientEnvironment;
  readonly #logger: ClientLogger | undefined;
  readonly #openedStreams = new Set<OpenedStream>();
  #connection: ServerConnection | undefined;
  #acceptorContext: AcceptorContext | undefined;
  #cachedCallerKeys: Promise<KeyPair> | undefined;
  #nextStreamNumber = 1;
  #finalError: FuturestoreError | undefined;

  constructor(environment: ClientEnvironment, logger: ClientLogger | undefined) {
    this.#environment = environment;
    this.#logger = logger;
  }

  async open(request: StreamRequest, encryptForNode: EncryptForNode): Promise<Stream> {
    const problem = requestProblem(request);
    if (problem !== undefined) throw new FuturestoreError('INVALID_ARGUMENT', problem);
    const proof =
      request.isPrivate === true ? await this.#proofFor(request.order, encryptForNode) : undefined;
    if (this.#finalError !== undefined) throw this.#finalError;
    const stream = new OpenedStream(this.#environment, this, request, proof);
    this.#openedStreams.add(stream);
    await stream.start();
    return stream;
  }

  /** For relays: from now on, incoming streams go to `acceptor`. */
  accept(acceptor: StreamAcceptor): void {
    this.#acceptorContext = {
      environment: this.#environment,
      logger: this.#logger,
      acceptor,
      serving: new Map(),
    };
    this.#announceListening();
  }

  async callerKey(): Promise<string> {
    return keyText((await this.#callerKeys()).publicKey);
  }

  // ---- the connection

  /** Called when the client has a new connection. The streams that it has opened resume there. */
  linked(link: ServerConnection['link'], server: Welcome): void {
    this.unlinked();
    this.#connection = { link, server, pacer: new StreamPacer(), receivers: new Map() };
    this.#announceListening();
    for (const stream of this.#openedStreams) stream.connect();
  }

  /** Called when the connection is lost. Closes all wires. */
  unlinked(): void {
    const receivers = this.#connection?.receivers ?? [];
    this.#connection = undefined;
    for (const [stream, receive] of receivers) receive({ kind: 'close', stream, failure: disconnected });
  }

  /** The client will not connect again. */
  fail(error: FuturestoreError): void {
    this.#finalError ??= error;
    for (const stream of this.#openedStreams) stream.fail(error);
    this.unlinked();
  }

  received(packet: StreamPacket): void {
    const connection = this.#connection;
    if (connection === undefined) return;
    switch (packet.kind) {
      // Only clients send this packet, so it is ignored here.
      case 'listen':
        return;
      case 'probe':
        return connection.link.sendStreams([{ kind: 'probe_answer' }]);
      case 'probe_answer':
        connection.pacer.probeAnswered(this.#environment.now());
        return this.#sendPacedData(connection);
      case 'open':
        return this.#acceptIncoming(connection, packet);
      default: {
        const receive = connection.receivers.get(packet.stream);
        if (packet.kind === 'close') forgetStream(connection, packet.stream);
        receive?.(packet);
      }
    }
  }

  // ---- called by OpenedStream

  /** Creates a wire for a stream that this client opens. Undefined while there is no connection. */
  wireFor(receive: Receive): Wire | undefined {
    const connection = this.#connection;
    if (connection === undefined) return undefined;
    const stream = this.#nextStreamNumber;
    // Streams that the client opens have odd numbers. The server uses the even ones.
    this.#nextStreamNumber += 2;
    return this.#createWire(connection, stream, receive);
  }

  finished(stream: OpenedStream): void {
    this.#openedStreams.delete(stream);
  }

  // ---- internals

  /** Tells the server that this client accepts streams, if it does. */
  #announceListening(): void {
    if (this.#acceptorContext === undefined || this.#connection === undefined) return;
    this.#connection.link.sendStreams([{ kind: 'listen' }]);
  }

  #acceptIncoming(connection: ServerConnection, open: StreamOpen): void {
    if (this.#acceptorContext === undefined || connection.receivers.has(open.stream)) return;
    // The wire and the stream refer to each other. The stream starts itself, and the wire passes later packets to it.
    const wire = this.#createWire(connection, open.stream, (packet) => accepted.received(packet));
    const accepted: AcceptedStream = new AcceptedStream(this.#acceptorContext, wire, open);
  }

  #createWire(connection: ServerConnection, stream: number, receive: Receive): Wire {
    const { link, pacer, receivers } = connection;
    const isOpen = (): boolean => this.#connection === connection && receivers.get(stream) === receive;
    receivers.set(stream, receive);
    return {
      stream,
      send: (packet) => {
        if (!isOpen()) return;
        if (packet.kind !== 'data') return link.sendStreams([packet]);
        pacer.add(packet);
        this.#sendPacedData(connection);
      },
      close: (failure) => {
        if (!isOpen()) return;
        forgetStream(connection, stream);
        link.sendStreams([{ kind: 'close', stream, failure }]);
      },
    };
  }

  #sendPacedData({ link, pacer }: ServerConnection): void {
    const nowMs = this.#environment.now();
    for (let packets = pacer.next(nowMs); packets !== undefined; packets = pacer.next(nowMs))
      link.sendStreams(packets);
  }

  /** The credentials for a private stream: the caller keys, and a secret that only the order's node can decrypt. */
  async #proofFor(order: string, encryptForNode: EncryptForNode): Promise<CallerProof> {
    const secret = this.#environment.randomBytes(secretBytes);
    const sealed = await encryptForNode(secret, nodeOfKey(order) ?? '');
    return { caller: await this.#callerKeys(), secret, sealed };
  }

  /** The key pair for opening private streams. It is cached: a renewed certificate could give other keys, which earlier orders refuse. */
  #callerKeys(): Promise<KeyPair> {
    this.#cachedCallerKeys ??= this.#createCallerKeys().catch((error: unknown) => {
      // Let the next call try again.
      this.#cachedCallerKeys = undefined;
      throw error;
    });
    return this.#cachedCallerKeys;
  }

  /** A client with a certificate derives the keys from its private key. Any other client gets random ones. */
  async #createCallerKeys(): Promise<KeyPair> {
    const seals = await this.#environment.seals?.();
    return new KeyPair(seals?.callerSecret ?? this.#environment.randomBytes(secretBytes));
  }
}

const forgetStream = ({ receivers, pacer }: ServerConnection, stream: number): void => {
  receivers.delete(stream);
  pacer.drop(stream);
};

const requestProblem = ({ order, kind, offset = 0, parameters = '' }: StreamRequest): string | undefined => {
  if (!Number.isSafeInteger(offset) || offset < 0 || offset > offsetMax)
    return `the offset of a stream is ${offset}: it must be a whole number from 0 to ${offsetMax}`;
  const bytes = Buffer.byteLength(parameters);
  if (bytes > parameterBytesMax)
    return `the parameters of a stream have ${bytes} bytes, and the limit is ${parameterBytesMax}`;
  return streamProblem(order, kind);
};
