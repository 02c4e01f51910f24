/**
 * The gateway's side of one client's streams: it checks permissions and flow control, and forwards packets between client and server.
 *
 * A stream joins a client (the opener) to the relay of an order's node, and this connection can be either end. A shared stream only reads
 * from the node, for example an order's output. A private stream belongs to the order's author, and also carries input to the node.
 *
 * The opener sends `open`, and the relay answers with `accept`. Both then send records (`data` packets), which the receiver acknowledges
 * with `credit` packets. A stream's window limits the bytes that are not yet acknowledged.
 */
import { countStreamedBytes } from '../../../lib/garbage/index.ts';
import { denied, recordCost, streamLimits, StreamPacer, windowWithin } from '../../../protocol/index.ts';
import type { Failure, Refusal, RoutedPacket, StreamOpen, StreamPacket } from '../../../protocol/index.ts';
import { nodeRecordKey, orderResultKey } from '../../../protocol/keys/index.ts';
import { isSegment } from '../../../protocol/scopes/index.ts';
import type { Scope } from '../../../protocol/scopes/index.ts';
import type { ConnectionId } from '../../server/index.ts';
import type { Audit } from '../access/audit.ts';
import type { HeldMemory } from '../quotas/held-memory.ts';
import type { Outbox } from './outbox.ts';
import type { RequestsOwner } from './requests.ts';
import type { GatewaySetup } from '../setup.ts';

/** What the streams need from their connection. */
interface StreamsOwner {
  readonly id: ConnectionId;
  readonly principal: string;
  /** Closes the connection for a protocol violation. */
  violated(problem: string): void;
}

export interface StreamsParts {
  readonly connection: StreamsOwner;
  readonly gateway: RequestsOwner;
  readonly setup: GatewaySetup;
  readonly audit: Audit;
  readonly outbox: Outbox;
  readonly memory: HeldMemory;
  /** The name of the principal, without its realm. */
  readonly name: string;
  readonly scope: Scope;
}

/**
 * This client's end of a stream. The streams of each role are limited separately, so that viewers of output (shared streams) cannot lock
 * the authors of orders (private streams) out of a node.
 */
type Role = 'opener' | 'sharedNode' | 'privateNode';

interface OpenStream {
  readonly role: Role;
  /** The order's key. */
  readonly order: string;
  readonly name: string;
  readonly isPrivate: boolean;
  /** How much of the principal's memory budget the stream reserves while it is open. */
  readonly chargedBytes: number;
  window: number;
  isAccepted: boolean;
  /** Bytes from this client that the other end has not yet acknowledged with credit. */
  uncreditedFromClient: number;
  /** Bytes written to this client's socket that the client has not yet acknowledged with credit. */
  uncreditedToClient: number;
}

const streamOverheadBytes = 1024;
/** Each side of a connection sends probes to measure the round trip. A well-behaved client has only a handful unanswered. */
const unansweredProbesMax = 1024;

const otherEndRefused: Failure = {
  code: 'UNAVAILABLE',
  message: 'the policies do not allow the other end of the stream to take part',
};

const isFailure = (result: OpenStream | Failure): result is Failure => 'code' in result;

/** Only a private stream identifies the order's author, in `caller`. */
const opensPrivateStream = (open: StreamOpen): boolean => open.caller !== undefined;

/** The opener is charged a window for each direction that carries data. A node is charged only for the input of a private stream. */
const chargedWindowCount = (role: Role, isPrivate: boolean): number => {
  if (role === 'opener') return isPrivate ? 2 : 1;
  return isPrivate ? 1 : 0;
};

export class ConnectionStreams {
  readonly #parts: StreamsParts;
  readonly #streams = new Map<number, OpenStream>();
  readonly #countsByRole: Record<Role, number> = { opener: 0, sharedNode: 0, privateNode: 0 };
  /** Queues records for the client, and paces them by the round trip. Created on demand, because most relays never receive one. */
  #pacer: StreamPacer | undefined;
  #scope: Scope;
  #chargedBytes = 0;
  /** The client's probes that `flush` has yet to answer. */
  #unansweredProbes = 0;
  /** The client, a relay, has asked to be offered streams. */
  #wantsToListen = false;
  /** The client wants to listen, and its permissions allow that. */
  #listens = false;

  constructor(parts: StreamsParts) {
    this.#parts = parts;
    this.#scope = parts.scope;
  }

  fromClient(packet: StreamPacket): void {
    switch (packet.kind) {
      case 'listen':
        this.#wantsToListen = true;
        return this.#updateListening();
      case 'probe':
        this.#unansweredProbes += 1;
        if (this.#unansweredProbes > unansweredProbesMax)
          this.#parts.connection.violated('too many probes are unanswered: read the answers');
        return;
      case 'probe_answer':
        return this.#pacer?.probeAnswered(this.#parts.setup.clock.nowMs());
      case 'open':
        return this.#openForClient(packet);
      default:
        return this.#forwardToServer(packet);
    }
  }

  fromServer(packet: RoutedPacket): void {
    if (packet.kind === 'open') return this.#offerToRelay(packet);
    const stream = this.#streams.get(packet.stream);
    if (stream === undefined) return;
    switch (packet.kind) {
      case 'data':
        // Records wait for `flush`. All other packets are sent at once.
        this.#pacer ??= new StreamPacer();
        return this.#pacer.add(packet);
      case 'credit':
        stream.uncreditedFromClient -= packet.bytes;
        break;
      case 'close':
        this.#remove(packet.stream, stream);
        break;
      case 'accept':
        stream.isAccepted = true;
        // The relay may have accepted with a smaller window.
        stream.window = Math.min(stream.window, packet.window);
        if (stream.isPrivate) this.#parts.audit.streamOpened(stream.order, stream.name);
        break;
    }
    this.#toClient(packet);
  }

  /** Answers probes and sends queued records. Stops when the outbox is congested, because the connection's other messages go first. */
  flush(): void {
    const { outbox, setup } = this.#parts;
    while (this.#unansweredProbes > 0 && !outbox.congested) {
      this.#toClient({ kind: 'probe_answer' });
      this.#unansweredProbes -= 1;
    }
    while (this.#pacer !== undefined && !outbox.congested) {
      const packets = this.#pacer.next(setup.clock.nowMs());
      if (packets === undefined) return;
      for (const packet of packets) {
        // The pacer adds its own probes to the records.
        if (packet.kind !== 'data') continue;
        const stream = this.#streams.get(packet.stream);
        if (stream !== undefined) stream.uncreditedToClient += recordCost(packet.bytes.length);
        countStreamedBytes(packet.bytes.length);
      }
      outbox.sendNow({ answers: [], pushes: [], streams: packets });
    }
  }

  /** The client's rights have changed. Ends the streams that they no longer allow. */
  updateScope(scope: Scope): void {
    this.#scope = scope;
    this.#updateListening();
    for (const [number, stream] of this.#streams) {
      const refusal =
        stream.role === 'opener'
          ? this.#openerRefusal(stream.order, stream.isPrivate)
          : this.#nodeRefusal(stream.order);
      if (refusal === undefined) continue;
      this.#parts.audit.refused(refusal);
      this.#remove(number, stream);
      this.#toClient({ kind: 'close', stream: number, failure: refusal.failure });
      this.#toServer({ kind: 'close', stream: number, failure: otherEndRefused });
    }
  }

  /** Drops all streams when the connection ends. The server closes their other ends. */
  clear(): void {
    this.#streams.clear();
    this.#pacer = undefined;
  }

  #forwardToServer(packet: Exclude<RoutedPacket, StreamOpen>): void {
    const stream = this.#streams.get(packet.stream);
    // An unknown stream was closed while the packet was under way.
    if (stream === undefined) return;
    const violation = this.#applyClientPacket(packet, stream);
    if (violation === undefined) this.#toServer(packet);
    else this.#parts.connection.violated(`stream ${packet.stream} ${violation}`);
  }

  /** Updates the stream for a packet from the client. Returns how the packet violates the protocol, or undefined if it is valid. */
  #applyClientPacket(packet: Exclude<RoutedPacket, StreamOpen>, stream: OpenStream): string | undefined {
    if (packet.kind === 'close') {
      this.#remove(packet.stream, stream);
      return undefined;
    }
    if (packet.kind === 'accept') {
      if (stream.role === 'opener' || stream.isAccepted) return 'cannot be accepted by this client now';
      if (packet.window > stream.window) return 'was accepted with a larger window than was offered';
      stream.isAccepted = true;
      stream.window = packet.window;
      return undefined;
    }
    if (!stream.isAccepted) return 'has not been accepted yet';
    if (packet.kind === 'credit') {
      // Credit must cover at least an empty record, and no more than the client has received.
      if (packet.bytes < recordCost(0) || packet.bytes > stream.uncreditedToClient)
        return `got credit for ${packet.bytes} bytes, which does not match the records that were received`;
      stream.uncreditedToClient -= packet.bytes;
      return undefined;
    }
    // The packet is a record.
    stream.uncreditedFromClient += recordCost(packet.bytes.length);
    countStreamedBytes(packet.bytes.length);
    // The opener of a shared stream sends only its request for what to read, so it has a small fixed window.
    const isSharedOpener = stream.role === 'opener' && !stream.isPrivate;
    const window = isSharedOpener ? streamLimits.requestWindowBytes : stream.window;
    return stream.uncreditedFromClient > window ? 'has exceeded its window: wait for credit' : undefined;
  }

  #openForClient(open: StreamOpen): void {
    const { connection, audit } = this.#parts;
    // Even numbers are reserved for the streams that the server offers to the client.
    if (open.stream % 2 === 0 || this.#streams.has(open.stream))
      return connection.violated(
        `stream ${open.stream} cannot be opened: use an odd number that is not in use`,
      );
    const refusal = this.#rateRefusal() ?? this.#openerRefusal(open.order, opensPrivateStream(open));
    if (refusal !== undefined) {
      audit.refused(refusal);
      return this.#refuseOpen(open, refusal.failure);
    }
    const result = this.#register(open, 'opener');
    if (isFailure(result)) return this.#refuseOpen(open, result);
    this.#toServer({ ...open, window: result.window, principal: connection.principal });
  }

  #refuseOpen(open: StreamOpen, failure: Failure): void {
    this.#parts.setup.metrics.refused(failure.code);
    this.#toClient({ kind: 'close', stream: open.stream, failure });
  }

  /** Offers another client's stream to this client, which is the relay of the order's node. */
  #offerToRelay(open: StreamOpen): void {
    const { outbox, name } = this.#parts;
    const mayAccept = this.#listens && this.#nodeRefusal(open.order) === undefined;
    if (!mayAccept) return this.#refuseOffer(open, otherEndRefused);
    if (outbox.full)
      return this.#refuseOffer(open, { code: 'UNAVAILABLE', message: `the relay of ${name} is not reading` });
    const result = this.#register(open, opensPrivateStream(open) ? 'privateNode' : 'sharedNode');
    if (isFailure(result)) return this.#refuseOffer(open, result);
    this.#toClient({ ...open, window: result.window });
  }

  #refuseOffer(open: StreamOpen, failure: Failure): void {
    this.#toServer({ kind: 'close', stream: open.stream, failure });
  }

  /** Registers the stream if the limits allow it. Its window may be smaller than requested. */
  #register(open: StreamOpen, role: Role): OpenStream | Failure {
    const { setup, memory, connection } = this.#parts;
    const { limits } = setup;
    const max = role === 'opener' ? limits.streamsOpenedMax : limits.streamsAcceptedMax;
    if (this.#countsByRole[role] >= max) {
      const message = `the connection of ${connection.principal} has ${max} streams, which is the maximum: wait for some to finish`;
      return { code: 'TOO_MANY_REQUESTS', message };
    }
    const isPrivate = opensPrivateStream(open);
    const chargeFor = (window: number): number =>
      streamOverheadBytes + chargedWindowCount(role, isPrivate) * window;
    // Half of the principal's budget stays free for awaits and subscriptions.
    const bytesToKeepFree = limits.bytesPerPrincipalMax / 2;
    const fitsPrincipalBudget = (window: number): boolean =>
      memory.hasRoomFor(chargeFor(window) + bytesToKeepFree);
    const connectionBytesLeft = limits.streamBytesPerConnection - this.#chargedBytes;
    const preferredWindow = windowWithin(open.window, connectionBytesLeft);
    const window = [preferredWindow, streamLimits.windowBytesMin].find(fitsPrincipalBudget);
    if (window === undefined)
      return memory.refusal('TOO_MANY_REQUESTS', 'streams may use half of the memory of a principal');
    const stream: OpenStream = {
      role,
      order: open.order,
      name: open.name,
      isPrivate,
      chargedBytes: chargeFor(window),
      window,
      isAccepted: false,
      uncreditedFromClient: 0,
      uncreditedToClient: 0,
    };
    this.#streams.set(open.stream, stream);
    this.#countsByRole[role] += 1;
    this.#charge(stream.chargedBytes);
    return stream;
  }

  #remove(number: number, { role, chargedBytes }: OpenStream): void {
    this.#streams.delete(number);
    this.#pacer?.drop(number);
    this.#countsByRole[role] -= 1;
    this.#charge(-chargedBytes);
  }

  #charge(bytes: number): void {
    this.#chargedBytes += bytes;
    this.#parts.memory.add(bytes);
  }

  #rateRefusal(): { readonly failure: Failure; readonly verb: string } | undefined {
    const { gateway, connection } = this.#parts;
    const perSecond = this.#scope.limits.requestsPerSecond;
    const retryAfterMs = perSecond === Infinity ? 0 : gateway.rateWaitMs(connection.principal, perSecond);
    if (retryAfterMs === 0) return undefined;
    const message = `${connection.principal} has exceeded the ${perSecond} requests per second that its policies allow: wait ${retryAfterMs} ms`;
    return { verb: 'stream', failure: { code: 'RATE_LIMITED', message, retryAfterMs } };
  }

  /**
   * The opener must be allowed to read the order's result, which also contains output. A private stream is part of the order, so it also
   * needs permission to write the order.
   */
  #openerRefusal(order: string, isPrivate: boolean): Refusal | undefined {
    const refusal = this.#refusal('get', orderResultKey(order));
    return refusal ?? (isPrivate ? this.#refusal('resolve', order) : undefined);
  }

  #nodeRefusal(order: string): Refusal | undefined {
    return this.#refusal('resolve', orderResultKey(order));
  }

  #refusal(verb: 'get' | 'resolve', key: string): Refusal | undefined {
    return this.#scope.allows(verb, key) ? undefined : denied(verb, key, this.#parts.connection.principal);
  }

  /** A client can listen only under its own name, and only if it may register as that node. */
  #updateListening(): void {
    const { name, gateway, connection } = this.#parts;
    const listens =
      this.#wantsToListen && isSegment(name) && this.#scope.allows('resolve', nodeRecordKey(name));
    if (listens === this.#listens) return;
    this.#listens = listens;
    gateway.notify({ kind: 'listening', connection: connection.id, node: listens ? name : undefined });
  }

  #toClient(packet: StreamPacket): void {
    this.#parts.outbox.sendNow({ answers: [], pushes: [], streams: [packet] });
  }

  #toServer(packet: RoutedPacket): void {
    this.#parts.gateway.notify({ kind: 'stream', connection: this.#parts.connection.id, packet });
  }
}
