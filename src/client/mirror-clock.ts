/**
 * A mirror's estimate of cluster time, by which it drops expired values, also during an outage. The machine's wall clock plays no part.
 *
 * The servers' answer is the time of some moment during the request. The estimate assumes the earliest, because an answer can wait for
 * seconds behind pushes, and dropping a value a moment early is safer than showing it late.
 */
import type { ClientEnvironment } from './base/index.ts';

/** Cluster time drifts by at most a thousandth, so by 60 ms in this time. */
const refreshMs = 60_000;
/** A slower request may have waited for a connection or a leader, which would put the estimate ahead by as long. */
const promptMsMax = 100;

/** The bounds of cluster time minus the local clock. */
interface Reading {
  readonly offsetMsMin: number;
  readonly offsetMsMax: number;
}

export class MirrorClock {
  readonly #environment: Pick<ClientEnvironment, 'now'>;
  readonly #ask: () => Promise<number>;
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

  /** Replaces the estimate. */
  async start(): Promise<void> {
    const first = await this.#read();
    const second = first.offsetMsMax - first.offsetMsMin > promptMsMax ? await this.#read() : first;
    this.#offsetMs = Math.min(first.offsetMsMax, second.offsetMsMax);
  }

  /** Moves the estimate only as far as a new reading proves it wrong. If that fails, it stays until the next attempt. */
  refreshIfDue(refreshed: () => void, failed: (error: unknown) => void): void {
    if (this.#environment.now() >= this.#refreshAtMs) this.#refresh().then(refreshed, failed);
  }

  async #refresh(): Promise<void> {
    const { offsetMsMin, offsetMsMax } = await this.#read();
    this.#offsetMs = Math.min(Math.max(this.#offsetMs, offsetMsMin), offsetMsMax);
  }

  async #read(): Promise<Reading> {
    const askedAtMs = this.#environment.now();
    this.#refreshAtMs = Infinity;
    try {
      const timeMs = await this.#ask();
      return { offsetMsMin: timeMs - this.#environment.now(), offsetMsMax: timeMs - askedAtMs };
    } finally {
      this.#refreshAtMs = this.#environment.now() + refreshMs;
    }
  }
}
