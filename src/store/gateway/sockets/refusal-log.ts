/** Counts refused connections, and logs them at a limited rate so that an attacker cannot flood the log. */
import { LogBudget } from '../../../lib/admission/index.ts';
import type {
  GatewayClock,
  GatewayLimits,
  GatewayLogger,
  GatewayMetrics,
  RefusalStage,
} from '../settings.ts';

/** A connection that is refused because of its identity, or because its principal has too many. */
export interface RefusedConnection {
  readonly stage: RefusalStage;
  /** 'realm:name', if the client has proved its identity. */
  readonly principal: string | undefined;
  readonly problem: string;
  readonly remote: string | undefined;
  /** The close code of the WebSocket, or the HTTP status. */
  readonly code: number;
  readonly connection?: number;
}

export interface RefusalLogOptions {
  readonly clock: GatewayClock;
  readonly limits: GatewayLimits;
  readonly logger: GatewayLogger;
  readonly metrics: GatewayMetrics;
}

export class RefusalLog {
  readonly #options: RefusalLogOptions;
  readonly #budget: LogBudget;

  constructor(options: RefusalLogOptions) {
    this.#options = options;
    this.#budget = new LogBudget(options.limits.refusalLinesPerSecondMax);
  }

  /** Records a refusal that has nothing to do with the agent's identity. */
  socketRefused(stage: RefusalStage, problem: string, remote: string | undefined): void {
    this.#options.metrics.connectionRefused(stage);
    if (!this.#budget.admits(this.#options.clock.nowMs())) return;
    const suppressed = this.#takeSuppressedField();
    this.#options.logger.info({ stage, problem, remote, ...suppressed }, 'refused a connection');
  }

  identityRefused({
    stage,
    principal = 'nobody',
    problem,
    remote,
    code,
    connection,
  }: RefusedConnection): void {
    this.#options.metrics.connectionRefused(stage);
    if (!this.#budget.admits(this.#options.clock.nowMs())) return;
    const suppressed = this.#takeSuppressedField();
    this.#options.logger.warn(
      {
        audit: 'turned_away',
        ...(connection !== undefined && { connection }),
        principal,
        stage,
        problem,
        remote,
        code,
        ...suppressed,
      },
      'refused an agent',
    );
  }

  /** The log field that says how many lines the rate limit has dropped since the last one, if any. */
  #takeSuppressedField(): { readonly suppressed?: number } {
    const suppressed = this.#budget.takeSuppressed();
    return suppressed > 0 ? { suppressed } : {};
  }
}
