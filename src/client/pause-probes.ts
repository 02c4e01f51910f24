/**
 * Holds back writes after a long pause of this process, until the server has answered a probe. If a write went to a dead connection, and the
 * session had expired, nobody could tell that it never arrived. Pings are no proof, because they may have waited in the socket.
 *
 * A probe releases the writes that were waiting when it was sent, even if another pause has followed. So a busy program makes progress.
 */
import type { Pending } from './requests.ts';

export class PauseProbes {
  /** The unanswered probes by their request ids, each with the requests that it releases. */
  readonly #waiting = new Map<number, readonly Pending[]>();
  #released = new WeakSet<Pending>();

  sent(id: number, waiting: readonly Pending[]): void {
    this.#waiting.set(id, waiting);
  }

  /** Returns whether the request was a probe. */
  answered(id: number): boolean {
    const waiting = this.#waiting.get(id);
    if (waiting === undefined) return false;
    this.#waiting.delete(id);
    this.#released = new WeakSet(waiting);
    return true;
  }

  holds(write: Pending): boolean {
    return this.#waiting.size > 0 && !this.#released.has(write);
  }

  /** Call it when the link is lost. On the next one, opening the session is proof enough. */
  clear(): void {
    this.#waiting.clear();
  }
}
