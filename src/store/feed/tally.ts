/**
 * Counts the keys of a pattern that have values, for the awaits of that pattern.
 *
 * The source is the replicated state. Reading it is charged to `work`, the budget of the current iteration, in visited keys and bytes.
 */
import assert from 'node:assert/strict';
import type { Future } from '../../protocol/index.ts';
import type { Pattern } from '../../protocol/scopes/index.ts';
import { readChanges, sliceLimits } from './changes-page.ts';
import type { FeedSource } from './types.ts';
import type { WaitDescription } from './wait.ts';
import type { Work } from './work.ts';
import type { Connection, FeedRequest } from './subscription.ts';

/** An await of a number of keys that match a pattern. */
export class PatternWait implements FeedRequest {
  readonly connection: Connection;
  readonly request: number;
  readonly atLeast: number;
  readonly tally: Tally;
  /** When the await arrived, in seconds of cluster time. */
  readonly sinceS: number;
  /** The await has been answered or cancelled. */
  over = false;

  constructor(connection: Connection, request: number, atLeast: number, tally: Tally, nowMs: number) {
    this.connection = connection;
    this.request = request;
    this.atLeast = atLeast;
    this.tally = tally;
    this.sinceS = Math.floor(nowMs / 1000);
  }

  describe(): WaitDescription {
    const { pattern, leastGeneration } = this.tally;
    return {
      alternatives: [],
      pattern: pattern.text,
      atLeast: this.atLeast,
      ...(leastGeneration > 0 && { leastGeneration }),
    };
  }

  end(): void {
    this.over = true;
  }
}

/** The phases of a tally. */
type Phase =
  /** Scanning the matching keys in order, continuing after this one. */
  | { readonly kind: 'keys'; readonly after: string }
  /** Catching up with the changes since the scan started. `manyKeys`: the last page found that the pattern has too many keys to sort. */
  | { readonly kind: 'changes'; readonly manyKeys: boolean }
  /** Notified of each change as it happens. */
  | { readonly kind: 'live' };

/** The value of `after` before the first slice. */
const beforeAllKeys = '';
const live: Phase = { kind: 'live' };

/**
 * Which keys of a pattern have a usable value: resolved, in `leastGeneration` or later. All awaits of the same pattern share one tally, so
 * the state is searched once for them, a slice at a time.
 *
 * Invariant: while it is live, `#resolved` has every matching key that has a value. It may have extra keys, because an expiry or an old
 * deletion is not always reported as a change. So `validFutures` reads each key again.
 */
export class Tally {
  /** Distinguishes it from tallies of other patterns. */
  readonly id: string;
  readonly pattern: Pattern;
  /** The search is restricted to this wider pattern, all of whose keys the requester may see. */
  readonly #within: Pattern | undefined;
  readonly leastGeneration: number;
  readonly #resolved = new Set<string>();
  /** The awaits, by the number of keys that they need. */
  readonly #waitsByCount = new Map<number, Set<PatternWait>>();
  /** The least number of keys that one of the awaits needs. */
  #neededMin = Infinity;
  #phase: Phase = { kind: 'keys', after: beforeAllKeys };
  /** All changes up to this revision are counted. */
  #countedRevision = 0;
  /** Whether the feed has queued this tally, to continue its search or to answer its awaits. */
  queued = false;

  constructor(id: string, pattern: Pattern, within: Pattern | undefined, leastGeneration: number) {
    this.id = id;
    this.pattern = pattern;
    this.#within = within;
    this.leastGeneration = leastGeneration;
  }

  get isLive(): boolean {
    return this.#phase.kind === 'live';
  }

  get hasWaits(): boolean {
    return this.#waitsByCount.size > 0;
  }

  /** How many keys have a value, including values that may have expired since. */
  get size(): number {
    return this.#resolved.size;
  }

  /** Whether one of the awaits seems complete. */
  get seemsComplete(): boolean {
    return this.isLive && this.#resolved.size >= this.#neededMin;
  }

  add(wait: PatternWait): void {
    const waitsWithSameCount = this.#waitsByCount.get(wait.atLeast);
    if (waitsWithSameCount === undefined) this.#waitsByCount.set(wait.atLeast, new Set([wait]));
    else waitsWithSameCount.add(wait);
    this.#neededMin = Math.min(this.#neededMin, wait.atLeast);
  }

  remove(wait: PatternWait): void {
    const waitsWithSameCount = this.#waitsByCount.get(wait.atLeast);
    if (waitsWithSameCount === undefined) return;
    waitsWithSameCount.delete(wait);
    if (waitsWithSameCount.size > 0) return;
    this.#waitsByCount.delete(wait.atLeast);
    if (wait.atLeast === this.#neededMin) this.#neededMin = Math.min(...this.#waitsByCount.keys());
  }

  /** The awaits that need at most this many keys. The caller may remove them while it iterates. */
  *waitsSatisfiedBy(keys: number): Generator<PatternWait> {
    for (const [atLeast, waits] of this.#waitsByCount) if (atLeast <= keys) yield* waits;
  }

  /** The state was replaced. Everything is read again. */
  restart(): void {
    this.#resolved.clear();
    this.#phase = { kind: 'keys', after: beforeAllKeys };
  }

  /** Stops live updates after this revision. Later changes are read from the state. */
  fallBehind(revision: number): void {
    this.#countedRevision = Math.max(this.#countedRevision, revision);
    this.#phase = { kind: 'changes', manyKeys: false };
  }

  /** Reads the next slice. Afterwards the tally is live, or has more to read. */
  readNextSlice(work: Work, source: FeedSource): void {
    if (this.#phase.kind === 'keys') this.#readKeys(this.#phase.after, work, source);
    else if (this.#phase.kind === 'changes') this.#readChanges(this.#phase.manyKeys, work, source);
    if (this.#phase.kind === 'changes' && this.#countedRevision >= source.revision) this.#phase = live;
  }

  #readKeys(after: string, work: Work, source: FeedSource): void {
    // On the first slice, remember the revision from which to catch up after the scan.
    if (after === beforeAllKeys) this.#countedRevision = source.revision;
    const page = source.list({
      pattern: this.pattern,
      within: this.#within,
      after,
      limit: sliceLimits.changes,
      bytesMax: Number.MAX_SAFE_INTEGER,
      values: false,
      visitMax: sliceLimits.visits,
      nowMs: work.nowMs,
    });
    for (const future of page.futures) this.#updateKey(future.key, future);
    // An empty page of an unfinished search has `resumeAfter` instead of `next`.
    const next = page.resumeAfter ?? page.next;
    // Charge the keys that were looked at, or a whole slice if the scan is unfinished.
    const visits = next === undefined ? 1 + page.looked : sliceLimits.visits;
    work.spend(visits, /* bytes */ 0);
    this.#phase = next === undefined ? { kind: 'changes', manyKeys: false } : { kind: 'keys', after: next };
  }

  #readChanges(manyKeys: boolean, work: Work, source: FeedSource): void {
    const query = {
      revision: this.#countedRevision,
      patterns: [this.pattern],
      within: [this.#within],
      manyKeys,
    };
    const page = readChanges(source, query, work);
    for (const change of page.changes) {
      // The page is complete only up to the revision `upTo`. The next page starts from there.
      if (change.revision > page.upTo) break;
      // `fresh` shows a future as expired once its TTL has passed. A deleted key has no future.
      const future = change.kind === 'future' ? source.fresh(change.future, work.nowMs) : undefined;
      this.#updateKey(change.key, future);
    }
    this.#countedRevision = page.upTo;
    this.#phase = { kind: 'changes', manyKeys: page.manyKeys };
  }

  /** Notes a change of a matching key. `future` is as it may be shown now; undefined if the key was deleted. */
  noteChange(key: string, future: Future | undefined): void {
    assert(this.isLive, `the tally of ${this.pattern.text} was told a change that it reads by itself`);
    this.#updateKey(key, future);
  }

  #updateKey(key: string, future: Future | undefined): void {
    if (this.#isUsable(future)) this.#resolved.add(key);
    else this.#resolved.delete(key);
  }

  #isUsable(future: Future | undefined): future is Future {
    return future?.state === 'resolved' && future.generation >= this.leastGeneration;
  }

  /**
   * The futures whose values are valid at this moment, in the order of their keys. Forgets expired ones. If there are more than `max`,
   * it returns `max` + 1 of them.
   */
  validFutures(max: number, work: Work, source: FeedSource): readonly Future[] {
    const futures: Future[] = [];
    for (const key of this.#resolved) {
      if (futures.length > max) break;
      work.spend(/* visits */ 1, /* bytes */ 0);
      const stored = source.get(key);
      const future = stored && source.fresh(stored, work.nowMs);
      if (this.#isUsable(future)) futures.push(future);
      else this.#resolved.delete(key);
    }
    return futures.sort((a, b) => (a.key < b.key ? -1 : 1));
  }
}
