/** Limits the log lines that each principal can cause at will, over all its connections to a gateway, and reports how many were omitted. */
import { LogBudget } from '../../../lib/admission/index.ts';
import type { GatewayClock, GatewayLimits, GatewayLogger } from '../settings.ts';

interface PrincipalLogOptions {
  readonly clock: GatewayClock;
  readonly limits: GatewayLimits;
  readonly logger: GatewayLogger;
}

type Fields = Readonly<Record<string, unknown>> & { readonly principal: string };

export class PrincipalLog {
  readonly #options: PrincipalLogOptions;
  readonly #refusals: LogBudget;
  readonly #connectionEvents: LogBudget;

  constructor(options: PrincipalLogOptions) {
    this.#options = options;
    this.#refusals = new LogBudget(options.limits.auditLinesPerSecondMax);
    this.#connectionEvents = new LogBudget(options.limits.connectionLinesPerMinuteMax, 60_000);
  }

  refusal(fields: Fields): void {
    const { clock, logger } = this.#options;
    if (this.#refusals.admits(clock.nowMs(), fields.principal))
      logger.warn({ audit: 'refused', ...fields }, 'a request was refused');
  }

  connectionEvent(fields: Fields, message: string): void {
    const { clock, logger } = this.#options;
    if (this.#connectionEvents.admits(clock.nowMs(), fields.principal)) logger.info(fields, message);
  }

  /** Call it once a second, and when the gateway closes. */
  reportSuppressed(): void {
    const { logger } = this.#options;
    for (const [principal, suppressed] of this.#refusals.takeAllSuppressed())
      logger.warn({ audit: 'refused', principal, suppressed }, 'further refused requests were not logged');
    for (const [principal, suppressed] of this.#connectionEvents.takeAllSuppressed())
      logger.warn({ principal, suppressed }, 'further connection events were not logged');
  }
}
