/**
 * Detects within seconds that the cluster is not responding. The client leaves a silent server, but counts as connected to it for up
 * to 45 s if it finds no other, and does not notice a cluster without a majority.
 *
 * The cluster is probed only when a local program makes a request, so an idle machine causes no load.
 */
import { systemTimers } from './timers.ts';
import type { Timers } from './timers.ts';

/** After a response, the cluster counts as reachable for this long. */
const freshMs = 2_000;
/** Longer than an election, which takes a second or two and is not an outage. */
export const silenceMs = 3_000;

export class LivenessProbe {
  readonly #ping: () => Promise<unknown>;
  readonly #onChange: () => void;
  readonly #timers: Timers;
  #answeredAtMs = -Infinity;
  #pendingProbe: Promise<void> | undefined;
  #silent = false;

  /** `ping` must have no timeout of its own. `onChange` is called whenever `silent` changes. */
  constructor(ping: () => Promise<unknown>, onChange: () => void, timers: Timers = systemTimers) {
    this.#timers = timers;
    this.#ping = ping;
    this.#onChange = onChange;
  }

  /** A ping has gone unanswered for `silenceMs`. */
  get silent(): boolean {
    return this.#silent;
  }

  /** Resolves when the cluster has responded, or is known to be silent. */
  check(): Promise<void> {
    if (this.#silent || this.#timers.monotonicMs() - this.#answeredAtMs < freshMs) return Promise.resolve();
    this.#pendingProbe ??= this.#probe();
    return this.#pendingProbe;
  }

  #probe(): Promise<void> {
    return new Promise((resolve) => {
      const stopTimer = this.#timers.after(silenceMs, () => {
        this.#setSilent(true);
        resolve();
      });
      const end = (answered: boolean): void => {
        stopTimer();
        this.#pendingProbe = undefined;
        if (answered) this.#answeredAtMs = this.#timers.monotonicMs();
        this.#setSilent(false);
        resolve();
      };
      // A ping fails only if the client closes, and the client reports that itself.
      this.#ping().then(
        () => end(true),
        () => end(false),
      );
    });
  }

  #setSilent(silent: boolean): void {
    if (this.#silent === silent) return;
    this.#silent = silent;
    this.#onChange();
  }
}
