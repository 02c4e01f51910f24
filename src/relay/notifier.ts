/** Notifies listeners that something has changed, so that they check again. */
export class Notifier {
  readonly #listeners = new Set<() => void>();

  notify(): void {
    // A copy: a listener that is added during the loop waits for the next change.
    const listeners = Array.from(this.#listeners);
    for (const listener of listeners) listener();
  }

  /** Returns a function that removes the listener. */
  listen(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }
}

/** Calls `poll` now and after each notification, until it returns a value. Rejects if `poll` throws or the signal is aborted. */
export const until = <T>(
  notifiers: readonly Notifier[],
  poll: () => T | undefined,
  signal: AbortSignal,
): Promise<T> =>
  new Promise((resolve, reject) => {
    if (signal.aborted) {
      reject(signal.reason);
      return;
    }
    const cleanups: (() => void)[] = [];
    const stopListening = (): void => {
      for (const cleanUp of cleanups) cleanUp();
    };
    const pollOnce = (): 'pending' | 'settled' => {
      try {
        const value = poll();
        if (value === undefined) return 'pending';
        stopListening();
        resolve(value);
      } catch (error) {
        stopListening();
        reject(error);
      }
      return 'settled';
    };
    const onAbort = (): void => {
      stopListening();
      reject(signal.reason);
    };
    if (pollOnce() === 'settled') return;
    signal.addEventListener('abort', onAbort);
    cleanups.push(() => signal.removeEventListener('abort', onAbort));
    for (const notifier of notifiers) cleanups.push(notifier.listen(pollOnce));
  });
