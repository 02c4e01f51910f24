/**
 * Checks that cluster time does not jump. Monotonic clocks continue it, also from one leader to the next. Only a leader whose
 * process has never heard of cluster time may start it again from its wall clock. Each such leader may cause one jump,
 * and a second one when it corrects a guess from clocks that disagreed.
 *
 * A follower with a fast clock runs ahead of its leader until it compares the two. If it is elected, cluster time jumps, but
 * by no more than clocks drift in the time since that comparison began. Over a series of leaders the drift of each moment
 * counts only once.
 */
import { violated } from './violation.ts';

interface Instant {
  /** Simulated time. */
  readonly atMs: number;
  /** Cluster time. */
  readonly timeMs: number;
}

interface Entry extends Instant {
  readonly term: number;
}

/** Clocks drift by 2 %, and cluster time is slewed towards a wall clock by 0.1 %. */
const driftMax = 0.03;
/** Readings of the clock take time on a slow processor, which puts it ahead of simulated time within an event. */
const jumpMs = 100;
/** A follower compares its estimate with its leader's for five seconds, by a clock that may be slow. */
const comparisonMs = 5000 / 0.98;
/** Times received within this of each other count as one. */
const wordsApartMs = 50;

/**
 * The earliest moment at which the last finished comparison can have begun. `words` are the moments at which the leader's time
 * arrived. When the last one arrived, the present comparison was not over yet. The comparison before it ended with the first
 * arrival after its five seconds.
 */
const comparedSince = (words: readonly number[]): number | undefined => {
  const begun = (last: number | undefined): number =>
    last === undefined ? 0 : words.findIndex((word) => word > last - comparisonMs);
  return words[begun(words[begun(words.at(-1)) - 2])];
};

export class ClusterTimeChecks {
  /** For each member that knows cluster time: when it received that time, as far back as it matters. */
  readonly #knowing = new Map<number, number[]>();
  #latestTerm = 0;
  /** For each member: when it was last seen leading the latest term, and so determined cluster time. */
  readonly #ledUntil = new Map<number, number>();
  /** By term: since when its leader's clock may have run ahead of the earlier leaders. */
  readonly #aheadSince = new Map<number, number>();
  /** How many leaders may have started cluster time from a wall clock, minus the jumps that the log has shown. */
  #unseenBeginnings = 0;
  /** By term: the last index of its leader's log, at the last look. */
  readonly #lengths = new Map<number, number>();
  /** By index and term: when the entry was appended. Removed once the entry is applied. */
  readonly #made = new Map<string, number>();
  /** The members whose process has started cluster time from a guess, and has not settled that yet. */
  readonly #guessing = new Set<number>();
  #applied = 0;
  /** The entry at which cluster time was furthest ahead of simulated time. */
  #furthest: Entry | undefined;

  /** A process has started, and knows no cluster time. */
  started(member: number): void {
    this.#knowing.delete(member);
    this.#guessing.delete(member);
    this.#ledUntil.delete(member);
  }

  /** The member's leader has sent it cluster time. */
  heard(member: number, atMs: number): void {
    const words = this.#wordsOf(member);
    const last = words.at(-1);
    if (last !== undefined && atMs - last < wordsApartMs) return;
    words.push(atMs);
    const since = comparedSince(words) ?? atMs;
    if (since - (words[0] ?? atMs) > comparisonMs)
      words.splice(
        0,
        words.findIndex((word) => word >= since),
      );
  }

  /** A peer that is not the leader has sent it cluster time. A member that knew none now knows as much as that peer. */
  learned(member: number, from: number): void {
    if (this.#knowing.has(member)) return;
    this.#knowing.set(member, [...(this.#knowing.get(from) ?? [])]);
    const ledUntil = this.#ledUntil.get(from);
    if (ledUntil !== undefined) this.#ledUntil.set(member, ledUntil);
  }

  #wordsOf(member: number): number[] {
    const words = this.#knowing.get(member) ?? [];
    this.#knowing.set(member, words);
    return words;
  }

  /** Called after each event of a leader. By then it has appended all entries up to `lastIndex`. */
  leads(member: number, term: number, lastIndex: number, atMs: number): void {
    const before = this.#lengths.get(term);
    this.#lengths.set(term, lastIndex);
    if (before === undefined) this.#elected(member, term);
    if (term === this.#latestTerm) this.#ledUntil.set(member, atMs);
    // A sole voter can append commands in the event that elects it. Older entries have another term, so they are never looked up here.
    for (let index = (before ?? this.#applied) + 1; index <= lastIndex; index += 1)
      this.#made.set(`${index}@${term}`, atMs);
  }

  /** Called after each event of a leader. */
  guesses(member: number, isGuess: boolean): void {
    if (isGuess) this.#guessing.add(member);
    else if (this.#guessing.delete(member)) this.#unseenBeginnings += 1;
  }

  #elected(member: number, term: number): void {
    if (!this.#knowing.has(member)) this.#unseenBeginnings += 1;
    const compared = comparedSince(this.#wordsOf(member)) ?? -Infinity;
    const since = Math.max(compared, this.#ledUntil.get(member) ?? -Infinity);
    if (since > -Infinity) this.#aheadSince.set(term, since);
    this.#latestTerm = Math.max(this.#latestTerm, term);
  }

  /** A member has applied an entry with commands. `timeMs` is the cluster time in the entry. */
  applied(index: number, term: number, timeMs: number): void {
    if (index <= this.#applied) return;
    this.#applied = index;
    const name = `${index}@${term}`;
    const atMs =
      this.#made.get(name) ?? violated('cluster time', `no leader was seen appending entry ${name}`);
    this.#made.delete(name);
    const furthest = this.#furthest;
    if (furthest !== undefined && timeMs - atMs <= furthest.timeMs - furthest.atMs) return;
    const driftsSince = this.#carriedSince(term);
    this.#furthest = { atMs, timeMs, term };
    for (const elected of this.#aheadSince.keys()) if (elected <= term) this.#aheadSince.delete(elected);
    if (furthest !== undefined) {
      const passedMs = atMs - furthest.atMs;
      const driftMs = (atMs - Math.min(driftsSince, furthest.atMs)) * driftMax;
      if (timeMs - furthest.timeMs <= passedMs + driftMs + jumpMs) return;
      if (this.#unseenBeginnings === 0)
        violated('cluster time', `it jumped from ${furthest.timeMs} to ${timeMs} within ${passedMs} ms`);
    }
    this.#unseenBeginnings -= 1;
  }

  /** The earliest `#aheadSince` of all leaders since the furthest entry, up to this term. */
  #carriedSince(term: number): number {
    let least = Infinity;
    for (const [elected, since] of this.#aheadSince) if (elected <= term) least = Math.min(least, since);
    return least;
  }
}
