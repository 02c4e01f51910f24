/** How this server opens a link to a peer, for messages, a snapshot or streams. */
import { connect as connectTcp } from 'node:net';
import { connect } from 'node:tls';
import type { TLSSocket } from 'node:tls';
import { sharedLookup } from '../../lib/network/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import { commonNameOf, parseAddress, tlsOptions } from './options.ts';
import type { LinkOptions } from './options.ts';
import { encodeFrame } from './peer-codec.ts';
import type { PeerAddress } from './types.ts';
import { agreedVersion, peerProtocolVersion, peerProtocolVersionLeast } from './versions.ts';

export type LinkPurpose = 'messages' | 'snapshot' | 'streams';

export interface Dialed {
  readonly socket: TLSSocket;
  /** Closes the socket, and discards what the kernel has not sent yet. After `destroy`, the kernel would go on sending. */
  readonly reset: () => void;
}

/**
 * Connects to the peer. Once its certificate is verified, sends the hello: the frame that identifies this server, its process and its disk.
 * Throws CONFIGURATION_INVALID if the peer's address is not host:port.
 */
export const dial = (options: LinkOptions, peer: PeerAddress, purpose: LinkPurpose): Dialed => {
  const { host, port } = parseAddress(peer.address);
  const tcp = connectTcp({ host, port, lookup: sharedLookup }).setNoDelay(true).setKeepAlive(true, 10_000);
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
  return { socket, reset: () => void tcp.resetAndDestroy() };
};

/**
 * Whether nobody listens at the peer's port. If the peer's name has several addresses, all of them must have refused: the
 * error's own code is only that of the first one.
 */
export const isConnectionRefused = (error: unknown): boolean =>
  error instanceof AggregateError
    ? error.errors.every(isConnectionRefused)
    : error instanceof Error && 'code' in error && error.code === 'ECONNREFUSED';
