/** Shares the site's `concurrency` between changes, so that one with many or hanging consumers cannot keep another waiting. */
import type { Cause } from './causes.ts';

/** This share of the slots is only for changes that have none. */
const reservedShare = 0.2;

export class Slots {
  readonly #concurrency: number;
  readonly #usedByChange = new Map<number, number>();
  #used = 0;

  constructor(concurrency: number) {
    this.#concurrency = concurrency;
  }

  /** Counts a rerun that is in progress or about to start. */
  take(causes: readonly Cause[]): void {
    this.#used += 1;
    for (const change of new Set(causes.map((cause) => cause.change)))
      this.#usedByChange.set(change, (this.#usedByChange.get(change) ?? 0) + 1);
  }

  /** The fewest slots that any of these changes has. The rerun with the lowest share is next. */
  shareOf(causes: readonly Cause[]): number {
    // A follow-up run has no cause, and must not use the reserve.
    if (causes.length === 0) return this.#used;
    return causes.reduce(
      (least, { change }) => Math.min(least, this.#usedByChange.get(change) ?? 0),
      Infinity,
    );
  }

  isFree(causes: readonly Cause[]): boolean {
    const reserved = this.shareOf(causes) === 0 ? 0 : Math.round(this.#concurrency * reservedShare);
    return this.#used + reserved < this.#concurrency;
  }
}
