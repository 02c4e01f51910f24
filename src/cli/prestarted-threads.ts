/** Starts the gateway threads of a server ahead. They load their modules while the main thread does, which saves a quarter of the start. */
import { extname } from 'node:path';
import { Worker } from 'node:worker_threads';
import { defaultGatewayThreads } from '../store/index.ts';
import type { ThreadStart } from './gateway-thread.ts';

const newThread = (): Worker =>
  new Worker(new URL(`./gateway-thread${extname(import.meta.url)}`, import.meta.url));

export class PrestartedThreads {
  readonly #unused = new Set<Worker>();

  /** Starts as many as a server has by default, because its settings have not been read yet. */
  constructor() {
    for (let count = defaultGatewayThreads(); count > 0; count -= 1) {
      const thread = newThread();
      // The thread that is started in its place fails too, and then the server says why.
      thread.once('error', () => this.#unused.delete(thread));
      // A server that can't start must end.
      thread.unref();
      this.#unused.add(thread);
    }
  }

  start(what: ThreadStart): Worker {
    const [thread = newThread()] = this.#unused;
    this.#unused.delete(thread);
    thread.ref();
    thread.postMessage(what, []);
    return thread;
  }

  endUnused(): void {
    for (const thread of this.#unused) void thread.terminate();
    this.#unused.clear();
  }
}
