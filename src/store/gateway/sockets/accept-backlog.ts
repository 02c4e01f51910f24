/**
 * Sizes the backlog: the kernel's queue of sockets that have not been accepted yet.
 *
 * Node.js accepts one socket per iteration of its event loop, and the oldest comes first. So when iterations are slow, such as during a
 * flood, every client in a full backlog gives up before its turn. The backlog then shrinks to what is accepted within `waitMsMax`. Further
 * clients repeat their first packet, which costs neither side a handshake.
 */
const waitMsMax = 1_000;
const lengthMin = 4;

export interface BacklogOptions {
  readonly lengthMax: number;
  readonly resize: (length: number) => void;
}

export class AcceptBacklog {
  readonly #options: BacklogOptions;
  #length: number;
  #iterationAtMs = -Infinity;
  /** The current measurement of the rate. There is none while the backlog is empty. */
  #period: { readonly sinceMs: number; accepted: number } | undefined;

  constructor(options: BacklogOptions) {
    this.#options = options;
    this.#length = options.lengthMax;
  }

  endIteration(nowMs: number, hasAccepted: boolean): void {
    const period = this.#period;
    const iterationMs = nowMs - this.#iterationAtMs;
    this.#iterationAtMs = nowMs;
    if (!hasAccepted) {
      this.#period = undefined;
      // Clients retry in waves, so an empty backlog alone does not show that a longer one is safe.
      if (2 * this.#length * iterationMs <= waitMsMax) this.#resize(2 * this.#length);
      return;
    }
    if (period !== undefined) {
      period.accepted += 1;
      const elapsedMs = nowMs - period.sinceMs;
      if (elapsedMs < waitMsMax) return;
      this.#resize(Math.round((period.accepted * waitMsMax) / elapsedMs));
    }
    this.#period = { sinceMs: nowMs, accepted: 0 };
  }

  #resize(wanted: number): void {
    const length = Math.min(Math.max(wanted, lengthMin), this.#options.lengthMax);
    // A short length is repeated, because another thread or the end of a drain may have changed the socket's.
    if (length === this.#length && length === this.#options.lengthMax) return;
    this.#length = length;
    this.#options.resize(length);
  }
}
