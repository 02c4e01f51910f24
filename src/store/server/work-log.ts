/** Periodically logs the progress of long-running work. */
import type { Environment, Logger } from './environment.ts';

/** Also before the first line, so short work says nothing. */
const betweenLinesMs = 5_000;

export class WorkLog {
  readonly #environment: Pick<Environment, 'monotonicMs'>;
  readonly #logger: Pick<Logger, 'info'>;
  readonly #message: string;
  #saidMs: number;

  constructor(
    {
      environment,
      logger,
    }: { readonly environment: Pick<Environment, 'monotonicMs'>; readonly logger: Pick<Logger, 'info'> },
    message: string,
  ) {
    this.#environment = environment;
    this.#logger = logger;
    this.#message = message;
    this.#saidMs = environment.monotonicMs();
  }

  /** Call it at each step. `describe` is called only if a line is due. */
  goesOn(describe: () => object): void {
    const nowMs = this.#environment.monotonicMs();
    if (nowMs - this.#saidMs < betweenLinesMs) return;
    this.#saidMs = nowMs;
    this.#logger.info(describe(), this.#message);
  }
}

/** A server that lacks fewer is usual under load. */
const behindMin = 1000;

/** For a server that lacks many entries, for example after a day without power. */
export class CatchingUp {
  readonly #options: { readonly environment: Environment; readonly logger: Logger };
  #log: WorkLog | undefined;

  constructor(options: { readonly environment: Environment; readonly logger: Logger }) {
    this.#options = options;
  }

  /** `behind`: how many committed entries this server has not applied. */
  tick(behind: number): void {
    if (behind < behindMin) this.#log = undefined;
    else {
      this.#log ??= new WorkLog(this.#options, 'catching up with the other servers');
      this.#log.goesOn(() => ({ entriesBehind: behind }));
    }
  }
}
