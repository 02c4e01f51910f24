/**
 * Opens and closes the one listening socket from which all gateway threads accept. This code runs in the main thread.
 *
 * The threads share the socket by its descriptor number, and each closes that number when it stops listening. The first close frees the
 * number, so a later one could hit an unrelated file. To prevent that, a dummy file takes the number before each further close.
 */
import type { Listening } from '../sockets/listener.ts';
import { takeDescriptor } from './shared-descriptor.ts';
import type { ThreadLink } from './thread-link.ts';

export class SharedListener {
  readonly #links: readonly ThreadLink[];
  /** The descriptor of the listening socket, if several threads share it. */
  #descriptor: number | undefined;
  /** The threads that accept connections. */
  readonly #accepting = new Set<ThreadLink>();
  readonly #withStaleDescriptor = new Set<ThreadLink>();

  constructor(links: readonly ThreadLink[]) {
    this.#links = links;
  }

  /** Threads that must never close their listener, because an unrelated file got its descriptor number. They cannot listen again. */
  get withStaleDescriptor(): ReadonlySet<ThreadLink> {
    return this.#withStaleDescriptor;
  }

  /** The first thread opens the socket, and the others share it. The call is 'listen' at startup, and 'admit' after a drain. */
  async open(callName: 'listen' | 'admit'): Promise<Listening> {
    const [first, ...others] = this.#links.filter((link) => !this.#withStaleDescriptor.has(link));
    if (first === undefined) throw new Error('there is no gateway thread that could listen');
    const listening = await first.call(callName, null);
    this.#accepting.add(first);
    const { descriptor } = listening;
    if (others.length > 0) {
      if (descriptor === undefined)
        throw new Error(
          'this version of Node.js does not expose the descriptor of a listening socket: set gateway.workers to 1',
        );
      this.#descriptor = descriptor;
      for (const link of others) {
        await link.call(callName, { descriptor });
        this.#accepting.add(link);
      }
    }
    return listening;
  }

  async close(): Promise<void> {
    const [first, ...others] = this.#accepting;
    this.#accepting.clear();
    await first?.call('stopAccepting', { keepDescriptor: false });
    for (const link of others) {
      // `takeDescriptor` opens the dummy file, and returns false if an unrelated file has the number.
      const isSafeToClose = this.#descriptor === undefined || (await takeDescriptor(this.#descriptor));
      if (!isSafeToClose) this.#withStaleDescriptor.add(link);
      await link.call('stopAccepting', { keepDescriptor: !isSafeToClose });
    }
  }
}
