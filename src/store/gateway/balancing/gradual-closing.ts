/** Closes connections one by one over a grace period, so that other servers do not get all handshakes at once. */
import type { GatewayClock } from '../settings.ts';

/** The grace period is divided into 100 steps, or into more if they would be longer than `stepMsMax`. */
const stepCount = 100;
const stepMsMax = 50;

export class GradualClosing {
  readonly #clock: GatewayClock;
  /** Closes connections until only `count` are left. */
  readonly #closeDownTo: (count: number) => void;
  #stopSteps: (() => void) | undefined;
  #onFinished: (() => void)[] = [];

  constructor(clock: GatewayClock, closeDownTo: (count: number) => void) {
    this.#clock = clock;
    this.#closeDownTo = closeDownTo;
  }

  /**
   * Closes the present `count` connections within the grace period. A new call replaces the one before. Resolves when
   * the owner calls `finish`.
   */
  begin(count: number, graceMs: number): Promise<void> {
    this.#stopSteps?.();
    const startedAtMs = this.#clock.nowMs();
    const stepMs = Math.max(1, Math.min(stepMsMax, Math.floor(graceMs / stepCount)));
    this.#stopSteps = this.#clock.every(stepMs, () => {
      const elapsedShare = graceMs === 0 ? 1 : Math.min(1, (this.#clock.nowMs() - startedAtMs) / graceMs);
      this.#closeDownTo(Math.floor(count * (1 - elapsedShare)));
    });
    return new Promise((resolve) => void this.#onFinished.push(resolve));
  }

  /** Stops closing, because no connection is left or the drain was cancelled. */
  finish(): void {
    this.#stopSteps?.();
    this.#stopSteps = undefined;
    const waiting = this.#onFinished;
    this.#onFinished = [];
    for (const resolve of waiting) resolve();
  }
}
