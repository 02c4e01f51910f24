/**
 * One socket to one server, for which it encodes frames.
 *
 * The client's first frame carries `hello`, which identifies it. The server answers with `welcome`.
 */
import type { ClientFrame, FrameCodec, Hello, Request, StreamPacket } from '../../protocol/index.ts';
import type { ClientSocket } from '../base/index.ts';
import type { LinkId } from './connection-state.ts';

export interface ClientIdentity {
  readonly clientName: string;
  readonly clientVersion: string;
}

export class Link {
  readonly id: LinkId;
  readonly endpoint: string;
  readonly #codec: FrameCodec;
  readonly #identity: ClientIdentity;
  #socket: ClientSocket | undefined;
  /** The first frame, with hello, was sent. */
  isHelloSent = false;
  /** The server's welcome was received. Only then more frames may follow the first. */
  isWelcomeReceived = false;
  readonly dialedAtMs: number;
  /** When this client last had another dial to the same endpoint, which the server could admit. */
  twinAtMs = -Infinity;
  /** Sent with hello. */
  token: string | undefined;

  constructor(id: LinkId, endpoint: string, codec: FrameCodec, identity: ClientIdentity, nowMs: number) {
    this.id = id;
    this.endpoint = endpoint;
    this.#codec = codec;
    this.#identity = identity;
    this.dialedAtMs = nowMs;
  }

  set socket(socket: ClientSocket) {
    this.#socket = socket;
  }

  get bufferedBytes(): number {
    return this.#socket?.bufferedBytes ?? 0;
  }

  /** The first frame carries hello. */
  send(requests: readonly Request[]): void {
    const frame: ClientFrame = this.isHelloSent ? { requests } : { hello: this.#hello(), requests };
    this.isHelloSent = true;
    this.#socket?.send(this.#codec.encodeClientFrame(frame));
  }

  /** Only after the welcome. */
  sendStreams(streams: readonly StreamPacket[]): void {
    this.#socket?.send(this.#codec.encodeClientFrame({ requests: [], streams }));
  }

  /** How many bytes of the first frame the token takes. */
  get tokenBytes(): number {
    return this.token?.length ?? 0;
  }

  #hello(): Hello {
    const { token } = this;
    return token === undefined ? this.#identity : { ...this.#identity, token };
  }

  get canPing(): boolean {
    return this.#socket?.ping !== undefined;
  }

  ping(): void {
    this.#socket?.ping?.();
  }

  close(code: number, reason: string): void {
    this.#socket?.close(code, reason);
  }

  terminate(): void {
    this.#socket?.terminate();
  }
}
