/** Finds out when and how the machine's boot has finished, for the turns that last until then. It asks systemd only while a turn needs to know. */
import { describeBoot } from '../../orchestration/processes/index.ts';
import type { Host } from '../host.ts';
import type { RelayLogger } from '../uplink.ts';

/** A boot may never finish, so the pause between two polls is this share of the wait so far, up to `pauseMsMax`. */
const pauseShare = 1 / 100;
const pauseMsMax = 30_000;
/** When a slow boot is first logged. Each further message comes after twice the time. */
const firstWarningMs = 60_000;

export class BootWatch {
  /** False until `check` has found it. */
  hasFinished = false;
  /** Why the machine does not count as back, although its boot has finished. */
  failure: string | undefined;
  readonly #host: Pick<Host, 'boot' | 'monotonicMs'>;
  readonly #logger: RelayLogger;
  readonly #findFailure: () => Promise<string | undefined>;
  readonly #startedAtMs: number;
  #checking: Promise<void> | undefined;
  #nextPollMs = 0;
  #nextWarningMs = firstWarningMs;

  constructor(
    host: Pick<Host, 'boot' | 'monotonicMs'>,
    logger: RelayLogger,
    findFailure: () => Promise<string | undefined>,
  ) {
    this.#host = host;
    this.#logger = logger;
    this.#findFailure = findFailure;
    this.#startedAtMs = host.monotonicMs();
  }

  /** Brings `hasFinished` up to date. */
  async check(): Promise<void> {
    if (this.hasFinished) return;
    this.#checking ??= this.#ask().finally(() => (this.#checking = undefined));
    await this.#checking;
  }

  /** Starts a check, if one is due. */
  poll(): void {
    if (this.#elapsedMs() >= this.#nextPollMs) void this.check();
  }

  #elapsedMs(): number {
    return this.#host.monotonicMs() - this.#startedAtMs;
  }

  async #ask(): Promise<void> {
    const { boot } = this.#host;
    const elapsedMs = this.#elapsedMs();
    this.#nextPollMs = elapsedMs + Math.min(elapsedMs * pauseShare, pauseMsMax);
    const state = await boot.unfinishedState();
    if (state === undefined) this.failure = await this.#findFailure();
    this.hasFinished = state === undefined;
    if (state === undefined || elapsedMs < this.#nextWarningMs) return;
    this.#nextWarningMs = 2 * elapsedMs;
    this.#logger.warn(
      { boot: describeBoot(state, await boot.jobs()) },
      'the boot has not finished, so it releases no turn yet',
    );
  }
}
