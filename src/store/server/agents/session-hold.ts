/**
 * Decides when this server asks the leader to let no session expire. While its gateways keep new connections waiting, a detached session's
 * agent may be among them, and only a handshake would tell which one it is.
 */
import type { ServerOptions } from '../options.ts';

/** The longest delay of a session's expiry. Anybody can overload a gateway, and that must not hide a lost producer for ever. */
export const sessionHoldMsMax = 15 * 60_000;

/**
 * Refused clients back off, and for longer the longer the overload lasts. So each report, which stands for a second of overload, extends
 * the hold by several seconds, up to a client's longest pause and its next attempt.
 */
const holdPerReportMs = 5_000;
const holdAfterOverloadMsMax = 45_000;

export class SessionHold {
  readonly #options: Pick<ServerOptions, 'environment' | 'logger'>;
  #untilMs = -Infinity;

  constructor(options: Pick<ServerOptions, 'environment' | 'logger'>) {
    this.#options = options;
  }

  get isActive(): boolean {
    return this.#options.environment.monotonicMs() < this.#untilMs;
  }

  gatewayOverloaded(): void {
    const { environment, logger } = this.#options;
    if (!this.isActive)
      logger.warn({}, 'agents connect faster than this server can accept them: delaying session expiry');
    const nowMs = environment.monotonicMs();
    const extendedMs = Math.max(this.#untilMs, nowMs) + holdPerReportMs;
    this.#untilMs = Math.min(extendedMs, nowMs + holdAfterOverloadMsMax);
  }
}
