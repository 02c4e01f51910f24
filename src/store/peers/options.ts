/** The options, timeouts and TLS settings of the links (connections) between servers. A hello is a link's first frame. */
import { FuturestoreError } from '../../protocol/index.ts';
import { asMemberId } from '../raft/index.ts';
import type { MemberId } from '../raft/index.ts';
import type { AcceptPeer, PeerAddress, PeerLogStatus } from './types.ts';
import { applicationProtocols } from './versions.ts';

export interface PeerLogger {
  info(fields: object, message: string): void;
  warn(fields: object, message: string): void;
}

export interface TlsTransportOptions {
  readonly memberId: number;
  /** The CN of this server's certificate. */
  readonly memberName: string;
  /** Where peers reach this server: 'host:port'. It is sent to peers that may not know this server yet. */
  readonly address: string;
  readonly clusterId: string;
  /** Identifies this start of the server's process. */
  readonly incarnation: number;
  /** 16 bytes. */
  readonly diskId: Uint8Array;
  /** The members until `setMembers` is called. This server's own entry is ignored. */
  readonly members: readonly PeerAddress[];
  /** Port 0 means any free port. */
  readonly listen: { readonly host: string; readonly port: number };
  /** PEM. The CA of the servers. It may also sign clients, as Puppet's does. */
  readonly ca: string | Buffer;
  readonly cert: string | Buffer;
  readonly key: string | Buffer;
  /** The state of this server's log, which each hello reports. */
  readonly status: () => PeerLogStatus;
  /** The earlier incarnations on this server's disk. */
  readonly lineage: readonly number[];
  /** Called for each peer whose certificate is of the servers' CA, whether it is a member or not. */
  readonly acceptPeer?: AcceptPeer;
  readonly logger?: PeerLogger;
  /** Uniform in [0, 1). */
  readonly random: () => number;
  /** Called about once per `pingEvery` with the time from a ping to its answer. */
  readonly roundTrip?: (peer: MemberId, ms: number) => void;
  /** For tests. The default is `defaultTimes`. */
  readonly times?: Partial<PeerTimes>;
}

/** PEM: the certificate and key that a server shows its peers, and the CA that signed theirs. */
export type PeerCertificates = Pick<TlsTransportOptions, 'ca' | 'cert' | 'key'>;

/** The options after they have been checked. */
export interface LinkOptions extends Omit<TlsTransportOptions, keyof PeerCertificates> {
  readonly memberId: MemberId;
  /** May be replaced while the server runs. A link uses what is there when it is opened. */
  certificates: PeerCertificates;
}

/** Throws a RangeError if the member's id is not valid. */
export const checkedOptions = ({ ca, cert, key, ...rest }: TlsTransportOptions): LinkOptions => ({
  ...rest,
  memberId: asMemberId(rest.memberId),
  certificates: { ca, cert, key },
});

/** All in milliseconds. */
export interface PeerTimes {
  /** The longest time from an incoming connection to its hello, and from an attempt to connect to the peer's answer. */
  readonly helloMax: number;
  /**
   * The delay before reconnecting a link that had been up for a while. It is short in order to detect a dead peer quickly: if the
   * peer's process has exited, the new connection is refused.
   */
  readonly reconnectFirst: number;
  readonly reconnectMin: number;
  readonly reconnectMax: number;
  readonly pingEvery: number;
  /** The progress of a batch that takes longer is reported this often. It stands in for heartbeats, so this is well below an election timeout. */
  readonly progressEvery: number;
  /** A link is closed when nothing has arrived for this long. It covers several pings, since a busy peer answers late. */
  readonly silenceMax: number;
  /** A snapshot is given up when nothing has moved for this long. The receiver's disk may be slow. */
  readonly snapshotStallMax: number;
}

export const defaultTimes: PeerTimes = {
  helloMax: 5_000,
  reconnectFirst: 10,
  reconnectMin: 100,
  reconnectMax: 2_000,
  pingEvery: 2_000,
  progressEvery: 50,
  silenceMax: 5_000,
  snapshotStallMax: 60_000,
};

export const silentLogger: PeerLogger = { info() {}, warn() {} };

/** Matches '[::1]:7420' or 'server1.example.com:7420'. */
const addressPattern = /^(?:\[(?<ipv6>[^\]]+)\]|(?<nameOrIpv4>[^:[\]]+)):(?<port>\d{1,5})$/;

/** Throws CONFIGURATION_INVALID. */
export const parseAddress = (address: string): { readonly host: string; readonly port: number } => {
  const groups = addressPattern.exec(address)?.groups;
  const host = groups?.['ipv6'] ?? groups?.['nameOrIpv4'];
  const port = Number(groups?.['port']);
  if (host === undefined || port < 1 || port > 65_535) {
    throw new FuturestoreError(
      'CONFIGURATION_INVALID',
      `The peer address "${address}" is not host:port. Use an address such as "server1.example.com:7420" or "[::1]:7420".`,
    );
  }
  return { host, port };
};

/** The TLS options of the side that dials and of the side that listens. */
export const tlsOptions = ({ certificates: { ca, cert, key } }: LinkOptions) => ({
  ALPNProtocols: [...applicationProtocols],
  ca,
  cert,
  key,
  minVersion: 'TLSv1.3' as const,
  rejectUnauthorized: true,
});

/** The CN of a verified certificate. undefined if it has none, or several. */
export const commonNameOf = (certificate: {
  readonly subject?: { readonly CN?: unknown };
}): string | undefined => {
  const name = certificate.subject?.CN;
  return typeof name === 'string' && name !== '' ? name : undefined;
};
