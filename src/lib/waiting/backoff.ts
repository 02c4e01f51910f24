/** Exponential backoff. Callers add their own jitter. */

export interface Backoff {
  /** The wait before the first retry. */
  readonly baseMs: number;
  /** The longest wait before any retry. */
  readonly capMs: number;
}

/** `attempt` is 0 for the first retry. Every cap is reached long before 2^30, and that limit keeps the power finite. */
export const backoffMs = ({ baseMs, capMs }: Backoff, attempt: number): number =>
  Math.min(capMs, baseMs * 2 ** Math.min(attempt, 30));
