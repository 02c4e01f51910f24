/** Limits the log lines of each source, such as a principal, so that no client can fill the disk or displace the lines of others. */
export class LogBudget {
  readonly #linesMax: number;
  readonly #windowMs: number;
  #window = -1;
  readonly #lines = new Map<string, number>();
  readonly #suppressed = new Map<string, number>();

  /** `linesMax` applies to each source, in each window. */
  constructor(linesMax: number, windowMs = 1000) {
    this.#linesMax = linesMax;
    this.#windowMs = windowMs;
  }

  /** Whether a line may be written now. If not, it is counted as suppressed. */
  admits(nowMs: number, source = ''): boolean {
    const window = Math.floor(nowMs / this.#windowMs);
    if (window !== this.#window) {
      this.#window = window;
      this.#lines.clear();
    }
    const isAdmitted = (this.#lines.get(source) ?? 0) < this.#linesMax;
    const counts = isAdmitted ? this.#lines : this.#suppressed;
    counts.set(source, (counts.get(source) ?? 0) + 1);
    return isAdmitted;
  }

  /** How many lines were suppressed since the last call. */
  takeSuppressed(source = ''): number {
    const suppressed = this.#suppressed.get(source) ?? 0;
    this.#suppressed.delete(source);
    return suppressed;
  }

  /** The same for all sources that have suppressed lines. */
  takeAllSuppressed(): readonly (readonly [source: string, lines: number])[] {
    const all = [...this.#suppressed];
    this.#suppressed.clear();
    return all;
  }
}
