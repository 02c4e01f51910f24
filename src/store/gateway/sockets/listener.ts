/** Where a gateway gets its connections from. Real ones come from `TlsListener`, simulated ones from the simulation. */
import type { RawData } from 'ws';
import type { FrameCodec } from '../../../protocol/index.ts';
import type { RealmDocument } from '../../../protocol/scopes/index.ts';
import type { Identity, IdentityVerdict, ListInUse } from '../identity/identity.ts';
import type { GatewaySetup } from '../setup.ts';

/** What is used here of a WebSocket. The real one is in `agent-web-socket.ts`. */
export interface AgentWebSocket {
  readonly bufferedAmount: number;
  /** How many bytes the operating system has accepted, also of an unfinished write. Absent if only `bufferedAmount` tells. */
  readonly bytesTaken?: number | undefined;
  /** How many bytes the agent has confirmed in pongs. */
  readonly bytesConfirmed?: number;
  on(event: 'message', listener: (data: RawData, isBinary: boolean) => void): unknown;
  on(event: 'ping' | 'pong', listener: () => void): unknown;
  on(event: 'close', listener: (code: number) => void): unknown;
  on(event: 'error', listener: (error: Error) => void): unknown;
  sendMessage(data: Uint8Array, binary: boolean): void;
  ping(): void;
  pause(): void;
  resume(): void;
  close(code: number, reason: string): void;
  terminate(): void;
}

/** The socket under the WebSocket, for its raw data and drain events. */
export interface AgentStream {
  on(event: 'drain', listener: () => void): unknown;
  on(event: 'data', listener: (chunk: Uint8Array) => void): unknown;
  off(event: 'data', listener: (chunk: Uint8Array) => void): unknown;
}

/** A newly upgraded WebSocket. Its agent has not yet sent its first message, the hello. */
export interface AcceptedSocket {
  readonly ws: AgentWebSocket;
  readonly socket: AgentStream;
  readonly codec: FrameCodec;
  /** The agent's address, for logs. */
  readonly remote?: string | undefined;
  /** From the certificate. Undefined if there is none: then the hello must have a token. */
  readonly identity: Identity | undefined;
  /** Undefined if no realm accepts tokens. */
  readonly identify: Identify | undefined;
  /** The protocol version that the client understands. */
  readonly level: number;
}

/** Finds out whose token it is, together with the certificate of the connection. Never rejects. */
export type Identify = (token: string) => Promise<IdentityVerdict>;

/** Checks the identities of connected agents against the current realms and revocation lists. */
export interface IdentityJudge {
  /** Changes whenever all connections must be judged again. */
  readonly version: number;
  readonly takesTokens?: boolean;
  readonly revocationLists?: readonly ListInUse[];
  /** Returns the same identity if nothing about it has changed. */
  judgeAgain(identity: Identity, wallMs: number): IdentityVerdict;
}

/** A certificate with its chain, and its private key, both as PEM. */
export interface CertificateAndKey {
  readonly cert: string;
  readonly key: string;
}

/** A listening socket that another gateway of this process has opened. */
export interface SharedSocket {
  readonly descriptor: number;
}

export interface Listening {
  readonly port: number;
  /** Absent for simulated sockets. */
  readonly descriptor?: number;
}

export interface AgentListener {
  readonly judge: IdentityJudge;
  /** If the realms cannot be used, rejects with CONFIGURATION_INVALID and keeps the old ones. */
  replaceRealms(realms: Readonly<Record<string, RealmDocument>>): Promise<void>;
  /** For new connections. If TLS cannot use them, throws CONFIGURATION_INVALID and keeps the old ones. */
  replaceCertificate(certificate: CertificateAndKey): void;
  /** 48 secret bytes, the same on all servers of the cluster, so that a TLS session can be resumed on any of them. */
  replaceTicketKeys(keys: Uint8Array): void;
  /** Reads revocation lists whose files have changed. */
  reloadRevocationLists(): Promise<void>;

  /**
   * After `stopAccepting` it listens on the same port again. Rejects if the address is not available. `shared`:
   * accept connections from a socket that is listening already.
   */
  listen(shared?: SharedSocket): Promise<Listening>;
  /**
   * Closes the listening socket. Connected agents stay. `keepDescriptor` skips the close, for when another thread has already closed the
   * shared descriptor and the system has reused its number.
   */
  stopAccepting(keepDescriptor?: boolean): void;
  /** Destroys every socket, and resolves when none is left. */
  close(): Promise<void>;
}

/** `identitiesChanged`: the version of `judge` has changed, so all connections must be judged again. */
export type CreateListener = (
  setup: GatewaySetup,
  accepted: (socket: AcceptedSocket) => void,
  identitiesChanged: () => void,
) => AgentListener;
