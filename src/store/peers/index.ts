/**
 * The links between servers, over which they send each other messages and snapshots.
 *
 * It owns the port for peers, its sockets, the encoding of frames and the protocol version of each link. It decides who may
 * speak: a peer needs a certificate of the servers' CA with a member's name, and a hello from that member, for this cluster
 * and this server. The server tells it who the members are, and may refuse one of them, for example because of its disk.
 *
 * It may import the doors of protocol, raft and disk, for their types and codecs. It does not know what a message means.
 *
 * It promises:
 * - Frames on one link arrive in order, or not at all.
 * - Each received message is well-formed, and comes from the member that it names.
 * - A peer that is slow, silent, gone or hostile costs a bounded amount of memory, and is dialled again.
 * - A peer gets only fields that its version of the protocol knows.
 * - A snapshot has its own link, so it never delays other messages.
 */
export { createTlsTransport } from './tls-transport.ts';
export type { TlsTransport } from './tls-transport.ts';
export type { PeerCertificates, TlsTransportOptions } from './options.ts';
/** The codec, for a transport in memory that passes real frames on. */
export { lengthBytes } from './framing.ts';
export { decodeFrame, encodeBatch, lineageMax } from './peer-codec.ts';
export {
  authorsSince,
  orchestratorSince,
  peerProtocolVersion,
  peerProtocolVersionLeast,
  policyChecksSince,
  waitsSince,
} from './versions.ts';
export * from './types.ts';
