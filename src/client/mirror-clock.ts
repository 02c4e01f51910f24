/** A mirror's estimate of cluster time, by which it drops expired values, also during an outage. The machine's wall clock plays no part. */
import type { ClientEnvironment } from './environment.ts';

/** Cluster time drifts by at most a thousandth, so by 60 ms in this time. */
const refreshMs = 60_000;

export class MirrorClock {
  readonly #environment: Pick<ClientEnvironment, 'now'>;
  readonly #ask: () => Promise<number>;
  /** Cluster time minus the local clock. */
  #offsetMs = -Infinity;
  /** Infinity while a request is open. */
  #refreshAtMs = 0;

  constructor(environment: Pick<ClientEnvironment, 'now'>, ask: () => Promise<number>) {
    this.#environment = environment;
    this.#ask = ask;
  }

  /** -Infinity until the first reading. */
  get nowMs(): number {
    return this.#environment.now() + this.#offsetMs;
  }

  /** Asks the servers. Their answer is of some moment during the request, so the estimate moves only as far as that proves it wrong. */
  async read(): Promise<void> {
    const askedAtMs = this.#environment.now();
    this.#refreshAtMs = Infinity;
    try {
      const timeMs = await this.#ask();
      const offsetMsMin = timeMs - this.#environment.now();
      this.#offsetMs = Math.min(Math.max(this.#offsetMs, offsetMsMin), timeMs - askedAtMs);
    } finally {
      this.#refreshAtMs = this.#environment.now() + refreshMs;
    }
  }

  /** Reads the time in the background. If that fails, the present estimate stays until the next attempt. */
  refreshIfDue(refreshed: () => void): void {
    if (this.#environment.now() >= this.#refreshAtMs) this.read().then(refreshed, () => undefined);
  }
}
