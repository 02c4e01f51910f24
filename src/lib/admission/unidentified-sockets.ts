/**
 * The sockets of clients that have not identified themselves yet. Their number is limited. When the limit is reached, the
 * oldest socket is closed for a new one, so idle sockets cannot keep others out.
 */
interface Peer {
  readonly remoteAddress?: string | undefined;
  readonly remotePort?: number | undefined;
}

interface Waiting extends Peer {
  destroy(): unknown;
}

export class UnidentifiedSockets<Socket extends Waiting> {
  readonly #places: number;
  /** In the order of arrival, by remote address and port, which a socket and the TLS socket around it have in common. */
  readonly #sockets = new Map<string, Socket>();

  constructor(places: number) {
    this.#places = places;
  }

  /** Returns the socket that was closed for this one. `places`: the present limit, if other threads share it. */
  enter(socket: Socket, places = this.#places): Socket | undefined {
    this.#sockets.set(nameOf(socket), socket);
    if (this.#sockets.size <= places) return undefined;
    const [[name, oldest]] = this.#sockets as Iterable<[string, Socket]> as [[string, Socket]];
    this.#sockets.delete(name);
    oldest.destroy();
    return oldest;
  }

  /** The client has identified itself, or its socket has closed. */
  leave(socket: Peer): void {
    this.#sockets.delete(nameOf(socket));
  }

  get size(): number {
    return this.#sockets.size;
  }
}

const nameOf = ({ remoteAddress, remotePort }: Peer): string => `${remoteAddress} ${remotePort}`;
