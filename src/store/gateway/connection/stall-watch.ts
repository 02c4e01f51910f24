/** Tells a congested connection whose agent reads slowly from one whose agent reads nothing. */

/** Both numbers only grow. */
export interface SocketProgress {
  /** The bytes that the operating system has accepted. */
  readonly taken: number;
  /** The bytes that the agent has confirmed in pongs. They are not seen while reading is paused. */
  readonly confirmed: number;
}

export class StallWatch {
  #taken = 0;
  #confirmed = 0;
  /** The last check found the socket congested, so its buffers were full. */
  #wasFull = false;
  #stalledSinceMs = 0;
  #readAtMs = -Infinity;

  /**
   * When a full socket last made room, which shows that the agent is alive. Room that was there anyway shows nothing: the operating
   * system also accepts data for a machine that is gone.
   */
  get readAtMs(): number {
    return this.#readAtMs;
  }

  /** The connection has become congested. */
  start({ taken, confirmed }: SocketProgress, nowMs: number): void {
    this.#taken = taken;
    this.#confirmed = confirmed;
    this.#stalledSinceMs = nowMs;
  }

  /** The connection is no longer congested. */
  stop(nowMs: number): void {
    if (this.#wasFull) this.#readAtMs = nowMs;
    this.#wasFull = false;
  }

  /** Returns for how long the socket has been congested without progress. Call it about once a second. */
  check(progress: SocketProgress, isCongested: boolean, nowMs: number): number {
    const hasMoved = progress.taken > this.#taken || progress.confirmed > this.#confirmed;
    if (hasMoved && this.#wasFull) this.#readAtMs = nowMs;
    if (hasMoved || !isCongested) this.start(progress, nowMs);
    this.#wasFull = isCongested;
    return nowMs - this.#stalledSinceMs;
  }
}
