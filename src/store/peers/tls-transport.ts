/**
 * The TLS transport between servers. A link is a connection that carries data in one direction: messages, stream packets, or one
 * snapshot (`bulk`). Its first frame, the hello, identifies the sender.
 */
import assert from 'node:assert/strict';
import { constants } from 'node:crypto';
import type { Socket } from 'node:net';
import { createServer } from 'node:tls';
import type { Server, TLSSocket } from 'node:tls';
import { LogBudget, UnidentifiedSockets } from '../../lib/admission/index.ts';
import { errorMessage } from '../../lib/values/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import type { RoutedPacket } from '../../protocol/index.ts';
import type { MemberId, Term } from '../raft/index.ts';
import { admissionOf, recheckPeer } from './admission.ts';
import { withDateAdvice } from './certificate-dates.ts';
import { IncomingLink } from './incoming-link.ts';
import { Members } from './members.ts';
import { checkedOptions, commonNameOf, defaultTimes, silentLogger, tlsOptions } from './options.ts';
import type { PeerLogger, PeerCertificates, PeerTimes, LinkOptions, TlsTransportOptions } from './options.ts';
import { OutgoingLink } from './outgoing-link.ts';
import { SnapshotSender } from './snapshot-sender.ts';
import { StreamLink } from './stream-link.ts';
import type { PeerAddress, PeerBatch, PeerEvents, PeerTransport, SnapshotSource } from './types.ts';

/** The most sockets that have not proved yet that they belong to a peer. All peers may connect at the same time. */
const unauthenticatedMax = 64;
const refusalLinesPerSecondMax = 10;
/** No session tickets: Node takes a resumed TLS session for authorized even if it never showed a certificate. */
const withoutTickets = constants.SSL_OP_NO_TICKET;
/** The name in a stranger's certificate may have kilobytes. */
const loggedNameMax = 64;

export interface TlsTransport extends PeerTransport {
  /** The port listened on. Only after `start`. */
  readonly port: number;
  /**
   * Uses these certificates for all new links. Throws CONFIGURATION_INVALID if TLS cannot use them, and then keeps the
   * present ones.
   */
  replaceCertificates(certificates: PeerCertificates): void;
}

class TlsPeerTransport implements TlsTransport {
  readonly #options: LinkOptions;
  readonly #times: PeerTimes;
  readonly #logger: PeerLogger;
  readonly #members: Members;
  /** The message links that this server opens, one to each other member. */
  readonly #outgoing = new Map<MemberId, OutgoingLink>();
  /** The links that peers have opened, of all three kinds. A link's `peer` is undefined until its hello is accepted. */
  readonly #incoming = new Set<IncomingLink>();
  readonly #snapshotSenders = new Set<SnapshotSender>();
  /** The stream links to and from each peer. They are opened on demand, and if either direction is lost, both are closed. */
  readonly #streamsOut = new Map<MemberId, StreamLink>();
  readonly #streamsIn = new Map<MemberId, IncomingLink>();
  readonly #server: Server;
  /** Every accepted socket that is still open. */
  readonly #sockets = new Set<Socket>();
  /** The accepted sockets that have not proved yet that they belong to a peer. */
  readonly #unauthenticated = new UnidentifiedSockets<Socket>(unauthenticatedMax);
  /** Limits the log lines about refused connections, since anybody may connect. */
  readonly #logBudget = new LogBudget(refusalLinesPerSecondMax);
  #events: PeerEvents | undefined;
  #closed = false;

  constructor(options: LinkOptions) {
    this.#options = options;
    this.#times = { ...defaultTimes, ...options.times };
    this.#logger = options.logger ?? silentLogger;
    this.#members = new Members(options.memberId, options.members);
    this.#server = createServer({
      ...tlsOptions(options),
      requestCert: true,
      // Node would drop the socket silently. `#onTlsConnection` refuses it and logs whose it was.
      rejectUnauthorized: false,
      secureOptions: withoutTickets,
      handshakeTimeout: this.#times.helloMax,
    });
    this.#server.on('connection', (socket) => this.#onTcpConnection(socket));
    this.#server.on('secureConnection', (socket) => this.#onTlsConnection(socket));
    this.#server.on('tlsClientError', (error, socket) => {
      this.#logRefusal({ from: socket.remoteAddress, reason: error.message });
      // If the handshake takes too long, Node reports it but leaves the socket open.
      socket.destroy();
    });
  }

  get port(): number {
    const address = this.#server.address();
    assert(typeof address === 'object' && address !== null, 'the transport is not listening');
    return address.port;
  }

  replaceCertificates(certificates: PeerCertificates): void {
    const { ca, cert, key, minVersion } = tlsOptions({ ...this.#options, certificates });
    const context = { ca, cert, key, minVersion, secureOptions: withoutTickets };
    try {
      // If this throws, the server keeps its present context.
      this.#server.setSecureContext(context);
    } catch (error) {
      const why = errorMessage(error);
      const text = `the peer certificates cannot be used: ${why}; provide a CA, a certificate and its key`;
      throw new FuturestoreError('CONFIGURATION_INVALID', text, { cause: error });
    }
    this.#options.certificates = certificates;
  }

  async start(events: PeerEvents): Promise<void> {
    assert(
      this.#events === undefined && !this.#closed,
      'the transport was started twice, or after it was closed',
    );
    this.#events = events;
    const { host, port } = this.#options.listen;
    await new Promise<void>((resolve, reject) => {
      this.#server.once('error', (cause) => {
        const message = `Cannot listen for peers on ${host}:${port} (${cause.message}). Choose another address or port.`;
        reject(new FuturestoreError('CONFIGURATION_INVALID', message, { cause }));
      });
      this.#server.listen({ host, port }, resolve);
    });
    // Later errors concern single connections (such as too many open files), so the server continues.
    this.#server.on('error', (error) =>
      this.#logger.warn({ reason: error.message }, 'error on the peer port'),
    );
    this.#reconcileLinks(events);
  }

  setMembers(members: readonly PeerAddress[]): void {
    this.#members.replace(members);
    if (this.#events !== undefined && this.#server.listening) this.#reconcileLinks(this.#events);
  }

  /** Closes the links with servers that are no members, and opens the missing ones. */
  #reconcileLinks(events: PeerEvents): void {
    if (this.#closed) return;
    for (const [id, link] of this.#outgoing) {
      if (this.#members.includes(link.peer)) continue;
      this.#outgoing.delete(id);
      link.remove();
    }
    for (const sender of this.#snapshotSenders) {
      if (!this.#members.includes(sender.peer)) sender.fail('the peer is no longer a member');
    }
    for (const link of this.#incoming) this.#closeIfNoLongerAccepted(link);
    for (const member of this.#members.all()) {
      const existingLink = this.#outgoing.get(member.id);
      if (existingLink !== undefined) {
        existingLink.peer = member;
        continue;
      }
      const hasIncomingLink = (): boolean => this.#hasIncomingMessageLink(member.id);
      const link = new OutgoingLink(this.#options, this.#times, member, events, hasIncomingLink);
      this.#outgoing.set(member.id, link);
      link.start();
    }
  }

  /**
   * Whether the peer has a message link open to this server. Links for snapshots are ignored: they are read only as fast as this
   * server's disk allows, so their end may be noticed late.
   */
  #hasIncomingMessageLink(id: MemberId): boolean {
    for (const link of this.#incoming)
      if (link.peer?.id === id && !link.bulk && !link.carriesStreams) return true;
    return false;
  }

  #closeIfNoLongerAccepted(link: IncomingLink): void {
    const { peer, hello } = link;
    if (peer === undefined || hello === undefined) return;
    if (!this.#members.includes(peer)) return link.close();
    const refusal = recheckPeer(this.#options, peer, hello);
    if (refusal === undefined) return;
    // The peer learns the reason when its next hello is refused.
    this.#logger.warn(
      { peer: peer.id, reason: refusal.reason },
      'disconnecting a peer that is no longer accepted',
    );
    link.close();
  }

  send(to: MemberId, batch: PeerBatch): boolean {
    return this.#outgoing.get(to)?.send(batch) ?? false;
  }

  resetLinks(): void {
    for (const link of this.#outgoing.values()) link.reset();
  }

  async sendSnapshot(to: MemberId, term: Term, source: SnapshotSource): Promise<void> {
    const peer = this.#members.get(to);
    if (peer === undefined || this.#closed) {
      throw new FuturestoreError(
        'UNAVAILABLE',
        `There is no connection to member ${to}: it is not a member, or this server is stopping.`,
      );
    }
    const sender = new SnapshotSender(this.#options, this.#times, peer, term, source);
    this.#snapshotSenders.add(sender);
    try {
      await sender.run();
    } finally {
      this.#snapshotSenders.delete(sender);
    }
  }

  sendStream(to: MemberId, packet: RoutedPacket): boolean {
    const peer = this.#members.get(to);
    if (peer === undefined || this.#closed) return false;
    const link =
      this.#streamsOut.get(to) ??
      new StreamLink(this.#options, this.#times, peer, () => this.#streamsLost(to));
    this.#streamsOut.set(to, link);
    return link.send(packet);
  }

  closeStreams(peer: MemberId): void {
    for (const links of [this.#streamsOut, this.#streamsIn]) {
      links.get(peer)?.close();
      links.delete(peer);
    }
  }

  #streamsLost(peer: MemberId): void {
    this.closeStreams(peer);
    if (!this.#closed) this.#events?.streamsLost(peer);
  }

  async close(): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    for (const link of this.#streamsOut.values()) link.close();
    for (const link of this.#outgoing.values()) link.close();
    for (const sender of this.#snapshotSenders) sender.fail('this server is stopping');
    for (const link of this.#incoming) link.close();
    for (const socket of this.#sockets) socket.destroy();
    if (this.#server.listening) await new Promise((resolve) => void this.#server.close(resolve));
  }

  #onTcpConnection(socket: Socket): void {
    if (this.#closed) {
      socket.destroy();
      return;
    }
    this.#sockets.add(socket);
    this.#unauthenticated.enter(socket);
    socket.on('close', () => {
      this.#unauthenticated.leave(socket);
      this.#sockets.delete(socket);
    });
  }

  #onTlsConnection(socket: TLSSocket): void {
    socket.on('error', (error) => {
      this.#logger.info({ from: socket.remoteAddress, reason: error.message }, 'a peer connection failed');
    });
    const name = commonNameOf(socket.getPeerCertificate());
    const clientFields = { from: socket.remoteAddress, name: name?.slice(0, loggedNameMax) };
    const refuse = (reason: string): void => {
      this.#logRefusal({ ...clientFields, reason });
      socket.destroy();
    };
    if (!socket.authorized) {
      // Node's types declare an Error, but the value is a code such as CERT_HAS_EXPIRED. It also serves as the message.
      const code = String(socket.authorizationError);
      return refuse(withDateAdvice(code, code));
    }
    // A transport that is not running refuses every connection, and logs the same reason.
    if (name === undefined || this.#events === undefined || this.#closed)
      return refuse('the certificate does not have exactly one name');
    this.#addIncomingLink(socket, name, this.#events, clientFields);
  }

  /** Starts reading from a client with a valid certificate for `name`. `clientFields` identify it in the log. */
  #addIncomingLink(socket: TLSSocket, name: string, events: PeerEvents, clientFields: object): void {
    // Read the hello even if no member has this name: it may be a removed server, which must be told so. Such a socket still counts towards
    // the limit on unauthenticated ones.
    const hasMemberName = this.#members.named(name).length > 0;
    if (hasMemberName) this.#unauthenticated.leave(socket);
    const link = new IncomingLink(this.#options, this.#times, socket, events, {
      admit: (hello) => {
        const admission = admissionOf(this.#options, this.#members, name, hello);
        const isTooOld = admission.kind === 'refused' && admission.refusal.isTooOld === true;
        const member = this.#members.get(hello.from);
        // A firewall may keep this server from finding that out on its own link.
        if (isTooOld && member?.name === name) events.refused(member.id, admission.refusal);
        return admission;
      },
      accepted: (acceptedLink, peer) => {
        this.#unauthenticated.leave(socket);
        this.#onLinkAccepted(acceptedLink, peer);
      },
      closed: (closedLink) => this.#onLinkClosed(closedLink),
      warn: (fields, message) => {
        if (hasMemberName) this.#logger.warn({ name, ...fields }, message);
        else this.#logRefusal({ ...clientFields, ...fields });
      },
    });
    this.#incoming.add(link);
  }

  #logRefusal(fields: object): void {
    if (!this.#logBudget.admits(performance.now())) return;
    const suppressed = this.#logBudget.takeSuppressed();
    const counted = suppressed === 0 ? fields : { ...fields, suppressed };
    this.#logger.warn(counted, 'refused a connection to the peer port: the client is not a peer');
  }

  #onLinkClosed(link: IncomingLink): void {
    this.#incoming.delete(link);
    if (link.peer === undefined) return;
    const isCurrentStreamLink = this.#streamsIn.get(link.peer.id) === link;
    if (isCurrentStreamLink) this.#streamsLost(link.peer.id);
  }

  /** Closes the peer's older link of the same kind. That link is dead, because a peer opens a new one only if it has none. */
  #onLinkAccepted(newLink: IncomingLink, { id }: PeerAddress): void {
    if (newLink.carriesStreams) {
      if (this.#streamsIn.has(id)) this.#streamsLost(id);
      this.#streamsIn.set(id, newLink);
      return;
    }
    // The peer is evidently up, so skip the backoff of the link to it.
    this.#outgoing.get(id)?.reconnectNow();
    for (const link of this.#incoming) {
      if (link === newLink || link.peer?.id !== id) continue;
      const isSameKind = !link.carriesStreams && link.bulk === newLink.bulk;
      if (isSameKind) link.close();
    }
  }
}

/**
 * Links to the other members over TLS 1.3, with certificates of the servers' own CA on both sides. Each server dials every
 * other member, speaks on the links that it has opened, and listens on the others. `start` throws CONFIGURATION_INVALID if
 * it cannot listen on the address.
 */
export const createTlsTransport = (options: TlsTransportOptions): TlsTransport =>
  new TlsPeerTransport(checkedOptions(options));
