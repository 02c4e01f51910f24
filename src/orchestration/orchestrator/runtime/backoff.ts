import { backoffMs } from '../../../lib/waiting/index.ts';
import type { Environment } from '../server-port.ts';

const restartBackoff = { baseMs: 1000, capMs: 60_000 };
const resetAfterMs = 600_000;

/** Exponential backoff between restarts. It resets after ten minutes without a failure. */
export class Backoff {
  readonly #environment: Pick<Environment, 'monotonicMs'>;
  #attempt = 0;
  #failedAtMs = -Infinity;

  constructor(environment: Pick<Environment, 'monotonicMs'>) {
    this.#environment = environment;
  }

  nextDelayMs(): number {
    const nowMs = this.#environment.monotonicMs();
    const isFirst = nowMs - this.#failedAtMs > resetAfterMs;
    this.#failedAtMs = nowMs;
    this.#attempt = isFirst ? 0 : this.#attempt + 1;
    return backoffMs(restartBackoff, this.#attempt);
  }
}
