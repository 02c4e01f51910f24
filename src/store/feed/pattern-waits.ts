/**
 * Awaits that complete when enough keys of a pattern have values.
 *
 * The awaits of one pattern share a tally: the set of its keys that have values. A new tally scans `source`, the replicated state, in
 * slices. After that it is live, which means that each change is passed to it. A tally with enough keys only `seemsComplete`, because
 * values may have expired since they were counted. So the keys are read again before an await is answered.
 */
import assert from 'node:assert/strict';
import { Queue } from '../../lib/collections/index.ts';
import { limits, type AnswerBody, type Change, type Future } from '../../protocol/index.ts';
import { parsePattern, SegmentTrie, type Pattern } from '../../protocol/scopes/index.ts';
import type { Connections } from './connections.ts';
import { PatternWait, Tally } from './tally.ts';
import type { FeedSource } from './types.ts';
import type { Work } from './work.ts';
import type { Connection } from './subscription.ts';

export interface PatternQuery {
  readonly pattern: Pattern;
  /** A wider pattern whose keys the requester may all see. Only these are searched. */
  readonly within: string | undefined;
  readonly leastGeneration: number;
  readonly atLeast: number;
  readonly nowMs: number;
}

const tooMany = (pattern: string): Extract<AnswerBody, { readonly kind: 'failed' }> => ({
  kind: 'failed',
  failure: {
    code: 'LIMIT_EXCEEDED',
    message:
      `More than ${limits.awaitMatchesMax} keys that match ${pattern} have values, too many for one answer: ` +
      'use a narrower pattern, or read them with list',
  },
});

const valueBytes = (futures: readonly Future[]): number =>
  futures.reduce((sum, { key, value }) => sum + key.length + (value?.length ?? 0), 0);

/** The server's loop passes changes to `changed`, and collects the answers with `take`. */
export class PatternWaits {
  readonly #connections: Connections;
  readonly #updatesPerIteration: number;
  readonly #tallies = new Map<string, Tally>();
  /** Finds the live tallies whose patterns match a changed key. */
  readonly #liveTallies = new SegmentTrie<Tally>();
  /** Tallies that have more to read, or whose awaits seem complete. */
  readonly #dueTallies = new Queue<Tally>();
  #updatesLeft: number;
  #waitCount = 0;

  /**
   * `updatesPerIteration`: how many changes are pushed to tallies between two `take`s. Further tallies fall behind, and catch up from the
   * state.
   */
  constructor(connections: Connections, updatesPerIteration: number) {
    this.#connections = connections;
    this.#updatesPerIteration = updatesPerIteration;
    this.#updatesLeft = updatesPerIteration;
  }

  get count(): number {
    return this.#waitCount;
  }

  /** Whether `take` has work to do. */
  get pending(): boolean {
    return this.#dueTallies.length > 0;
  }

  add(connection: Connection, request: number, query: PatternQuery): PatternWait {
    const tally = this.#tallyFor(query);
    const wait = new PatternWait(connection, request, query.atLeast, tally, query.nowMs);
    connection.add(wait);
    connection.waitingKeys += wait.atLeast;
    this.#waitCount += 1;
    tally.add(wait);
    if (!tally.isLive || tally.seemsComplete) this.#enqueue(tally);
    return wait;
  }

  /**
   * Requesters share a tally only if they have the same `within`. Otherwise the time of the answer could tell one of
   * them how many keys there are that only the other may see.
   */
  #tallyFor({ pattern, within = '', leastGeneration }: PatternQuery): Tally {
    const id = `${leastGeneration} ${within} ${pattern.text}`;
    const existing = this.#tallies.get(id);
    if (existing !== undefined) return existing;
    const parsedWithin = within === '' ? undefined : parsePattern(within);
    const withinPattern = parsedWithin?.ok === true ? parsedWithin.pattern : undefined;
    const tally = new Tally(id, pattern, withinPattern, leastGeneration);
    this.#tallies.set(id, tally);
    return tally;
  }

  /** Passes each change to the live tallies that it matches. Once this iteration's updates are used up, such tallies fall behind. */
  changed(changes: readonly Change[], source: FeedSource, nowMs: number): void {
    if (this.#liveTallies.size === 0) return;
    const lagging: Tally[] = [];
    for (const change of changes) {
      // The future as of now, with its expiry applied. It is computed at the first match, and stays undefined for a deletion.
      let future: Future | undefined;
      this.#liveTallies.match(change.key, (tally) => {
        if (this.#updatesLeft === 0) {
          lagging.push(tally);
          return;
        }
        this.#updatesLeft -= 1;
        if (change.kind === 'future') future ??= source.fresh(change.future, nowMs);
        tally.noteChange(change.key, future);
        if (tally.seemsComplete) this.#enqueue(tally);
      });
      // This changes the trie, so it must wait until `match` has returned.
      for (const tally of lagging) this.#fallBehind(tally, change.revision - 1);
      lagging.length = 0;
    }
  }

  /** Stops passing changes to the tally. In `take`, it reads those after `countedRevision` from the state. */
  #fallBehind(tally: Tally, countedRevision: number): void {
    this.#liveTallies.remove(tally.pattern, tally);
    tally.fallBehind(countedRevision);
    this.#enqueue(tally);
  }

  /** Makes all tallies scan again, after a snapshot has replaced the state. */
  restart(): void {
    for (const tally of this.#tallies.values()) {
      if (tally.isLive) this.#liveTallies.remove(tally.pattern, tally);
      tally.restart();
      this.#enqueue(tally);
    }
  }

  remove(wait: PatternWait): void {
    const { tally, connection } = wait;
    tally.remove(wait);
    connection.finish(wait);
    connection.waitingKeys -= wait.atLeast;
    this.#waitCount -= 1;
    assert(this.#waitCount >= 0 && connection.waitingKeys >= 0, 'an await of a pattern was removed twice');
    if (tally.hasWaits) return;
    if (tally.isLive) this.#liveTallies.remove(tally.pattern, tally);
    this.#tallies.delete(tally.id);
  }

  /** Advances the due tallies and adds their answers to `work`, until its budget is spent. */
  take(work: Work, source: FeedSource): void {
    this.#updatesLeft = this.#updatesPerIteration;
    while (!work.exhausted) {
      const tally = this.#dueTallies.shift();
      if (tally === undefined) return;
      tally.queued = false;
      if (!tally.hasWaits) continue;
      if (!tally.isLive) this.#continueScan(tally, work, source);
      const seemsOverLimit = tally.size > limits.awaitMatchesMax;
      if (tally.seemsComplete || seemsOverLimit) this.#answer(tally, work, source);
      const needsMoreScanning = tally.hasWaits && !tally.isLive;
      if (needsMoreScanning) this.#enqueue(tally);
    }
  }

  /** Reads one slice of the state. The tally becomes live when it has read the last one. */
  #continueScan(tally: Tally, work: Work, source: FeedSource): void {
    tally.readNextSlice(work, source);
    if (tally.isLive) this.#liveTallies.add(tally.pattern, tally);
  }

  /** Reads the tally's keys again, and answers the awaits that have enough values. Fails them if there are too many for one answer. */
  #answer(tally: Tally, work: Work, source: FeedSource): void {
    const { awaitMatchesMax } = limits;
    // This stops at one future more than the limit.
    const futures = tally.validFutures(awaitMatchesMax, work, source);
    const isTooMany = futures.length > awaitMatchesMax;
    // A successful answer must list all keys with a value, so it needs a complete scan. A failure does not.
    const canAnswer = tally.isLive || isTooMany;
    if (!canAnswer) return;
    // `alternative` matters only to an await of several sets of keys.
    const body = isTooMany
      ? tooMany(tally.pattern.text)
      : ({ kind: 'awaited', alternative: 0, futures } as const);
    const bytes = isTooMany ? 0 : valueBytes(futures);
    for (const wait of tally.waitsSatisfiedBy(futures.length)) {
      const { connection, request } = wait;
      work.events.push({
        kind: 'answer',
        gateway: connection.gateway,
        connection: connection.id,
        request,
        body,
      });
      work.spend(/* keys */ 1, bytes);
      this.remove(wait);
      this.#connections.removeIfIdle(connection);
      // Checked last, so that one await is answered even if reading the keys has spent the budget.
      if (work.exhausted) break;
    }
    // If the budget ran out, the next `take` answers the remaining awaits.
    if (tally.seemsComplete) this.#enqueue(tally);
  }

  #enqueue(tally: Tally): void {
    if (tally.queued) return;
    tally.queued = true;
    this.#dueTallies.push(tally);
  }
}
