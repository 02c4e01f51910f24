/** When `futurestore sync` may run a command again. Times are by `performance.now()`. */

const retryMsMin = 1_000;
const retryMsMax = 60_000;

/** The growing pause after failures. */
export class Retry {
  #pauseMs = retryMsMin;
  atMs = 0;

  /** Returns the words for the user. */
  failed(): string {
    const pauseMs = this.#pauseMs;
    this.atMs = performance.now() + pauseMs;
    this.#pauseMs = Math.min(2 * pauseMs, retryMsMax);
    return `retrying in ${pauseMs / 1000} s`;
  }

  succeeded(): void {
    this.#pauseMs = retryMsMin;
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
