/**
 * The sending end of a connection between servers. It starts with a hello frame, which identifies this server. The peer sends back only a
 * refusal or empty frames: the first accepts the hello, and later ones answer pings or report that data is arriving.
 */
import type { TLSSocket } from 'node:tls';
import { codeOf, errorMessage } from '../../lib/values/index.ts';
import { backoffMs } from '../../lib/waiting/index.ts';
import { dial, isConnectionRefused, TooOldPeerError } from './dialing.ts';
import type { Dialed, LinkPurpose } from './dialing.ts';
import { FrameAssembler, helloBytesMax } from './framing.ts';
import { silentLogger } from './options.ts';
import type { PeerTimes, LinkOptions } from './options.ts';
import { decodeFrame, encodeBatch, encodeFrame, isProtocolError, protocolError } from './peer-codec.ts';
import type { PeerAddress, PeerBatch, PeerEvents } from './types.ts';
import { withDateAdvice } from './certificate-dates.ts';
import { agreedVersion, peerProtocolVersion } from './versions.ts';

/**
 * The most bytes that are buffered for a peer that does not read. Beyond it batches are dropped, which raft allows.
 */
const bufferBytesMax = 64 * 1024 * 1024;

type LinkEvents = Pick<PeerEvents, 'connected' | 'refused' | 'disconnected' | 'ended' | 'transferring'>;

/**
 * The connection on which this server sends to one peer. It is reopened for as long as the peer is a member: waiting → (backoff) →
 * connecting → (the peer accepts the hello) → up → (any error) → waiting.
 */
export class OutgoingLink {
  readonly #options: LinkOptions;
  readonly #times: PeerTimes;
  #peer: PeerAddress;
  readonly #events: LinkEvents;
  /** Whether the link carries the servers' messages, or other traffic such as streams. */
  readonly #purpose: LinkPurpose;
  /** Whether the peer has an open link to this server. */
  readonly #hasIncomingLink: () => boolean;
  /** Undefined while waiting. */
  #dialed: Dialed | undefined;
  #socket: TLSSocket | undefined;
  #up = false;
  #upSinceMs = 0;
  /** The link was up and broke, and it is not known yet whether the peer's process has ended. */
  #mayHaveExited = false;
  #closed = false;
  /** The transport is closing: the end of the link is not reported. */
  #suppressDisconnected = false;
  #corked = false;
  /** Connection attempts since the link was last up. */
  #attempts = 0;
  /** While waiting: the backoff before the next attempt. While connecting: the timeout for the answer to the hello. */
  #connectTimer: NodeJS.Timeout | undefined;

  /** Fires at the end of each ping round. Each round has one ping: with its first batch, or at its end if it had no batch. */
  #pingTimer: NodeJS.Timeout | undefined;
  #pingedInRound = false;
  #awaitsPong = false;
  /** Pongs beyond this number report that data is arriving. */
  #unansweredPings = 0;
  #firstUnansweredPingAtMs = 0;
  #roundsWithoutPong = 0;

  /** The last reason that was logged. It is not repeated, so an absent peer does not fill the log. */
  #lastLoggedReason = '';

  constructor(
    options: LinkOptions,
    times: PeerTimes,
    peer: PeerAddress,
    events: LinkEvents,
    hasIncomingLink: () => boolean,
    purpose: LinkPurpose = 'messages',
  ) {
    this.#purpose = purpose;
    this.#options = options;
    this.#times = times;
    this.#peer = peer;
    this.#events = events;
    this.#hasIncomingLink = hasIncomingLink;
  }

  get peer(): PeerAddress {
    return this.#peer;
  }

  /** A new address is used for the next attempt. */
  set peer(peer: PeerAddress) {
    this.#peer = peer;
  }

  start(): void {
    this.#connect();
  }

  /** Connects at once instead of waiting for the backoff, because the peer has just shown that it is there. */
  reconnectNow(): void {
    if (this.#closed || this.#dialed !== undefined) return;
    clearTimeout(this.#connectTimer);
    this.#attempts = 0;
    this.#connect();
  }

  /** Returns false if the batch was not sent. */
  send(batch: PeerBatch): boolean {
    const socket = this.#socket;
    if (!this.#up || socket === undefined || socket.writableLength > bufferBytesMax) return false;
    // Raft's messages leave at once: the peer waits for them, and this server is about to write to its own disk. Other batches are
    // collected until the next tick, and share one write.
    const isUrgent = batch.raft.length > 0;
    const sharesWrite = !isUrgent || !this.#pingedInRound;
    if (sharesWrite && !this.#corked) {
      this.#corked = true;
      socket.cork();
      if (!isUrgent) process.nextTick(() => this.#uncork(socket));
    }
    for (const frame of encodeBatch(batch)) socket.write(frame);
    // The ping goes in the same write, because a ping by itself would wake the peer.
    if (!this.#pingedInRound) this.#ping(socket);
    if (isUrgent) this.#uncork(socket);
    return true;
  }

  /** Sends an encoded frame. Returns false instead if the link is down, or its buffer exceeds the caller's limit. */
  write(frame: Buffer, unsentBytesMax: number): boolean {
    if (!this.#up || this.#socket === undefined || this.#socket.writableLength > unsentBytesMax) return false;
    this.#socket.write(frame);
    return true;
  }

  #uncork(socket: TLSSocket): void {
    if (!this.#corked || socket !== this.#socket) return;
    this.#corked = false;
    socket.uncork();
  }

  /** Discards what has not arrived yet. The link is then opened again. */
  reset(): void {
    if (!this.#up) return;
    this.#logFailure('the connection is too slow for the messages of a leader');
    this.#dialed?.reset();
  }

  /** Ends the link for good, without reporting `disconnected`. */
  close(): void {
    this.#suppressDisconnected = true;
    this.remove();
  }

  /** Ends the link for good, because the peer is no longer a member. If it was up, `disconnected` is still reported. */
  remove(): void {
    this.#closed = true;
    clearTimeout(this.#connectTimer);
    this.#dialed?.destroy();
  }

  #connect(): void {
    this.#attempts += 1;
    try {
      this.#dialed = dial(this.#options, this.#peer, this.#purpose, {
        opened: (socket) => this.#onSocketOpened(socket),
        failed: (error) => {
          this.#logFailure(withDateAdvice(errorMessage(error), codeOf(error)));
          if (isConnectionRefused(error)) this.#onConnectionRefused();
          if (error instanceof TooOldPeerError && !this.#closed)
            this.#events.refused(this.#peer.id, { reason: error.message, removed: false, isTooOld: true });
        },
        closed: (withError) => this.#onSocketClosed(withError),
      });
    } catch (error) {
      this.#logFailure(errorMessage(error));
      this.#connectLater(this.#backoffMs());
      return;
    }
    this.#connectTimer = setTimeout(() => {
      this.#dialed?.destroy(new Error(`no answer within ${this.#times.helloMax} ms`));
    }, this.#times.helloMax);
  }

  #onSocketOpened(socket: TLSSocket): void {
    this.#socket = socket;
    this.#corked = false;
    const frames = new FrameAssembler(helloBytesMax);
    socket.on('data', (chunk: Buffer) => {
      try {
        frames.push(chunk);
        for (let frame = frames.next(); frame !== undefined; frame = frames.next())
          this.#received(frame, socket);
      } catch (error) {
        // Any other error comes from this server itself: it is a bug, not the peer's fault.
        if (!isProtocolError(error)) throw error;
        socket.destroy(error);
      }
    });
    socket.on('end', () => socket.destroy());
  }

  #received(bytes: Buffer, socket: TLSSocket): void {
    const frame = decodeFrame(bytes);
    if (frame.kind === 'empty') {
      if (this.#up) this.#onPong();
      else this.#onHelloAccepted(socket);
      return;
    }
    if (frame.kind === 'hello_refused') {
      const { kind: _kind, ...refusal } = frame;
      socket.destroy(new Error(`the peer refused this server: ${refusal.reason}`));
      this.#events.refused(this.#peer.id, refusal);
      return;
    }
    throw protocolError(`the peer sent a frame of kind ${frame.kind} on a send-only connection`);
  }

  #onHelloAccepted(socket: TLSSocket): void {
    clearTimeout(this.#connectTimer);
    const version = agreedVersion(socket) ?? peerProtocolVersion;
    this.#up = true;
    this.#upSinceMs = performance.now();
    this.#mayHaveExited = false;
    this.#attempts = 0;
    this.#startPinging(socket);
    this.#lastLoggedReason = '';
    const { logger = silentLogger } = this.#options;
    const { id, name } = this.#peer;
    if (this.#purpose === 'messages') logger.info({ peer: id, name, version }, 'connected to a peer');
    this.#events.connected(id, version);
  }

  #startPinging(socket: TLSSocket): void {
    this.#unansweredPings = 0;
    this.#awaitsPong = false;
    this.#roundsWithoutPong = 0;
    this.#pingedInRound = false;
    this.#pingTimer = setInterval(() => this.#endPingRound(socket), this.#times.pingEvery);
  }

  #endPingRound(socket: TLSSocket): void {
    // Silence is counted in rounds, not by the clock. Otherwise a process that was suspended would close the link before it has read the
    // answers that arrived meanwhile.
    if (this.#awaitsPong) this.#roundsWithoutPong += 1;
    if (this.#roundsWithoutPong * this.#times.pingEvery >= this.#times.silenceMax) {
      socket.destroy(new Error(`no answer to pings in ${this.#roundsWithoutPong} rounds`));
      return;
    }
    if (!this.#pingedInRound) this.#ping(socket);
    this.#pingedInRound = false;
  }

  #ping(socket: TLSSocket): void {
    this.#pingedInRound = true;
    if (!this.#awaitsPong) this.#firstUnansweredPingAtMs = performance.now();
    this.#awaitsPong = true;
    this.#unansweredPings += 1;
    if (socket.writableLength <= bufferBytesMax) socket.write(encodeFrame({ kind: 'empty' }));
  }

  #onPong(): void {
    if (this.#unansweredPings > 0) this.#unansweredPings -= 1;
    else this.#events.transferring(this.#peer.id, 'out');
    if (this.#awaitsPong && this.#purpose === 'messages')
      this.#options.roundTrip?.(this.#peer.id, performance.now() - this.#firstUnansweredPingAtMs);
    this.#awaitsPong = false;
    this.#roundsWithoutPong = 0;
  }

  /**
   * If the link broke and the peer's port now refuses connections, the peer's process has exited. The exception is a peer that still has
   * a link to this server: then something else refuses, such as a firewall.
   */
  #onConnectionRefused(): void {
    if (!this.#mayHaveExited || this.#closed || this.#hasIncomingLink()) return;
    this.#mayHaveExited = false;
    this.#events.ended(this.#peer.id);
  }

  #onSocketClosed(withError: boolean): void {
    clearTimeout(this.#connectTimer);
    clearInterval(this.#pingTimer);
    const wasUp = this.#up;
    const wasVerified = this.#socket?.authorized === true;
    this.#dialed = undefined;
    this.#socket = undefined;
    this.#up = false;
    // Reconnect quickly only if the link has lasted. Otherwise back off: two servers may be closing each other's links in a loop.
    const hasLasted = wasUp && performance.now() - this.#upSinceMs >= this.#times.reconnectMin;
    if (!this.#closed) this.#connectLater(hasLasted ? this.#times.reconnectFirst : this.#backoffMs());
    if (wasUp) {
      this.#mayHaveExited = true;
      this.#logFailure('the connection was closed');
      if (!this.#suppressDisconnected) this.#events.disconnected(this.#peer.id);
    } else if (!withError) {
      const reason = 'the peer closed the connection without a reason: it may not know this server yet';
      this.#logFailure(reason);
      // Only the peer itself can complete the TLS handshake, unlike a proxy in front of a stopped one.
      if (wasVerified && !this.#closed) this.#events.refused(this.#peer.id, { reason, removed: false });
    }
  }

  #connectLater(delayMs: number): void {
    this.#connectTimer = setTimeout(() => this.#connect(), delayMs);
  }

  #backoffMs(): number {
    const { reconnectMin, reconnectMax } = this.#times;
    const highest = backoffMs({ baseMs: reconnectMin, capMs: reconnectMax }, this.#attempts);
    return reconnectMin + this.#options.random() * (highest - reconnectMin);
  }

  #logFailure(reason: string): void {
    if (this.#closed || this.#lastLoggedReason === reason) return;
    this.#lastLoggedReason = reason;
    const { logger = silentLogger } = this.#options;
    logger.warn({ peer: this.#peer.id, name: this.#peer.name, reason }, 'cannot reach a peer');
  }
}
