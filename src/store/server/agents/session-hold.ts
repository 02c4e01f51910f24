/**
 * Decides when this server asks the leader to let no session expire. While its gateways keep new connections waiting, a detached session's
 * agent may be among them, and only a handshake would tell which one it is. The queue can also be out of sight, such as in a load balancer.
 * It then shows as a stream of agents that return late.
 */
import type { ServerOptions } from '../options.ts';

/** The longest delay of a session's expiry. Anybody can overload a gateway, and that must not hide a lost producer for ever. */
export const sessionHoldMsMax = 15 * 60_000;

/**
 * Refused clients back off, and for longer the longer the overload lasts. So each report, a second of overload or a late return, extends
 * the hold by several seconds, up to a client's longest pause and its next attempt.
 */
const holdPerReportMs = 5_000;
const holdAfterOverloadMsMax = 45_000;

/** An agent that nothing holds up returns well within this time. So many late ones within the same time are a crowd. */
const lateAfterMs = 20_000;
const crowdMin = 10;

/** A client's longest pause while there is no server, and its next attempt. */
const holdAfterOutageMsMax = 20_000;

export class SessionHold {
  readonly #options: Pick<ServerOptions, 'environment' | 'logger'>;
  #untilMs = -Infinity;
  /** The times of the last `crowdMin` late returns. */
  #lateReturnsMs: readonly number[] = [];

  constructor(options: Pick<ServerOptions, 'environment' | 'logger'>) {
    this.#options = options;
  }

  get isActive(): boolean {
    return this.#options.environment.monotonicMs() < this.#untilMs;
  }

  /** An agent resumes its session, which was detached for this long. */
  agentReturned(afterMs: number): void {
    if (afterMs < lateAfterMs) return;
    const nowMs = this.#options.environment.monotonicMs();
    this.#lateReturnsMs = [...this.#lateReturnsMs, nowMs]
      .filter((atMs) => nowMs - atMs < lateAfterMs)
      .slice(-crowdMin);
    if (this.#lateReturnsMs.length === crowdMin) this.#extend('many agents are returning late');
  }

  gatewayOverloaded(): void {
    this.#extend('agents connect faster than this server can accept them');
  }

  /** A new leader has found sessions that are long overdue. Either it has lost the hold on them, or no server could take their agents. */
  outageEnded(graceMs: number): void {
    const remainingMs = Math.max(0, this.#untilMs - this.#options.environment.monotonicMs());
    const missingMs = Math.min(graceMs, holdAfterOutageMsMax) - remainingMs;
    if (missingMs > 0) this.#extend('agents may not have been able to return', missingMs);
  }

  #extend(reason: string, byMs = holdPerReportMs): void {
    const { environment, logger } = this.#options;
    if (!this.isActive) logger.warn({}, `${reason}: delaying session expiry`);
    const nowMs = environment.monotonicMs();
    const extendedMs = Math.max(this.#untilMs, nowMs) + byMs;
    this.#untilMs = Math.min(extendedMs, nowMs + holdAfterOverloadMsMax);
  }
}
