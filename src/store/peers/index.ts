/**
 * The links over which servers exchange messages and snapshots.
 *
 * Owns the peer port, its sockets, the frame encoding and each link's protocol version. A peer needs a certificate from
 * the servers' CA with a member's name, and a hello from that member for this cluster and this server. The server
 * supplies the member list, and can reject a member, for example because its disk is outdated.
 *
 * May import protocol, raft and disk for their types and codecs. Does not interpret messages.
 *
 * Guarantees:
 * - Frames on a link arrive in order or not at all.
 * - Every received message is well-formed, and comes from the member that it names.
 * - A slow, silent, dead or hostile peer uses bounded memory, and is redialled.
 * - A peer whose release is too old gets no link, and is reported as a refusal, never as silence.
 * - Snapshots and streams have their own links, so they never delay other messages.
 */
export { createTlsTransport } from './tls-transport.ts';
export type { TlsTransport } from './tls-transport.ts';
export type { PeerCertificates, TlsTransportOptions } from './options.ts';
/** The codec, for a transport in memory that passes real frames on. */
export { lengthBytes } from './framing.ts';
export { decodeFrame, encodeBatch, lineageMax } from './peer-codec.ts';
export { peerProtocolVersion, tooOldReason } from './versions.ts';
export * from './types.ts';
