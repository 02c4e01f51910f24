/** Runs a service that keeps data about the store, and starts it anew whenever the store has gone back. */
import type { ClientState } from '../../client/index.ts';

export class RestartOnRewind {
  #rewinds = 0;
  #attempt = new AbortController();

  /** Pass it to the service's client. */
  readonly onStateChange = (state: ClientState): void => {
    if (state.kind !== 'connected' || (state.rewinds ?? 0) === this.#rewinds) return;
    this.#rewinds = state.rewinds ?? 0;
    this.#attempt.abort();
  };

  /** `serve` must create all of the service's state, and resolve once its signal aborts. Runs until `signal` aborts or `serve` fails. */
  async run(serve: (signal: AbortSignal) => Promise<unknown>, signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      const attempt = new AbortController();
      this.#attempt = attempt;
      try {
        await serve(AbortSignal.any([signal, attempt.signal]));
        if (!attempt.signal.aborted) return;
      } finally {
        // Stops the other parts of the service if one of them has failed.
        attempt.abort();
      }
    }
  }
}
