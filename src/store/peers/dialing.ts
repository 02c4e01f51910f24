/** How this server opens a link to a peer, for messages, a snapshot or streams. */
import { connect as connectTcp, type Socket } from 'node:net';
import { connect } from 'node:tls';
import type { TLSSocket } from 'node:tls';
import { sharedLookup } from '../../lib/network/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import { commonNameOf, parseAddress, tlsOptions } from './options.ts';
import type { LinkOptions } from './options.ts';
import { encodeFrame } from './peer-codec.ts';
import type { PeerAddress } from './types.ts';
import { agreedVersion, peerProtocolVersion, peerProtocolVersionLeast, tooOldReason } from './versions.ts';

/** The peer runs, and may have data. So this counts as a refusal, and not as silence, after which a second cluster could be founded. */
export class TooOldPeerError extends Error {}

export type LinkPurpose = 'messages' | 'snapshot' | 'streams';

export interface DialEvents {
  /** TCP is connected, and the TLS handshake has started. */
  readonly opened: (socket: TLSSocket) => void;
  readonly failed: (error: Error) => void;
  /** The last event of every attempt. */
  readonly closed: (withError: boolean) => void;
}

export interface Dialed {
  /** Ends the attempt or the connection. An error is reported to `failed`. */
  readonly destroy: (error?: Error) => void;
  /** Closes an open connection, and discards what the kernel has not sent yet. After `destroy`, the kernel would continue to send. */
  readonly reset: () => void;
}

/** Connects to the peer. Throws CONFIGURATION_INVALID if its address is not host:port. */
export const dial = (
  options: LinkOptions,
  peer: PeerAddress,
  purpose: LinkPurpose,
  events: DialEvents,
): Dialed => {
  const { host, port } = parseAddress(peer.address);
  // Only a plain socket can be reset, so TLS does not open its own.
  const tcp = connectTcp({ host, port, lookup: sharedLookup });
  let outermost: Socket = tcp.on('error', events.failed).on('close', events.closed);
  // Node.js replaces the socket's handle for each address that it tries. TLS that started earlier would use a freed one, and crash.
  tcp.once('connect', () => {
    const socket = startTls(tcp.setNoDelay(true).setKeepAlive(true, 10_000), options, peer, purpose);
    tcp.off('error', events.failed).off('close', events.closed);
    outermost = socket.on('error', events.failed).on('close', events.closed);
    events.opened(socket);
  });
  return { destroy: (error) => void outermost.destroy(error), reset: () => void tcp.resetAndDestroy() };
};

/** Once the peer's certificate is verified, sends the hello: the frame that identifies this server, its process and its disk. */
const startTls = (tcp: Socket, options: LinkOptions, peer: PeerAddress, purpose: LinkPurpose): TLSSocket => {
  const socket = connect({
    ...tlsOptions(options),
    socket: tcp,
    // The certificate has the member's name, not its host's.
    checkServerIdentity: (_host, certificate) => {
      const name = commonNameOf(certificate);
      if (name === peer.name) return undefined;
      return new FuturestoreError(
        'UNAUTHENTICATED',
        `${peer.address} has the certificate of "${name}" instead of "${peer.name}". Check the addresses of the members.`,
      );
    },
  });
  // Otherwise the TLS socket would close as if without an error.
  tcp.once('error', (error) => socket.destroy(error));
  socket.once('secureConnect', () => {
    const version = agreedVersion(socket);
    if (version === undefined) {
      const known = `${peerProtocolVersionLeast} to ${peerProtocolVersion}`;
      socket.destroy(new Error(`the peer supports none of the protocol versions ${known}`));
      return;
    }
    if (version < peerProtocolVersionLeast) {
      socket.destroy(new TooOldPeerError(tooOldReason(peer.name)));
      return;
    }
    const { clusterId, memberId, incarnation, diskId, status, address, lineage } = options;
    const hello = {
      clusterId,
      from: memberId,
      to: peer.id,
      incarnation,
      diskId,
      version,
      bulk: purpose === 'snapshot',
      ...(purpose === 'streams' && { streams: true as const }),
      address,
      lineage,
    };
    socket.write(encodeFrame({ kind: 'hello', hello: { ...hello, status: status() } }));
  });
  return socket;
};

/**
 * Whether nobody listens at the peer's port. If the peer's name has several addresses, all of them must have refused: the
 * error's own code is only that of the first one.
 */
export const isConnectionRefused = (error: unknown): boolean =>
  error instanceof AggregateError
    ? error.errors.every(isConnectionRefused)
    : error instanceof Error && 'code' in error && error.code === 'ECONNREFUSED';
