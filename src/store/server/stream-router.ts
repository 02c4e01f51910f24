/**
 * Passes the packets of streams between this server's connections and its peers. Packets are neither buffered here nor written to the log.
 * A stream is a flow-controlled channel between a client and a node's relay. Its window is the number of bytes that may be in transit.
 *
 * No server knows where a relay is connected. So `open` goes to the node's connections here and to all peers, and the first one to
 * accept becomes the other end. A dead connection simply never accepts.
 *
 * A stream has a separate number on each hop. Both sides of a hop can open streams, so they divide the numbers between them:
 * - On a connection, the client opens streams with odd numbers, and the server with even ones.
 * - Between servers, the opening server calls a stream by an odd number n, and the other server calls it n + 1.
 */
import { countStreamedBytes } from '../../lib/garbage/index.ts';
import { windowWithin } from '../../protocol/index.ts';
import type { Failure, RoutedPacket, StreamOpen } from '../../protocol/index.ts';
import { nodeOfKey } from '../../protocol/keys/index.ts';
import type { PeerTransport } from '../peers/index.ts';
import { asMemberId } from '../raft/index.ts';
import type { ConnectionId, GatewayEvent } from './port.ts';

/** The most streams through one server. With the smallest window in both directions, they can hold 512 MiB. */
const streamsMax = 4096;
/** Windows shrink as their sum approaches this. */
const windowBudgetBytes = 64 * 1024 * 1024;
/** A stream is offered to at most this many of a node's connections, the newest ones. A relay that moves has two for a moment. */
const listenersOfferedMax = 4;

export interface StreamRouterOptions {
  readonly transport: Pick<PeerTransport, 'sendStream' | 'closeStreams'>;
  readonly peers: () => readonly number[];
  readonly isLinked: (peer: number) => boolean;
  readonly tell: (gateway: number, event: GatewayEvent) => void;
  /** Greater than all stream numbers of this server's earlier processes. */
  readonly firstNumber: number;
}

/** A connection or a peer. */
interface Party {
  readonly name: string;
  /** The peer's member id. Undefined for a client's connection. */
  readonly peer: number | undefined;
  /** Returns false if the packet was not sent. */
  readonly send: (packet: RoutedPacket) => boolean;
  /** By stream number. */
  readonly routes: Map<number, Route>;
  /** The node for which the connection listens. */
  node: string | undefined;
}

const isPeer = (party: Party): boolean => party.peer !== undefined;

/** One side of a stream: a party, and the stream's number on the connection or link to that party. */
interface End {
  readonly party: Party;
  readonly stream: number;
}

/** One stream through this server. */
interface Route {
  readonly opener: End;
  /** The ends that were offered the stream. After an accept, only that one remains. */
  others: End[];
  isAccepted: boolean;
  readonly reservedBytes: number;
  /** The error for the opener if no end accepts. */
  refusal: Failure;
}

const connectionLost: Failure = {
  code: 'UNAVAILABLE',
  message: 'a connection on the way to the node was lost',
};
const acceptedElsewhere: Failure = { code: 'CANCELLED', message: 'another connection accepted the stream' };

export class StreamRouter {
  readonly #options: StreamRouterOptions;
  readonly #parties = new Map<string, Party>();
  /** The connections that accept streams for each node, oldest first. */
  readonly #listeners = new Map<string, readonly Party[]>();
  /** The counter from which stream numbers are assigned. */
  #lastEvenNumber: number;
  #reservedBytes = 0;
  #streams = 0;
  #passedBytes = 0;

  constructor(options: StreamRouterOptions) {
    this.#options = options;
    this.#lastEvenNumber = 2 * Math.ceil(options.firstNumber / 2);
  }

  /** The streams that pass through this server. */
  get streams(): number {
    return this.#streams;
  }

  /** The total size of the data that has been forwarded. */
  get passedBytes(): number {
    return this.#passedBytes;
  }

  fromConnection(gateway: number, connection: ConnectionId, packet: RoutedPacket): void {
    this.#handlePacket(this.#connectionParty(gateway, connection), packet);
  }

  /** A peer's packet has the peer's number for the stream, which is translated to this server's. */
  fromPeer(peer: number, packet: RoutedPacket): void {
    const wasOpenedByPeer = packet.stream % 2 === 1;
    const stream = wasOpenedByPeer ? packet.stream + 1 : packet.stream - 1;
    if (Number.isSafeInteger(stream)) this.#handlePacket(this.#peerParty(peer), { ...packet, stream });
  }

  /** `node` undefined: the connection no longer listens. */
  listening(gateway: number, connection: ConnectionId, node: string | undefined): void {
    const party = this.#connectionParty(gateway, connection);
    this.#stopListening(party);
    party.node = node;
    if (node !== undefined) this.#listeners.set(node, [...(this.#listeners.get(node) ?? []), party]);
  }

  connectionClosed(gateway: number, connection: ConnectionId): void {
    this.#removeParty(connectionName(gateway, connection));
  }

  /** Packets from or to the peer may have been lost. Closing the links makes the peer end its side of the streams, too. */
  peerLost(peer: number): void {
    this.#options.transport.closeStreams(asMemberId(peer));
    this.#removeParty(peerName(peer));
  }

  #handlePacket(party: Party, packet: RoutedPacket): void {
    const route = party.routes.get(packet.stream);
    if (route === undefined) {
      if (packet.kind === 'open') this.#open({ party, stream: packet.stream }, packet);
      return;
    }
    const isFrom = (end: End): boolean => end.party === party && end.stream === packet.stream;
    const from = isFrom(route.opener) ? route.opener : route.others.find(isFrom);
    if (from === undefined || packet.kind === 'open') return;
    if (packet.kind === 'close') return this.#closedBy(from, route, packet.failure);
    if (packet.kind === 'accept') this.#acceptedBy(from, route);
    if (!route.isAccepted) return;
    const to = from === route.opener ? route.others[0] : route.opener;
    if (to !== undefined) this.#forward(packet, to);
  }

  #acceptedBy(acceptor: End, route: Route): void {
    for (const other of route.others) if (other !== acceptor) this.#closeEnd(other, acceptedElsewhere);
    route.others = [acceptor];
    route.isAccepted = true;
  }

  #forward(packet: RoutedPacket, { party, stream }: End): void {
    if (packet.kind === 'data') {
      this.#passedBytes += packet.bytes.length;
      countStreamedBytes(packet.bytes.length);
    }
    const wasSent = party.send({ ...packet, stream });
    if (!wasSent && party.peer !== undefined) this.peerLost(party.peer);
  }

  #open(opener: End, open: StreamOpen): void {
    if (this.#streams >= streamsMax) {
      const message = `a server has ${streamsMax} streams, which is the maximum: wait for some to finish`;
      return this.#closeEnd(opener, { code: 'TOO_MANY_REQUESTS', message });
    }
    // A stream belongs to an order, whose key names the node.
    const node = nodeOfKey(open.order) ?? '';
    const { peers, isLinked } = this.#options;
    // A stream that came from a peer is offered only to local connections, so it crosses at most one link.
    const linkedPeers = isPeer(opener.party) ? [] : peers().filter(isLinked);
    const window = windowWithin(open.window, windowBudgetBytes - this.#reservedBytes);
    const route: Route = {
      opener,
      others: [],
      isAccepted: false,
      // A private stream, which has its `caller`'s key, also carries data to the node, so it needs a window in each direction.
      reservedBytes: window * (open.caller === undefined ? 1 : 2),
      refusal: notConnected(node),
    };
    opener.party.routes.set(opener.stream, route);
    this.#streams += 1;
    this.#reservedBytes += route.reservedBytes;
    const listeners = this.#listeners.get(node)?.slice(-listenersOfferedMax) ?? [];
    const peerParties = linkedPeers.map((id) => this.#peerParty(id));
    for (const party of [...listeners, ...peerParties]) this.#offer(route, party, open, window);
    this.#refuseIfNoOfferIsLeft(route);
  }

  #offer(route: Route, party: Party, open: StreamOpen, window: number): void {
    this.#lastEvenNumber += 2;
    // This server opens streams with odd numbers towards peers, and with even numbers towards connections.
    const stream = isPeer(party) ? this.#lastEvenNumber - 1 : this.#lastEvenNumber;
    const wasSent = party.send({ ...open, stream, window });
    if (!wasSent) return;
    party.routes.set(stream, route);
    route.others.push({ party, stream });
  }

  #refuseIfNoOfferIsLeft(route: Route): void {
    if (route.others.length === 0) this.#closeRoute(route, route.refusal);
  }

  #closedBy(from: End, route: Route, failure: Failure): void {
    const declinesOffer = from !== route.opener && !route.isAccepted && failure.code === 'UNAVAILABLE';
    if (!declinesOffer) return this.#closeRoute(route, failure, from);
    // Drop only this end, because another one may still accept.
    from.party.routes.delete(from.stream);
    route.others = route.others.filter((other) => other !== from);
    // Keep a local connection's failure for the opener, in case no other end accepts.
    if (!isPeer(from.party)) route.refusal = failure;
    this.#refuseIfNoOfferIsLeft(route);
  }

  /** Closes the route, and notifies all ends except the one that closed it. */
  #closeRoute(route: Route, failure: Failure, closedBy?: End): void {
    this.#streams -= 1;
    this.#reservedBytes -= route.reservedBytes;
    closedBy?.party.routes.delete(closedBy.stream);
    for (const end of [route.opener, ...route.others]) if (end !== closedBy) this.#closeEnd(end, failure);
  }

  /** A failed send is ignored: the link to that peer is down, so the peer ends the stream by itself. */
  #closeEnd({ party, stream }: End, failure: Failure): void {
    party.routes.delete(stream);
    const isStillConnected = this.#parties.get(party.name) === party;
    if (isStillConnected) party.send({ kind: 'close', stream, failure });
  }

  #removeParty(name: string): void {
    const party = this.#parties.get(name);
    if (party === undefined) return;
    this.#parties.delete(name);
    this.#stopListening(party);
    for (const stream of party.routes.keys())
      this.#handlePacket(party, { kind: 'close', stream, failure: connectionLost });
  }

  #stopListening(party: Party): void {
    if (party.node === undefined) return;
    const rest = this.#listeners.get(party.node)?.filter((other) => other !== party) ?? [];
    if (rest.length === 0) this.#listeners.delete(party.node);
    else this.#listeners.set(party.node, rest);
  }

  #connectionParty(gateway: number, connection: ConnectionId): Party {
    const name = connectionName(gateway, connection);
    return (
      this.#parties.get(name) ??
      this.#addParty(name, undefined, (packet) => {
        this.#options.tell(gateway, { kind: 'stream', connection, packet });
        return true;
      })
    );
  }

  #peerParty(peer: number): Party {
    const name = peerName(peer);
    return (
      this.#parties.get(name) ??
      this.#addParty(name, peer, (packet) => this.#options.transport.sendStream(asMemberId(peer), packet))
    );
  }

  #addParty(name: string, peer: number | undefined, send: Party['send']): Party {
    const party = { name, peer, send, routes: new Map(), node: undefined };
    this.#parties.set(name, party);
    return party;
  }
}

const connectionName = (gateway: number, connection: ConnectionId): string => `${gateway} ${connection}`;
const peerName = (peer: number): string => `peer ${peer}`;

const notConnected = (node: string): Failure => ({
  code: 'UNAVAILABLE',
  message: `the relay of ${node} is not connected`,
});
