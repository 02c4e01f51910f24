/** The links that carry the packets of clients' streams between servers. Packets arrive in order, until one is lost. */
import type { RoutedPacket } from '../../src/protocol/index.ts';
import type { PeerEvents } from '../../src/store/peers/index.ts';
import { asMemberId } from '../../src/store/raft/index.ts';
import type { Life, VirtualTime } from './clock.ts';

/** A server's process. */
interface StreamEnd {
  readonly id: number;
  readonly life: Life;
  readonly events: PeerEvents;
}

/** What streams need from the network between the servers. */
interface StreamNetwork {
  /** After this time, both processes give up links that make no progress. */
  readonly stallMs: number;
  readonly latencyMs: () => number;
  readonly isBlocked: (from: number, to: number) => boolean;
  /** Undefined while the link for batches is down. */
  readonly linkedReceiver: (from: number, to: number) => StreamEnd | undefined;
}

/** The links for streams between two processes. Both directions end together. */
interface StreamLinks {
  readonly ends: readonly [StreamEnd, StreamEnd];
  /** The processes that know of the end. */
  readonly closedAt: Set<StreamEnd>;
  /** By receiver. */
  readonly lastArrivalMs: Map<StreamEnd, number>;
  /** A packet was lost, so no later one arrives. */
  isBroken: boolean;
}

export class PeerStreams {
  readonly #time: VirtualTime;
  readonly #network: StreamNetwork;
  /** By the process that uses them, and its peer. */
  readonly #streamLinks = new WeakMap<StreamEnd, Map<number, StreamLinks>>();

  constructor(time: VirtualTime, network: StreamNetwork) {
    this.#time = time;
    this.#network = network;
  }

  #streamLinksOf(endpoint: StreamEnd): Map<number, StreamLinks> {
    const links = this.#streamLinks.get(endpoint) ?? new Map<number, StreamLinks>();
    this.#streamLinks.set(endpoint, links);
    return links;
  }

  send(sender: StreamEnd, to: number, packet: RoutedPacket): boolean {
    const links = this.#streamLinksOf(sender).get(to) ?? this.#openStreams(sender, to);
    const receiver = links?.ends.find((end) => end !== sender);
    if (links === undefined || receiver === undefined) return false;
    if (this.#network.isBlocked(sender.id, to) || !receiver.life.alive)
      this.#breakStreams(links, this.#network.stallMs);
    const atMs = Math.max(
      this.#time.nowMs + this.#network.latencyMs(),
      links.lastArrivalMs.get(receiver) ?? 0,
    );
    links.lastArrivalMs.set(receiver, atMs);
    if (links.isBroken) return true;
    this.#time.at(atMs, receiver.life, 'input', () => {
      if (!links.closedAt.has(receiver)) receiver.events.streamPacket(asMemberId(sender.id), packet);
    });
    return true;
  }

  /** The process gives up its links to the peer, which notices that a moment later. */
  close(endpoint: StreamEnd, peer: number): void {
    const links = this.#streamLinksOf(endpoint).get(peer);
    if (links === undefined) return;
    this.#closeStreams(endpoint, peer, links);
    this.#breakStreams(links, this.#network.latencyMs());
  }

  #openStreams(sender: StreamEnd, to: number): StreamLinks | undefined {
    const receiver = this.#network.linkedReceiver(sender.id, to);
    if (receiver === undefined) return undefined;
    const links: StreamLinks = {
      ends: [sender, receiver],
      closedAt: new Set(),
      lastArrivalMs: new Map(),
      isBroken: false,
    };
    this.#streamLinksOf(sender).set(to, links);
    // A receiver that still has older links gives them up, as when a real link replaces another.
    this.#time.after(1, receiver.life, 'input', () => {
      const older = this.#streamLinksOf(receiver).get(sender.id);
      if (older !== undefined) {
        this.#breakStreams(older, 1);
        this.#reportStreamsLost(receiver, older);
      }
      if (!links.closedAt.has(receiver)) this.#streamLinksOf(receiver).set(sender.id, links);
    });
    return links;
  }

  /** Both processes notice after this time. */
  #breakStreams(links: StreamLinks, afterMs: number): void {
    if (links.isBroken) return;
    links.isBroken = true;
    for (const end of links.ends)
      this.#time.after(afterMs, end.life, 'input', () => this.#reportStreamsLost(end, links));
  }

  #reportStreamsLost(end: StreamEnd, links: StreamLinks): void {
    const peer = links.ends.find((other) => other !== end)?.id ?? 0;
    const wasInUse = this.#streamLinksOf(end).get(peer) === links;
    this.#closeStreams(end, peer, links);
    if (wasInUse) end.events.streamsLost(asMemberId(peer));
  }

  #closeStreams(end: StreamEnd, peer: number, links: StreamLinks): void {
    links.closedAt.add(end);
    if (this.#streamLinksOf(end).get(peer) === links) this.#streamLinksOf(end).delete(peer);
  }
}
