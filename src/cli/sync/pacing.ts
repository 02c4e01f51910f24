/** When `futurestore sync` may run a command again. Times are by `performance.now()`. */
import { backoffMs } from '../../lib/waiting/index.ts';

const retryBackoff = { baseMs: 1_000, capMs: 60_000 };

/** The growing pause after failures. */
export class Retry {
  #failures = 0;
  atMs = 0;

  /** Returns the words for the user. */
  failed(): string {
    const pauseMs = backoffMs(retryBackoff, this.#failures);
    this.atMs = performance.now() + pauseMs;
    this.#failures += 1;
    return `retrying in ${pauseMs / 1000} s`;
  }

  succeeded(): void {
    this.#failures = 0;
    this.atMs = 0;
  }
}

/** By default, systemd leaves a service stopped at its sixth start within 10 s. One is left for the boot, or a user. */
const runsMax = 4;
const windowMs = 10_000;

export class RunLimit {
  #endsMs: readonly number[] = [];

  get allowedAtMs(): number {
    return (this.#endsMs.at(-runsMax) ?? -Infinity) + windowMs;
  }

  ran(): void {
    this.#endsMs = [...this.#endsMs, performance.now()].slice(-runsMax);
  }
}
