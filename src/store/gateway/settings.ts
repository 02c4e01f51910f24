/**
 * A gateway's options, and its limits with the reason for each.
 *
 * The hello is a client's first message on its WebSocket.
 */
import { connectionTimes, limits } from '../../protocol/index.ts';
import type { ErrorCode } from '../../protocol/index.ts';
import type { Policies } from '../../protocol/scopes/index.ts';
import type { GatewayPort } from '../server/index.ts';
import { defaultBytesPerPrincipal } from './quotas/held-memory.ts';
import type { Principals } from './quotas/principals.ts';
import type { SocketCounts } from './sockets/socket-counts.ts';
import type { FileReader } from './watched-files.ts';

/** Compatible with pino's loggers. */
export interface GatewayLogger {
  debug(fields: object, message: string): void;
  info(fields: object, message: string): void;
  warn(fields: object, message: string): void;
  error(fields: object, message: string): void;
}

export interface GatewayMetrics {
  /** A request was answered with this failure, by the gateway or by the server. */
  refused(code: ErrorCode): void;
  /** A connection that had said hello has ended. `code` is the close code of the WebSocket; 1006 means that it broke. */
  connectionClosed(code: number): void;
  /** A connection ended before its hello. `stage` says how far it had come. */
  connectionRefused(stage: RefusalStage): void;
}

export type RefusalStage = 'capacity' | 'proxy' | 'tls' | 'http' | 'identity' | 'hello';

export interface GatewayClock {
  /** Milliseconds since any fixed moment. Never goes backwards. */
  nowMs(): number;
  /** Milliseconds since 1970. Only for the expiry of certificates and tokens. */
  wallMs(): number;
  /** Calls back at this interval. Returns the function that stops it. */
  every(intervalMs: number, callback: () => void): () => void;
}

export const systemClock: GatewayClock = {
  nowMs: () => performance.now(),
  wallMs: () => Date.now(),
  every: (intervalMs, callback) => {
    const timer = setInterval(callback, intervalMs);
    return () => clearInterval(timer);
  },
};

export const gatewayLimits = {
  /** On common systems a process may have 20,000 descriptors. */
  connectionsMax: 20_000,
  /**
   * How many connections above the maximum get a handshake, so that they can be told when to come back. Any more are
   * dropped.
   */
  refusalsMax: 128,
  /** How long refused clients are told to wait. They add a random time to it. */
  retryAfterMs: 15_000,
  /** Connections without an identity. Each costs a handshake (3 ms) and 50 KB, and may come from anybody. */
  unauthenticatedMax: 1_000,
  /**
   * After about this time an agent is asked to connect again. 0 means never; otherwise it must be much longer than a
   * hello takes.
   */
  connectionMaxAgeMs: 0,
  /** How long an agent has to connect again, before its old connection is closed. */
  connectionMaxAgeGraceMs: 30_000,
  /** What all connections of one principal may take up: requests in flight, subscriptions and unsent answers. */
  bytesPerPrincipalMax: defaultBytesPerPrincipal(),
  /** A certificate that was copied to a whole fleet, or stolen, must leave room for the others. */
  connectionsPerPrincipalMax: 1_000,
  /** For the first byte (and the PROXY header, if one is expected), and once more for the handshake. */
  tlsHandshakeMs: 5_000,
  /** The most sockets that the kernel holds until they are accepted. See `sockets/accept-backlog.ts`. */
  acceptBacklog: 128,
  /** How long a handshake may stay queued. Clients give up after ten seconds. */
  handshakeWaitMs: connectionTimes.handshakeWaitMs,
  /** The length of the handshake queue. One core cannot do this many within `handshakeWaitMs`. */
  handshakesWaitingMax: 2_000,
  httpRequestMs: 5_000,
  helloMs: 5_000,
  /** The shortest time between two tokens on one connection: verifying one takes half a millisecond. */
  authenticateEveryMs: 1_000,
  /** How long the other side may take to answer a close frame, before its socket is destroyed. */
  closeMs: 5_000,
  heartbeatMs: connectionTimes.pingEveryMs,
  /** A connection is closed after this long without a message or a pong: three heartbeats. */
  silenceMs: connectionTimes.silenceMsMax,
  /** While this much is unsent, the server prepares no more changes for the connection. */
  pushBufferedBytesMax: 64 * 1024,
  /** While this much is unsent, answers wait unencoded … */
  answerBufferedBytesMax: 1024 * 1024,
  /** … and after messages of this size, nothing more is read from the connection. Until then, its pongs show its progress. */
  readBytesWhileFullMax: 16 * 1024,
  /** How long a congested socket may make no progress. On an overloaded link, TCP itself pauses for tens of seconds. */
  stallMs: connectionTimes.silenceMsMax,
  /** A gateway thread that hears nothing from its server for this long sends its agents to other servers. */
  serverSilenceMs: 5_000,
  frameBytesBeforeHelloMax: limits.frameBytesBeforeHelloMax,
  frameBytesMax: limits.frameBytesMax,
  /** While writes of this size are in flight, nothing more is read from the connection. */
  writeBytesInFlightMax: 8 * 1024 * 1024,
  requestsInFlightMax: limits.requestsInFlightPerConnectionMax,
  /** For one principal, over all of its connections. A page has 256 KiB, or one large value. */
  listPagesPerPrincipalMax: 64,
  subscriptionsMax: limits.subscriptionsPerConnectionMax,
  /** The streams that one connection may have opened. */
  streamsOpenedMax: 1024,
  /** The streams that one relay may have accepted. Those that carry input (private streams) and the others are counted separately. */
  streamsAcceptedMax: 128,
  /** The flow control windows of a connection's streams shrink as their sum approaches this. */
  streamBytesPerConnection: 16 * 1024 * 1024,
  /** For one principal. Further lines are only counted, so that nobody can fill the disk with forbidden requests. */
  auditLinesPerSecondMax: 20,
  /** The same limit, for the log lines about all refused connections of a gateway. */
  refusalLinesPerSecondMax: 50,
  /** The same limit, for the lines about one principal's connections. It lets all that a principal may have open and close. */
  connectionLinesPerMinuteMax: 3_000,
};

export type GatewayLimits = Readonly<Record<keyof typeof gatewayLimits, number>>;

/** What every gateway needs, whether its sockets are real or simulated. */
export interface GatewayCoreOptions {
  readonly policies: Policies;
  /** The gateway's interface to its server, not a TCP port. */
  readonly port: GatewayPort;
  /** The addresses that agents are told. By default, those of the servers themselves. */
  readonly advertise?: readonly string[];
  /** Whether the audit log has the keys of writes. Default false. */
  readonly auditsWrites?: boolean;
  readonly limits?: Partial<GatewayLimits>;
  readonly clock?: GatewayClock;
  readonly logger?: GatewayLogger;
  readonly metrics?: GatewayMetrics;
  /** Shared with the other gateways of the server. By default there are no others. */
  readonly principals?: Principals;
  readonly sockets?: SocketCounts;
}

export interface GatewayOptions extends GatewayCoreOptions {
  /** Port 0 means any free port. */
  readonly listen: { readonly host: string; readonly port: number };
  /** The server's own certificate with its chain, and its private key, both as PEM. */
  readonly cert: string;
  readonly key: string;
  /** Reads revocation lists. By default, from the file system. */
  readonly files?: FileReader;
  /**
   * Load balancers whose connections begin with a PROXY header of version 2, which has the agent's address. They are
   * given as IP addresses and networks (CIDR). From any other address such a header is an invalid TLS handshake.
   */
  readonly proxies?: readonly string[];
  /**
   * Web pages that may connect, by their origin. None by default: a browser sends its client certificate for any page
   * that asks, so a foreign page could act as its user. Agents send no origin.
   */
  readonly origins?: readonly string[];
}
