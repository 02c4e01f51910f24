/** Updates all tabs of a process together: they share what is computed for one state, and one pause limits the CPU time of all. */

/** A page can't show more changes, and nobody could read them. */
const pauseMs = 100;
/** Views of ten thousand nodes take a while to make. The pause is so many times as long, so that a processor has little to do. */
const pausePerWork = 4;
const pauseMaxMs = 1000;

export class Pacer {
  readonly #due = new Set<() => void>();
  #timer: NodeJS.Timeout | undefined;
  #workMs = 0;

  soon(update: () => void): void {
    this.#due.add(update);
    this.#timer ??= setTimeout(
      () => this.#round(),
      Math.min(pauseMaxMs, Math.max(pauseMs, pausePerWork * this.#workMs)),
    );
  }

  cancel(update: () => void): void {
    this.#due.delete(update);
    if (this.#due.size > 0) return;
    clearTimeout(this.#timer);
    this.#timer = undefined;
  }

  #round(): void {
    const updates = [...this.#due];
    this.#due.clear();
    this.#timer = undefined;
    const begunMs = performance.now();
    for (const update of updates) update();
    this.#workMs = performance.now() - begunMs;
  }
}
