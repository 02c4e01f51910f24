/**
 * The link that carries stream packets to one peer, so that they never queue in front of Raft's messages. It is opened with the first
 * packet, and is never reopened: if the connection fails, packets may be missing, and `onLost` is called.
 */
import type { RoutedPacket } from '../../protocol/index.ts';
import type { LinkOptions, PeerTimes } from './options.ts';
import { OutgoingLink } from './outgoing-link.ts';
import { encodeFrame } from './peer-codec.ts';
import type { PeerAddress } from './types.ts';

/** The limit on unsent bytes. The streams' own flow control keeps them below it. */
const bufferBytesMax = 512 * 1024 * 1024;

export class StreamLink {
  readonly #link: OutgoingLink;
  readonly #connectDeadline: NodeJS.Timeout;
  /** Frames that are queued until the link is up. Undefined from then on. */
  #queuedFrames: Buffer[] | undefined = [];

  constructor(options: LinkOptions, times: PeerTimes, peer: PeerAddress, onLost: () => void) {
    const connected = (): void => {
      clearTimeout(this.#connectDeadline);
      for (const frame of this.#queuedFrames ?? []) this.#link.write(frame, bufferBytesMax);
      this.#queuedFrames = undefined;
    };
    const events = { connected, disconnected: onLost, refused: onLost, ended: onLost, transferring() {} };
    // `OutgoingLink` reports a peer's exit only if there is no incoming link from that peer. Always answering true turns the report off,
    // because the link for Raft's messages already makes it.
    const hasIncomingLink = (): boolean => true;
    this.#link = new OutgoingLink(options, times, peer, events, hasIncomingLink, 'streams');
    this.#connectDeadline = setTimeout(onLost, times.helloMax);
    this.#link.start();
  }

  /** Returns false if the packet was not sent. */
  send(packet: RoutedPacket): boolean {
    const frame = encodeFrame({ kind: 'stream', packet });
    if (this.#queuedFrames === undefined) return this.#link.write(frame, bufferBytesMax);
    this.#queuedFrames.push(frame);
    return true;
  }

  close(): void {
    clearTimeout(this.#connectDeadline);
    this.#link.close();
  }
}
