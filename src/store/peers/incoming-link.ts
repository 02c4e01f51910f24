/**
 * The receiving end of a connection between servers. The first frame, the hello, identifies the peer and what the link carries:
 * messages, stream packets, or one snapshot (`bulk`). An empty frame from the peer is a ping. This server sends an empty frame to answer a
 * ping (a pong), to accept the hello, and to acknowledge a complete snapshot.
 */
import type { TLSSocket } from 'node:tls';
import { errorMessage } from '../../lib/values/index.ts';
import type { Admission } from './admission.ts';
import { FrameAssembler, frameBytesMax, helloBytesMax } from './framing.ts';
import type { LinkOptions, PeerTimes } from './options.ts';
import { decodeFrame, encodeFrame, isProtocolError, protocolError } from './peer-codec.ts';
import type { PeerFrame, PeerHello } from './peer-codec.ts';
import type { PeerAddress, PeerBatch, PeerEvents, SnapshotStreamPart } from './types.ts';

/** How long the peer has to read the last frame, such as a refusal, before its socket is destroyed. */
const lastFrameReadMs = 1_000;

/** A peer pings every two seconds. If this many bytes of pongs are still queued, it is not reading at all. */
const unreadPongBytesMax = helloBytesMax * 16;

export interface IncomingLinkOwner {
  admit(hello: PeerHello): Admission;
  /** Called once, when the peer is let in. The owner then closes the peer's earlier link of the same kind. */
  accepted(link: IncomingLink, peer: PeerAddress): void;
  closed(link: IncomingLink): void;
  warn(fields: object, message: string): void;
}

/** A link that a peer has opened, and on which only the peer sends data. Its certificate has already been verified. */
export class IncomingLink {
  readonly #options: LinkOptions;
  readonly #times: PeerTimes;
  readonly #events: PeerEvents;
  readonly #owner: IncomingLinkOwner;
  readonly #socket: TLSSocket;
  readonly #frames = new FrameAssembler(helloBytesMax);
  /** Closes the link if the hello, and later the next frame, does not arrive in time. */
  #deadline: NodeJS.Timeout;
  #hello: PeerHello | undefined;
  #peer: PeerAddress | undefined;
  /** This server has sent its last frame, and ignores everything else that the peer sends. */
  #isClosing = false;
  #progressTimer: NodeJS.Timeout | undefined;

  constructor(
    options: LinkOptions,
    times: PeerTimes,
    socket: TLSSocket,
    events: PeerEvents,
    owner: IncomingLinkOwner,
  ) {
    this.#options = options;
    this.#times = times;
    this.#socket = socket;
    this.#events = events;
    this.#owner = owner;
    socket.setNoDelay(true);
    socket.setKeepAlive(true, 10_000);
    this.#deadline = setTimeout(
      () => this.#fail(protocolError('the peer sent no hello in time')),
      times.helloMax,
    );
    socket.on('data', this.#onData);
    socket.on('end', () => socket.destroy());
    socket.on('close', () => {
      clearTimeout(this.#deadline);
      clearTimeout(this.#progressTimer);
      owner.closed(this);
    });
  }

  /** undefined until the peer has been let in. */
  get hello(): PeerHello | undefined {
    return this.#hello;
  }

  get bulk(): boolean {
    return this.#hello?.bulk ?? false;
  }

  get carriesStreams(): boolean {
    return this.#hello?.streams === true;
  }

  /** undefined until the peer has been let in. */
  get peer(): PeerAddress | undefined {
    return this.#peer;
  }

  close(): void {
    this.#socket.destroy();
  }

  readonly #onData = (chunk: Buffer): void => {
    if (this.#isClosing || this.#socket.destroyed) return;
    this.#deadline.refresh();
    try {
      this.#frames.push(chunk);
      for (let bytes = this.#frames.next(); bytes !== undefined; bytes = this.#frames.next()) {
        const frame = decodeFrame(bytes);
        if (this.#hello === undefined || this.#peer === undefined) this.#handleHello(frame);
        else this.#handleFrame(frame, this.#hello, this.#peer);
        // Handling the frame may have closed this link: by refusing the hello, or by changing the membership.
        if (this.#isClosing || this.#socket.destroyed) return;
        // After an accepted hello, a snapshot's link is read by `#receiveSnapshot` instead.
        if (this.bulk && this.#peer !== undefined) return this.#startSnapshot(this.#peer);
      }
      if (this.#peer !== undefined && this.#frames.isWithinFrame) this.#reportProgressSoon(this.#peer);
    } catch (error) {
      // Any other error comes from this server itself: it is a bug, not the peer's fault.
      if (!isProtocolError(error)) throw error;
      this.#fail(error);
    }
  };

  #handleHello(frame: PeerFrame): void {
    if (frame.kind !== 'hello') throw protocolError(`a frame of kind ${frame.kind} came before the hello`);
    const { hello } = frame;
    const admission = this.#owner.admit(hello);
    switch (admission.kind) {
      case 'peer':
        return this.#accept(admission.peer, hello);
      case 'refused':
        this.#closeWith({ kind: 'hello_refused', ...admission.refusal });
        return this.#warn(admission.refusal.reason, 'refused a peer');
      // The certificate belongs to no member, so the client is not sent the reason.
      case 'stranger':
        return this.#fail(protocolError(admission.reason));
      default: {
        const unknown: never = admission;
        throw new TypeError(`unknown admission ${JSON.stringify(unknown)}`);
      }
    }
  }

  /** Replaces the deadline. Incoming data restarts it. */
  #failAfterSilence(silenceMs: number): void {
    clearTimeout(this.#deadline);
    this.#deadline = setTimeout(
      () => this.#fail(protocolError(`nothing received for ${silenceMs} ms`)),
      silenceMs,
    );
  }

  #accept(peer: PeerAddress, hello: PeerHello): void {
    this.#failAfterSilence(hello.bulk ? this.#times.snapshotStallMax : this.#times.silenceMax * 2);
    this.#hello = hello;
    this.#peer = peer;
    this.#frames.limit = frameBytesMax;
    // Stream frames are short-lived, so use ordinary buffers, which are collected sooner than the default ones.
    if (this.carriesStreams) this.#frames.allocate = (length) => Buffer.allocUnsafe(length);
    this.#owner.accepted(this, peer);
    this.#socket.write(encodeFrame({ kind: 'empty' }));
  }

  #handleFrame(frame: PeerFrame, { incarnation }: PeerHello, peer: PeerAddress): void {
    if (frame.kind === 'stream' && this.carriesStreams) {
      this.#reportProgressSoon(peer);
      this.#events.streamPacket(peer.id, frame.packet);
    } else if (frame.kind === 'batch' && !this.carriesStreams) {
      clearTimeout(this.#progressTimer);
      this.#progressTimer = undefined;
      this.#checkSender(frame.batch, peer);
      this.#events.received(peer.id, incarnation, frame.batch);
    } else if (frame.kind === 'empty') {
      this.#socket.write(encodeFrame({ kind: 'empty' }));
      if (this.#socket.writableLength > unreadPongBytesMax) throw protocolError('the peer is not reading');
    } else {
      throw protocolError(`unexpected frame of kind ${frame.kind}`);
    }
  }

  /**
   * Sends a pong unasked, unless the batch is complete soon. On a slow link, the ping could queue behind the data until the peer times out.
   * Stream packets are small, but may fill the link too.
   */
  #reportProgressSoon(peer: PeerAddress): void {
    const { pingEvery, progressEvery } = this.#times;
    const report = (): void => {
      this.#progressTimer = undefined;
      if (this.#isClosing || this.#socket.destroyed) return;
      this.#socket.write(encodeFrame({ kind: 'empty' }));
      if (!this.carriesStreams) this.#events.transferring(peer.id, 'in');
    };
    this.#progressTimer ??= setTimeout(report, this.carriesStreams ? pingEvery / 2 : progressEvery);
  }

  /** A peer may only send its own messages, and only to this server. */
  #checkSender({ raft }: PeerBatch, peer: PeerAddress): void {
    for (const { from, to } of raft) {
      if (from !== peer.id || to !== this.#options.memberId) {
        throw protocolError(`member ${peer.id} sent a message from ${from} to ${to}`);
      }
    }
  }

  /** Switches from data events to reading on demand, so that this server's disk sets the pace. */
  #startSnapshot(peer: PeerAddress): void {
    const socket = this.#socket;
    socket.off('data', this.#onData);
    socket.pause();
    this.#receiveSnapshot(peer).catch((error: unknown) => this.#fail(error));
  }

  /** Delivers one part at a time. Meanwhile, unread data fills the socket's buffer, so the sender has to wait. */
  async #receiveSnapshot(peer: PeerAddress): Promise<void> {
    const socket = this.#socket;
    // Some parts may have arrived together with the hello.
    let progress = await this.#deliverBufferedParts(peer);
    if (progress === 'closed') return;
    for await (const chunk of socket.iterator({ destroyOnReturn: false })) {
      this.#deadline.refresh();
      this.#frames.push(chunk as Buffer);
      progress = await this.#deliverBufferedParts(peer);
      if (progress === 'closed') return;
    }
  }

  /** Delivers every part that has arrived completely. The link closes after the last part, a refusal or a lost connection. */
  async #deliverBufferedParts(peer: PeerAddress): Promise<'needs_data' | 'closed'> {
    for (let bytes = this.#frames.next(); bytes !== undefined; bytes = this.#frames.next()) {
      const frame = decodeFrame(bytes);
      if (frame.kind !== 'chunk') throw protocolError(`unexpected frame of kind ${frame.kind} in a snapshot`);
      const snapshotPart = frame.stream;
      // The time that this server's own disk needs must not count as the sender's silence.
      clearTimeout(this.#deadline);
      const refusal = await this.#deliverPart(snapshotPart, peer);
      if (this.#socket.destroyed) return 'closed';
      this.#failAfterSilence(this.#times.snapshotStallMax);
      if (refusal !== undefined) {
        this.#closeWith({ kind: 'snapshot_refused', point: snapshotPart.point, reason: refusal });
        this.#warn(refusal, 'refused a snapshot');
        return 'closed';
      }
      if (snapshotPart.part.last) {
        this.#closeWith({ kind: 'empty' });
        return 'closed';
      }
    }
    return 'needs_data';
  }

  /** Returns why the server refuses the part, or undefined if it has taken the part. */
  async #deliverPart(snapshotPart: SnapshotStreamPart, peer: PeerAddress): Promise<string | undefined> {
    try {
      await this.#events.snapshotPart(peer.id, snapshotPart);
      return undefined;
    } catch (error) {
      return errorMessage(error);
    }
  }

  /**
   * Sends one last frame and closes the link. Whatever still arrives is read and thrown away: closing a socket with unread
   * data resets the connection, and the peer would never see the frame.
   */
  #closeWith(frame: PeerFrame): void {
    const socket = this.#socket;
    this.#isClosing = true;
    clearTimeout(this.#deadline);
    this.#deadline = setTimeout(() => socket.destroy(), lastFrameReadMs);
    socket.end(encodeFrame(frame));
    socket.on('data', () => undefined);
    socket.resume();
  }

  #fail(error: unknown): void {
    if (this.#socket.destroyed) return;
    this.#warn(errorMessage(error), 'closed a peer connection');
    this.#socket.destroy();
  }

  #warn(reason: string, message: string): void {
    const who = this.#peer === undefined ? {} : { peer: this.#peer.id };
    this.#owner.warn({ ...who, reason }, message);
  }
}
