/**
 * Sockets between their accept and their TLS handshake. A silent socket costs next to nothing until its first byte;
 * if there are too many, the one that has waited longest is closed. The first bytes of a trusted load balancer are a
 * PROXY header with the agent's address. After that a socket waits in a queue for its handshake. It is still read meanwhile,
 * because only that shows when its client leaves.
 */
import type { Socket } from 'node:net';
import { Networks, readProxyHeader, UnidentifiedSockets } from '../../../lib/admission/index.ts';
import { HandshakeQueue } from './handshake-queue.ts';
import type { GatewayLimits, RefusalStage } from '../settings.ts';

/** A socket, or the TLS socket around it. Both have the same address. */
interface SocketAddress {
  readonly remoteAddress?: string | undefined;
  readonly remotePort?: number | undefined;
}

export interface PendingHandshakesOptions {
  readonly limits: GatewayLimits;
  /** Load balancers whose connections begin with a PROXY header, as IP addresses and networks. */
  readonly proxies: readonly string[];
  readonly nowMs: () => number;
  /** Like `setImmediate`. */
  readonly nextIteration: (callback: () => void) => void;
  /** Sockets without an identity at the other gateways of this server. They count towards the same maximum. */
  readonly unidentifiedElsewhere: () => number;
  /** Begins the TLS handshake on a socket whose first bytes have not been read. */
  readonly beginTls: (socket: Socket) => void;
  readonly connectionRefused: (stage: RefusalStage, problem: string, remote: string | undefined) => void;
  readonly resizeBacklog: (length: number) => void;
  /** Called for each agent that was kept waiting, unless the previous such agent had the same principal, or came long before. */
  readonly overloaded: () => void;
}

/** A socket whose handshake has not begun. */
interface PendingSocket {
  readonly socket: Socket;
  /** For the first byte of the handshake. */
  readonly deadline: NodeJS.Timeout;
  /** The part of the PROXY header that has come. Undefined if none is expected, or all of it has been read. */
  header: Buffer | undefined;
  /** What has come of the handshake. If it is defined, the socket is in the queue. */
  handshake: Buffer | undefined;
  readonly onReadable: () => void;
  readonly onEnd: () => void;
}

/** A queued socket is not read beyond this: one TLS record, which is much more than a ClientHello. */
const handshakeBytesMax = 16 * 1024;

/** The fatal TLS alert `internal_error`, which needs no handshake. Clients take it to mean that the server is busy, and back off. */
const busyAlert = Uint8Array.of(21, 3, 3, 0, 2, 2, 80);

const queueProblems = {
  late: 'the connection was queued too long for a TLS handshake',
  full: 'too many connections are queued for a TLS handshake',
};

export class PendingHandshakes {
  readonly #options: PendingHandshakesOptions;
  readonly #proxies: Networks;
  /** Open sockets without an identity, except for those in the queue. */
  readonly #unidentified: UnidentifiedSockets<Socket>;
  readonly #pending = new Map<Socket, PendingSocket>();
  readonly #queue: HandshakeQueue<Socket>;
  /** The agents' addresses from PROXY headers, by the load balancer's address and port. */
  readonly #agentAddresses = new Map<string, string>();
  /** The addresses and ports of the sockets that came from a long queue, until they have an identity. */
  readonly #keptWaiting = new Set<string>();
  #lastKeptWaiting = { principal: '', atMs: -Infinity };

  constructor(options: PendingHandshakesOptions) {
    const { limits, proxies, nowMs, nextIteration } = options;
    this.#options = options;
    this.#proxies = new Networks(proxies);
    this.#unidentified = new UnidentifiedSockets(limits.unauthenticatedMax);
    this.#queue = new HandshakeQueue({
      placesMax: limits.handshakesWaitingMax,
      waitMs: limits.handshakeWaitMs,
      backlog: { lengthMax: limits.acceptBacklog, resize: options.resizeBacklog },
      nowMs,
      nextIteration,
      begin: (socket, isFromLongLine) => {
        if (isFromLongLine) this.#keptWaiting.add(addressAndPortOf(socket));
        this.#beginHandshake(socket);
      },
      refuse: (socket, reason) => {
        socket.write(busyAlert);
        this.#refuse(socket, 'capacity', queueProblems[reason]);
      },
    });
  }

  /** Sockets that wait for their handshake. */
  get queued(): number {
    return this.#queue.length;
  }

  /** Sockets without an identity, except for those in the queue. */
  get unidentified(): number {
    return this.#unidentified.size;
  }

  /** The listener has accepted a socket, and closed it at once. */
  dropped(): void {
    this.#queue.accepted();
  }

  /** Starts tracking a newly accepted socket, and waits for its first bytes. */
  enter(socket: Socket): void {
    this.#queue.accepted();
    const name = addressAndPortOf(socket);
    socket.on('error', ignoreBrokenSocket);
    socket.once('close', () => {
      this.#unidentified.leave(socket);
      this.#queue.leave(socket);
      this.#stopReading(socket);
      this.#agentAddresses.delete(name);
      this.#keptWaiting.delete(name);
    });
    this.#countUnidentified(socket);
    this.#startReading(socket);
  }

  /** Separate from `enter`, whose listener would otherwise keep the first bytes in memory for as long as the socket is open. */
  #startReading(socket: Socket): void {
    const { tlsHandshakeMs } = this.#options.limits;
    const pending: PendingSocket = {
      socket,
      deadline: setTimeout(() => this.#refuseAfterTimeout(pending), tlsHandshakeMs),
      header: this.#proxies.has(socket.remoteAddress) ? Buffer.alloc(0) : undefined,
      handshake: undefined,
      onReadable: () => this.#readFirstBytes(pending),
      onEnd: () => this.#clientLeft(pending),
    };
    this.#pending.set(socket, pending);
    socket.on('readable', pending.onReadable).on('end', pending.onEnd);
  }

  /** Exempts the socket from the limit on unidentified sockets, because its agent has authenticated. */
  markIdentified(socket: SocketAddress, principal: string): void {
    this.#unidentified.leave(socket);
    if (!this.#keptWaiting.delete(addressAndPortOf(socket))) return;
    // An overload pauses all grace periods, so one principal, or a host without any, must not be enough for it. Addresses cannot tell that:
    // behind a load balancer, all agents may have the same.
    const { nowMs, limits, overloaded } = this.#options;
    const previous = this.#lastKeptWaiting;
    this.#lastKeptWaiting = { principal, atMs: nowMs() };
    if (principal !== previous.principal && nowMs() - previous.atMs <= limits.handshakeWaitMs) overloaded();
  }

  /** The agent's address. Behind a trusted load balancer, it is the one in the PROXY header. */
  remoteOf(socket: SocketAddress): string | undefined {
    return this.#agentAddresses.get(addressAndPortOf(socket)) ?? socket.remoteAddress;
  }

  /** Counts the socket as unidentified. If there are too many, the oldest is closed. */
  #countUnidentified(socket: Socket): void {
    const { limits, unidentifiedElsewhere } = this.#options;
    // At least one place is left for this socket.
    const evicted = this.#unidentified.enter(
      socket,
      Math.max(1, limits.unauthenticatedMax - unidentifiedElsewhere()),
    );
    if (evicted === undefined) return;
    const problem = 'too many connections are unauthenticated, and this one was the oldest';
    this.#options.connectionRefused('capacity', problem, this.remoteOf(evicted));
  }

  #readFirstBytes(pending: PendingSocket): void {
    const { socket } = pending;
    if ((pending.handshake?.length ?? 0) >= handshakeBytesMax) return;
    // `null` at the end of the stream.
    const bytes = socket.read() as Buffer | null;
    if (bytes === null) return;
    if (pending.header === undefined) {
      if (pending.handshake === undefined) this.#enqueue(pending, bytes);
      else pending.handshake = Buffer.concat([pending.handshake, bytes]);
      return;
    }
    pending.header = Buffer.concat([pending.header, bytes]);
    const header = readProxyHeader(pending.header);
    switch (header.kind) {
      case 'incomplete':
        return;
      case 'refused':
        this.#refuse(socket, 'proxy', header.problem);
        return;
      case 'complete': {
        const { client } = header;
        if (client !== undefined) this.#agentAddresses.set(addressAndPortOf(socket), client.address);
        const rest = pending.header.subarray(header.bytes);
        pending.header = undefined;
        if (rest.length > 0) this.#enqueue(pending, rest);
        return;
      }
      default:
        header satisfies never;
    }
  }

  /** Queues the socket for its handshake. The wait is the server's doing, so the socket does not count as unidentified meanwhile. */
  #enqueue(pending: PendingSocket, firstBytes: Buffer): void {
    const { socket } = pending;
    pending.handshake = firstBytes;
    clearTimeout(pending.deadline);
    this.#unidentified.leave(socket);
    this.#queue.enter(socket, this.remoteOf(socket) ?? '');
  }

  #clientLeft({ socket, handshake }: PendingSocket): void {
    this.#queue.leave(socket);
    // A load balancer's health check leaves without a byte, and is not worth a log line.
    if (handshake === undefined) socket.destroy();
    else this.#refuse(socket, 'tls', 'the client left before its TLS handshake');
  }

  #beginHandshake(socket: Socket): void {
    const handshake = this.#pending.get(socket)?.handshake;
    if (handshake === undefined || socket.destroyed) return;
    this.#stopReading(socket);
    // Put the bytes back for TLS.
    socket.unshift(handshake);
    this.#countUnidentified(socket);
    this.#options.beginTls(socket);
  }

  #refuseAfterTimeout({ socket, header }: PendingSocket): void {
    const { tlsHandshakeMs } = this.#options.limits;
    if (header === undefined)
      this.#refuse(socket, 'tls', `no TLS handshake started within ${tlsHandshakeMs} ms`);
    else this.#refuse(socket, 'proxy', `no complete PROXY header received within ${tlsHandshakeMs} ms`);
  }

  #refuse(socket: Socket, stage: RefusalStage, problem: string): void {
    this.#options.connectionRefused(stage, problem, this.remoteOf(socket));
    socket.destroy();
  }

  /** The handshake is about to begin, or the socket has closed. */
  #stopReading(socket: Socket): void {
    const pending = this.#pending.get(socket);
    if (pending === undefined) return;
    this.#pending.delete(socket);
    clearTimeout(pending.deadline);
    socket.off('readable', pending.onReadable).off('end', pending.onEnd);
  }
}

const addressAndPortOf = ({ remoteAddress, remotePort }: SocketAddress): string =>
  `${remoteAddress} ${remotePort}`;

const ignoreBrokenSocket = (): void => {
  // Its 'close' event follows.
};
