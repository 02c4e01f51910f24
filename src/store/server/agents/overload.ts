/** Whether this server's gateways keep agents waiting for their handshakes. */
import type { ServerOptions } from '../options.ts';
import { graceDelayMsMax } from './grace-clock.ts';

/** For how long a gateway's report applies: the time that a socket may stay in its queue. */
const reportLastsMs = 5_000;

export class Overload {
  readonly #options: Pick<ServerOptions, 'environment' | 'logger'>;
  #sinceMs = -Infinity;
  #untilMs = -Infinity;

  constructor(options: Pick<ServerOptions, 'environment' | 'logger'>) {
    this.#options = options;
  }

  get isActive(): boolean {
    return this.#options.environment.monotonicMs() < this.#untilMs;
  }

  /** A storm passes. An overload that has outlasted every grace period's delay no longer excuses a slow leader. */
  get isStorm(): boolean {
    return this.isActive && this.#untilMs - this.#sinceMs < graceDelayMsMax;
  }

  reported(): void {
    const { environment, logger } = this.#options;
    if (!this.isActive) {
      this.#sinceMs = environment.monotonicMs();
      logger.warn({}, 'agents connect faster than this server can accept them: delaying session expiry');
    }
    this.#untilMs = environment.monotonicMs() + reportLastsMs;
  }
}
