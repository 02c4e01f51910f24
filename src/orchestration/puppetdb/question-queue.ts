/**
 * Decides which question is asked next. Each reason has its own lane, and the lanes take turns, so that none can starve another. A question
 * that PuppetDB answers slowly pauses for a multiple of that time.
 */

/**
 * - `requested`: the orchestrator is waiting for a newer answer.
 * - `collection`, `query`: a Puppet run or a departure has probably changed it.
 * - `doubtful`: a change cannot be ruled out.
 * - `first`: this service has not asked it yet.
 * - `periodic`: its recheck is due.
 */
export type Lane = 'requested' | 'collection' | 'query' | 'doubtful' | 'first' | 'periodic';

interface Timing {
  /** Since when its stored answer may be outdated without the orchestrator knowing. */
  dueSinceMs: number | undefined;
  /** While it is being asked: the `dueSinceMs` that this will settle. */
  taken: { readonly dueSinceMs: number | undefined } | undefined;
  notBeforeMs: number;
  recheckAtMs: number;
  isSlow: boolean;
  /** How often in a row its answer has been unchanged. */
  misses: number;
}

/** A query that takes longer than this no longer holds up the next one. */
export const slowMs = 1000;
const pauseFactor = 4;
const pauseMsMax = 5 * 60_000;
/** After this many misses, a question's changes count as doubtful, such as those of a query that tests the uptime. */
const missesMax = 2;

const earliest = (one: number | undefined, other: number | undefined): number | undefined =>
  one === undefined || other === undefined ? (one ?? other) : Math.min(one, other);

export class QuestionQueue<Question> {
  readonly #timings = new Map<Question, Timing>();
  /** The lane that was served longest ago comes first. */
  readonly #lanes = new Map(
    (['requested', 'collection', 'query', 'doubtful', 'first', 'periodic'] as const).map((lane) => [
      lane,
      new Set<Question>(),
    ]),
  );
  readonly #monotonicMs: () => number;
  readonly #periodicGapMs: number;
  #nextPeriodicAtMs = 0;

  /** `periodicGapMs`: the least time between two rechecks. */
  constructor(monotonicMs: () => number, periodicGapMs: number) {
    this.#monotonicMs = monotonicMs;
    this.#periodicGapMs = periodicGapMs;
  }

  /** `isOutdated`: its stored answer may be wrong, although it looks current. */
  add(question: Question, lane: Lane, { isOutdated }: { readonly isOutdated: boolean }): void {
    const timing = this.#timings.get(question) ?? {
      dueSinceMs: undefined,
      taken: undefined,
      notBeforeMs: 0,
      recheckAtMs: Infinity,
      isSlow: false,
      misses: 0,
    };
    this.#timings.set(question, timing);
    if (isOutdated) timing.dueSinceMs ??= this.#monotonicMs();
    this.#lanes.get(lane === 'query' && timing.misses >= missesMax ? 'doubtful' : lane)?.add(question);
  }

  remove(question: Question): void {
    this.#timings.delete(question);
    for (const lane of this.#lanes.values()) lane.delete(question);
  }

  addDueRechecks(): void {
    const nowMs = this.#monotonicMs();
    for (const [question, { recheckAtMs, taken }] of this.#timings)
      if (recheckAtMs <= nowMs && taken === undefined) this.#lanes.get('periodic')?.add(question);
  }

  /** The next question, without taking it. `allowsSlow`: whether it may be one that was slow last time. */
  peek(
    allowsSlow: boolean,
  ): { readonly question: Question; readonly lane: Lane; readonly isSlow: boolean } | undefined {
    const nowMs = this.#monotonicMs();
    for (const [lane, questions] of this.#lanes) {
      if (lane === 'periodic' && nowMs < this.#nextPeriodicAtMs) continue;
      for (const question of questions) {
        const timing = this.#timings.get(question);
        if (timing === undefined || timing.taken !== undefined || (timing.isSlow && !allowsSlow)) continue;
        if (lane === 'requested' || timing.notBeforeMs <= nowMs)
          return { question, lane, isSlow: timing.isSlow };
      }
    }
    return undefined;
  }

  /** The question is not handed out again until `finish` or `putBack`. */
  take(question: Question, lane: Lane): void {
    const [timing, served] = [this.#timings.get(question), this.#lanes.get(lane)];
    if (timing === undefined || served === undefined) return;
    timing.taken = { dueSinceMs: timing.dueSinceMs };
    timing.dueSinceMs = undefined;
    for (const questions of this.#lanes.values()) questions.delete(question);
    this.#lanes.delete(lane);
    this.#lanes.set(lane, served);
    if (lane === 'periodic') this.#nextPeriodicAtMs = this.#monotonicMs() + this.#periodicGapMs;
  }

  noteCost(question: Question, tookMs: number): void {
    const timing = this.#timings.get(question);
    if (timing === undefined) return;
    timing.isSlow = tookMs > slowMs;
    timing.notBeforeMs =
      this.#monotonicMs() + Math.min(pauseMsMax, pauseFactor * Math.max(0, tookMs - slowMs));
  }

  finish(question: Question, result: { readonly hasChanged: boolean; readonly recheckMs: number }): void {
    const timing = this.#timings.get(question);
    if (timing === undefined) return;
    timing.taken = undefined;
    timing.misses = result.hasChanged ? 0 : timing.misses + 1;
    timing.recheckAtMs = this.#monotonicMs() + result.recheckMs;
  }

  /** For a question whose answer could not be stored. */
  putBack(question: Question, lane: Lane): void {
    const timing = this.#timings.get(question);
    if (timing === undefined) return;
    timing.dueSinceMs = earliest(timing.dueSinceMs, timing.taken?.dueSinceMs);
    timing.taken = undefined;
    this.#lanes.get(lane)?.add(question);
  }

  /** The questions that have been due for longer than `limitMs`, and for how long. */
  overdue(limitMs: number): ReadonlyMap<Question, number> {
    const nowMs = this.#monotonicMs();
    const overdue = new Map<Question, number>();
    for (const [question, { dueSinceMs, taken }] of this.#timings) {
      const waitMs = nowMs - (earliest(dueSinceMs, taken?.dueSinceMs) ?? nowMs);
      if (waitMs > limitMs) overdue.set(question, waitMs);
    }
    return overdue;
  }
}
