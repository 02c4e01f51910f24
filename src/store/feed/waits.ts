/**
 * The open awaits for explicit keys, as opposed to patterns. Each is a `Wait`, and goes through these steps:
 * 1. Routed: it is registered under each of its keys, so that their changes reach it.
 * 2. Queued: a change makes it seem complete.
 * 3. Evaluated: its keys are read again from `source`, the replicated state, because a value may have expired. This gives its answer (a
 * `Verdict`), or returns it to step 1.
 */
import assert from 'node:assert/strict';
import { Queue, TransientMap } from '../../lib/collections/index.ts';
import { type Change, type Future } from '../../protocol/index.ts';
import type { Connections } from './connections.ts';
import type { FeedEvent, FeedSource } from './types.ts';
import { Wait, type Verdict } from './wait.ts';
import type { Work } from './work.ts';

const answerEvent = (wait: Wait, { alternative, futures }: Verdict): FeedEvent => ({
  kind: 'answer',
  gateway: wait.connection.gateway,
  connection: wait.connection.id,
  request: wait.request,
  body: { kind: 'awaited', alternative, futures },
});

/** Finds the awaits of a key. A single await, the usual case, is stored without a set. */
class WaitRouter {
  readonly #waits = new TransientMap<string, Wait | Set<Wait>>();

  /** How many different keys are awaited. */
  get keys(): number {
    return this.#waits.size;
  }

  add(key: string, wait: Wait): void {
    const registered = this.#waits.get(key);
    if (registered === undefined) this.#waits.set(key, wait);
    else if (registered instanceof Set) registered.add(wait);
    else if (registered !== wait) this.#waits.set(key, new Set([registered, wait]));
  }

  /** Does nothing if the await is not there, because it may name a key several times. */
  remove(key: string, wait: Wait): void {
    const registered = this.#waits.get(key);
    if (registered instanceof Set) {
      registered.delete(wait);
      if (registered.size === 0) this.#waits.delete(key);
    } else if (registered === wait) this.#waits.delete(key);
  }

  waiting(key: string): Wait | Set<Wait> | undefined {
    return this.#waits.get(key);
  }
}

/**
 * All awaits. Invariant: an await that is not queued is routed under all of its keys, and was incomplete when its keys
 * were last read. So every change that can complete it reaches `changed`, which queues it.
 */
export class Waits {
  readonly #connections: Connections;
  readonly #router = new WaitRouter();
  /** Awaits that seem complete. The next `take` evaluates them. */
  readonly #candidates = new Queue<Wait>();
  #count = 0;

  constructor(connections: Connections) {
    this.#connections = connections;
  }

  get count(): number {
    return this.#count;
  }

  get keys(): number {
    return this.#router.keys;
  }

  get pending(): boolean {
    return this.#candidates.length > 0;
  }

  add(wait: Wait, source: FeedSource, nowMs: number): void {
    wait.connection.add(wait);
    wait.connection.waitingKeys += wait.keyCount;
    this.#count += 1;
    // `evaluate` returns undefined while values are missing. Most awaits are complete at once, and are queued without being routed.
    if (wait.evaluate(source, nowMs) === undefined) this.#route(wait);
    else this.#enqueue(wait);
  }

  /** Looks only at the awaits of the changed keys. */
  changed(changes: readonly Change[], source: FeedSource, nowMs: number): void {
    if (this.#router.keys === 0) return;
    for (const change of changes) {
      const waiting = this.#router.waiting(change.key);
      if (waiting === undefined) continue;
      // `fresh` shows a value past its expiry time as expired.
      const future = change.kind === 'deleted' ? undefined : source.fresh(change.future, nowMs);
      if (waiting instanceof Wait) this.#noteChange(waiting, change.key, future);
      else for (const wait of waiting) this.#noteChange(wait, change.key, future);
    }
  }

  /** The state was replaced. Queues every await, so that `take` evaluates it again. */
  reevaluateAll(): void {
    for (const connection of this.#connections.all()) {
      for (const entry of connection.requests()) if (entry instanceof Wait) this.#enqueue(entry);
    }
  }

  remove(wait: Wait): void {
    if (wait.isRouted) wait.eachKey((key) => this.#router.remove(key, wait));
    wait.connection.finish(wait);
    wait.connection.waitingKeys -= wait.keyCount;
    this.#count -= 1;
    assert(this.#count >= 0 && wait.connection.waitingKeys >= 0, 'a wait was removed that was not there');
  }

  /** Adds the answers of complete awaits to `work`, until its budget of keys and bytes is spent. The others keep waiting. */
  take(work: Work, source: FeedSource): void {
    while (!work.exhausted) {
      const wait = this.#candidates.shift();
      if (wait === undefined) return;
      // The await was cancelled while it was queued.
      if (wait.over) continue;
      const verdict = wait.evaluate(source, work.nowMs);
      work.spend(1 + wait.keyCount, /* bytes */ 0);
      if (verdict === undefined) {
        this.#route(wait);
        continue;
      }
      for (const future of verdict.futures)
        work.spend(/* keys */ 0, future.key.length + (future.value?.length ?? 0));
      work.events.push(answerEvent(wait, verdict));
      this.remove(wait);
      this.#connections.removeIfIdle(wait.connection);
    }
  }

  #noteChange(wait: Wait, key: string, future: Future | undefined): void {
    const complete = wait.noteChange(key, future);
    if (complete || (future !== undefined && wait.isRejectedBy(future))) this.#enqueue(wait);
  }

  #enqueue(wait: Wait): void {
    if (wait.isQueued) return;
    wait.phase = wait.isRouted ? 'routed_and_queued' : 'queued';
    this.#candidates.push(wait);
  }

  /** Registers the await for changes of its keys. */
  #route(wait: Wait): void {
    if (!wait.isRouted) wait.eachKey((key) => this.#router.add(key, wait));
    wait.phase = 'routed';
  }
}
