/** What the client's core needs from outside: sockets, time, randomness, and the codec. The simulation passes its own. */
import type { FrameCodec } from '../../protocol/index.ts';
import type { Seals } from '../sealed/index.ts';

/** Why a socket could not be opened or was lost, if there was no close code. */
export interface SocketFailure {
  readonly kind:
    /** The server did not answer, or the connection broke. Another try may succeed. */
    | 'unreachable'
    /** The server had no time for a TLS handshake. */
    | 'busy'
    /** The server does not accept our certificate. */
    | 'identity_refused'
    /** The server has received no certificate. */
    | 'certificate_missing'
    /** The server has received a plain HTTP request, without the headers that ask for a WebSocket. */
    | 'upgrade_missing'
    /** The server hung up between the TLS handshake and its first answer. Node's servers do so if they refuse a certificate. */
    | 'dropped'
    /** We do not accept the server's certificate. */
    | 'server_untrusted'
    /** The server that answers does not speak this protocol. */
    | 'not_futurestore';
  /** For people; never a secret. */
  readonly text: string;
  /** What to do, where `kind` alone does not tell: for a certificate whose dates do not fit this machine's clock. */
  readonly advice?: string;
  /** Only with `unreachable`: the server is full, and asks the client to wait for this time. */
  readonly retryAfterMs?: number | undefined;
}

/** `part`: a large message has made progress, in either direction. `pong`: the server has answered a ping. */
export type Activity = 'part' | 'pong';

/** No handler is called before `openSocket` has returned, or after `onClose`. */
export interface SocketHandlers {
  onOpen(): void;
  /** The socket may reuse the bytes afterwards. */
  onMessage(bytes: Uint8Array, binary: boolean): void;
  /**
   * A sign of life: the host has accepted the connection, the TLS handshake is done, or a ping or pong has arrived. It is also called
   * repeatedly while a large message makes progress.
   */
  onActivity(activity?: Activity): void;
  /** The socket has sent enough of its buffer to take more. */
  onDrain(): void;
  /** Called exactly once, when the socket is closed or could not be opened. */
  onClose(code: number, reason: string, failure: SocketFailure | undefined): void;
}

export interface ClientSocket {
  send(bytes: Uint8Array): void;
  /** Bytes that were passed to `send` and are not sent yet. */
  readonly bufferedBytes: number;
  /** Sends a WebSocket ping. Without this method, a silent server is noticed only after 45 s. */
  ping?(): void;
  /** Closes with a closing handshake. `onClose` follows within about a second, even if the server is silent. */
  close(code: number, reason: string): void;
  /** Closes the socket at once. `onClose` follows. */
  terminate(): void;
}

/** What `setTimer` returns, for `clearTimer` only. */
export type TimerHandle = unknown;

/** Servers of the cluster that the configuration does not name. */
export interface LearnedServers {
  readonly clusterId: string;
  readonly endpoints: readonly string[];
}

/** Stores the learned servers for the next process. Neither function throws. */
export interface ServerMemory {
  load(): LearnedServers | undefined;
  save(learned: LearnedServers): void;
}

/** A client's settings for its servers. Without `serverMemory`, it learns no others. */
export interface ServerSettings {
  readonly endpoints: readonly string[];
  readonly serverMemory: ServerMemory | undefined;
}

export interface ClientEnvironment {
  readonly codec: FrameCodec;
  openSocket(endpoint: string, handlers: SocketHandlers): ClientSocket;
  /** Milliseconds since 1970. It never goes backwards. */
  now(): number;
  /** The machine's wall clock, which can jump. Default: `now`. */
  wallMs?(): number;
  setTimer(delayMs: number, callback: () => void): TimerHandle;
  clearTimer(handle: TimerHandle): void;
  /** Calls back after the current event loop iteration, so that its requests share a frame. */
  defer(callback: () => void): void;
  /** In [0, 1). */
  random(): number;
  randomBytes(count: number): Uint8Array;
  /** Loads what seals and opens values. Absent: sealed values are handed out as they are stored. */
  readonly seals?: () => Promise<Seals>;
  /** Called before each attempt to connect. Returns the servers of the client's profile, if they have changed since the last call. */
  readonly changedServers?: (() => ServerSettings | undefined) | undefined;
}

/** The part of a logger that the client uses. A pino logger fits. */
export interface ClientLogger {
  debug(details: object, message: string): void;
  info(details: object, message: string): void;
  warn(details: object, message: string): void;
}
