/**
 * One end of the message channel between two threads. All items of one iteration of the event loop leave as one message at its end.
 * Node.js clones them. A custom encoding would save only 1 of a read's 67 µs, and 1.5 of a write's 540 µs.
 */
import type { Item } from './items.ts';

/** The part of a worker, or of a worker's port to its parent, that is used here. */
export interface ThreadPort {
  postMessage(message: readonly Item[], transferred: ArrayBuffer[]): void;
  on(event: 'message', listener: (message: readonly Item[]) => void): unknown;
}

export class Channel {
  readonly #port: ThreadPort;
  #items: Item[] = [];
  #scheduled = false;
  #closed = false;

  constructor(port: ThreadPort) {
    this.#port = port;
  }

  /** Starts receiving, including the items that arrived before this call. */
  listen(received: (item: Item) => void): void {
    this.#port.on('message', (items) => {
      for (const item of items) if (!this.#closed) received(item);
    });
  }

  /** The item leaves at the end of this iteration. */
  send(item: Item): void {
    this.#items.push(item);
    if (this.#scheduled) return;
    this.#scheduled = true;
    setImmediate(() => {
      this.#scheduled = false;
      this.flush();
    });
  }

  /** Sends everything at once, because nothing more comes in this iteration. */
  flush(): void {
    if (this.#closed || this.#items.length === 0) return;
    const items = this.#items;
    this.#items = [];
    this.#port.postMessage(items, []);
  }

  /** From now on nothing is sent or received. */
  close(): void {
    this.#closed = true;
  }
}
